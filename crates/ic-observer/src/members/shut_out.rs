//! Tells why a zone or a host cannot connect, if the members themselves keep it out.
//!
//! The findings stay those about the zone or the host, so acceptances and alerts keep covering them. Only their advice
//! is replaced: it would send the operator to the zone, and offer to remove a zone that is running.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::net::IpAddr;
use std::time::Duration;

use ic_view::finding::{Issue, MAX_SENTENCES};
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Subject, Timestamp, Zone};

use super::Members;
use crate::findings::disconnected_zones::listed;
use crate::findings::failures::{self, Failures};
use crate::reports::clients::Side;
use crate::reports::shut_out::{Cause, ExcludedClient};
use crate::reports::tls::{TlsMismatch, TlsReport};
use crate::row_commands;
use crate::sessions::zone_list::ZoneList;
use crate::time::Time;

/// A session that was last seen longer than this before its zone went missing says nothing about the cause.
const MAX_LEAD: Duration = Duration::from_secs(30);
/// A host whose connections fail this much later than it was last kept out has another problem by now. Reports about
/// exclusions lag by a few seconds.
const MAX_LAG: Duration = Duration::from_secs(15);
/// Maximum number of rows that one command adds.
const MAX_ROWS: usize = 16;

/// The client port of one database at one member.
#[derive(Clone, Copy)]
struct Port<'a> {
    member: &'a str,
    side: Side,
    tls: &'a TlsReport,
}

/// A client, and the port that keeps it out.
type Exclusion<'a> = (Port<'a>, &'a ExcludedClient);

/// What to do, in at most two sentences, as the last failure of the host goes before them.
struct Advice {
    remedy: Text,
    commands: Vec<Command>,
}

/// Replaces the advice of the issues about zones and hosts that the members keep out.
pub fn explain(
    members: &Members,
    now: Timestamp,
    zones: &ZoneList,
    failures: &Failures,
    issues: &mut [Issue],
) {
    let ports = ports(members, now);
    if ports.iter().all(|it| it.tls.shut_out.is_empty()) {
        return;
    }
    let mut by_host: HashMap<&str, Vec<Exclusion>> = HashMap::new();
    for port in &ports {
        let clients = port.tls.shut_out.clients.iter();
        for client in clients.filter(|it| it.cause != Cause::Unknown) {
            let exclusions = by_host.entry(&client.host).or_default();
            exclusions.push((*port, client));
        }
    }
    let last_seen = |client: &ExcludedClient| now.minus(Duration::from_secs(client.age));
    by_host.retain(|host, exclusions| {
        let failed = failures.last_time(host).unwrap_or(0);
        let mut times = exclusions.iter().map(|(_, it)| last_seen(it));
        times.any(|it| failed.since(it) <= MAX_LAG)
    });
    let by_key: HashMap<String, &str> = by_host.keys().map(|it| (failures::key(it), *it)).collect();
    let by_name: HashMap<&str, &Zone> = zones.iter().map(|it| (&*it.name, it)).collect();
    // A zone whose host is unknown may run on any host that is not known as something else.
    let known: HashSet<&str> = zones.iter().flat_map(hosts_of).collect();
    let mut strangers = Vec::from_iter(by_host.keys().copied());
    strangers.retain(|it| !known.contains(it) && !members.servers.contains_key(*it));
    strangers.sort_unstable();
    let has_tls_zones = ports.iter().any(|it| !it.tls.tls_hosts.is_empty());

    for issue in issues {
        let start = issue.since.unwrap_or(now).minus(MAX_LEAD);
        let advice_for = |hosts: &[&str]| {
            let all = hosts.iter().filter_map(|it| by_host.get(it)).flatten();
            let recent = all.filter(|(_, it)| last_seen(it) >= start);
            admit_clients(members, &Vec::from_iter(recent.copied()), has_tls_zones)
        };
        match issue.kind {
            FindingKind::HostFailing => {
                if let Some(host) = by_key.get(&issue.key)
                    && let Some(failure) = failures.sentence(now, host)
                    && let Some(advice) = advice_for(&[host])
                {
                    issue.remedy = text!("{} {}", failure, advice.remedy);
                    issue.commands = advice.commands;
                }
            }
            FindingKind::ZoneGone
            | FindingKind::NorthboundUnreached
            | FindingKind::SessionsMissing => {
                let names = issue.subjects.iter().filter_map(Subject::zone);
                let affected = Vec::from_iter(names.filter_map(|it| by_name.get(it).copied()));
                let hosts = Vec::from_iter(affected.iter().flat_map(|it| hosts_of(it)));
                let has_unknown_host = affected.iter().any(|it| hosts_of(it).next().is_none());
                let mut advice = advice_for(&hosts);
                // A zone that may own an unidentified session needs a roll call, and not a guess.
                let may_be_connected = issue.kind == FindingKind::ZoneGone
                    && affected.iter().any(|it| !it.possible_hosts.is_empty());
                if advice.is_none() && may_be_connected {
                    continue;
                }
                if advice.is_none() && has_unknown_host {
                    advice = advice_for(&strangers);
                }
                let may_be_remote = has_unknown_host || !hosts.iter().all(|it| is_local(it));
                if advice.is_none() && may_be_remote {
                    advice = Side::BOTH.into_iter().find_map(|it| open_ports(&ports, it));
                }
                let has_reached_port = hosts.iter().any(|it| failures.last_time(it) >= Some(start));
                if let Some(advice) = advice {
                    issue.remedy = advice.remedy;
                    issue.commands = advice.commands;
                } else if issue.kind == FindingKind::ZoneGone && may_be_remote && !has_reached_port
                {
                    mention_unheard_addresses(&ports, issue);
                }
            }
            _ => {}
        }
    }
}

