//! Zones whose `ovn-ic` writes the same row again and again.
//!
//! A burst writes many rows once each, and a loop writes one row many times. Every member sees the commits, so no
//! reports are needed.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use ic_rows::row::{Row, RowChange, RowId};
use ic_view::finding::Issue;
use ic_view::format::count;
use ic_view::text::{Text, text};
use ic_view::view::{FindingKind, Platform, Subject, Timestamp, Zone};

use super::disconnected_zones;
use super::gateway_moves::GatewayMoves;
use crate::sessions::zone_list::ZoneList;
use crate::time::Time;

/// Maximum number of rows that are tracked per zone. The one with the oldest write is dropped first.
const MAX_ROWS: usize = 8;

/// A row that was not written for this time is not in a loop.
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// Writes count as a loop when they have gone on for this time. It is longer than it takes to notice
/// two clusters under one name.
const MIN_DURATION: Duration = Duration::from_secs(15);

/// Minimum number of writes per second. A loop makes hundreds, but few over a long link or on a busy machine.
const MIN_RATE: u64 = 2;

/// Number of earlier contents of an address set that a new one is compared with.
const MAX_DIGESTS: usize = 4;

/// Identifies a row in a way that survives deleting and reinserting it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Identity<T> {
    Route {
        prefix: T,
        switch: T,
    },
    Port(T),
    Gateway(T),
    /// Identified by the name of its switch, or else by the row ID of its router.
    Datapath(T, Option<RowId>),
    HealthCheck {
        backend: T,
        port: i64,
        source: T,
        target: T,
    },
    AddressSet(T),
}

/// The group of rows that a series belongs to.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Owner {
    Zone(String),
    Datapaths,
    HealthChecks,
}

/// The row that represents a commit.
#[derive(Debug)]
pub struct WrittenRow {
    identity: Identity<String>,
    /// The chassis that a port is bound to. `None` for other rows.
    gateway: Option<String>,
    /// The hash of an address set's contents. `None` for other rows.
    digest: Option<u32>,
}

/// The rows that each zone has written lately.
#[derive(Debug, Default)]
pub struct WriteLoops {
    zones: BTreeMap<Owner, Vec<Series>>,
}

#[derive(Debug)]
struct Series {
    row: Identity<String>,
    moves: GatewayMoves,
    /// The last contents of an address set.
    digests: VecDeque<u32>,
    first: Timestamp,
    last: Timestamp,
    /// Writes since `counted_since`.
    writes: u64,
    counted_since: Timestamp,
    /// Writes per second in the last whole period. 0 in the first one.
    rate: u64,
}

/// Returns the row that represents a commit. Commits with the same rows yield the same one. Returns `None` if the
/// commit only deletes.
pub fn written_row(rows: &[RowChange]) -> Option<WrittenRow> {
    let identities = rows
        .iter()
        .filter_map(|(_, row)| match row.as_ref()?.as_written() {
            Row::Route { prefix, switch, .. } => {
                Some((Identity::Route { prefix, switch }, None, None))
            }
            Row::Port { name, gateway, .. } => Some((Identity::Port(name), gateway.as_ref(), None)),
            Row::Gateway { chassis, .. } => Some((Identity::Gateway(chassis), None, None)),
            Row::Datapath { switch, owner, .. } => {
                Some((Identity::Datapath(switch, *owner), None, None))
            }
            Row::HealthCheck {
                source,
                target,
                backend,
                port,
            } => Some((
                Identity::HealthCheck {
                    backend,
                    port: *port,
                    source,
                    target,
                },
                None,
                None,
            )),
            Row::AddressSet { name, digest, .. } => {
                Some((Identity::AddressSet(name), None, Some(*digest)))
            }
            _ => None,
        });
    let (identity, gateway, digest) = identities.min()?;
    let identity = match identity {
        Identity::Route { prefix, switch } => Identity::Route {
            prefix: prefix.clone(),
            switch: switch.clone(),
        },
        Identity::Port(name) => Identity::Port(name.clone()),
        Identity::Gateway(chassis) => Identity::Gateway(chassis.clone()),
        Identity::Datapath(switch, owner) => Identity::Datapath(switch.clone(), owner),
        Identity::HealthCheck {
            backend,
            port,
            source,
            target,
        } => Identity::HealthCheck {
            backend: backend.clone(),
            port,
            source: source.clone(),
            target: target.clone(),
        },
        Identity::AddressSet(name) => Identity::AddressSet(name.clone()),
    };
    let gateway = gateway.cloned();
    Some(WrittenRow {
        identity,
        gateway,
        digest,
    })
}

