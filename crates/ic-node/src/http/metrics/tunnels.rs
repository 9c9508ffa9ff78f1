//! Metrics of what the gateways have measured.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use ic_view::view::{Finding, PathState, Subject, Tunnels, ZoneTunnels};

use super::catalogue::{
    TUNNEL_FINDINGS, TUNNEL_INBOUND_DOWN, TUNNEL_LARGEST_PACKET, TUNNEL_LOSS, TUNNEL_PATHS,
    TUNNEL_PUBLISHERS, TUNNEL_ROUND_TRIP,
};
use super::exposition::Exposition;
use super::interconnection::{MAX_ZONES, OTHER_ZONES, is_label};

/// Adds the findings about tunnels under each of their zones, so that an outage of another zone is a new alert.
pub fn add_findings(exposition: &mut Exposition, findings: &[Finding]) {
    let mut findings = Vec::from_iter(findings.iter().filter(|it| it.kind.is_about_tunnels()));
    // One finding about very many zones must not use up the labels, and a new one must not take those of an older one.
    findings.sort_by_key(|it| (it.severity, it.subjects.len() > MAX_ZONES / 2, it.since));
    let mut named = BTreeSet::new();
    let mut counts = BTreeMap::new();
    for finding in findings {
        let mut labels = BTreeSet::new();
        for zone in finding.subjects.iter().filter_map(Subject::zone) {
            if is_label(zone) && named.len() < MAX_ZONES {
                named.insert(zone);
            }
            labels.insert(if named.contains(zone) {
                zone
            } else {
                OTHER_ZONES
            });
        }
        for label in labels {
            *counts
                .entry((label, finding.kind, finding.severity))
                .or_default() += 1;
        }
    }
    for ((zone, kind, severity), count) in counts {
        exposition.number(
            &TUNNEL_FINDINGS,
            &[zone, &kind.name(), severity.name()],
            count,
        );
    }
}

/// Adds the samples of each zone.
pub fn add(exposition: &mut Exposition, tunnels: &Tunnels) {
    // A dead gateway costs every zone a path. Its own zone has lost the most, and so is sure to be named.
    let mut zones = Vec::from_iter(&tunnels.zones);
    zones.sort_by_key(|zone| {
        let down = zone.counts.down.saturating_add(zone.down_inbound);
        Reverse((down, zone.counts.loss, zone.counts.small_packets))
    });
    let (mut named, mut others): (Vec<_>, Vec<_>) =
        zones.into_iter().partition(|zone| is_label(&zone.zone));
    others.extend(named.split_off(named.len().min(MAX_ZONES)));
    for zone in named {
        add_zones(exposition, &zone.zone, &[zone]);
    }
    if !others.is_empty() {
        add_zones(exposition, OTHER_ZONES, &others);
    }
}

