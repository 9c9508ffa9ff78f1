//! Finds the clients that a database does not serve because of its rows or the settings, and the rows that would admit
//! them.

use std::cell::LazyCell;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ic_observer::reports::shut_out::{Cause, ExcludedClient, OnlyLoopback, ShutOutReport};
use ic_settings::RowAuthority;
use ic_settings::tls_rows::TlsConfig;
use ic_settings::tls_rows::demand::{self, PlainClients};
use ovsdb_net::interfaces;
use ovsdb_server::admission::Plaintext;
use ovsdb_server::remote::{NetworkTarget, Remote};
use ovsdb_server::remotes::{Exclusion, ServedPort};
use ovsdb_server::service::Service;

use super::known_clients::KnownClients;
use crate::clock::timestamp;

/// Time after which a rejected client has stopped trying. An `ovn-ic` tries one of its addresses every 8 s.
const MAX_PAUSE: Duration = Duration::from_secs(60);
/// Maximum number of clients in a report. Those that were seen longest ago are omitted.
const MAX_CLIENTS: usize = 256;
/// Maximum number of targets in each list of a report, and their length in bytes. Clients can write any rows.
const MAX_TARGETS: usize = 16;
const MAX_TARGET_LENGTH: usize = 300;

/// Returns the clients that a port keeps out. `is_closed` says whether it lacks the keys that its rows ask for. Blocks.
pub(super) fn report(
    service: &Service,
    port: &ServedPort,
    rows: &TlsConfig,
    known: &KnownClients,
    authority: RowAuthority,
    is_closed: bool,
) -> ShutOutReport {
    let advice = Advice {
        targets: rows.targets().collect(),
        port: port.port(),
        authority,
    };
    let is_open_everywhere = port.addressing().is_left_to_rows && port.row_hosts().is_none();
    let mut addresses = Vec::new();
    if !is_open_everywhere {
        addresses = host_addresses();
    }
    let mut report = ShutOutReport {
        clients: excluded_clients(service, port, known, &advice),
        only_loopback: only_loopback(port, &advice, &addresses),
        unheard_targets: unheard_targets(port, &advice, &addresses),
        ..ShutOutReport::default()
    };
    if is_closed || report != ShutOutReport::default() {
        let shown = rows.targets().filter(|it| it.len() <= MAX_TARGET_LENGTH);
        report.targets = shown.take(MAX_TARGETS).map(str::to_owned).collect();
        // `set-connection` with a part of the rows would delete the others.
        if report.targets.len() == advice.targets.len() {
            report.plain_targets = demand::without_tls(rows.targets(), port.port());
        }
    }
    report
}

/// A client's last connection.
struct Attempt<'a> {
    host: &'a str,
    address: SocketAddr,
    /// `None` if that is unknown.
    uses_tls: Option<bool>,
    age: Duration,
}

/// Blocks.
fn excluded_clients(
    service: &Service,
    port: &ServedPort,
    known: &KnownClients,
    advice: &Advice,
) -> Vec<ExcludedClient> {
    let rejections = service.rejections();
    let rejected = rejections.iter().map(|(dialer, it)| {
        let of_session = || Some(known.get(&dialer.host, dialer.address)?.uses_tls);
        Attempt {
            host: &dialer.host,
            address: dialer.address,
            uses_tls: it.uses_tls.or_else(of_session),
            age: it.time.elapsed(),
        }
    });
    let mut attempts = Vec::from_iter(rejected.filter(|it| it.age <= MAX_PAUSE));
    attempts.extend(unheard_clients(port, known));
    attempts.sort_by_key(|it| it.age);
    let excluded = attempts.into_iter().filter_map(|it| {
        let exclusion = port.exclusion(it.address, it.uses_tls != Some(false));
        let (mut cause, target) = advice.for_client(it.address, it.uses_tls, exclusion)?;
        let lacks_socket = exclusion == Some(Exclusion::NoListener);
        if cause == Cause::Address
            && lacks_socket
            && is_listed_by_setting(port)
            && it.address.port() == port.port()
        {
            cause = Cause::ListenSetting;
        }
        Some(ExcludedClient {
            host: it.host.to_owned(),
            address: it.address.to_string(),
            cause,
            target,
            age: it.age.as_secs(),
        })
    });
    excluded.take(MAX_CLIENTS).collect()
}

/// Returns the former clients of sockets that are closed. Where a socket listens, a client that still tries is among the
/// rejected ones. Blocks.
fn unheard_clients<'a>(port: &ServedPort, known: &'a KnownClients) -> Vec<Attempt<'a>> {
    let (now, own) = (timestamp(), LazyCell::new(host_addresses));
    let unheard = known.iter().filter(|it| {
        let ip = it.address.ip();
        // No row could open an address that the host has lost.
        port.exclusion(it.address, true) == Some(Exclusion::NoListener)
            && (ip.is_loopback() || own.contains(&ip))
    });
    let attempts = unheard.map(|it| Attempt {
        host: &it.host,
        address: it.address,
        uses_tls: Some(it.uses_tls),
        age: Duration::from_millis(now.saturating_sub(it.ended.unwrap_or(now))),
    });
    attempts.collect()
}

/// Returns whether a setting lists the addresses of the server's own port.
fn is_listed_by_setting(port: &ServedPort) -> bool {
    !port.addressing().is_left_to_rows && !port.is_opened_by_rows()
}

/// Returns the addresses at which other hosts may reach this one. Blocks.
fn host_addresses() -> Vec<IpAddr> {
    let all = interfaces::addresses().into_iter().flatten();
    let mut addresses = Vec::from_iter(all.map(|it| it.ip));
    addresses.retain(|ip| match ip {
        IpAddr::V4(ip) => !ip.is_loopback(),
        IpAddr::V6(ip) => !ip.is_loopback() && !ip.is_unicast_link_local(),
    });
    addresses
}

