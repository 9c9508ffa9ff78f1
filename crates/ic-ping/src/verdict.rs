//! Evaluates the results for a target. A cause is named only if the evidence excludes all other causes.

use std::collections::HashMap;
use std::net::IpAddr;

use ic_view::format::counted;
use ic_view::text::{Text, text};
use serde::Serialize;

use crate::echoes::{Mismatch, Observation};
use crate::path::{Obstacle, Path};
use crate::plan::{Plan, Target};
use crate::search::{FLOWS, Search};
use crate::wording::Advice;

/// The MTU of Kube-OVN's pods with Geneve over IPv4, in bytes. A smaller largest packet is a warning.
const POD_MTU: u16 = 1400;

/// The result for one target. The greatest one decides the exit status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// Another gateway is active for the switch. That is normal, so it only decides if nothing else was tried.
    #[serde(rename = "untried")]
    Elsewhere,
    Answers,
    SmallMtu,
    Untried,
    Unknown,
    Loss,
    NoAnswer,
}

/// The result, what was seen, and the causes that remain.
type Judgement = (Verdict, Text, Vec<Advice>);

/// The evidence of a whole run.
pub struct Judge<'a> {
    zone: &'a str,
    size: Option<u16>,
    /// What may have hidden the answers. `None` if any was seen.
    bypass: Option<&'a str>,
    /// A switch on which each gateway address has answered.
    answering: HashMap<IpAddr, &'a str>,
}

impl<'a> Judge<'a> {
    pub fn new(
        plan: &'a Plan,
        observations: &[Observation],
        size: Option<u16>,
        bypass: Option<&'a str>,
    ) -> Judge<'a> {
        let answering = plan
            .targets
            .iter()
            .zip(observations)
            .filter_map(|(target, seen)| {
                seen.search.time.or(seen.router.time)?;
                Some((
                    target.path.as_ref().ok()?.tunnel.outer.1,
                    target.switch.as_str(),
                ))
            });
        let answering: HashMap<_, _> = answering.collect();
        Judge {
            zone: &plan.gateway.zone,
            size,
            bypass: bypass.filter(|_| answering.is_empty()),
            answering,
        }
    }

    pub fn judge(&self, target: &Target, seen: &Observation) -> Judgement {
        let path = match &target.path {
            Ok(path) => path,
            Err(obstacle) => return unsent(obstacle),
        };
        let only_router_answers = seen.search.time.is_none() && seen.router.time.is_some();
        let search = if only_router_answers {
            &seen.router
        } else {
            &seen.search
        };
        let Some(largest) = search.largest() else {
            let (note, advice) = match (seen.mismatch, &seen.send_error, search.time, self.bypass) {
                (Some(mismatch), ..) => rejected(path, mismatch),
                _ if only_router_answers => (
                    text!("no answer; to the router, {}", loss(search)),
                    vec![Advice::Loss],
                ),
                (_, _, Some(_), _) => (loss(search), vec![Advice::Loss]),
                (_, Some(error), ..) => (
                    text!("not sent from {:address}: {}", path.tunnel.outer.0, error),
                    Vec::from_iter(path.is_behind_nat.then_some(Advice::Nat)),
                ),
                (.., Some(bypass)) => {
                    let note = text!("no answer was seen, but {} may hide it", bypass);
                    return (Verdict::Untried, note, Vec::new());
                }
                _ => self.silence(path, seen),
            };
            return (
                search.time.map_or(Verdict::NoAnswer, |_| Verdict::Loss),
                note,
                advice,
            );
        };
        let (verdict, note) = self.judge_size(target, largest);
        let (doubt, advice) = match &path.possible_source {
            _ if verdict == Verdict::NoAnswer => return (verdict, note, Vec::new()),
            Some((source, why)) => (
                text!(
                    "echoes from {:address} pass, but Open vSwitch may send from {:address}",
                    path.own_address,
                    source
                ),
                vec![Advice::VswitchUnread(why.clone()), Advice::Source],
            ),
            None if only_router_answers => (
                text!(
                    "the router answers, but {:address} does not",
                    path.tunnel.inner.1
                ),
                vec![Advice::SilentAddress],
            ),
            None => return (verdict, note, Vec::new()),
        };
        let separator = if note.is_empty() { "" } else { "; " };
        (
            Verdict::Unknown,
            text!("unknown: {}{}{}", doubt, separator, note),
            advice,
        )
    }

    fn judge_size(&self, target: &Target, largest: u16) -> (Verdict, Text) {
        match self.size {
            Some(size) if largest < size => (
                Verdict::NoAnswer,
                text!(
                    "no answer at {} bytes, but small packets pass: check the MTU",
                    size
                ),
            ),
            None if largest < POD_MTU => (
                Verdict::SmallMtu,
                text!(
                    "pods of {:name} and {:name} need an MTU of at most {}",
                    self.zone,
                    target.zone,
                    largest
                ),
            ),
            _ => (Verdict::Answers, Text::new()),
        }
    }

    fn silence(&self, path: &Path, seen: &Observation) -> (Text, Vec<Advice>) {
        let ((source, far), port) = (path.tunnel.outer, path.tunnel.udp_port);
        if let Some(switch) = self.answering.get(&far) {
            let note = text!(
                "no answer, but {:name} answers on {:name}",
                path.far_host,
                switch
            );
            (note, vec![Advice::SilentPort, Advice::StaleFlows])
        } else if port != path.own_udp_port {
            let note = text!(
                "no answer; this gateway sends to UDP {}, and {:name} to {}",
                port,
                path.far_host,
                path.own_udp_port
            );
            (note, vec![Advice::UdpPort])
        } else if source != path.own_address && !path.is_behind_nat {
            let note = text!(
                "no answer; Open vSwitch sends from {:address}, not from its tunnel address {:address}",
                source,
                path.own_address
            );
            let down = (!seen.host_answers).then_some(Advice::SilentHost);
            (note, down.into_iter().chain([Advice::Source]).collect())
        } else if seen.host_answers {
            let note = text!("no answer, but {:name} answers a plain ping", path.far_host);
            (note, vec![Advice::SilentTunnel(port), Advice::StaleFlows])
        } else {
            let note = text!(
                "no answer, nor does {:name} answer a plain ping",
                path.far_host
            );
            (
                note,
                vec![
                    Advice::SilentHost,
                    Advice::SilentTunnel(port),
                    Advice::StaleFlows,
                ],
            )
        }
    }
}

