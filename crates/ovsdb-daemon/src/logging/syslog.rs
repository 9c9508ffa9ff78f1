//! Syslog: datagrams to a Unix or a UDP socket. Sending never blocks.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use rustix::io::Errno;

use crate::logging::names::Facility;
use crate::logging::pattern;
use crate::logging::pattern::EventDetails;

/// The socket of the C library's `syslog`.
const LOCAL_SOCKET: &str = "/dev/log";
/// Time until a socket that has failed is opened again. Messages in the meantime are dropped.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The default UDP port of syslog.
const DEFAULT_PORT: u16 = 514;
/// The pattern of messages to `--syslog-target` (RFC 5424).
pub(crate) const TARGET_PATTERN: &str = "<%B>1 %D{%Y-%m-%dT%H:%M:%S.###Z} %E %A %P %c - \u{feff}%m";

/// How messages are sent to syslog (`--syslog-method`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Method {
    /// Messages are not sent.
    Null,
    /// To the local socket, in the format of the C library's `syslog`.
    Libc,
    /// To a Unix socket, in the format of the pattern.
    Unix(PathBuf),
    /// To a UDP address, in the format of the pattern.
    Udp(SocketAddr),
    /// Messages are not sent, as the UDP address is invalid. Contains the error.
    Invalid(String),
}

impl Method {
    /// Reads the value of `--syslog-method`.
    ///
    /// # Errors
    /// The message of `ovsdb-server`.
    pub(crate) fn parse(text: &str) -> Result<Method, String> {
        if let Some(path) = text.strip_prefix("unix:") {
            return Ok(Method::Unix(path.into()));
        }
        if let Some(address) = text.strip_prefix("udp:") {
            let address = parse_address(address, Some(DEFAULT_PORT));
            return Ok(address.map_or_else(Method::Invalid, Method::Udp));
        }
        match text {
            "null" => Ok(Method::Null),
            "libc" => Ok(Method::Libc),
            _ => Err(format!("unsupported syslog method '{text}'")),
        }
    }

    /// Returns the pattern of the prefix that the method adds to each message, for `vlog/list-pattern`.
    pub(crate) fn prefix(&self) -> &'static str {
        match self {
            Method::Null => "",
            Method::Libc => "<%B> %D{%h %e %T} %E %A:",
            Method::Unix(_) | Method::Udp(_) | Method::Invalid(_) => "<%B>",
        }
    }

    /// Returns a message with the method's prefix.
    pub(crate) fn message(&self, details: &EventDetails<'_>, text: &str) -> String {
        let facility = details.facility.unwrap_or(Facility::DAEMON);
        let priority = facility.priority(details.level);
        match self {
            Method::Libc => {
                let time = pattern::time(details.now, false, "%b %e %H:%M:%S");
                format!("<{priority}>{time} {}: {text}", details.program)
            }
            _ => format!("<{priority}>{text}"),
        }
    }

    /// Returns the address that messages are sent to, or `None` if they are not sent.
    pub(crate) fn address(&self) -> Option<SyslogAddress> {
        match self {
            Method::Null | Method::Invalid(_) => None,
            Method::Libc => Some(SyslogAddress::Unix(LOCAL_SOCKET.into())),
            Method::Unix(path) => Some(SyslogAddress::Unix(path.clone())),
            Method::Udp(address) => Some(SyslogAddress::Udp(*address)),
        }
    }
}

/// Reads `ADDRESS:PORT`, with brackets around an IPv6 address. The port can be missing if there is a default one.
///
/// # Errors
/// The message of `ovsdb-server`.
pub(crate) fn parse_address(text: &str, port: Option<u16>) -> Result<SocketAddr, String> {
    let complete = match port {
        Some(port) => text.parse().or_else(|_| format!("{text}:{port}").parse()),
        None => text.parse(),
    };
    complete.map_err(|_| format!("{text}: bad IP address or port"))
}

/// The address of a datagram socket.
#[derive(Debug, Clone)]
pub(crate) enum SyslogAddress {
    Unix(PathBuf),
    Udp(SocketAddr),
}

#[derive(Debug)]
enum Socket {
    Unix(UnixDatagram),
    Udp(UdpSocket),
}

/// The sender of messages to one address. It drops messages that it cannot send at once.
#[derive(Debug)]
pub(crate) struct SyslogSender {
    address: SyslogAddress,
    socket: Option<Socket>,
    /// The earliest time to open the socket again; `None` before the first failure.
    retry_at: Option<Instant>,
    /// The maximum message length that the socket accepts, in bytes, as far as is known.
    max_length: usize,
    /// The number of messages that found the socket full and are not reported yet, and the time of the last one.
    dropped: Option<(u64, Instant)>,
}

impl SyslogSender {
    pub(crate) fn new(address: SyslogAddress) -> SyslogSender {
        SyslogSender {
            address,
            socket: None,
            retry_at: None,
            max_length: usize::MAX,
            dropped: None,
        }
    }

