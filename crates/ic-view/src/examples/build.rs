//! Builders for the parts of example views.

use std::sync::Arc;

use crate::text::{Text, text};
use crate::view::{
    Command, Connection, Database, Event, Finding, FindingKind, Gateway, LoadSeries, Member, Port,
    Role, Severity, Subject, Subnet, Switch, Timestamp, Verdict, View, Writer, Zone,
};

/// The time of all example views: 2026-12-18T14:07:32Z.
pub const NOW: Timestamp = 1_797_602_852_000;

/// Minutes that a load series covers.
const LOAD_MINUTES: usize = 60;

/// Returns the time of a day in December 2026, written as `18T13:38:32`. A wrong text gives 0.
pub fn at(time: &str) -> Timestamp {
    let time = format!("2026-12-{time}Z").parse::<jiff::Timestamp>();
    time.map_or(0, |time| time.as_millisecond().unsigned_abs())
}

/// Returns a text from a marked one: `` `code` ``, `{name}` and `[address]`.
pub fn text(marked: &str) -> Text {
    let mut text = Text::new();
    let mut rest = marked;
    while let Some((start, mark)) = rest.char_indices().find(|(_, c)| "`{[".contains(*c)) {
        let end = match mark {
            '{' => '}',
            '[' => ']',
            _ => '`',
        };
        let (before, inside) = rest.split_at(start);
        let Some((inside, after)) = inside.get(1..).and_then(|inside| inside.split_once(end))
        else {
            break;
        };
        if !before.is_empty() {
            text = text!("{}{}", text, before);
        }
        text = match mark {
            '{' => text!("{}{:name}", text, inside),
            '[' => text!("{}{:address}", text, inside),
            _ => text!("{}{:code}", text, inside),
        };
        rest = after;
    }
    match rest {
        "" => text,
        rest => text!("{}{}", text, rest),
    }
}

/// What an example zone is made from.
pub struct ZoneFacts<'a> {
    pub name: &'a str,
    /// The third part of the cluster's addresses: 71 for `192.168.71.10`.
    pub network: usize,
    /// The last part of its ports' addresses.
    pub port: usize,
    /// How many gateways it has.
    pub gateways: usize,
    /// How many of the two transit switches it is on.
    pub switches: usize,
    /// The subnets that it advertises, with spaces between them.
    pub subnets: &'a str,
    /// When its `ovn-ic` has connected.
    pub since: Timestamp,
    /// The last change of its rows.
    pub changed: Timestamp,
}

impl ZoneFacts<'_> {
    /// Returns the zone, which is connected.
    pub fn zone(&self) -> Zone {
        let ZoneFacts { name, network, .. } = self;
        let switches: Vec<String> = ["ts", "ts1"].map(str::to_owned).into();
        let switches = switches.get(..self.switches).unwrap_or_default();
        // Names of hosts are plain, whatever the zone's name contains.
        let host = if name.starts_with("az") && name.len() < 8 {
            (*name).to_owned()
        } else {
            format!("node{}", network.saturating_sub(70))
        };
        let subnets = self.subnets.split_whitespace().map(|network| Subnet {
            network: network.to_owned(),
            switches: switches.to_vec(),
        });
        let subnets: Vec<Subnet> = subnets.collect();
        Zone {
            platform: crate::view::Platform::KubeOvn,
            id: format!("{network:08x}-5ae1-4c0f-9a57-3f0d6a1c2b44"),
            name: (*name).to_owned(),
            connection: Connection::Connected { since: self.since },
            evidence: Some(crate::view::Evidence::Write),
            possible_hosts: Vec::new(),
            writers: vec![Writer {
                host: format!("192.168.{network}.10"),
                since: Some(self.since),
                connected: true,
                ..Writer::default()
            }],
            gateways: (1..=self.gateways)
                .map(|number| gateway(&format!("{host}-worker{number}"), *network, number))
                .collect(),
            ports: switches
                .iter()
                .enumerate()
                .map(|(index, switch)| Port {
                    switch: switch.clone(),
                    name: format!("{switch}-{host}"),
                    addresses: vec![format!("169.254.{}.{}", 100 + index, self.port)],
                    gateway: (self.gateways > 0).then(|| format!("{host}-worker1")),
                })
                .collect(),
            subnet_count: subnets.len(),
            subnets,
            changed: Some(self.changed),
        }
    }
}

/// Returns a cluster's gateway by its number.
pub fn gateway(host: &str, network: usize, number: usize) -> Gateway {
    Gateway {
        tunnel_types: vec!["geneve".to_owned()],
        host: host.to_owned(),
        chassis: format!("{network:08x}-{number:04x}-4b1d-8d3c-0c52a7e91f60"),
        addresses: vec![format!("192.168.{network}.{}", 10 + number)],
    }
}