fn ports(members: &Members, now: Timestamp) -> Vec<Port<'_>> {
    let mut ports = Vec::new();
    for side in Side::BOTH {
        for report in members.fresh_reports(now) {
            let databases = report.databases.iter().filter(|it| side.is_named(&it.name));
            ports.extend(databases.map(|database| Port {
                member: &report.host,
                side,
                tls: &database.tls,
            }));
        }
    }
    ports
}

/// Returns the hosts from which a zone has connected.
fn hosts_of(zone: &Zone) -> impl Iterator<Item = &str> {
    let writers = zone.writers.iter().map(|it| it.host.as_str());
    writers.filter(|it| !it.is_empty())
}

/// Returns whether a client's host is loopback or a Unix socket, which has no IP address.
fn is_local(host: &str) -> bool {
    host == "local socket" || host.parse::<IpAddr>().is_ok_and(|it| it.is_loopback())
}

fn rows(port: &Port) -> Text {
    match &port.tls.shut_out.targets[..] {
        [] => Text::from("none at present"),
        targets => listed(targets, |it| text!("{:code}", it), "and"),
    }
}

/// Returns the advice for clients that are kept out, or `None` if there are none.
fn admit_clients(
    members: &Members,
    exclusions: &[Exclusion],
    has_tls_zones: bool,
) -> Option<Advice> {
    let is_at_tls_socket =
        |it: &ExcludedClient| it.cause == Cause::Plaintext && it.target.is_none();
    // A `ptcp:` row in the place of the `pssl:` row could cut off the zones that use TLS.
    let needs_setting = |(port, client): &Exclusion| {
        client.cause == Cause::PlaintextSetting
            || has_tls_zones && is_at_tls_socket(client) && port.tls.row_listeners.is_some()
    };
    let newest = exclusions.iter().min_by_key(|(_, it)| it.age)?;
    let (port, client) = newest;
    let (host, address) = (&client.host, &client.address);
    let remedy = match client.cause {
        Cause::PlaintextSetting => text!(
            "`OVN_IC_DB_PLAINTEXT=refuse` on {:address} shuts out {:address}, which does not use TLS. Give that \
             client a certificate and `ssl:` addresses, or change the setting.",
            port.member,
            host
        ),
        Cause::Plaintext if needs_setting(newest) => text!(
            "The Connection rows ({}) require TLS at {:address}, which shuts out {:address}. Give that client a \
             certificate and `ssl:` addresses, or set `OVN_IC_DB_PLAINTEXT=allow` on all nodes, which keeps TLS for \
             the other zones.",
            rows(port),
            address,
            host
        ),
        Cause::Plaintext => text!(
            "The Connection rows ({}) require TLS at {:address}, which shuts out {:address}. Give that client a \
             certificate and `ssl:` addresses, or admit clients without TLS by a `ptcp:` row.",
            rows(port),
            address,
            host
        ),
        Cause::ListenSetting => text!(
            "`OVN_IC_DB_LISTEN` on {:address} and the Connection rows ({}) leave out {:address}, to which {:address} \
             connects. Add a row for that address, which needs no restart, or give the client an address that they \
             name.",
            port.member,
            rows(port),
            address,
            host
        ),
        Cause::Address | Cause::Unknown => text!(
            "The Connection rows ({}) leave out {:address}, to which {:address} connects. Add a row for that \
             address, which needs no restart, or give the client an address that they name.",
            rows(port),
            address,
            host
        ),
    };
    let mut commands = Vec::new();
    for side in Side::BOTH {
        let of_side = exclusions.iter();
        let of_side = Vec::from_iter(of_side.filter(|it| it.0.side == side && !needs_setting(it)));
        if let Some((port, _)) = of_side.iter().find(|it| is_at_tls_socket(it.1)) {
            commands.extend(end_tls(side, port.member, port.tls));
        } else if let Some((port, _)) = of_side.first() {
            let targets = of_side.iter().filter_map(|it| it.1.target.as_ref());
            commands.extend(add_rows(port, targets));
        }
    }
    let by_setting = exclusions.iter().filter(|it| needs_setting(it));
    for member in BTreeSet::from_iter(by_setting.map(|(port, _)| port.member)) {
        let steps = ["set OVN_IC_DB_PLAINTEXT=allow", "start"];
        commands.extend(
            steps
                .iter()
                .filter_map(|it| members.script_command(member, it)),
        );
    }
    Some(Advice { remedy, commands })
}