fn unsent(obstacle: &Obstacle) -> Judgement {
    match obstacle {
        Obstacle::Broken(why) => (Verdict::NoAnswer, why.clone(), Vec::new()),
        Obstacle::Untried(why) => (Verdict::Untried, why.clone(), Vec::new()),
        Obstacle::OutdatedKey(what) => (
            Verdict::NoAnswer,
            what.clone(),
            vec![Advice::Keys, Advice::StaleFlows],
        ),
        Obstacle::NoTunnel(address) => {
            let note = text!(
                "this gateway's Open vSwitch has no tunnel to {:address}",
                address
            );
            (Verdict::NoAnswer, note, vec![Advice::NoTunnel])
        }
        Obstacle::Elsewhere(host) => (
            Verdict::Elsewhere,
            text!("ping on {:name}, which is active", host),
            Vec::new(),
        ),
    }
}

fn loss(search: &Search) -> Text {
    let percent = 100 * search.lost() / FLOWS;
    match search.dead_flows() {
        _ if !search.has_loss() => "the answers stopped during the test".into(),
        0 => text!("{}% loss", percent),
        dead => text!(
            "{}% loss; {} never got an answer",
            percent,
            counted(dead, "source port")
        ),
    }
}

fn rejected(path: &Path, mismatch: Mismatch) -> (Text, Vec<Advice>) {
    let tunnel = &path.tunnel;
    let (what, advice) = match mismatch {
        Mismatch::Source(source) => (
            text!(
                "come from {:address}, not from its tunnel address {:address}",
                source,
                tunnel.outer.1
            ),
            vec![Advice::Source],
        ),
        Mismatch::UdpPort(port) => (
            text!("arrive at UDP {}, not {}", port, tunnel.udp_port),
            vec![Advice::UdpPort],
        ),
        Mismatch::Keys(switch, port) => (
            text!(
                "have the tunnel keys {}/{}, not {}/{}",
                switch,
                port,
                tunnel.switch_key,
                tunnel.port_keys.0
            ),
            vec![Advice::Keys, Advice::StaleFlows],
        ),
    };
    (text!("answers of {:name} {}", path.far_host, what), advice)
}
