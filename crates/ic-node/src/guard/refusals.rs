//! What the guard has refused, by host.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Instant;

/// Maximum number of refusals that are kept. When full, the least recently repeated one is dropped.
const MAX_REFUSALS: usize = 256;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RefusalKind {
    /// A connection to a client port.
    Connection,
    /// A connection to a Raft port.
    Raft,
    /// A transaction, a conversion, or a request for a lock.
    Write,
}

/// Repeated refusals with the same kind, the same client and the same row owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    pub kind: RefusalKind,
    /// Whether the request was actually refused. In `report` mode it is only recorded.
    pub is_enforced: bool,
    pub address: IpAddr,
    /// The common name of the client's certificate.
    pub certificate: Option<String>,
    /// The zones whose rights the client has. Empty if it is in no rule.
    pub zones: Vec<String>,
    /// The table of the last refused row.
    pub table: Option<String>,
    /// The zone whose rows the client wanted to change.
    pub owner: Option<String>,
    /// The client's last attempt, such as `delete Route 10.1.0.0/24 of zone az1`. Empty for a connection.
    pub what: String,
    pub count: u64,
    pub first: Instant,
    pub last: Instant,
}

/// The kind, whether it was enforced, the address, the certificate and the owner.
type Key = (RefusalKind, bool, IpAddr, Option<String>, Option<String>);

#[derive(Debug, Default)]
pub(super) struct Refusals {
    recent: BTreeMap<Key, Refusal>,
    totals: BTreeMap<(RefusalKind, bool), u64>,
}

impl Refusals {
    /// Adds a refusal. Returns whether it is the first one with its key.
    pub(super) fn add(&mut self, mut refusal: Refusal) -> bool {
        let (kind, is_enforced) = (refusal.kind, refusal.is_enforced);
        *self.totals.entry((kind, is_enforced)).or_default() += 1;
        let (certificate, owner) = (refusal.certificate.clone(), refusal.owner.clone());
        let key = (kind, is_enforced, refusal.address, certificate, owner);
        let earlier = self.recent.remove(&key);
        if let Some(earlier) = &earlier {
            (refusal.count, refusal.first) = (earlier.count + 1, earlier.first);
        }
        if self.recent.len() >= MAX_REFUSALS {
            let oldest = self.recent.iter().min_by_key(|(_, it)| it.last);
            if let Some(oldest) = oldest.map(|(key, _)| key.clone()) {
                self.recent.remove(&oldest);
            }
        }
        self.recent.insert(key, refusal);
        earlier.is_none()
    }

    /// Drops the refusals that `keep` does not select. The totals stay.
    pub(super) fn retain(&mut self, keep: impl Fn(&Refusal) -> bool) {
        self.recent.retain(|_, refusal| keep(refusal));
    }

    pub(super) fn all(&self) -> Vec<Refusal> {
        self.recent.values().cloned().collect()
    }

    pub(super) fn total(&self, kind: RefusalKind, is_enforced: bool) -> u64 {
        self.totals.get(&(kind, is_enforced)).copied().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use super::*;

    #[test]
    fn repeated_refusal_outlasts_a_scan_from_many_hosts() {
        let (mut refusals, start) = (Refusals::default(), Instant::now());
        let mut add = |host: u32, second: u32| {
            let time = start + Duration::from_secs(second.into());
            refusals.add(Refusal {
                kind: RefusalKind::Connection,
                is_enforced: true,
                address: Ipv4Addr::from(host).into(),
                certificate: None,
                zones: Vec::new(),
                table: None,
                owner: None,
                what: String::new(),
                count: 1,
                first: time,
                last: time,
            })
        };
        for second in 0..1000 {
            assert_eq!(add(0, second), second == 0);
            assert!(add(second + 1, second));
        }
        let all = refusals.all();
        assert_eq!(all.len(), MAX_REFUSALS);
        assert_eq!((all[0].count, all[0].first), (1000, start));
        assert_eq!(refusals.total(RefusalKind::Connection, true), 2000);
    }
}
