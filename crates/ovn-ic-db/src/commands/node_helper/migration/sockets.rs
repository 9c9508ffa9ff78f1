//! Looks at a port of an old server that runs on this host: where it listens, and whether it answers plaintext.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use ovsdb_daemon::program;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::commands::node_helper::container::Container;

/// The kernel's lists of the TCP sockets in this network namespace.
const TABLES: [&str; 2] = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];
/// The state of a listening socket in these lists.
const LISTENING: &str = "0A";
/// A request that a server answers even without a quorum.
const ECHO: &[u8] = br#"{"id":0,"method":"echo","params":[]}"#;
/// Time after which a socket counts as silent.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// What a socket does with a request in plaintext.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reply {
    Answer,
    /// It accepts the connection, and then closes it or sends something other than JSON.
    Rejection,
    /// It refuses the connection, or does not react in time.
    Silence,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Socket {
    pub address: IpAddr,
    pub reply: Reply,
}

/// Returns the inodes of a running container's sockets. Its own mount of `/proc` lists just its processes, but a helper
/// that runs in a container cannot see that. Blocks.
pub fn of_container(container: &Container) -> BTreeSet<u64> {
    let pid = container.get("/State/Pid").as_u64().unwrap_or_default();
    inodes_in(Path::new(&format!("/proc/{pid}/root/proc")))
}

fn inodes_in(proc: &Path) -> BTreeSet<u64> {
    let entries = |directory: &Path| fs::read_dir(directory).into_iter().flatten().flatten();
    let descriptors = entries(proc).flat_map(|it| entries(&it.path().join("fd")));
    let inodes = descriptors.filter_map(|it| {
        let target = fs::read_link(it.path()).ok()?;
        let number = target.to_str()?.strip_prefix("socket:[")?;
        number.strip_suffix(']')?.parse().ok()
    });
    inodes.collect()
}

/// Returns the listening sockets of this network namespace, each with its inode. Blocks.
pub fn listening() -> impl Iterator<Item = (SocketAddr, u64)> {
    // A kernel without IPv6 lacks the second list.
    let tables = TABLES.iter().filter_map(|it| File::open(it).ok());
    let lines = tables.flat_map(|it| BufReader::new(it).lines().map_while(Result::ok));
    lines.filter_map(|it| listening_socket(&it))
}

/// Returns the addresses at which a port listens.
///
/// A proxy may have the same port at another address. So if some of the sockets are known to be the server's `own`, the
/// others do not count.
fn addresses(port: u16, own: &BTreeSet<u64>) -> BTreeSet<IpAddr> {
    let (known, others): (Vec<_>, Vec<_>) = listening()
        .filter(|(address, _)| address.port() == port)
        .partition(|(_, inode)| own.contains(inode));
    let sockets = if known.is_empty() { others } else { known };
    sockets.iter().map(|(address, _)| address.ip()).collect()
}

/// Returns the listening sockets of a port. `own` has the inodes that are known to be the server's. Blocks.
pub fn at_port(port: u16, own: &BTreeSet<u64>) -> Vec<Socket> {
    let probes = addresses(port, own).into_iter().map(|address| async move {
        let reply = tokio::time::timeout(REPLY_TIMEOUT, probe(address, port)).await;
        Socket {
            address,
            reply: reply.unwrap_or(Reply::Silence),
        }
    });
    program::block_on(join_all(probes)).unwrap_or_default()
}

/// Reads the address and the inode in a line of the kernel's lists. They print an address as 32-bit numbers in this
/// machine's byte order.
fn listening_socket(line: &str) -> Option<(SocketAddr, u64)> {
    let mut columns = line.split_whitespace();
    let (address, port) = columns.nth(1)?.split_once(':')?;
    if columns.nth(1)? != LISTENING {
        return None;
    }
    let mut bytes = Vec::new();
    for start in (0..address.len()).step_by(8) {
        let number = u32::from_str_radix(address.get(start..start + 8)?, 16).ok()?;
        bytes.extend(number.to_ne_bytes());
    }
    let address = match <[u8; 4]>::try_from(&bytes[..]) {
        Ok(bytes) => IpAddr::from(bytes),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(&bytes[..]).ok()?).to_canonical(),
    };
    let port = u16::from_str_radix(port, 16).ok()?;
    Some(((address, port).into(), columns.nth(5)?.parse().ok()?))
}