impl WriteLoops {
    /// Records a commit. `zone` is the owner of its rows, if they have one.
    pub fn add(&mut self, time: Timestamp, zone: Option<&str>, row: WrittenRow) {
        let owner: Owner = match (&row.identity, zone) {
            (Identity::Datapath(..), _) => Owner::Datapaths,
            (Identity::HealthCheck { .. }, _) => Owner::HealthChecks,
            (_, Some(zone)) => Owner::Zone(zone.to_owned()),
            (_, None) => return,
        };
        let all = self.zones.entry(owner).or_default();
        if let Some(series) = all.iter_mut().find(|series| series.row == row.identity) {
            series.moves.add(row.gateway);
            // An address set tracks its zone's pods, so it may change constantly. Only a loop repeats earlier contents.
            series.writes += u64::from(row.digest.is_none_or(|it| series.repeats(it)));
            series.last = series.last.max(time);
            return;
        }
        if all.len() >= MAX_ROWS
            && let Some(oldest) = (0..all.len()).min_by_key(|&i| (all[i].last, all[i].writes))
        {
            all.swap_remove(oldest);
        }
        all.push(Series {
            row: row.identity,
            moves: GatewayMoves::default(),
            digests: row.digest.into_iter().collect(),
            first: time,
            last: time,
            writes: 1,
            counted_since: time,
            rate: 0,
        });
    }

    /// Computes the rates, and forgets the rows that are written rarely or not any more.
    pub fn tick(&mut self, now: Timestamp) {
        self.zones.retain(|_, all| {
            all.retain_mut(|series| {
                let period = now.saturating_sub(series.counted_since);
                if now.since(series.counted_since) >= MAX_PAUSE {
                    series.rate = series.writes.saturating_mul(1000) / period;
                    (series.writes, series.counted_since) = (0, now);
                    return series.moves.end_period() || series.rate >= MIN_RATE;
                }
                true
            });
            !all.is_empty()
        });
    }

    fn oldest_loop(&self, owner: &Owner) -> Option<&Series> {
        let all = self.zones.get(owner)?.iter();
        all.filter(|series| series.last.since(series.first) >= MIN_DURATION)
            .min_by_key(|series| (series.first, &series.row))
    }

    /// Returns the finding that zones keep undoing each other's changes to a datapath, or `None` if they do not.
    pub fn datapath_issue(&self) -> Option<Issue> {
        let series = self.oldest_loop(&Owner::Datapaths)?;
        let what = Text::from("The datapath of ");
        let what = match &series.row {
            Identity::Datapath(switch, _) if !switch.is_empty() => text!("{}{:name}", what, switch),
            _ => text!("{}a transit router", what),
        };
        let remedy = text!(
            "Check that every `ovn-ic` uses this northbound database. If you use transit routers, \
             every zone needs an OVN release that supports them."
        );
        let (what, key) = (
            text!("{} is rewritten in a loop", what),
            "datapath-loop".to_owned(),
        );
        let mut issue = Issue::critical(FindingKind::WriteLoop, key, what, remedy);
        issue.commands = Platform::Unknown.ovn_ic_log("each zone");
        Some(series.explain(issue))
    }

