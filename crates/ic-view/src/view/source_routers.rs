//! Combines the traces from several routers that the source can be behind, as when tenants use the same addresses.

use serde::{Deserialize, Serialize};

use super::{Answer, Command, Trace};
use crate::finding::printable;
use crate::name_order::compare_names;
use crate::text::{Text, text};
use crate::unseen;

/// A router that the source can be behind, with its result.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SourceRouter {
    pub zone: String,
    /// The transit switch that selects it.
    pub switch: String,
    /// The tag of the routes that it advertises there. Empty if they have none.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub tag: String,
    pub answer: Answer,
    /// The result, as a sentence.
    pub text: Text,
}

impl SourceRouter {
    /// Returns what follows the switch's name in a list: `in az1, tag red`.
    pub fn place(&self) -> Text {
        match self.tag.as_str() {
            "" => text!("in {:name}", self.zone),
            tag => text!("in {:name}, tag {:name}", self.zone, tag),
        }
    }
}

/// The traces from the routers that the source can be behind.
#[derive(Debug, Clone, Default)]
pub struct RouterTraces {
    /// The routers that stand for all judged ones, each with its trace, which has its result.
    pub traces: Vec<(SourceRouter, Trace)>,
    /// The number of routers that were judged.
    pub judged: usize,
    /// The number of further routers, which a limit has left out.
    pub skipped: usize,
}

impl RouterTraces {
    /// Maximum number of routers that a trace lists.
    pub const MAX_LISTED: usize = 8;

    /// Returns the result of a trace that has no routers to choose from.
    pub fn single(trace: Trace) -> RouterTraces {
        RouterTraces {
            traces: vec![(SourceRouter::default(), trace)],
            judged: 1,
            skipped: 0,
        }
    }

    /// Returns the answer of all routers, or "unknown" if they differ. Picking one could call a dead tenant sound.
    pub fn combined(self) -> Trace {
        let routers = listed(&self.traces);
        let first = self.traces.into_iter().next();
        let mut trace = first.map(|(_, trace)| trace).unwrap_or_default();
        let count = self.judged + self.skipped;
        if count <= 1 {
            return trace;
        }
        let differ = routers.iter().any(|router| router.answer != trace.answer);
        if differ || self.skipped > 0 {
            let why = if differ {
                text!(
                    "{} routers can be the source, and their results differ",
                    count
                )
            } else {
                text!("only {} of {} routers were traced", self.judged, count)
            };
            (trace.ways, trace.notes, trace.finding) = Default::default();
            trace.conclude_unknown(&why);
            advise(&mut trace, &routers);
        } else {
            trace.notes.push(text!(
                "{} routers can be the source, and all have this answer. To see another one, add `--switch`.",
                count
            ));
        }
        if routers.len() > 1 {
            (trace.routers, trace.router_count) = (routers, count);
        }
        trace
    }
}

/// Returns the first routers with their results. Each answer occurs among them.
fn listed(traces: &[(SourceRouter, Trace)]) -> Vec<SourceRouter> {
    let mut answers = Vec::new();
    let (mut listed, mut others) = (Vec::new(), Vec::new());
    for (router, trace) in traces {
        let router = SourceRouter {
            answer: trace.answer,
            text: trace.text.clone(),
            ..router.clone()
        };
        if answers.contains(&trace.answer) {
            others.push(router);
        } else {
            answers.push(trace.answer);
            listed.push(router);
        }
    }
    listed.extend(others);
    listed.truncate(RouterTraces::MAX_LISTED);
    listed.sort_by(|a, b| compare_names(&a.switch, &b.switch).then_with(|| a.tag.cmp(&b.tag)));
    listed
}

/// Says how to get the answer for one router.
fn advise(trace: &mut Trace, routers: &[SourceRouter]) {
    let worst = routers
        .iter()
        .min_by_key(|router| router.answer == Answer::Path);
    let other = worst.filter(|worst| routers.iter().any(|router| router.switch != worst.switch));
    (trace.remedy, trace.commands) = match other {
        Some(router) => {
            let line = unseen::trace_on_switch(&trace.from, &trace.to, &router.switch);
            let remedy = text!("Select the tenant by its transit switch, for example:");
            (remedy, printable(vec![Command::new("", line)]))
        }
        None => (
            text!(
                "Select the tenant with `--switch`, or trace from an address that only its router has."
            ),
            Vec::new(),
        ),
    };
}
