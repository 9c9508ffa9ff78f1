//! Interconnections whose gateways publish what they measure.

use std::sync::Arc;

use super::build::{NOW, finding, text};
use super::{five_hundred, four_zones, healthy, many};
use crate::text::{Text, text};
use crate::view::PathState::{self, Down, Inconclusive, Loss, NotTested, SmallPackets, Up};
use crate::view::{
    Acceptance, Ending, Figures, Finding, FindingKind, OtherGateway, PathEnd, Port, Reach,
    Severity, Subject, TunnelPath, Tunnels, Verdict, View, Zone, ZoneTunnels,
};

/// Maximum number of listed paths, as in a server's view.
const MAX_PATHS: usize = 1000;

/// Adds the paths between all ports on the same switch. `state` gets the places of two zones, and returns `None` if the
/// first one has no publisher.
fn measured(view: View, sentence: &str, state: fn(usize, usize) -> Option<PathState>) -> View {
    let zones = view.zones.iter().map(Arc::as_ref).enumerate();
    let ports = zones.flat_map(|(at, zone)| zone.ports.iter().map(move |it| (at, zone, it)));
    let ports = Vec::from_iter(ports);
    let zones = view.zones.iter().enumerate().map(|(at, zone)| {
        let publishing = zone.gateways.iter().filter(|_| state(at, at).is_some());
        ZoneTunnels {
            zone: zone.name.clone(),
            publishers: publishing.map(|it| it.host.clone()).collect(),
            ..ZoneTunnels::default()
        }
    });
    let mut zones = Vec::from_iter(zones);
    let mut listed = PathState::ALL.map(|_| Vec::new());
    for from in &ports {
        let is_target =
            |to: &&(usize, &Zone, &Port)| to.0 != from.0 && to.2.switch == from.2.switch;
        for to in ports.iter().filter(is_target) {
            let state = state(from.0, to.0);
            zones[from.0].counts.add(state.unwrap_or_default(), 1);
            if let Some(state) = state {
                zones[from.0].figures = zones[from.0].figures.worst(figures(state, to.0));
                zones[to.0].down_inbound += usize::from(state == Down);
                listed[state.rank()].push((state, from, to));
            }
        }
    }
    let paths = listed.into_iter().flatten().take(MAX_PATHS);
    let paths = paths.map(|(state, from, to)| TunnelPath {
        switch: from.2.switch.clone(),
        from: end(from.1, from.2),
        to: end(to.1, to.2),
        state,
        figures: figures(state, to.0),
        measured: NOW - 1000 * (1 + from.0 as u64 % 3),
        note: note(state, &end(to.1, to.2).gateway),
        last_fault: None,
    });
    let tunnels = Tunnels {
        text: text(sentence),
        counts: zones.iter().map(|it| it.counts).sum(),
        paths: paths.collect(),
        zones,
        ..Tunnels::default()
    };
    View {
        tunnels: Some(Arc::new(tunnels)),
        ..view
    }
}

fn end(zone: &Zone, port: &Port) -> PathEnd {
    PathEnd {
        zone: zone.name.clone(),
        port: port.name.clone(),
        gateway: port.gateway.clone().unwrap_or_default(),
    }
}

fn figures(state: PathState, target: usize) -> Figures {
    let largest = if state == SmallPackets { 1342 } else { 1442 };
    Figures {
        loss_percent: match state {
            Down => Some(100),
            Loss => Some(20),
            Up | SmallPackets => Some(0),
            Inconclusive | NotTested => None,
        },
        time_ms: state.answers().then_some(0.4 + 6.0 * (target % 5) as f64),
        largest_packet: state.answers().then_some(largest),
    }
}

fn note(state: PathState, gateway: &str) -> Text {
    match state {
        Down => text!(
            "no answer, and {:name} does not answer a plain ping",
            gateway
        ),
        Inconclusive => "no answer, but the network card may handle the tunnel".into(),
        NotTested => "the gateway has no flow for this port yet".into(),
        Up | Loss | SmallPackets => Text::new(),
    }
}

/// Makes the gateway of the third zone the cause of a finding, and its publisher silent.
fn with_dead_gateway(mut view: View, since: &str) -> (View, Finding) {
    let (zone, host) = (&view.zones[2].name, &view.zones[2].gateways[0].host);
    if let Some(tunnels) = view.tunnels.as_mut().map(Arc::make_mut) {
        tunnels.zones[2].silent_publishers.push(host.clone());
    }
    let dead = finding(
        Severity::Critical,
        FindingKind::TunnelDown,
        &format!("tunnel-down-{zone}"),
        since,
        [
            &format!("No tunnel to gateway {{{host}}} of {{{zone}}} answers"),
            "Check that the gateway is up, and that firewalls admit UDP port 6081.",
            &format!("No other zone reaches {{{zone}}}."),
            "The other zones reach each other, and the gateway has stopped publishing.",
        ],
        &[],
        vec![Subject::Zone(zone.clone())],
    );
    (view, dead)
}