    /// Returns the finding that zones keep overwriting each other's health check options, or `None` if they do not.
    pub fn health_check_issue(&self, zones: &ZoneList) -> Option<Issue> {
        let series: &Series = self.oldest_loop(&Owner::HealthChecks)?;
        let Identity::HealthCheck {
            backend,
            port,
            source,
            target,
        } = &series.row
        else {
            return None;
        };
        let what: Text = text!(
            "The health check of {:address}, port {}, in {:name} is rewritten in a loop",
            backend,
            port,
            target
        );
        let remedy: Text = text!(
            "Give the health checks of this backend the same options in all zones. `ovn-ic` keeps only one row for \
             them, which each zone overwrites with its own options."
        );
        let key = "health-check-loop".to_owned();
        let mut issue = series.explain(Issue::critical(FindingKind::WriteLoop, key, what, remedy));
        issue.effect = text!(
            "The backend is checked with changing options. The databases and every ovn-ic must process all these changes."
        );
        let platform: Platform = Platform::common(zones.iter().map(|zone| zone.platform));
        let list = |nbctl: &str| {
            format!("{nbctl} --columns=_uuid,vip,options list Load_Balancer_Health_Check")
        };
        issue.commands = platform.nbctl("each zone", list);
        let source = zones.iter().find(|zone| zone.name == *source);
        issue.subjects = Vec::from_iter(source.map(|zone| Subject::Zone(zone.name.clone())));
        Some(issue)
    }

    /// Returns the finding that a zone is in a loop, or `None` if it is not.
    pub fn issue(&self, zone: &Zone) -> Option<Issue> {
        let series = self.oldest_loop(&Owner::Zone(zone.name.clone()))?;
        if let Identity::Port(port) = &series.row
            && let Some(mut issue) = series.moves.issue(zone, port)
        {
            issue.since = Some(series.first);
            return Some(issue);
        }
        if series.rate < MIN_RATE {
            return None;
        }
        let what = text!("{:name} rewrites its ", zone.name);
        let what = match &series.row {
            Identity::Route { prefix, .. } => text!("{}route {:address}", what, prefix),
            Identity::Port(name) => text!("{}port {:name}", what, name),
            Identity::Gateway(chassis) => text!("{}gateway {:name}", what, chassis),
            Identity::AddressSet(name) => text!("{}address set {:name}", what, name),
            Identity::Datapath(..) | Identity::HealthCheck { .. } => return None,
        };
        let (what, remedy) = (text!("{} in a loop", what), remedy(zone, &series.row));
        let mut issue =
            disconnected_zones::issue(FindingKind::WriteLoop, "loop", zone, what, remedy);
        issue.commands = zone.platform.ovn_ic_log(&zone.name);
        Some(series.explain(issue))
    }
}

impl Series {
    /// Records the contents of an address set, and returns whether they repeat recent contents.
    fn repeats(&mut self, digest: u32) -> bool {
        let is_repeated = self.digests.contains(&digest);
        self.digests.truncate(MAX_DIGESTS - 1);
        self.digests.push_front(digest);
        is_repeated
    }

    fn explain(&self, mut issue: Issue) -> Issue {
        issue.effect = Text::from(
            "The other zones may fail to learn this row. The databases and every ovn-ic must process all these changes.",
        );
        let rate = count(self.rate);
        issue.evidence = text!("The row is written at least {} times a second.", rate);
        issue.since = Some(self.first);
        issue
    }
}

fn remedy(zone: &Zone, row: &Identity<String>) -> Text {
    let unknown = text!(
        "Check the zone's `ovn-ic` log. The row may keep changing inside the zone, a second \
         cluster may have the same name, or another client may be writing the row. Run \
         `ovn-ic-db events` to check for other clients."
    );
    let Identity::Route { prefix, switch } = row else {
        return unknown;
    };
    let is_ipv6 = prefix.contains(':');
    let ports = zone.ports.iter().filter(|port| port.switch == *switch);
    // The view lacks a port that the guard withholds, so its addresses are unknown.
    let has_port = ports.clone().next().is_some();
    let mut addresses = ports.flat_map(|port| &port.addresses);
    if !has_port || addresses.any(|address| address.contains(':') == is_ipv6) {
        return unknown;
    }
    let family = if is_ipv6 { "IPv6" } else { "IPv4" };
    text!(
        "Its port on {:name} has no {} address. Give it one.",
        switch,
        family
    )
}
