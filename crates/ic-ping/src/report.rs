//! The result of the pings, as JSON, as a screen and as an exit status.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ic_terminal::names::{name, sentence};
use ic_terminal::paragraph;
use ic_terminal::table::{Cell, Table};
use ic_tunnels::advice::Advice;
use ic_tunnels::port_mtus::PortMtus;
use ic_view::format::counted;
use ic_view::text::{Span, Text, text};
use serde::Serialize;

use crate::echoes::Observation;
use crate::path::Obstacle;
use crate::plan::Plan;
use crate::search::{FLOWS, Search};
use crate::verdict::{Judge, Verdict};
use crate::wording::{gateway_at, listed};

/// A line of the table.
#[derive(Debug, Serialize)]
struct Line {
    zone: String,
    switch: String,
    gateway: Option<IpAddr>,
    result: Verdict,
    /// The gateway to ping from. `None` unless that is another one.
    ping_on: Option<String>,
    source: Option<IpAddr>,
    sent: Option<usize>,
    lost: Option<usize>,
    time_ms: Option<f64>,
    largest_packet: Option<u16>,
    note: Text,
}

/// The result for all targets.
#[derive(Debug, Serialize)]
pub struct Report {
    zone: String,
    gateway: String,
    text: Text,
    results: Vec<Line>,
    notes: Vec<Text>,
}

/// Returns whether the report depends on the MTUs at the other gateways.
pub fn needs_far_mtus(plan: &Plan, observations: &[Observation]) -> bool {
    let searches = observations.iter().flat_map(|it| [&it.search, &it.router]);
    let mut sizes = searches.filter_map(Search::largest);
    sizes.any(|it| it < plan.port_mtu())
}

impl Report {
    pub fn new(
        plan: &Plan,
        observations: &[Observation],
        size: Option<u16>,
        far_mtus: &PortMtus,
    ) -> Report {
        let judge = Judge::new(plan, observations, size, far_mtus);
        let (mut results, mut advice) = (Vec::new(), BTreeSet::new());
        for (target, seen) in plan.targets.iter().zip(observations) {
            let (result, note, causes) = judge.judge(target, seen);
            advice.extend(causes);
            let outer = seen.path(target).map(|it| it.tunnel.outer);
            results.push(Line {
                zone: target.port.zone.clone(),
                switch: target.port.switch.clone(),
                gateway: outer.map(|it| it.1),
                result,
                ping_on: match &target.path {
                    Err(Obstacle::Elsewhere(host)) => Some(host.clone()),
                    _ => None,
                },
                source: outer.map(|it| it.0),
                sent: outer.map(|_| FLOWS),
                lost: outer.map(|_| seen.search.lost()),
                time_ms: seen.search.time.map(|it| it.as_micros() as f64 / 1000.0),
                largest_packet: seen
                    .search
                    .largest()
                    .filter(|it| size.is_none_or(|size| size == *it)),
                note,
            });
        }
        let worst = results.iter().map(|it| it.result).max();
        if worst == Some(Verdict::Elsewhere) {
            advice.insert(Advice::Standby);
        }
        let (zone, gateway) = (plan.gateway.zone.clone(), plan.gateway.host.clone());
        let source = plan.address.map(|it| text!("{:address} is pinged from the address of the port on the transit switch, which an ACL may treat differently from a pod's.", it));
        let notes = advice
            .iter()
            .map(Advice::text)
            .chain(source)
            .chain(limits(plan, observations));
        Report {
            text: text!(
                "From {:name} (gateway {:name}), {}.",
                zone,
                gateway,
                summary(&results, worst)
            ),
            zone,
            gateway,
            results,
            notes: notes.collect(),
        }
    }

    pub fn exit_status(&self) -> u8 {
        match self.results.iter().map(|it| it.result).max() {
            Some(Verdict::Answers) => 0,
            Some(Verdict::NoAnswer | Verdict::Loss) => 1,
            Some(Verdict::Elsewhere | Verdict::Untried | Verdict::Unknown) | None => 2,
            Some(Verdict::SmallMtu) => 3,
        }
    }