/// Adds the sums and the worst figures of some zones under one label.
fn add_zones(exposition: &mut Exposition, label: &str, zones: &[&ZoneTunnels]) {
    let sum = |of: &dyn Fn(&ZoneTunnels) -> usize| {
        let numbers = zones.iter().map(|zone| of(zone) as u64);
        numbers.fold(0, u64::saturating_add)
    };
    for state in PathState::ALL {
        let paths = sum(&|zone| zone.counts.of(state));
        exposition.number(&TUNNEL_PATHS, &[label, state.name()], paths);
    }
    exposition.number(&TUNNEL_INBOUND_DOWN, &[label], sum(&|it| it.down_inbound));
    exposition.number(&TUNNEL_PUBLISHERS, &[label], sum(&|it| it.publishers.len()));
    let figures = zones.iter().map(|zone| zone.figures);
    let worst = figures.reduce(|a, b| a.worst(b)).unwrap_or_default();
    let loss = worst.loss_percent.map(|it| f64::from(it) / 100.0);
    for (metric, value) in [
        (&TUNNEL_LOSS, loss),
        (&TUNNEL_ROUND_TRIP, worst.time_ms.map(|it| it / 1000.0)),
        (&TUNNEL_LARGEST_PACKET, worst.largest_packet.map(f64::from)),
    ] {
        if let Some(value) = value {
            exposition.add(metric, &[label], value);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ic_view::finding::Issue;
    use ic_view::view::{Figures, FindingKind, PathCounts, View};

    use super::*;

    /// Returns the samples about tunnels, without the prefix of their names.
    fn samples(zones: Option<Vec<ZoneTunnels>>) -> Vec<String> {
        let tunnels = zones.map(|zones| Tunnels {
            zones,
            ..Tunnels::default()
        });
        let view = View {
            tunnels: tunnels.map(Arc::new),
            ..View::default()
        };
        let mut exposition = Exposition::default();
        super::super::interconnection::add(&mut exposition, &view);
        let text = exposition.text().expect("text");
        let lines = text.lines();
        let samples = lines.filter_map(|it| it.strip_prefix("ovn_ic_db_zone_tunnel_"));
        samples.map(str::to_owned).collect()
    }

    fn zone(name: &str, time_ms: f64) -> ZoneTunnels {
        ZoneTunnels {
            zone: name.to_owned(),
            counts: PathCounts::from_iter([PathState::Up, PathState::Up, PathState::Down]),
            figures: Figures {
                loss_percent: Some(20),
                time_ms: Some(time_ms),
                largest_packet: Some(1442),
            },
            publishers: vec!["gw1".to_owned()],
            ..ZoneTunnels::default()
        }
    }

    #[test]
    fn zone_has_samples_only_with_a_publisher() {
        assert_eq!(samples(None), [""; 0]);
        let expected = [
            r#"inbound_down_paths{zone="az1"} 0"#,
            r#"largest_packet_bytes{zone="az1"} 1442"#,
            r#"loss_ratio{zone="az1"} 0.2"#,
            r#"paths{zone="az1",state="down"} 1"#,
            r#"paths{zone="az1",state="loss"} 0"#,
            r#"paths{zone="az1",state="small_packets"} 0"#,
            r#"paths{zone="az1",state="inconclusive"} 0"#,
            r#"paths{zone="az1",state="not_tested"} 0"#,
            r#"paths{zone="az1",state="up"} 2"#,
            r#"publishers{zone="az1"} 1"#,
            r#"round_trip_seconds{zone="az1"} 0.0015"#,
        ];
        assert_eq!(samples(Some(vec![zone("az1", 1.5)])), expected);
    }

    #[test]
    fn findings_have_their_zones_within_the_limit() {
        let finding = |kind, zones: std::ops::Range<u64>| {
            let mut issue = Issue::critical(kind, String::new(), "".into(), "".into());
            let since = zones.start;
            issue.subjects = zones.map(|it| Subject::Zone(format!("az{it}"))).collect();
            issue.into_finding(since)
        };
        let findings = [
            finding(FindingKind::TunnelDown, 0..500),
            finding(FindingKind::TunnelDown, 499..501),
            finding(FindingKind::ZoneGone, 700..701),
        ];
        let mut exposition = Exposition::default();
        add_findings(&mut exposition, &findings);
        let text = exposition.text().expect("text");
        let samples = Vec::from_iter(text.lines().filter(|it| !it.starts_with('#')));
        assert_eq!(samples.len(), MAX_ZONES + 1);
        for (zone, count) in [("az499", 2), ("az500", 1), ("az0", 1), (OTHER_ZONES, 1)] {
            let labels =
                format!(r#"{{zone="{zone}",kind="tunnel_down",severity="critical"}} {count}"#);
            assert!(samples.iter().any(|it| it.ends_with(&labels)), "{labels}");
        }
    }

    #[test]
    fn zone_of_a_dead_gateway_is_among_the_named_ones() {
        let zones = (0..500).map(|it| zone(&format!("az{it}"), f64::from(it)));
        let dead = ZoneTunnels {
            zone: "dead".to_owned(),
            down_inbound: 501,
            ..ZoneTunnels::default()
        };
        let zones = std::iter::once(zone(OTHER_ZONES, 1.0)).chain(zones);
        let samples = samples(Some(zones.chain([dead]).collect()));
        let publishers = samples.iter().filter(|it| it.starts_with("publishers"));
        assert_eq!(publishers.count(), MAX_ZONES + 1);
        for line in [
            r#"inbound_down_paths{zone="dead"} 501"#,
            r#"paths{zone="(others)",state="up"} 804"#,
            r#"publishers{zone="(others)"} 402"#,
            r#"round_trip_seconds{zone="(others)"} 0.499"#,
        ] {
            assert!(samples.iter().any(|it| it == line), "{line}");
        }
        assert!(!samples.concat().contains(r#"loss_ratio{zone="dead"}"#));
    }
}
