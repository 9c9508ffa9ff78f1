//! Evaluates the results for a target. A cause is named only if the evidence excludes all other causes.

use std::collections::HashMap;
use std::net::IpAddr;

use ic_tunnels::addresses::any_of;
use ic_tunnels::advice::Advice;
use ic_tunnels::causes::{Bypass, Cause};
use ic_tunnels::port_mtus::PortMtus;
use ic_view::format::counted;
use ic_view::text::{Text, text};
use serde::Serialize;

use crate::echoes::Observation;
use crate::path::{Obstacle, Path};
use crate::plan::{Plan, Target};
use crate::search::{FLOWS, Search};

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
    /// The MTU of the OVN ports on this gateway, and on the others.
    own_mtu: u16,
    far_mtus: &'a PortMtus,
    /// What may have hidden the answers. `None` if any was seen.
    bypass: Option<Bypass>,
    /// A switch on which each gateway address has answered.
    answering: HashMap<IpAddr, &'a str>,
}

impl<'a> Judge<'a> {
    pub fn new(
        plan: &'a Plan,
        observations: &[Observation],
        size: Option<u16>,
        far_mtus: &'a PortMtus,
    ) -> Judge<'a> {
        let answering = plan
            .targets
            .iter()
            .zip(observations)
            .filter_map(|(target, seen)| {
                seen.search.time.or(seen.router.time)?;
                Some((
                    seen.path(target)?.tunnel.outer.1,
                    target.port.switch.as_str(),
                ))
            });
        let answering: HashMap<_, _> = answering.collect();
        let bypass = plan.setup.and_then(|it| it.bypass);
        Judge {
            own_mtu: plan.port_mtu(),
            far_mtus,
            zone: &plan.gateway.zone,
            size,
            bypass: bypass.filter(|_| answering.is_empty()),
            answering,
        }
    }

    pub fn judge(&self, target: &Target, seen: &Observation) -> Judgement {
        let path = match &target.path {
            Ok(first) => seen.path(target).unwrap_or(first),
            Err(obstacle) => return unsent(target, obstacle),
        };
        let (verdict, mut note, mut advice) = self.judge_path(target, path, seen);
        if seen.attempt > 0 {
            let silent = seen.attempt + usize::from(!seen.has_answer());
            let silent = any_of(target.paths().take(silent).map(|it| it.tunnel.outer.1));
            let separator = if note.is_empty() { "" } else { "; " };
            note = text!("{}{}nothing usable from {}", note, separator, silent);
            advice.extend(seen.has_answer().then_some(Advice::SeveralAddresses));
        }
        (verdict, note, advice)
    }

    fn judge_path(&self, target: &Target, path: &Path, seen: &Observation) -> Judgement {
        let explain = |cause| explain(target, cause);
        let only_router_answers = seen.search.time.is_none() && seen.router.time.is_some();
        let search = if only_router_answers {
            &seen.router
        } else {
            &seen.search
        };
        let Some(largest) = search.largest() else {
            let (note, advice) = match (seen.mismatch, &seen.send_error, search.time, self.bypass) {
                (Some(mismatch), ..) => explain(mismatch),
                _ if only_router_answers => (
                    text!("no answer; to the router, {}", loss(search)),
                    vec![Advice::Loss],
                ),
                (_, _, Some(_), _) => (loss(search), vec![Advice::Loss]),
                (_, Some(error), ..) => {
                    let (note, advice) = explain(path.not_sent());
                    (text!("{}: {}", note, error), advice)
                }
                (.., Some(by)) => {
                    return (
                        Verdict::Untried,
                        explain(Cause::Hidden { by }).0,
                        Vec::new(),
                    );
                }
                _ => match self.answering.get(&path.tunnel.outer.1) {
                    Some(switch) => (
                        text!(
                            "no answer, but {:name} answers on {:name}",
                            target.host,
                            switch
                        ),
                        Cause::SilentPort.advice(),
                    ),
                    None => explain(path.silence(seen.host_answers)),
                },
            };
            return (
                search.time.map_or(Verdict::NoAnswer, |_| Verdict::Loss),
                note,
                advice,
            );
        };
        let (verdict, note) = self.judge_size(target, path, largest);
        let (doubt, advice) = match path.doubt().zip(path.possible_source.as_ref()) {
            _ if verdict == Verdict::NoAnswer => return (verdict, note, Vec::new()),
            Some((cause, (_, why))) => {
                let (doubt, advice) = explain(cause);
                (
                    doubt,
                    [vec![Advice::VswitchUnread(why.clone())], advice].concat(),
                )
            }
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

    fn judge_size(&self, target: &Target, path: &Path, largest: u16) -> (Verdict, Text) {
        let own_mtu = self.own_mtu.min(path.max_packet());
        match self.size {
            Some(size) if largest < size => (
                Verdict::NoAnswer,
                text!(
                    "no answer at {} bytes, but small packets pass: check the MTU",
                    size
                ),
            ),
            None if largest < self.far_mtus.needed(own_mtu, target.chassis()) => (
                Verdict::SmallMtu,
                text!(
                    "pods of {:name} and {:name} need an MTU of at most {}",
                    self.zone,
                    target.port.zone,
                    largest
                ),
            ),
            None if largest < own_mtu && !self.far_mtus.0.contains_key(target.chassis()) => (
                Verdict::Answers,
                text!(
                    "pods here have an MTU of {}, so those of {:name} need one of at most {}",
                    self.own_mtu,
                    target.port.zone,
                    largest
                ),
            ),
            _ => (Verdict::Answers, Text::new()),
        }
    }
}

fn explain(target: &Target, cause: Cause) -> (Text, Vec<Advice>) {
    (cause.note(target.host, &target.port.name), cause.advice())
}

fn unsent(target: &Target, obstacle: &Obstacle) -> Judgement {
    match obstacle {
        Obstacle::Broken(why) => (Verdict::NoAnswer, why.clone(), Vec::new()),
        Obstacle::Untried(why) => (Verdict::Untried, why.clone(), Vec::new()),
        Obstacle::Local(cause) => {
            let (note, advice) = explain(target, *cause);
            (Verdict::NoAnswer, note, advice)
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
