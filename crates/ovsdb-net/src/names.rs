//! Resolves host names, and caches the last answer for each name.
//!
//! A name server can take half a minute to fail. So each lookup runs on its own thread, each name has at most one
//! lookup in progress, and callers that cannot wait get the cached answer. A failed lookup keeps the cached answer, so
//! that a name server outage does not partition a cluster.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, ToSocketAddrs, UdpSocket};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::address::{Address, Host};

/// Age of an answer at which [`resolve`] looks the name up again.
const MAX_AGE_TO_CONNECT: Duration = Duration::from_secs(1);
/// Age of an answer at which [`addresses`] starts a lookup.
const MAX_AGE: Duration = Duration::from_secs(5);
/// Time that [`resolve`] waits for a lookup before it returns an earlier answer.
const MAX_REFRESH_WAIT: Duration = Duration::from_millis(200);
/// Time that a listener waits for the first lookup of its name. A later answer is used by a later attempt.
pub const FIRST_LOOKUP_WAIT: Duration = Duration::from_millis(200);
/// Maximum number of names, as peers can send any. At the limit one is forgotten, preferably one without addresses.
const MAX_NAMES: usize = 256;

static NAMES: Mutex<BTreeMap<String, watch::Sender<Answer>>> = Mutex::new(BTreeMap::new());

/// What is known of a name.
#[derive(Debug, Default)]
struct Answer {
    /// The addresses of the last lookup that succeeded. Empty if none has.
    addresses: Vec<IpAddr>,
    /// When the last lookup ended, or `None` if none has.
    at: Option<Instant>,
    /// Whether a lookup is in progress.
    is_pending: bool,
}

/// Returns the entry of a name, and starts a lookup if its answer is older than `max_age`. Returns `None` if the limit
/// of names is reached, and all are being looked up.
fn refresh(name: &str, max_age: Duration) -> Option<watch::Receiver<Answer>> {
    let mut names = NAMES.lock();
    if names.len() >= MAX_NAMES && !names.contains_key(name) {
        let idle = names.iter().filter(|(_, it)| !it.borrow().is_pending);
        let (unused, _) = idle.min_by_key(|(_, it)| {
            let answer = it.borrow();
            (!answer.addresses.is_empty(), answer.at)
        })?;
        let unused = unused.clone();
        names.remove(&unused);
    }
    let entry = names.entry(name.to_owned()).or_default();
    let is_due = |it: &Answer| !it.is_pending && it.at.is_none_or(|at| at.elapsed() >= max_age);
    if is_due(&entry.borrow()) {
        entry.send_modify(|answer| answer.is_pending = true);
        let (name, sender) = (name.to_owned(), entry.clone());
        let thread = std::thread::Builder::new().name("resolver".to_owned());
        if thread
            .spawn(move || finish(&sender, look_up(&name)))
            .is_err()
        {
            finish(entry, Vec::new());
        }
    }
    Some(entry.subscribe())
}

/// Returns the addresses of a name in the order that the system prefers, or none if it does not resolve. Blocks.
fn look_up(name: &str) -> Vec<IpAddr> {
    let mut addresses = Vec::new();
    for found in (name, 0).to_socket_addrs().into_iter().flatten() {
        let ip = found.ip().to_canonical();
        if !addresses.contains(&ip) {
            addresses.push(ip);
        }
    }
    addresses
}

fn finish(entry: &watch::Sender<Answer>, addresses: Vec<IpAddr>) {
    entry.send_modify(|answer| {
        if !addresses.is_empty() {
            answer.addresses = addresses;
        }
        (answer.at, answer.is_pending) = (Some(Instant::now()), false);
    });
}

/// Returns the addresses of a host without waiting: none for a name that has not resolved yet. A name that is asked for
/// regularly stays up to date.
pub fn addresses(host: &Host) -> Vec<IpAddr> {
    let Host::Name(name) = host else {
        return Vec::from_iter(host.ip());
    };
    refresh(name, MAX_AGE).map_or_else(Vec::new, |entry| entry.borrow().addresses.clone())
}

/// Returns the present addresses of a host. Cancel safe: the lookup continues, and the next call has its result.
///
/// # Errors
/// If it is a name that has never resolved.
pub async fn resolve(host: &Host) -> io::Result<Vec<IpAddr>> {
    let Host::Name(name) = host else {
        return Ok(Vec::from_iter(host.ip()));
    };
    let mut entry = refresh(name, MAX_AGE_TO_CONNECT).ok_or_else(|| unresolved(host))?;
    let is_known = !entry.borrow().addresses.is_empty();
    let looked_up = async { drop(entry.wait_for(|answer| !answer.is_pending).await) };
    if is_known {
        drop(tokio::time::timeout(MAX_REFRESH_WAIT, looked_up).await)
    } else {
        looked_up.await
    }
    let addresses = entry.borrow().addresses.clone();
    if addresses.is_empty() {
        Err(unresolved(host))
    } else {
        Ok(addresses)
    }
}

/// Waits until all hosts are looked up, for `limit` at most.
pub async fn resolve_all(hosts: Vec<&Host>, limit: Duration) {
    let mut lookups = tokio::task::JoinSet::new();
    for host in hosts.into_iter().filter(|host| host.is_name()) {
        let host = host.clone();
        lookups.spawn(async move { resolve(&host).await });
    }
    let _ = tokio::time::timeout(limit, lookups.join_all()).await;
}

