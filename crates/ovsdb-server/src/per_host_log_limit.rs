//! Rate limit per host for log lines about clients. Clients of a host that connects occasionally are all
//! logged, but only a few of a host that connects constantly.

use std::time::{Duration, Instant};

use ovsdb_util::LogRateLimiter;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;

/// Maximum number of lines for a host in a burst.
const BURST: u32 = 10;
/// Time after which one more line is allowed.
const REFILL: Duration = Duration::from_secs(60);
/// Maximum number of hosts with their own limit. Further hosts share one.
const MAX_HOSTS: usize = 1024;
/// Key of the shared limit.
const OTHERS: &str = "";

/// Rate limits by host.
#[derive(Debug, Default)]
pub(crate) struct PerHostLogLimit(Mutex<FxHashMap<String, LogRateLimiter>>);

impl PerHostLogLimit {
    /// Returns `None` if a client must not be logged, otherwise the number of suppressed lines for its host
    /// since the last one.
    pub(crate) fn allow(&self, peer: &str) -> Option<u64> {
        self.allow_at(peer, Instant::now())
    }

    fn allow_at(&self, peer: &str, now: Instant) -> Option<u64> {
        let mut hosts = self.0.lock();
        let mut name = host_of(peer);
        if !hosts.contains_key(name) && hosts.len() >= MAX_HOSTS {
            hosts.retain(|_, limit| !limit.is_idle_at(now));
            if hosts.len() >= MAX_HOSTS {
                name = OTHERS;
            }
        }
        if let Some(limit) = hosts.get(name) {
            return limit.allow_at(now);
        }
        let limit = LogRateLimiter::with(BURST, REFILL);
        let allowed = limit.allow_at(now);
        hosts.insert(name.to_owned(), limit);
        allowed
    }
}

/// Returns a peer's name without its port.
fn host_of(peer: &str) -> &str {
    peer.rsplit_once(':').map_or(peer, |(host, _)| host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constant_reconnects_are_suppressed_and_counted() {
        let limits = PerHostLogLimit::default();
        let now = Instant::now();
        let connect =
            |host: &str, port: u32, now| limits.allow_at(&format!("tcp:{host}:{port}"), now);
        let allowed = (0..100).filter(|port| connect("10.0.0.1", *port, now).is_some());
        assert_eq!(allowed.count(), 10);
        // Other hosts are not affected.
        assert_eq!(connect("10.0.0.2", 1, now), Some(0));
        assert_eq!(connect("[::1]", 1, now), Some(0));
        // The limit was created a moment after `now`.
        assert_eq!(connect("10.0.0.1", 1, now + REFILL * 2), Some(90));
        assert_eq!(connect("10.0.0.1", 1, now + REFILL * 2), None);
    }

    #[test]
    fn number_of_hosts_is_limited() {
        let limits = PerHostLogLimit::default();
        let now = Instant::now();
        for n in 0..3000 {
            limits.allow_at(&format!("tcp:host{n}:1"), now);
        }
        assert_eq!(limits.0.lock().len(), MAX_HOSTS + 1);
        assert_eq!(limits.allow_at("tcp:new:1", now), None);
        assert_eq!(limits.allow_at("tcp:host0:1", now), Some(0));
        // Hosts without recent connections are dropped.
        let later = now + REFILL * (BURST + 1);
        assert_eq!(limits.allow_at("tcp:new:1", later), Some(0));
        assert_eq!(limits.0.lock().len(), 2);
    }
}
