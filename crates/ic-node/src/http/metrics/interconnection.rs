//! Interconnection metrics, derived from the view.

use std::collections::HashSet;

use ic_view::view::{Connection, FindingKind, Severity, Timestamp, View, Zone};

use super::catalogue::{
    ACCEPTED_FINDINGS, DISK_FREE, FINDINGS, GATEWAYS, ZONE_CERTIFICATE_EXPIRY, ZONE_CONNECTED,
    ZONE_GONE_ACCEPTED, ZONE_LAST_CHANGE, ZONES,
};
use super::exposition::{Exposition, float};

/// Maximum number of zones with samples of their own, as Prometheus keeps a time series for each.
pub const MAX_ZONES: usize = 100;

/// Maximum length of a zone name in a label, in bytes. Zones with longer names count toward [`OTHER_ZONES`].
const MAX_NAME: usize = 1000;

/// The label of the zones without samples of their own.
pub const OTHER_ZONES: &str = "(others)";

/// Adds the metrics of a view.
pub fn add(exposition: &mut Exposition, view: &View) {
    add_zones(exposition, view);
    for (name, end) in &view.zone_certificates {
        exposition.number(&ZONE_CERTIFICATE_EXPIRY, &[name], end / 1000);
    }
    if let Some(guard) = &view.guard {
        super::guard::add_view(exposition, guard);
    }
    if let Some(tunnels) = &view.tunnels {
        super::tunnels::add(exposition, tunnels);
    }
    super::tunnels::add_findings(exposition, &view.findings);
    for kind in FindingKind::ALL {
        let name = kind.name();
        for severity in [Severity::Critical, Severity::Warning] {
            let findings = view.findings.iter();
            let findings = findings.filter(|f| f.kind == kind && f.severity == severity);
            exposition.number(&FINDINGS, &[&name, severity.name()], count(findings));
        }
        let accepted = view.accepted_findings().filter(|f| f.kind == kind);
        exposition.number(&ACCEPTED_FINDINGS, &[&name], count(accepted));
    }
    let own = view
        .members
        .iter()
        .find(|member| member.host == view.server);
    if let Some(free) = own.and_then(|member| member.disk_free) {
        exposition.number(&DISK_FREE, &[], free);
    }
}

fn add_zones(exposition: &mut Exposition, view: &View) {
    let zones = view.zones.iter().map(|zone| &**zone);
    let gateways = zones.clone().flat_map(|zone| &zone.gateways);
    exposition.number(&GATEWAYS, &[], count(gateways));

    let is_gone = |zone: &&Zone| matches!(zone.connection, Connection::Gone { .. });
    let (gone, rest): (Vec<&Zone>, Vec<&Zone>) = zones.partition(is_gone);
    let is_unknown = |zone: &&&Zone| zone.connection == Connection::Unknown;
    let unknown = count(rest.iter().filter(is_unknown));
    exposition.number(&ZONES, &["connected"], count(rest.iter()) - unknown);
    exposition.number(&ZONES, &["gone"], count(gone.iter()));
    exposition.number(&ZONES, &["unknown"], unknown);

    let accepted = view.accepted_findings();
    // A zone that reaches only the southbound database is not connected either.
    let kinds = [FindingKind::ZoneGone, FindingKind::NorthboundUnreached];
    let accepted = accepted.filter(|finding| kinds.contains(&finding.kind));
    let subjects = accepted.flat_map(|finding| &finding.subjects);
    let accepted: HashSet<&str> = subjects.filter_map(|subject| subject.zone()).collect();

    // Zones that are gone come first, so that an alert names them.
    let mut named = 0;
    let mut others = ZoneSample::default();
    for zone in gone.into_iter().chain(rest) {
        let sample = ZoneSample::of(zone, accepted.contains(zone.name.as_str()));
        if is_label(&zone.name) && named < MAX_ZONES {
            named += 1;
            sample.add_to(exposition, &zone.name);
        } else {
            others.include(&sample);
        }
    }
    others.add_to(exposition, OTHER_ZONES);
}

/// Returns whether a zone's name can be a label.
pub fn is_label(name: &str) -> bool {
    (1..=MAX_NAME).contains(&name.len()) && name != OTHER_ZONES
}

/// The metric values for one zone, or aggregated over several.
#[derive(Debug, Default)]
struct ZoneSample {
    /// The number of connected zones. `None` if all are unknown.
    connected: Option<u64>,
    /// Whether all zones with a known connection state are accepted as gone. `None` if all are unknown.
    is_accepted: Option<bool>,
    /// The last change of their rows.
    changed: Option<Timestamp>,
}

impl ZoneSample {
    fn of(zone: &Zone, is_accepted: bool) -> ZoneSample {
        ZoneSample {
            is_accepted: (zone.connection != Connection::Unknown).then_some(is_accepted),
            connected: match zone.connection {
                Connection::Connected { .. } => Some(1),
                Connection::Gone { .. } => Some(0),
                Connection::Unknown => None,
            },
            changed: zone.changed,
        }
    }