/// Returns the advice if no member serves a database to other hosts, or `None` if one does.
fn open_ports(ports: &[Port], side: Side) -> Option<Advice> {
    let of_side = |side| ports.iter().filter(move |it| it.side == side);
    let first = of_side(side).next()?;
    if of_side(side).all(|it| it.tls.mismatch == Some(TlsMismatch::Closed)) {
        return Some(Advice {
            remedy: text!(
                "Port {} on {:address} is closed, because the Connection rows ({}) require TLS and the keys are \
                 missing. Open that port first.",
                first.tls.port,
                first.member,
                rows(first)
            ),
            commands: vec![Command::new(first.member, "ovn-ic-db health")],
        });
    }
    let is_local_only = |side| of_side(side).all(|it| it.tls.shut_out.only_loopback.is_some());
    let limit = first.tls.shut_out.only_loopback.as_ref();
    let limit = limit.filter(|_| is_local_only(side))?;
    let cause = if limit.is_by_setting {
        text!(
            "neither `OVN_IC_DB_LISTEN` nor the Connection rows ({}) name one",
            rows(first)
        )
    } else {
        text!("the Connection rows ({}) name none", rows(first))
    };
    let remedy = text!(
        "{:address} serves port {} at no address that other hosts can reach, because {}. Unless the zone runs on \
         that host, add a row for each address to which zones connect; that needs no restart.",
        first.member,
        first.tls.port,
        cause
    );
    let mut commands = Vec::new();
    for side in Side::BOTH.into_iter().filter(|it| is_local_only(*it)) {
        let limits = of_side(side).filter_map(|it| it.tls.shut_out.only_loopback.as_ref());
        let targets = limits.flat_map(|it| &it.targets);
        commands.extend(of_side(side).next().and_then(|it| add_rows(it, targets)));
    }
    Some(Advice { remedy, commands })
}

/// Adds to a zone's issue that the rows leave out some addresses. Whether the zone uses one of them is unknown, so the
/// other advice stays.
fn mention_unheard_addresses(ports: &[Port], issue: &mut Issue) {
    let mut limited = ports.iter();
    let Some(first) = limited.find(|it| !it.tls.shut_out.unheard_targets.is_empty()) else {
        return;
    };
    if issue.remedy.sentences() >= MAX_SENTENCES {
        return;
    }
    issue.remedy = text!(
        "Other hosts reach {:address} only where the Connection rows say ({}), so add a row if the zone uses another \
         address. {}",
        first.member,
        rows(first),
        issue.remedy
    );
    let commands = Side::BOTH.into_iter().filter_map(|side| {
        let of_side = || ports.iter().filter(|it| it.side == side);
        let targets = of_side().flat_map(|it| &it.tls.shut_out.unheard_targets);
        let mut command = add_rows(of_side().next()?, targets)?;
        command
            .line
            .push_str("  # leave out the addresses that no zone uses");
        Some(command)
    });
    issue.commands.splice(..0, commands);
}

/// Returns the command that adds rows to a port's database, or `None` if there are no targets.
fn add_rows<'a>(port: &Port, targets: impl Iterator<Item = &'a String>) -> Option<Command> {
    let targets = Vec::from_iter(BTreeSet::from_iter(targets).into_iter().take(MAX_ROWS));
    if targets.is_empty() {
        return None;
    }
    let line = row_commands::add(port.side, port.tls.inactivity_probe, &targets);
    Some(Command::new(port.member, line))
}

/// Returns the command that replaces the `pssl:` rows by `ptcp:` rows, or `None` if the report does not list them.
pub(super) fn end_tls(side: Side, host: &str, tls: &TlsReport) -> Option<Command> {
    let targets = &tls.shut_out.plain_targets;
    if targets.is_empty() {
        return None;
    }
    let line = row_commands::replace(side, tls.inactivity_probe, targets);
    let line = format!("{line}  # admits any client without TLS");
    Some(Command::new(host, line))
}