/// Returns a finding without a number. The texts are what, the remedy, the effect and the evidence, marked as in
/// [`text()`]. Commands are written with their prompt: `az4$ kubectl get subnet`.
pub fn finding(
    severity: Severity,
    kind: FindingKind,
    key: &str,
    since: &str,
    [what, remedy, effect, evidence]: [&str; 4],
    commands: &[&str],
    subjects: Vec<Subject>,
) -> Finding {
    let commands = commands.iter().filter_map(|command| {
        let (at, line) = command.split_once("$ ")?;
        Some(Command::new(at, line))
    });
    Finding {
        key: key.to_owned(),
        number: 0,
        kind,
        severity,
        since: at(since),
        what: text(what),
        remedy: text(remedy),
        effect: text(effect),
        evidence: text(evidence),
        commands: commands.collect(),
        subjects,
        switches: Vec::new(),
        fingerprint: Vec::new(),
    }
}

/// Returns a connected member by the last part of its address. The leader has had no message from itself.
pub fn member(number: u8, role: Role, free_gib: u64) -> Member {
    Member {
        host: format!("192.168.65.{number}"),
        northbound: Some(role),
        southbound: Some(role),
        votes: true,
        impairment: None,
        loopback_address: None,
        lag: Some(0),
        last_message: (role == Role::Follower).then_some(100),
        disk_free: Some(free_gib << 30),
        slow_sync: None,
        note: String::new(),
        program: "ovn-ic-db 0.1.0".to_owned(),
    }
}

/// Returns both databases of a healthy cluster of three members.
pub fn databases(leader: u8, changes: [f64; 2]) -> Vec<Database> {
    let names = [
        ("OVN_IC_Northbound", "1.4.0"),
        ("OVN_IC_Southbound", "2.7.0"),
    ];
    let databases = names.into_iter().zip(changes);
    databases
        .map(|((name, schema_version), changes)| Database {
            name: name.to_owned(),
            served: true,
            clustered: true,
            removed: false,
            voters: 3,
            connected: 3,
            leader: Some(format!("192.168.65.{leader}")),
            leaderless_since: None,
            is_size_unknown: false,
            changes,
            schema_version: schema_version.to_owned(),
        })
        .collect()
}

/// Returns events from their times, subjects and texts, oldest first.
pub fn events(events: &[(&str, &str, &str)]) -> Vec<Event> {
    let events = events.iter().zip(1..);
    events
        .map(|((time, subject, what), number)| Event {
            number,
            time: at(time),
            subject: (*subject).to_owned(),
            what: text(what),
            author: Default::default(),
        })
        .collect()
}

/// Returns the load of the last hour: changes, transactions, latency and disk syncs, each with its current and its
/// highest value. Before the last `minutes` it was low.
pub fn load(minutes: usize, values: [(f64, f64); 4]) -> Vec<LoadSeries> {
    let names = [
        ("changes", "/s"),
        ("transactions", "/s"),
        ("latency", "ms"),
        ("sync", "ms"),
    ];
    let low = [0.1, 0.4, 1.8, 1.1];
    let series = names.into_iter().zip(values).zip(low);
    series
        .map(|(((name, unit), (current, highest)), low)| {
            let value = |minute: usize| match LOAD_MINUTES - minute {
                1 => current,
                before if before > minutes => low * (1.0 + (minute % 5) as f64 / 10.0),
                5 => highest,
                _ => current + (highest - current) * (minute % 7) as f64 / 9.0,
            };
            LoadSeries {
                name: name.to_owned(),
                unit: unit.to_owned(),
                values: (0..LOAD_MINUTES)
                    .map(|minute| (value(minute) * 10.0).round() / 10.0)
                    .collect(),
            }
        })
        .collect()
}

/// Returns a view with both transit switches. Findings are numbered in their order.
pub fn view(verdict: &str, zones: Vec<Zone>, mut findings: Vec<Finding>) -> View {
    for (finding, number) in findings.iter_mut().zip(1..) {
        finding.number = number;
    }
    let switches = [("ts", "169.254.100.0/24"), ("ts1", "169.254.101.0/24")];
    View {
        server: "192.168.65.3".to_owned(),
        time: NOW,
        verdict: Verdict {
            severity: findings.iter().map(|finding| finding.severity).min(),
            text: text(verdict),
        },
        switches: switches
            .map(|(name, subnet)| Switch {
                name: name.to_owned(),
                kind: "switch".to_owned(),
                subnets: vec![subnet.to_owned()],
                protected: Some(name == "ts"),
            })
            .into(),
        zones: zones.into_iter().map(Arc::new).collect(),
        findings,
        ..View::default()
    }
}

/// Returns what `doctor` finds in order on a healthy cluster.
pub fn checks() -> Vec<Text> {
    let checks = [
        "Ports 6645 to 6648 are reachable between all members.",
        "Clocks differ by at most 3 ms.",
        "Disk syncs take at most 1.6 ms (p99).",
        "Free disk: at least 38 GiB.",
        "Open files: at most 58 of 1,024.",
        "All members run ovn-ic-db 0.1.0, with schemas 1.4.0 and 2.7.0.",
        "No server's certificate expires within 30 days.",
    ];
    checks.map(Text::from).into()
}