/// Returns `None` if other hosts can connect at one of this host's `addresses`.
fn only_loopback(port: &ServedPort, advice: &Advice, addresses: &[IpAddr]) -> Option<OnlyLoopback> {
    // No row or setting is to blame on a host without a network.
    if addresses.is_empty() || port.serves_any(addresses) {
        return None;
    }
    let own = port.addressing().member_address.and_then(|it| it.ip());
    let addresses = match own.filter(|it| addresses.contains(it)) {
        Some(own) => &[own],
        None => addresses,
    };
    let addresses = addresses.iter().take(MAX_TARGETS);
    Some(OnlyLoopback {
        is_by_setting: is_listed_by_setting(port),
        targets: addresses.map(|ip| advice.for_address(*ip)).collect(),
    })
}

/// Returns a target for each of this host's `addresses` at which the client port has no socket, if only rows open it to
/// other hosts.
fn unheard_targets(port: &ServedPort, advice: &Advice, addresses: &[IpAddr]) -> Vec<String> {
    if port.listens_beyond_loopback() {
        return Vec::new();
    }
    let unheard = addresses.iter().filter(|ip| {
        let address = SocketAddr::new(**ip, port.port());
        port.exclusion(address, true) == Some(Exclusion::NoListener)
    });
    let unheard = unheard.take(MAX_TARGETS);
    unheard.map(|ip| advice.for_address(*ip)).collect()
}

/// Chooses the target of a further row. It admits as little as the client needs, and follows the present rows.
struct Advice<'a> {
    targets: Vec<&'a str>,
    port: u16,
    authority: RowAuthority,
}

impl Advice<'_> {
    fn rows(&self) -> impl Iterator<Item = NetworkTarget> {
        let targets = self.targets.iter();
        targets.filter_map(|it| NetworkTarget::parse(it))
    }

    /// Returns why a client is not served, and the target that would admit it, if any. `uses_tls` is `None` if that is
    /// unknown.
    fn for_client(
        &self,
        address: SocketAddr,
        uses_tls: Option<bool>,
        exclusion: Option<Exclusion>,
    ) -> Option<(Cause, Option<String>)> {
        if uses_tls == Some(false) && self.authority.plaintext == Some(Plaintext::Refuse) {
            return Some((Cause::PlaintextSetting, None));
        }
        Some(match exclusion? {
            Exclusion::TlsSocket => (Cause::Plaintext, None),
            Exclusion::Plaintext if self.rows().any(|it| it.port == Some(self.port)) => {
                (Cause::Plaintext, Some(target(address, false)))
            }
            // The port had no row and was open. A row with an address would now close its other addresses.
            Exclusion::Plaintext => (Cause::Plaintext, Some(format!("ptcp:{}", self.port))),
            Exclusion::Address | Exclusion::NoListener => {
                let is_tls = match uses_tls {
                    Some(false) => false,
                    // These keys also work at a `ptcp:` row, and a first `pssl:` row would end plaintext elsewhere.
                    Some(true) if self.authority.has_own_keys => self.prefers_tls(),
                    Some(true) => true,
                    None => self.prefers_tls(),
                };
                (Cause::Address, Some(target(address, is_tls)))
            }
        })
    }

    fn for_address(&self, ip: IpAddr) -> String {
        target(SocketAddr::new(ip, self.port), self.prefers_tls())
    }

    /// Returns whether the rows and settings expect TLS from other hosts.
    fn prefers_tls(&self) -> bool {
        let targets = || self.targets.iter().copied();
        demand::plain_clients(self.authority, targets(), self.port) != PlainClients::Everywhere
            || demand::of(targets(), self.port).is_some()
                && !demand::has_public_plain_row(targets(), self.port)
    }
}

fn target(address: SocketAddr, is_tls: bool) -> String {
    if is_tls {
        Remote::Tls(address).to_string()
    } else {
        Remote::Tcp(address).to_string()
    }
}

#[cfg(test)]
mod tests {
    use Exclusion::{Address, NoListener, Plaintext, TlsSocket};

    use super::super::decision::RowFacts;
    use super::*;

    #[test]
    fn further_row_admits_the_client_and_no_more() {
        let (plain, tls) = (Some(false), Some(true));
        for (words, uses_tls, exclusion, expected) in [
            ("ptcp:1:10.0.0.1", None, Address, "ptcp:1:10.0.0.2"),
            ("pssl:1:10.0.0.1", None, Address, "pssl:1:10.0.0.2"),
            ("pssl:1:a plaintext", None, Address, "pssl:1:10.0.0.2"),
            ("pssl:1:a ptcp:1:b", None, Address, "pssl:1:10.0.0.2"),
            ("pssl:1:10.0.0.1", plain, Address, "ptcp:1:10.0.0.2"),
            ("ptcp:1:a ssl=true", tls, Address, "ptcp:1:10.0.0.2"),
            ("ptcp:1:a", tls, NoListener, "pssl:1:10.0.0.2"),
            ("pssl:1", plain, Plaintext, "ptcp:1:10.0.0.2"),
            ("pssl:2", plain, Plaintext, "ptcp:1"),
            ("pssl:1", plain, TlsSocket, ""),
        ] {
            let facts = RowFacts::parse(words);
            let advice = Advice {
                targets: facts.targets,
                port: facts.port,
                authority: facts.authority,
            };
            let found = advice.for_client(([10, 0, 0, 2], 1).into(), uses_tls, Some(exclusion));
            let (_, target) = found.expect("a cause");
            assert_eq!(target.unwrap_or_default(), expected, "{words}");
        }
    }
}
