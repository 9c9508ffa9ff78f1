//! Records why each host's last connection failed, across all ports of this process.
//!
//! The table is global, because the listeners share no other state.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::net::TcpStream;

/// Maximum number of hosts. When full, the one that failed longest ago is dropped.
const MAX_HOSTS: usize = 1024;
/// Maximum length of a reason, in characters. The rest is cut off.
const MAX_REASON: usize = 200;
/// Failures that are further apart are not one series.
const MAX_PAUSE: Duration = Duration::from_secs(60);

static HOSTS: Mutex<FailedHosts> = Mutex::new(FailedHosts(BTreeMap::new()));

/// The last one of a series of connections of a host that have failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The port that it has connected to, or 0 if that is unknown.
    pub port: u16,
    /// One line, without the content of keys.
    pub reason: String,
    /// Number of failures in the series.
    pub count: u64,
    pub first: Instant,
    pub last: Instant,
}

/// The IP address of a peer, and the port that it has connected to.
#[derive(Debug, Clone)]
pub struct Caller {
    pub host: String,
    /// 0 if it is unknown.
    pub port: u16,
}

impl Caller {
    /// Returns the peer of an accepted socket, or `None` if the connection was reset.
    pub fn of(socket: &TcpStream) -> Option<Caller> {
        Some(Caller {
            host: socket.peer_addr().ok()?.ip().to_canonical().to_string(),
            port: socket.local_addr().ok()?.port(),
        })
    }

    /// Records that its connection has failed.
    pub fn failed(self, reason: &str) {
        let reason = ovsdb_util::text::line(reason);
        let reason = reason.chars().take(MAX_REASON).collect();
        HOSTS.lock().add(Instant::now(), self, reason);
    }
}

/// Returns each host with its last failure.
pub fn all() -> BTreeMap<String, Failure> {
    HOSTS.lock().0.clone()
}

struct FailedHosts(BTreeMap<String, Failure>);

impl FailedHosts {
    fn add(&mut self, now: Instant, caller: Caller, reason: String) {
        let former = self.0.remove(&caller.host);
        let former = former.filter(|it| now.saturating_duration_since(it.last) <= MAX_PAUSE);
        if self.0.len() >= MAX_HOSTS
            && let Some((oldest, _)) = self.0.iter().min_by_key(|(_, it)| it.last)
        {
            self.0.remove(&oldest.clone());
        }
        let (count, first) = former.map_or((0, now), |it| (it.count, it.first));
        let failure = Failure {
            port: caller.port,
            reason,
            count: count.saturating_add(1),
            first,
            last: now,
        };
        self.0.insert(caller.host, failure);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_ends_a_series_and_oldest_host_makes_room() {
        let (mut hosts, start) = (FailedHosts(BTreeMap::new()), Instant::now());
        let mut fail = |host: &str, second| {
            let (host, now) = (host.to_owned(), start + Duration::from_secs(second));
            let caller = Caller {
                host: host.clone(),
                port: 1,
            };
            hosts.add(now, caller, String::new());
            (hosts.0[&host].count, hosts.0.len())
        };
        assert_eq!([0, 60, 121].map(|at| fail("a", at).0), [1, 2, 1]);
        for number in 0..MAX_HOSTS {
            fail(&number.to_string(), 122);
        }
        assert_eq!(fail("a", 123), (1, MAX_HOSTS));
    }
}