/// Returns the error for a name without addresses.
pub fn unresolved(host: &Host) -> io::Error {
    let text = format!("the name {host} does not resolve");
    io::Error::new(io::ErrorKind::NotFound, text)
}

/// Returns those [`addresses`] of a host that this machine has.
///
/// # Errors
/// If there are none.
pub fn local_addresses(host: &Host) -> io::Result<Vec<IpAddr>> {
    let mut all = addresses(host);
    let first = *all.first().ok_or_else(|| unresolved(host))?;
    all.retain(|ip| UdpSocket::bind((*ip, 0)).is_ok());
    if all.is_empty() {
        let text = format!("{host} resolves to {first}, which is not an address of this machine");
        return Err(io::Error::new(io::ErrorKind::AddrNotAvailable, text));
    }
    Ok(all)
}

/// Returns the address that a listener for clients binds for a host name, without waiting. As in `ovsdb-server`, that is
/// a single address, and one of IPv4 if possible.
///
/// # Errors
/// If this machine has none of its addresses.
pub fn listen_address(name: &Host) -> io::Result<IpAddr> {
    preferred(local_addresses(name)?).ok_or_else(|| unresolved(name))
}

/// Within a family, loopback comes last, because Debian's `/etc/hosts` gives the host's own name such an address. The
/// lowest of the others is taken, because name servers rotate their answers.
fn preferred(addresses: Vec<IpAddr>) -> Option<IpAddr> {
    // Some name servers answer with `0.0.0.0` for a blocked name, which must not open all addresses.
    let specific = addresses.into_iter().filter(|ip| !ip.is_unspecified());
    specific.min_by_key(|ip| (ip.is_ipv6(), ip.is_loopback(), *ip))
}

/// Returns whether an IP address is one of the [`addresses`] of a host.
pub fn has_address(host: &Host, ip: IpAddr) -> bool {
    let is_ip = |known: IpAddr| known.to_canonical() == ip.to_canonical();
    match host.ip() {
        Some(known) => is_ip(known),
        None => addresses(host).into_iter().any(is_ip),
    }
}

/// Returns whether two hosts are equal, or one is a name that shares an address with the other.
pub fn is_same_host(a: &Host, b: &Host) -> bool {
    let share_address = || addresses(a).into_iter().any(|ip| has_address(b, ip));
    a == b || (a.is_name() || b.is_name()) && share_address()
}

/// Returns whether two hosts are different names. Such hosts must not count as one when a member is removed, even if
/// they share an address: one may have got the other's former address, which the name server still returns for both.
pub fn are_different_names(a: &Host, b: &Host) -> bool {
    a.is_name() && b.is_name() && a != b
}

/// Returns the one of `known` that is the same host, preferably in the same spelling, or `None` if there is none.
pub fn find_host<'a>(
    host: &Host,
    mut known: impl Iterator<Item = &'a Host> + Clone,
) -> Option<&'a Host> {
    let equal = known.clone().find(|known| *known == host);
    equal.or_else(|| known.find(|known| is_same_host(known, host)))
}

/// Returns whether two addresses lead to the same socket, even if one has a name and the other an IP address, or only
/// one uses TLS.
pub fn is_same_socket(a: &Address, b: &Address) -> bool {
    let parts = |address: &Address| match address.clone() {
        Address::Network { host, port, .. } => Some((port, host)),
        Address::Unix(_) => None,
    };
    let both = parts(a).zip(parts(b));
    a == b || both.is_some_and(|(a, b)| a.0 == b.0 && is_same_host(&a.1, &b.1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_addresses_outlast_a_failed_lookup() {
        let entry = watch::Sender::default();
        let ip = |last| IpAddr::from([10, 0, 0, last]);
        for (found, known) in [
            (None, None),
            (Some(1), Some(1)),
            (None, Some(1)),
            (Some(2), Some(2)),
        ] {
            finish(&entry, Vec::from_iter(found.map(ip)));
            assert_eq!(entry.borrow().addresses, Vec::from_iter(known.map(ip)));
        }
    }

    #[test]
    fn listener_prefers_ipv4_and_then_an_address_that_is_not_loopback() {
        for (all, expected) in [
            ("127.0.1.1 192.168.0.9 192.168.0.3", "192.168.0.3"),
            ("fd00::3 127.0.1.1", "127.0.1.1"),
            ("::1 fd00::3", "fd00::3"),
            ("0.0.0.0 ::1", "::1"),
            ("0.0.0.0 ::", ""),
        ] {
            let addresses = all.split(' ').map(|it| it.parse().expect("an address"));
            assert_eq!(
                preferred(addresses.collect()),
                expected.parse().ok(),
                "{all}"
            );
        }
    }

    #[tokio::test]
    async fn name_and_its_address_are_the_same_socket() {
        let address = |text: &str| text.parse::<Address>().expect("an address");
        let name = address("tcp:LocalHost.:6647");
        resolve(name.host().expect("a host"))
            .await
            .expect("addresses");
        assert!(is_same_socket(&name, &address("tcp:127.0.0.1:6647")));
        assert!(is_same_socket(&name, &address("ssl:127.0.0.1:6647")));
        for other in ["tcp:127.0.0.2:6647", "tcp:127.0.0.1:6648"] {
            assert!(!is_same_socket(&name, &address(other)), "{other}");
        }
    }
}