fn third_is_dead(from: usize, to: usize) -> Option<PathState> {
    (from != 2).then_some(if to == 2 { Down } else { Up })
}

fn three_with_dead_gateway(since: &str) -> (View, Finding) {
    let sentence = "6 of 8 paths were tested: 2 are down.";
    with_dead_gateway(measured(healthy(), sentence, third_is_dead), since)
}

fn pending((mut view, finding): (View, Finding)) -> View {
    view.pending.push(finding);
    view.verdict.text = view.pending_summary().unwrap_or_default();
    view
}

/// Returns three zones whose tunnels all answer.
pub fn tunnels_up() -> View {
    let sentence = "The tunnels answer: 8 of 8 paths were tested.";
    measured(healthy(), sentence, |_, _| Some(Up))
}

/// Returns three zones, of which only the first has a publisher.
pub fn tunnels_one_sided() -> View {
    let sentence = "The tunnels answer from {az1}: 3 of 8 paths were tested.";
    measured(healthy(), sentence, |from, _| (from == 0).then_some(Up))
}

/// Returns three zones, shortly after the only gateway of the third has died.
pub fn tunnels_pending() -> View {
    pending(three_with_dead_gateway("18T14:07:26"))
}

/// Returns the same zones a minute later.
pub fn tunnels_down() -> View {
    let (view, dead) = three_with_dead_gateway("18T14:06:26");
    View {
        verdict: Verdict {
            severity: Some(dead.severity),
            text: text!("{}.", dead.what),
        },
        findings: vec![Finding { number: 1, ..dead }],
        ..view
    }
}

/// Returns the same zones after the other publishers have stopped too.
pub fn tunnels_unmeasured() -> View {
    let mut view = tunnels_down();
    if let Some(tunnels) = view.tunnels.as_mut().map(Arc::make_mut) {
        tunnels.paths.retain(|it| it.state == Down);
        for path in &mut tunnels.paths {
            path.last_fault = Some(Down);
            path.state = NotTested;
            path.measured = NOW - 190_000;
            path.note = text!("when last measured: {}", path.note);
        }
        for zone in &mut tunnels.zones {
            zone.counts = std::iter::repeat_n(NotTested, zone.counts.total()).collect();
            zone.silent_publishers.append(&mut zone.publishers);
        }
        tunnels.counts = tunnels.zones.iter().map(|it| it.counts).sum();
        tunnels.unmeasured_faults = tunnels.paths.len();
        tunnels.text = text(
            "Nothing is known of the tunnels: 0 of 8 paths were tested. 2 paths failed when they were last measured.",
        );
    }
    let dead = &mut view.findings[0];
    dead.since = NOW - 600_000;
    dead.what = text!("{} (last measured 3 min ago)", dead.what);
    let zones = view.zones.iter().map(|it| Subject::Zone(it.name.clone()));
    let silent = silent_gateways(
        zones.collect(),
        "Gateways {node-1} of {az1}, {node-2} of {az2} and {node-3} of {az3} have",
    );
    view.findings.push(Finding {
        number: 2,
        ..silent
    });
    view.verdict.text = text("3 of 3 zones have problems: {az1}, {az2} and {az3}.");
    view
}

fn silent_gateways(zones: Vec<Subject>, subject: &str) -> Finding {
    let what = format!("{subject} not published for 3 min");
    let remedy = "Check that each gateway is up. If you have removed the publisher on purpose, accept this finding.";
    let (kind, texts) = (FindingKind::GatewaySilent, [&*what, remedy, "", ""]);
    finding(
        Severity::Warning,
        kind,
        "publishers-silent",
        "18T14:06:22",
        texts,
        &[],
        zones,
    )
}

/// Returns three zones with an acceptance of each ending.
pub fn tunnels_accepted() -> View {
    let (mut view, dead) = three_with_dead_gateway("18T14:06:26");
    let silent = silent_gateways(dead.subjects.clone(), "Gateway {node-3} of {az3} has");
    let acceptance = |key: &str, finding, ending, until| Acceptance {
        key: key.to_owned(),
        reason: "planned maintenance".to_owned(),
        user: "ann".to_owned(),
        time: Some(NOW - 40_000),
        finding,
        ending,
        until,
    };
    view.accepted = vec![
        acceptance(
            "tunnel-down-az3",
            Some(dead),
            Ending::Time,
            Some(NOW + 7_160_000),
        ),
        acceptance("publishers-silent", Some(silent), Ending::Publication, None),
        acceptance("gone-az2", None, Ending::Recovery, Some(NOW + 570_000)),
        acceptance("path-mtu-az1-az2", None, Ending::Revocation, None),
    ];
    view.verdict.text = "No findings, apart from 2 that are accepted.".into();
    view
}

