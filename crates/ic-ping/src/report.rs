//! The result of the pings, as JSON, as a screen and as an exit status.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ic_view::format::counted;
use ic_view::terminal::names::{name, sentence};
use ic_view::terminal::paragraph;
use ic_view::terminal::table::{Cell, Table};
use ic_view::text::{Text, text};
use serde::Serialize;

use crate::plan::{Obstacle, Plan, Target};
use crate::search::Search;

/// The MTU of Kube-OVN's pods with Geneve over IPv4, in bytes. A smaller largest packet is a warning.
const POD_MTU: u16 = 1400;

/// What has happened to the echoes for one target.
#[derive(Debug, Clone, Default)]
pub struct Observation {
    pub search: Search,
    /// Whether the gateway's host has answered a ping outside of the tunnel.
    pub host_answers: bool,
    /// Why the kernel has not sent a small packet.
    pub send_error: Option<String>,
}

/// The result for one target, from the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Answers,
    SmallMtu,
    Untried,
    NoAnswer,
}

/// A line of the table.
#[derive(Debug, Serialize)]
struct Line {
    zone: String,
    switch: String,
    gateway: Option<IpAddr>,
    result: Verdict,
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

impl Report {
    /// Makes the report. `bypass` names what may hide answers from the kernel on this host.
    pub fn new(
        plan: &Plan,
        observations: &[Observation],
        size: Option<u16>,
        bypass: Option<&str>,
    ) -> Report {
        let is_silent = observations.iter().all(|it| it.search.largest.is_none());
        let bypass = bypass.filter(|_| is_silent);
        let lines = plan.targets.iter().zip(observations);
        let results: Vec<Line> = lines
            .map(|(target, it)| line(plan, target, it, size, bypass))
            .collect();
        let count = |worst| {
            BTreeSet::from_iter(
                results
                    .iter()
                    .filter(|it| it.result >= worst)
                    .map(|it| &it.zone),
            )
            .len()
        };
        let zones = counted(count(Verdict::Answers), "zone");
        let summary = match (
            count(Verdict::NoAnswer),
            count(Verdict::Untried),
            count(Verdict::SmallMtu),
        ) {
            (0, 0, 0) => "each zone that was pinged answers".into(),
            (0, 0, small) => text!(
                "each zone answers, but {} of {} only small packets",
                small,
                zones
            ),
            (0, untried, _) => text!("{} of {} could not be tried", untried, zones),
            (1, ..) => text!("1 of {} does not answer", zones),
            (silent, ..) => text!("{} of {} do not answer", silent, zones),
        };
        let (zone, gateway) = (plan.gateway.zone.clone(), plan.gateway.host.clone());
        let notes = plan.address.map(|it| text!("{:address} is pinged from the address of the port on the transit switch, which an ACL may treat otherwise than a pod's.", it));
        let text = text!(
            "From {:name} (gateway {:name}), {}.",
            zone,
            gateway,
            summary
        );
        Report {
            zone,
            gateway,
            text,
            results,
            notes: Vec::from_iter(notes),
        }
    }

    pub fn exit_status(&self) -> u8 {
        match self.results.iter().map(|it| it.result).max() {
            Some(Verdict::Answers) => 0,
            Some(Verdict::NoAnswer) => 1,
            Some(Verdict::Untried) | None => 2,
            Some(Verdict::SmallMtu) => 3,
        }
    }

    pub fn screen(&self) -> String {
        let mut out = paragraph(&sentence(&self.text, &[])) + "\n";
        let rows = self.results.iter().map(|it| {
            let values = [
                it.gateway.map(|it| it.to_string()),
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
            &["ZONE", "SWITCH", "GATEWAY", "TIME", "LARGEST PACKET", ""],
            rows,
        )
        .write(&mut out);
        out.extend(
            self.notes
                .iter()
                .map(|it| format!("\n{}", paragraph(&sentence(it, &[])))),
        );
        out
    }
}

fn line(
    plan: &Plan,
    target: &Target,
    seen: &Observation,
    size: Option<u16>,
    bypass: Option<&str>,
) -> Line {
    let (result, note) = match (&target.tunnel, seen.search.largest, size) {
        (Err(Obstacle::Broken(why)), ..) => (Verdict::NoAnswer, why.clone()),
        (Err(Obstacle::Untried(why)), ..) => (Verdict::Untried, why.clone()),
        (_, Some(largest), Some(size)) if largest < size => (
            Verdict::NoAnswer,
            text!(
                "no answer at {} bytes, but to small packets: see the MTU",
                size
            ),
        ),
        (_, Some(largest), None) if largest < POD_MTU => (
            Verdict::SmallMtu,
            text!(
                "pods of {:name} and {:name} need an MTU of at most {}",
                plan.gateway.zone,
                target.zone,
                largest
            ),
        ),
        (_, Some(_), _) => (Verdict::Answers, Text::new()),
        (Ok(tunnel), None, _) => match (&seen.send_error, bypass) {
            (Some(error), _) => (Verdict::NoAnswer, text!("not sent: {}", error)),
            (None, Some(bypass)) => (
                Verdict::Untried,
                text!("no answer was seen, but {} may hide it", bypass),
            ),
            _ if plan.address.is_some() => (
                Verdict::NoAnswer,
                text!(
                    "no answer; ping {:name} to test the tunnel alone",
                    target.zone
                ),
            ),
            _ if seen.host_answers => (
                Verdict::NoAnswer,
                text!(
                    "no answer; its host answers a plain ping, so see whether UDP {} passes both ways",
                    tunnel.encapsulation.port()
                ),
            ),
            _ => (
                Verdict::NoAnswer,
                "no answer, nor to a plain ping: see whether its host is up and has this address"
                    .into(),
            ),
        },
    };
    Line {
        zone: target.zone.clone(),
        switch: target.switch.clone(),
        gateway: target.tunnel.as_ref().ok().map(|it| it.outer.1),
        result,
        time_ms: seen.search.time.map(|it| it.as_micros() as f64 / 1000.0),
        largest_packet: seen
            .search
            .largest
            .filter(|it| size.is_none_or(|size| size == *it)),
        note,
    }
}
