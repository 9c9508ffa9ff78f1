//! Detects whether the host of a TCP client still responds. This permits a long inactivity probe for clients
//! that are only busy, while locks of clients on failed hosts are released soon.
//!
//! The kernel detects failed hosts: it sends keepalives to an idle peer, and retransmits unacknowledged data.
//! After keepalives, it closes the connection itself ([`watch`]). For retransmissions there is
//! `TCP_USER_TIMEOUT`, but that also closes connections of clients that do not read for that long, although
//! their hosts respond. So this module asks the kernel for the time since the last response instead.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use nix::sys::socket::getsockopt;
use nix::{getsockopt_impl, libc, sockopt_impl};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;

/// Time after which a host that owes a response is considered failed.
const LIMIT: Duration = Duration::from_secs(12);
/// Idle time before the first keepalive.
const KEEPALIVE_TIME: Duration = Duration::from_secs(4);
/// Interval of unanswered keepalives.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);
/// Unanswered keepalives after which the kernel closes the connection, [`LIMIT`] after the last response.
const KEEPALIVE_RETRIES: u32 = 4;
/// Maximum interval of checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(4);
/// Time to wait for a response to data that may have been sent just before a check.
const CONFIRMATION: Duration = Duration::from_secs(1);

/// The part of `struct tcp_info` that every kernel has: 8 single bytes, then numbers of 32 bits.
type RawInfo = [u32; 26];

sockopt_impl!(
    /// The kernel's state of a connection.
    TcpInfo,
    GetOnly,
    libc::IPPROTO_TCP,
    libc::TCP_INFO,
    RawInfo
);

/// Returns the kernel's state of a connection, or `None` if the system does not report it.
fn tcp_info(stream: &TcpStream) -> Option<RawInfo> {
    // QEMU's user mode truncates every TCP option to an integer, at which `getsockopt` would panic.
    static HAS_LONG_OPTIONS: OnceLock<bool> = OnceLock::new();
    let is_truncated = |name: Vec<u8>| name.len() <= size_of::<libc::c_int>();
    let check = || {
        !SockRef::from(stream)
            .tcp_congestion()
            .is_ok_and(is_truncated)
    };
    if *HAS_LONG_OPTIONS.get_or_init(check) {
        getsockopt(stream, TcpInfo).ok()
    } else {
        None
    }
}

/// Makes the kernel close a connection whose host does not respond. If the system does not support that, only
/// the inactivity probe detects it.
pub(crate) fn watch(stream: &TcpStream) {
    let keepalive = TcpKeepalive::new()
        .with_time(KEEPALIVE_TIME)
        .with_interval(KEEPALIVE_INTERVAL)
        .with_retries(KEEPALIVE_RETRIES);
    let _ = SockRef::from(stream).set_tcp_keepalive(&keepalive);
}

/// Returns the time since the last response of a host, or `None` if no response is due or the system does not
/// report it.
pub(crate) fn unanswered(stream: &TcpStream) -> Option<Duration> {
    let info = tcp_info(stream)?;
    let [_, _, _, probes] = info[0].to_ne_bytes();
    let (unacknowledged, last_answer) = (info[6], info[14]);
    (probes > 0 || unacknowledged > 0).then(|| Duration::from_millis(last_answer.into()))
}

/// Returns the time since the kernel last sent data, or `None` if it is retransmitting or the system does not report it.
pub(crate) fn since_new_data(stream: &TcpStream) -> Option<Duration> {
    let info: RawInfo = tcp_info(stream)?;
    let [_, _, timeouts, _] = info[0].to_ne_bytes();
    (timeouts == 0).then(|| Duration::from_millis(info[11].into()))
}

/// Returns whether the kernel has data that the host did not acknowledge within the retransmission timeout.
pub(crate) fn is_retransmitting(stream: &TcpStream) -> bool {
    tcp_info(stream).is_some_and(|info| {
        // Data that cannot even leave this host is counted in `probes`. A single probe may just be a keepalive in
        // flight.
        let [_, _, timeouts, probes] = info[0].to_ne_bytes();
        timeouts > 0 || probes > 1
    })
}

/// The schedule and result of the checks of one connection, without a clock.
#[derive(Debug)]
pub(crate) struct HostCheck {
    next: Instant,
    suspected: bool,
}

impl HostCheck {
    /// Creates the state for a connection made at `now`.
    pub(crate) fn new(now: Instant) -> HostCheck {
        HostCheck {
            next: now + CHECK_INTERVAL,
            suspected: false,
        }
    }

    /// Returns when to call [`HostCheck::is_gone`].
    pub(crate) fn next_deadline(&self) -> Instant {
        self.next
    }

    /// Returns whether a host has failed. `unanswered` is the result of [`unanswered`] at `now`. A host that had long
    /// been silent before data was sent to it gets extra time to respond: if the client's window is closed, the kernel
    /// probes it less and less often.
    pub(crate) fn is_gone(&mut self, now: Instant, unanswered: Option<Duration>) -> bool {
        let silent = unanswered.is_some_and(|silence| silence >= LIMIT);
        let gone = silent && self.suspected;
        self.suspected = silent;
        let left = LIMIT.saturating_sub(unanswered.unwrap_or_default());
        self.next = now + left.clamp(CONFIRMATION, CHECK_INTERVAL);
        gone
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the second after the last packet at which a host counts as failed. A response is due from second
    /// `owes` until second `returns`.
    fn failed_after(owes: u64, returns: u64) -> Option<u64> {
        let begun = Instant::now();
        let mut check = HostCheck::new(begun);
        for second in 1..100 {
            let now = begun + Duration::from_secs(second);
            if now < check.next_deadline() {
                continue;
            }
            let owing = second >= owes && second < returns;
            if check.is_gone(now, owing.then(|| Duration::from_secs(second))) {
                return Some(second);
            }
        }
        None
    }

    #[test]
    fn silent_host_fails_within_15_seconds() {
        for owes in 0..12 {
            let when = failed_after(owes, u64::MAX);
            assert!(
                when.is_some_and(|when| (12..15).contains(&when)),
                "{when:?}"
            );
        }
    }

    #[test]
    fn host_that_responds_in_time_does_not_fail() {
        assert_eq!(failed_after(3, 12), None);
        // This is the probe of a closed window, sent long after the previous one.
        assert_eq!(failed_after(40, 41), None);
    }
}