async fn probe(address: IpAddr, port: u16) -> Reply {
    let (v4, v6) = (Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into());
    // A socket at `::` also exists on a host that has disabled IPv6, and so lacks `::1`.
    let hosts: Vec<IpAddr> = match address {
        _ if !address.is_unspecified() => vec![address],
        IpAddr::V4(_) => vec![v4],
        IpAddr::V6(_) => vec![v6, v4],
    };
    let targets = Vec::from_iter(hosts.into_iter().map(|it| SocketAddr::new(it, port)));
    match ask(&targets).await {
        // A server that exits closes its connections too, but does not accept another one.
        Reply::Rejection => ask(&targets).await,
        reply => reply,
    }
}

/// Sends a request to the first of the targets that accepts a connection.
async fn ask(targets: &[SocketAddr]) -> Reply {
    let Ok(mut stream) = TcpStream::connect(targets).await else {
        return Reply::Silence;
    };
    // The whole reply is read, as the server would otherwise log a reset connection.
    let mut reply = [0; 256];
    let exchange = async {
        stream.write_all(ECHO).await?;
        stream.read(&mut reply).await
    };
    match exchange.await {
        Ok(1..) if reply[0] == b'{' => Reply::Answer,
        _ => Reply::Rejection,
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{Shutdown, TcpListener};
    use std::os::fd::AsRawFd;

    use super::*;

    #[test]
    fn only_listening_sockets_are_read() {
        let line = |address: Ipv6Addr, state: &str| {
            let bytes = address.octets();
            let numbers = [0, 4, 8, 12].map(|at| [0, 1, 2, 3].map(|it| bytes[at + it]));
            let text = numbers.map(|it| format!("{:08X}", u32::from_ne_bytes(it)));
            format!(
                "  1: {}:19F5 00000000:0000 {state} 0:0 0:0 0 0 0 7",
                text.concat()
            )
        };
        let found = |line: &str| listening_socket(line).map(|it| it.0.to_string());
        let v6 = Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 1);
        let mapped = Ipv4Addr::new(10, 0, 0, 1).to_ipv6_mapped();
        assert_eq!(found(&line(v6, "0A")).as_deref(), Some("[fd00::1]:6645"));
        assert_eq!(found(&line(mapped, "0A")).as_deref(), Some("10.0.0.1:6645"));
        assert_eq!(found(&line(v6, "01")), None);
        assert_eq!(found("  sl  local_address rem_address   st"), None);
    }

    #[test]
    fn socket_of_another_program_counts_only_if_the_servers_own_are_unknown() -> anyhow::Result<()>
    {
        let server = TcpListener::bind("127.0.0.1:0")?;
        let port = server.local_addr()?.port();
        let proxy = TcpListener::bind(("127.0.0.2", port))?;
        let [of_server, of_proxy] = [server.local_addr()?.ip(), proxy.local_addr()?.ip()];
        let proc = tempfile::tempdir()?;
        let found = || addresses(port, &inodes_in(proc.path()));
        assert!(found().is_superset(&[of_server, of_proxy].into()));
        let target = fs::read_link(format!("/proc/self/fd/{}", server.as_raw_fd()))?;
        fs::create_dir_all(proc.path().join("1/fd"))?;
        std::os::unix::fs::symlink(target, proc.path().join("1/fd/3"))?;
        assert_eq!(found(), [of_server].into());
        Ok(())
    }

    #[test]
    fn reply_tells_whether_plaintext_is_accepted() -> anyhow::Result<()> {
        const TLS_ALERT: &[u8] = &[21, 3, 3, 0, 2, 2, 70];
        let cases: [(&[&[u8]], Reply); 4] = [
            (&[b"{}"], Reply::Answer),
            (&[b"", b""], Reply::Rejection),
            (&[TLS_ALERT, TLS_ALERT], Reply::Rejection),
            // This server exits during the first request.
            (&[b""], Reply::Silence),
        ];
        for (replies, expected) in cases {
            let listener = TcpListener::bind("127.0.0.1:0")?;
            let own = listener.local_addr()?;
            let serve = move || {
                let mut last = None;
                for reply in replies {
                    drop(last.take());
                    let (mut stream, _) = listener.accept()?;
                    stream.read_exact(&mut [0; ECHO.len()])?;
                    stream.write_all(reply)?;
                    last = Some(stream);
                }
                // Closing it would not suffice: a program that another test is starting has a copy for a moment.
                socket2::SockRef::from(&listener).shutdown(Shutdown::Read)
            };
            let reply = std::thread::scope(|scope| {
                scope.spawn(serve);
                program::block_on(probe(own.ip(), own.port())).ok()
            });
            assert_eq!(reply, Some(expected));
        }
        Ok(())
    }
}