    /// Sends a message. Truncates it to the length that the socket accepts, and drops it if the socket is closed or
    /// full.
    pub(crate) fn send(&mut self, message: &str) {
        let mut length = message.len().min(self.max_length);
        let Some(socket) = self.open() else {
            return;
        };
        let result = loop {
            match socket.send(&message.as_bytes()[..length]) {
                Err(error) if is_too_long(&error) && length >= 20 => {
                    length -= length / 20;
                }
                result => break result,
            }
        };
        if length < message.len() {
            self.max_length = length;
        }
        match result {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                let before = self.dropped.map_or(0, |(count, _)| count);
                self.dropped = Some((before + 1, Instant::now()));
            }
            // The syslog daemon may have restarted with a new socket at the same path.
            Err(_) => self.close_until_retry(),
        }
    }

    /// Returns the number of messages that found the socket full, and resets it. Returns `None` if there were none, or
    /// if the last one is so recent that the report would be dropped as well.
    pub(crate) fn take_dropped(&mut self) -> Option<u64> {
        let dropped = self
            .dropped
            .take_if(|(_, last)| last.elapsed() >= RETRY_INTERVAL);
        dropped.map(|(count, _)| count)
    }

    fn open(&mut self) -> Option<&Socket> {
        if self.socket.is_none() && self.retry_at.is_none_or(|time| time <= Instant::now()) {
            match Socket::open(&self.address) {
                Ok(socket) => self.socket = Some(socket),
                Err(_) => self.close_until_retry(),
            }
        }
        self.socket.as_ref()
    }

    fn close_until_retry(&mut self) {
        self.socket = None;
        self.retry_at = Some(Instant::now() + RETRY_INTERVAL);
    }
}

impl Socket {
    fn open(address: &SyslogAddress) -> io::Result<Socket> {
        match address {
            SyslogAddress::Unix(path) => {
                let socket = UnixDatagram::unbound()?;
                socket.set_nonblocking(true)?;
                socket.connect(path)?;
                Ok(Socket::Unix(socket))
            }
            SyslogAddress::Udp(address) => {
                let any = match address {
                    SocketAddr::V4(_) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
                    SocketAddr::V6(_) => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
                };
                let socket = UdpSocket::bind((any, 0))?;
                socket.set_nonblocking(true)?;
                socket.connect(address)?;
                Ok(Socket::Udp(socket))
            }
        }
    }

    fn send(&self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Socket::Unix(socket) => socket.send(bytes)?,
            Socket::Udp(socket) => socket.send(bytes)?,
        };
        Ok(())
    }
}

fn is_too_long(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::MSGSIZE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ovsdb_testkit::environment::short_temp_dir;

    #[test]
    fn methods_are_parsed_as_by_ovsdb_server() {
        let udp = |text: &str| Method::Udp(text.parse().expect("an address"));
        for (text, method) in [
            ("null", Method::Null),
            ("libc", Method::Libc),
            ("unix:/a:b", Method::Unix("/a:b".into())),
            ("udp:127.0.0.1:99", udp("127.0.0.1:99")),
            ("udp:127.0.0.1", udp("127.0.0.1:514")),
            ("udp:[::1]", udp("[::1]:514")),
            (
                "udp:x",
                Method::Invalid("x: bad IP address or port".to_owned()),
            ),
        ] {
            assert_eq!(Method::parse(text), Ok(method), "{text}");
        }
        let wrong = Method::parse("tcp:1");
        assert_eq!(wrong, Err("unsupported syslog method 'tcp:1'".to_owned()));
    }

    #[test]
    fn long_messages_are_truncated_and_full_socket_does_not_block() -> io::Result<()> {
        let dir = tempfile::tempdir_in(short_temp_dir())?;
        let path = dir.path().join("log");
        let mut sender = SyslogSender::new(SyslogAddress::Unix(path.clone()));
        // The socket does not exist yet.
        sender.send("lost");
        let listener = UnixDatagram::bind(&path)?;
        listener.set_read_timeout(Some(Duration::from_secs(10)))?;
        sender.retry_at = None;
        sender.send("received");
        let mut bytes = vec![0; 1 << 24];
        let length = listener.recv(&mut bytes)?;
        assert_eq!(&bytes[..length], b"received");
        sender.send(&"x".repeat(1 << 23));
        let length = listener.recv(&mut bytes)?;
        assert!((1000..1 << 23).contains(&length), "{length}");
        // The listener reads no more.
        for _ in 0..100_000 {
            sender.send("dropped");
        }
        listener.set_nonblocking(true)?;
        let received = std::iter::from_fn(|| listener.recv(&mut bytes).ok()).count() as u64;
        let (_, last) = sender.dropped.as_mut().expect("dropped messages");
        *last -= RETRY_INTERVAL;
        assert_eq!(sender.take_dropped(), Some(100_000 - received));
        assert_eq!(sender.take_dropped(), None);
        Ok(())
    }
}
