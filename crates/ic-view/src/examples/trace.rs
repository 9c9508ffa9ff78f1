//! A trace between two IPv6 addresses.

use super::build::{NOW, text};
use crate::view::{Answer, Check, Leg, Link, LinkKind, Trace, Way};

/// Returns a trace that has found a path, with the commands for further checks.
pub fn trace() -> Trace {
    let links = [
        (
            LinkKind::Route,
            "[2001:db8:85a3:1a10::/64] via [fe80:a9fe:64::66]",
        ),
        (
            LinkKind::Switch,
            "{ts1}, from {ts1-prod-eu-central-1} to {ts1-prod-eu-west-2}",
        ),
        (
            LinkKind::Tunnel,
            "geneve to [2001:db8:85a3:1a00:1319:8a2e:370:7348]",
        ),
    ];
    let links = links.map(|(kind, marked)| Link {
        kind,
        is_missing: false,
        text: text(marked),
        since: None,
    });
    let ends = [
        ("prod-eu-central-1", "prod-eu-west-2"),
        ("prod-eu-west-2", "prod-eu-central-1"),
    ];
    let ways = ends.map(|(from, to)| Way {
        from: from.to_owned(),
        to: to.to_owned(),
        legs: vec![Leg {
            links: links.to_vec(),
            ..Leg::default()
        }],
        ..Way::default()
    });
    let check = Check {
        at: "ip-10-0-16-117.eu-central-1.compute.internal".to_owned(),
        line: "ovn-ic-db ping --host 192.168.65.3,192.168.65.4,192.168.65.5 prod-eu-west-2"
            .to_owned(),
        question:
            "Whether the tunnels from ip-10-0-16-117.eu-central-1.compute.internal carry packets"
                .to_owned(),
    };
    Trace {
        time: NOW,
        from: "2001:db8:85a3:1a00::10".to_owned(),
        to: "2001:db8:85a3:1a10::10".to_owned(),
        answer: Answer::Path,
        has_path: true,
        text: text(
            "There is a path from [2001:db8:85a3:1a00::10] to [2001:db8:85a3:1a10::10], and back.",
        ),
        ways: ways.into(),
        checks: vec![check],
        ..Trace::default()
    }
}