    pub fn screen(&self) -> String {
        let mut out = paragraph(&sentence(&self.text, &[])) + "\n";
        let rows = self.results.iter().map(|it| {
            let values = [
                it.gateway.map(|it| it.to_string()),
                it.lost.map(|lost| format!("{lost}/{FLOWS}")),
                it.time_ms.map(|it| format!("{it:.1} ms")),
                it.largest_packet.map(|it| it.to_string()),
            ];
            let values = values.map(|it| it.unwrap_or_else(|| "-".to_owned()));
            let cells = [name(&it.zone), name(&it.switch)].into_iter().chain(values);
            cells
                .chain([sentence(&it.note, &[])])
                .map(Cell::new)
                .collect()
        });
        Table::of(
            &[
                "ZONE",
                "SWITCH",
                "GATEWAY",
                "LOST",
                "TIME",
                "LARGEST PACKET",
                "",
            ],
            rows,
        )
        .write(&mut out);
        for note in &self.notes {
            // A final command gets a line of its own, so that it can be copied.
            let (words, command) = match &note.0[..] {
                [words @ .., Span::Code(command)] => (words, format!("  {command}\n")),
                words => (words, String::new()),
            };
            let words = sentence(&Text(words.to_vec()), &[]);
            out += &format!("\n{}{command}", paragraph(words.trim_end()));
        }
        out
    }
}

/// Returns how many zones have the worst result.
fn summary(results: &[Line], worst: Option<Verdict>) -> Text {
    let count = |least| {
        let lines = results.iter().filter(|it| it.result >= least);
        lines.map(|it| &it.zone).collect::<BTreeSet<_>>().len()
    };
    let worst = worst.unwrap_or(Verdict::Elsewhere);
    let (number, zones) = (count(worst), counted(count(Verdict::Answers), "zone"));
    let verb = if number == 1 { "does" } else { "do" };
    let answering = results
        .iter()
        .filter(|it| (Verdict::Answers..=Verdict::SmallMtu).contains(&it.result));
    let answering: BTreeSet<_> = answering.map(|it| &it.zone).collect();
    let is_partial = |it: &Line| it.result == worst && answering.contains(&it.zone);
    let extent = if results.iter().any(is_partial) {
        " on some switches"
    } else {
        ""
    };
    match worst {
        Verdict::Elsewhere => "the zones could not be tried: this gateway is a standby".into(),
        Verdict::Answers => "each zone that was pinged answers".into(),
        Verdict::SmallMtu => text!(
            "each zone answers, but only small packets reach {} of {}",
            number,
            zones
        ),
        Verdict::Untried => text!("{} of {} could not be tried{}", number, zones, extent),
        Verdict::Unknown => text!(
            "the result for {} of {} is unknown{}",
            number,
            zones,
            extent
        ),
        Verdict::Loss => text!("some echoes to {} of {} are lost", number, zones),
        Verdict::NoAnswer => text!("{} of {} {} not answer{}", number, zones, verb, extent),
    }
}

/// Returns what the echoes have not tested. `None` if none was sent.
fn limits(plan: &Plan, observations: &[Observation]) -> Option<Text> {
    let (mut zones, mut hosts, mut tried) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for (target, seen) in plan.targets.iter().zip(observations) {
        let Ok(path) = &target.path else { continue };
        zones.extend([&plan.gateway.zone, &target.port.zone]);
        hosts.insert(target.host);
        tried.insert(path.own_address);
        let paths = target.paths().take(seen.attempt + 1);
        tried.extend(paths.map(|it| it.tunnel.outer.1));
    }
    hosts.first()?;
    let gateways = plan
        .all
        .gateways
        .iter()
        .filter(|it| zones.contains(&it.zone));
    let others = listed(gateways.filter_map(|gateway| {
        let (_, address) = gateway.tunnels.iter().find(|it| !tried.contains(&it.1))?;
        Some(gateway_at(gateway, Some(*address)))
    }));
    Some(text!(
        "Not tested: this gateway's own firewall and flows (for those, run ping on {}), {}, and standby or other gateways{}{}.",
        listed(hosts.iter().map(|it| text!("{:name}", it))),
        if plan.address.is_some() {
            "this zone's workers"
        } else if skips_ipv6(plan) {
            "IPv6, workers, routes to pods"
        } else {
            "workers, routes to pods"
        },
        if others.is_empty() { "" } else { ": " },
        others
    ))
}

/// Returns whether this zone has a dual-stack port, from which only IPv4 echoes are sent.
fn skips_ipv6(plan: &Plan) -> bool {
    plan.all.ports_of(&plan.gateway.zone).any(|port| {
        let has = |is_ipv4| {
            port.networks
                .iter()
                .any(|it| it.addr().is_ipv4() == is_ipv4)
        };
        has(true) && has(false)
    })
}