/// Returns 500 zones, shortly after the only gateway of one has died.
pub fn tunnels_five_hundred() -> View {
    let sentence = "249,001 of 249,500 paths were tested: 499 are down.";
    let view = measured(five_hundred(), sentence, third_is_dead);
    pending(with_dead_gateway(view, "18T14:07:26"))
}

/// Returns four zones with long host names, and paths in all states but down.
pub fn tunnels_impaired() -> View {
    let sentence = "7 of 12 paths were tested: 2 lose echoes, and 1 carries only small packets.";
    let mut view = measured(four_zones(), sentence, |from, to| match (from, to) {
        (0, 1) | (1, 0) => Some(Loss),
        (0, 2) => Some(SmallPackets),
        (0, 3) => Some(Inconclusive),
        (1, 3) => Some(NotTested),
        (3, _) => None,
        _ => Some(Up),
    });
    let warnings = [
        (FindingKind::TunnelLoss, 1, "loses 20% of the echoes"),
        (FindingKind::TunnelMtu, 2, "carries only 1342 bytes"),
    ];
    for (kind, number, what) in warnings {
        let [one, other] = [0, number].map(|it| view.zones[it].name.clone());
        let what = format!("The tunnel between {{{one}}} and {{{other}}} {what}");
        let texts = [what.as_str(), "Check the network between them.", "", ""];
        let key = format!("tunnel-{other}");
        let subjects = [one, other].map(Subject::Zone).into();
        let since = "18T13:56:12";
        let warning = finding(Severity::Warning, kind, &key, since, texts, &[], subjects);
        view.findings.push(Finding { number, ..warning });
    }
    view.verdict.severity = Some(Severity::Warning);
    view.verdict.text = "All 4 zones are connected, with 2 warnings.".into();
    view
}

/// Returns forty zones, in which the paths between those with awkward names fail.
pub fn tunnels_names() -> View {
    let sentence = "1,692 of 1,692 paths were tested: 2 are down, and 2 carry only small packets.";
    measured(many(), sentence, |from, to| match (from, to) {
        (0, 38) | (38, 0) => Some(Down),
        (38, 39) | (39, 0) => Some(SmallPackets),
        _ => Some(Up),
    })
}

/// Gives each zone a further gateway. That of the first is cut off, and that of the second has no publisher.
fn with_standbys(view: View) -> View {
    let mut view = measured(
        view,
        "The tunnels answer: all paths were tested.",
        |_, _| Some(Up),
    );
    let hosts = view.zones.iter().map(|zone| {
        let first = zone.gateways.first().map_or("gateway", |it| &it.host);
        format!("standby-of-{first}")
    });
    let hosts = Vec::from_iter(hosts);
    let (zone, far_zone) = (view.zones[0].name.clone(), view.zones[2].name.clone());
    let zones = view
        .tunnels
        .iter_mut()
        .flat_map(|it| &mut Arc::make_mut(it).zones);
    for (place, zone) in zones.enumerate() {
        let (state, note) = match place {
            0 => (
                Reach::CutOff,
                text!(
                    "no marked packet passes from {:name} of {:name}",
                    hosts[2],
                    far_zone
                ),
            ),
            1 => (Reach::NotTested, "it does not publish".into()),
            _ => (
                Reach::Reachable,
                "marked packets pass both ways with 5 of 6 far gateways".into(),
            ),
        };
        let gateway = hosts[place].clone();
        zone.other_gateways.push(OtherGateway {
            gateway,
            state,
            note,
        });
    }
    let what = format!(
        "Gateway {{{}}} of {{{zone}}} is cut off: tunnel packets to it do not arrive",
        hosts[0]
    );
    let warning = finding(
        Severity::Warning,
        FindingKind::GatewayCutOff,
        "gateway-cut-off",
        "18T13:56:12",
        [
            &what,
            "Let the firewalls pass the tunnel port between all gateways.",
            "",
            "",
        ],
        &[],
        vec![Subject::Zone(zone)],
    );
    let number = view.findings.len() + 1;
    view.findings.push(Finding { number, ..warning });
    if view.verdict.severity.is_none() {
        view.verdict.severity = Some(Severity::Warning);
        view.verdict.text = text!(
            "All {} zones are connected, with 1 warning.",
            view.zones.len()
        );
    }
    view
}

/// Returns four zones with long host names, whose standbys have all states.
pub fn standbys() -> View {
    with_standbys(four_zones())
}

/// Returns forty zones with standbys.
pub fn standbys_many() -> View {
    with_standbys(many())
}