    fn include(&mut self, other: &ZoneSample) {
        let connected = [self.connected, other.connected].into_iter().flatten();
        self.connected = connected.reduce(|a, b| a + b);
        let accepted = [self.is_accepted, other.is_accepted].into_iter().flatten();
        self.is_accepted = accepted.reduce(|a, b| a && b);
        self.changed = self.changed.max(other.changed);
    }

    fn add_to(&self, exposition: &mut Exposition, label: &str) {
        if let Some(connected) = self.connected {
            exposition.number(&ZONE_CONNECTED, &[label], connected);
        }
        if let Some(is_accepted) = self.is_accepted {
            exposition.number(&ZONE_GONE_ACCEPTED, &[label], u64::from(is_accepted));
        }
        if let Some(changed) = self.changed {
            exposition.add(&ZONE_LAST_CHANGE, &[label], float(changed) / 1000.0);
        }
    }
}

fn count(items: impl Iterator) -> u64 {
    u64::try_from(items.count()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ic_view::view::{Acceptance, Finding, Gateway, Member, Subject};

    use super::*;

    const SINCE: Timestamp = 1_500;
    const CONNECTED: Connection = Connection::Connected { since: SINCE };
    const GONE: Connection = Connection::Gone { since: SINCE };

    fn zone(name: &str, connection: Connection, changed: Option<Timestamp>) -> Arc<Zone> {
        Arc::new(Zone {
            name: name.to_owned(),
            connection,
            changed,
            gateways: vec![Gateway::default(); 2],
            ..Zone::default()
        })
    }

    /// Returns the samples of a view that are not 0, without the prefix of their names.
    fn samples(view: &View) -> String {
        let mut exposition = Exposition::default();
        add(&mut exposition, view);
        let text = exposition.text().expect("text");
        let samples = text
            .lines()
            .filter_map(|line| line.strip_prefix("ovn_ic_db_"));
        let samples = samples.filter(|line| {
            !(line.starts_with("findings") || line.contains("accepted")) || !line.ends_with(" 0")
        });
        samples.map(|line| format!("{line}\n")).collect()
    }

    #[test]
    fn view_has_metrics() {
        let finding = |kind, severity| Finding {
            key: String::new(),
            number: 1,
            kind,
            severity,
            since: SINCE,
            what: "".into(),
            remedy: "".into(),
            effect: "".into(),
            evidence: "".into(),
            commands: Vec::new(),
            subjects: vec![Subject::Zone("az3".to_owned())],
            switches: Vec::new(),
            fingerprint: Vec::new(),
        };
        let member = |host: &str, disk_free| Member {
            host: host.to_owned(),
            disk_free,
            ..Member::default()
        };
        let view = View {
            server: "b".to_owned(),
            members: vec![member("a", Some(5)), member("b", Some(7))],
            zones: vec![
                zone("az\"1", CONNECTED, Some(SINCE)),
                zone("az2", Connection::Unknown, None),
                zone("az3", GONE, None),
            ],
            findings: vec![
                finding(FindingKind::ZoneGone, Severity::Critical),
                finding(FindingKind::DiskFull, Severity::Warning),
                finding(FindingKind::ZoneGone, Severity::Critical),
            ],
            accepted: vec![Acceptance {
                finding: Some(finding(FindingKind::ZoneGone, Severity::Critical)),
                ..Acceptance::default()
            }],
            ..View::default()
        };
        let expected = "\
accepted_findings{kind=\"zone_gone\"} 1
disk_free_bytes 7
findings{kind=\"zone_gone\",severity=\"critical\"} 2
findings{kind=\"disk_full\",severity=\"warning\"} 1
gateways 6
zone_connected{zone=\"az3\"} 0
zone_connected{zone=\"az\\\"1\"} 1
zone_gone_accepted{zone=\"az3\"} 1
zone_last_change_timestamp_seconds{zone=\"az\\\"1\"} 1.5
zones{connection=\"connected\"} 1
zones{connection=\"gone\"} 1
zones{connection=\"unknown\"} 1
";
        assert_eq!(samples(&view), expected);
    }

    #[test]
    fn number_of_named_zones_is_limited() {
        let mut zones: Vec<_> = (0..1000)
            .map(|number| zone(&format!("az{number}"), CONNECTED, Some(number)))
            .collect();
        zones.push(zone("last", GONE, Some(2_000)));
        zones.push(zone(&"x".repeat(MAX_NAME + 1), GONE, Some(3_000)));
        zones.push(zone(OTHER_ZONES, CONNECTED, Some(4_000)));
        let view = View {
            zones,
            ..View::default()
        };
        let samples = samples(&view);
        let connected = samples
            .lines()
            .filter(|line| line.starts_with("zone_connected"));
        assert_eq!(connected.count(), MAX_ZONES + 1);
        for line in [
            "zone_connected{zone=\"last\"} 0",
            "zone_connected{zone=\"az98\"} 1",
            "zone_connected{zone=\"(others)\"} 902",
            "zone_last_change_timestamp_seconds{zone=\"(others)\"} 4",
            "zones{connection=\"connected\"} 1001",
        ] {
            assert!(
                samples.lines().any(|other| other == line),
                "{line}\n{samples}"
            );
        }
        assert!(!samples.contains("\"az99\""), "{samples}");
    }
}
