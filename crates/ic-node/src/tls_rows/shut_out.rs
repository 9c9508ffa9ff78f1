//! Finds the clients that a database does not serve because of its rows or the settings, and the rows that would admit
//! them.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ic_observer::reports::shut_out::{Cause, ExcludedClient, OnlyLoopback, ShutOutReport};
use ic_settings::tls_rows::TlsConfig;
use ovsdb_net::interfaces;
use ovsdb_server::remote::Remote;
use ovsdb_server::remotes::ServedPort;
use ovsdb_server::remotes::plan::{Exclusion, Listen, PlainClients, PortPlan, without_tls};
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
    is_closed: bool,
) -> ShutOutReport {
    let plan = port.plan();
    let advice = Advice(plan.with_rows(rows.rows()));
    let is_open_everywhere = plan.listen == Listen::Unset && plan.limiting_rows().is_none();
    let mut addresses = Vec::new();
    if !is_open_everywhere {
        addresses = host_addresses();
    }
    let mut report = ShutOutReport {
        clients: excluded_clients(service, &plan, known, &advice),
        only_loopback: only_loopback(port, &advice, &addresses),
        unheard_targets: unheard_targets(&plan, &advice, &addresses),
        ..ShutOutReport::default()
    };
    if is_closed || report != ShutOutReport::default() {
        let shown = rows.targets().filter(|it| it.len() <= MAX_TARGET_LENGTH);
        report.targets = shown.take(MAX_TARGETS).map(str::to_owned).collect();
        // `set-connection` with a part of the rows would delete the others.
        if report.targets.len() == rows.targets().count() {
            report.plain_targets = without_tls(rows.targets(), port.port());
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
    plan: &PortPlan,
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
    attempts.extend(unheard_clients(plan, known));
    attempts.sort_by_key(|it| it.age);
    let excluded = attempts.into_iter().filter_map(|it| {
        let exclusion = plan.exclusion(it.address, it.uses_tls != Some(false));
        let (mut cause, target) = advice.for_client(it.address, it.uses_tls, exclusion)?;
        let lacks_socket = exclusion == Some(Exclusion::NoListener);
        if cause == Cause::Address
            && lacks_socket
            && plan.listen == Listen::List
            && it.address.port() == plan.port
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
fn unheard_clients<'a>(plan: &PortPlan, known: &'a KnownClients) -> Vec<Attempt<'a>> {
    let (now, own) = (timestamp(), LazyCell::new(host_addresses));
    let unheard = known.iter().filter(|it| {
        let ip = it.address.ip();
        // No row could open an address that the host has lost.
        plan.exclusion(it.address, true) == Some(Exclusion::NoListener)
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
    let plan = port.plan();
    let ports = BTreeSet::from_iter(plan.sockets().map(|socket| socket.address.port()));
    let is_served = |ip: &IpAddr| ports.iter().any(|port| plan.serves((*ip, *port).into()));
    // No row or setting is to blame on a host without a network.
    if addresses.is_empty() || addresses.iter().any(is_served) {
        return None;
    }
    let own = port.member_host().and_then(|it| it.ip());
    let addresses = match own.filter(|it| addresses.contains(it)) {
        Some(own) => &[own],
        None => addresses,
    };
    let addresses = addresses.iter().take(MAX_TARGETS);
    Some(OnlyLoopback {
        is_by_setting: plan.listen == Listen::List,
        targets: addresses.map(|ip| advice.for_address(*ip)).collect(),
    })
}

/// Returns a target for each of this host's `addresses` at which the client port has no socket, if only rows open it to
/// other hosts.
fn unheard_targets(plan: &PortPlan, advice: &Advice, addresses: &[IpAddr]) -> Vec<String> {
    if plan.addresses.iter().any(|ip| !ip.is_loopback()) {
        return Vec::new();
    }
    let unheard = addresses.iter().filter(|ip| {
        let address = SocketAddr::new(**ip, plan.port);
        plan.exclusion(address, true) == Some(Exclusion::NoListener)
    });
    let unheard = unheard.take(MAX_TARGETS);
    unheard.map(|ip| advice.for_address(*ip)).collect()
}

/// Chooses the target of a further row. It admits as little as the client needs, and follows the present rows.
struct Advice(PortPlan);

impl Advice {
    /// Returns why a client is not served, and the target that would admit it, if any. `uses_tls` is `None` if that is
    /// unknown.
    fn for_client(
        &self,
        address: SocketAddr,
        uses_tls: Option<bool>,
        exclusion: Option<Exclusion>,
    ) -> Option<(Cause, Option<String>)> {
        let plan = &self.0;
        Some(match exclusion? {
            // A client whose protocol is unknown counts as one with TLS, and may well use plaintext there.
            Exclusion::NoTls => return None,
            Exclusion::PlaintextSetting => (Cause::PlaintextSetting, None),
            Exclusion::TlsSocket => (Cause::Plaintext, None),
            Exclusion::Plaintext if plan.rows.at_port(plan.port).next().is_some() => {
                (Cause::Plaintext, Some(target(address, false)))
            }
            // The port had no row and was open. A row with an address would now close its other addresses.
            Exclusion::Plaintext => (Cause::Plaintext, Some(format!("ptcp:{}", plan.port))),
            Exclusion::Address | Exclusion::NoListener => {
                let is_tls = match uses_tls {
                    Some(false) => false,
                    // These keys also work at a `ptcp:` row, and a first `pssl:` row would end plaintext elsewhere.
                    Some(true) if plan.has_own_keys => self.prefers_tls(),
                    Some(true) => true,
                    None => self.prefers_tls(),
                };
                (Cause::Address, Some(target(address, is_tls)))
            }
        })
    }

    fn for_address(&self, ip: IpAddr) -> String {
        target(SocketAddr::new(ip, self.0.port), self.prefers_tls())
    }

    /// Returns whether the rows and settings expect TLS from other hosts.
    fn prefers_tls(&self) -> bool {
        self.0.plain_clients() != PlainClients::Everywhere
            || self.0.demand().is_some() && !self.0.has_public_plain_row()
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
            let advice = Advice(RowFacts::parse(words).plan);
            let found = advice.for_client(([10, 0, 0, 2], 1).into(), uses_tls, Some(exclusion));
            let (_, target) = found.expect("a cause");
            assert_eq!(target.unwrap_or_default(), expected, "{words}");
        }
    }
}
