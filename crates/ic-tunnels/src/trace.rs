//! Adds to a trace what the gateways have measured of its tunnels.

use ic_view::text::{Text, text};
use ic_view::view::{Answer, Finding, FindingKind, Leg, LinkKind, PathState, Trace};

use crate::memory::Memory;
use crate::survey::Survey;

impl Survey<'_> {
    /// Adds the state of each tunnel, and takes back the path if one of them is down, whether or not that is a finding
    /// yet. `accepted` has the accepted findings.
    pub fn explain(&self, trace: &mut Trace, accepted: &[Finding]) {
        let mut down = Vec::new();
        for leg in trace.ways.iter_mut().flat_map(|it| &mut it.legs) {
            let Some(path) = self.worst_path(leg).map(|it| self.measured_path(it)) else {
                continue;
            };
            let state = self.state(path.0, path.1);
            if let Some(link) = leg
                .links
                .iter_mut()
                .find(|it| it.kind == LinkKind::Tunnel && !it.is_missing)
            {
                link.text = text!("{}: {}", link.text, self.words(path, state));
                let last = self.find_stale(path.0, path.1).map(|it| it.result.state);
                let last = last.filter(|_| state != PathState::Down);
                leg.tunnel_state = Some(last.unwrap_or(state));
                down.extend((leg.tunnel_state == Some(PathState::Down)).then_some(path));
            }
        }
        if down.is_empty() || !trace.has_path {
            return;
        }
        let issues = self.issues(self.failing().copied().collect(), &mut Memory::default());
        let mut issues = issues.into_iter().filter(|(issue, paths)| {
            matches!(
                issue.kind,
                FindingKind::TunnelDown | FindingKind::TunnelSilent
            ) && paths.iter().any(|it| down.contains(&(it.from, it.to)))
        });
        let issue = issues.next().map(|(issue, _)| issue);
        let silence = issue
            .as_ref()
            .filter(|it| it.kind == FindingKind::TunnelSilent);
        // The operator has said that these routers are not meant to answer.
        if silence.is_some_and(|issue| accepted.iter().any(|it| it.key == issue.key)) {
            return;
        }
        // A policy can drop the echo alone, so it is not known that there is no path.
        let text = text!(
            "The rows show a path from {:name} to {:name}, but a tunnel on it {}.",
            trace.from,
            trace.to,
            if silence.is_some() {
                "has never answered"
            } else {
                "is down"
            }
        );
        trace.conclude(Answer::Unknown, text);
        if let Some(issue) = issue {
            trace.remedy = text!("{}. {}", issue.what, issue.remedy);
            trace.finding = Some(issue.key);
        }
    }

    /// Returns the ports of a leg. If a zone has several on the switch, they are those of the worst path.
    fn worst_path(&self, leg: &Leg) -> Option<(usize, usize)> {
        let layout = self.layout;
        let near = layout.on_switch(layout.find_zone(&leg.from)?, &leg.switch);
        let far = layout.on_switch(layout.find_zone(&leg.to)?, &leg.switch);
        let paths = near
            .iter()
            .flat_map(|from| far.iter().map(|to| (*from, *to)));
        let paths = paths.filter(|(from, to)| layout.is_path(*from, *to));
        let is_next_hop = |port| {
            layout
                .port(port)
                .networks
                .iter()
                .any(|it| leg.next_hop.parse() == Ok(it.addr()))
        };
        paths.min_by_key(|&(from, to)| (!is_next_hop(to), self.state(from, to).rank()))
    }

    fn words(&self, (from, to): (usize, usize), state: PathState) -> Text {
        if let Some(path) = self.find_stale(from, to) {
            return text!("{} ({})", state.words(), self.stale_note(path));
        }
        match self.find(from, to) {
            Some(path) if path.result.cause.is_some() => {
                text!("{} ({})", state.words(), self.note(path))
            }
            Some(path) if state.is_failing() => self.result(path),
            _ if state == PathState::Up => "answers".into(),
            _ => state.words().into(),
        }
    }
}
