//! Adds to a trace what the gateways have measured of its tunnels.

use ic_view::text::{Text, text};
use ic_view::view::{Answer, Finding, FindingKind, Leg, LinkKind, PathState, Trace};

use crate::memory::Memory;
use crate::survey::Survey;

impl Survey<'_> {
    /// Adds the state of each tunnel, and takes back the path if one of them has a critical finding.
    pub fn explain(&self, trace: &mut Trace, findings: &[Finding]) {
        let mut down = Vec::new();
        for leg in trace.ways.iter_mut().flat_map(|it| &mut it.legs) {
            let Some(path) = self.worst_path(leg) else {
                continue;
            };
            let state = self.state(path.0, path.1);
            if let Some(link) = leg
                .links
                .iter_mut()
                .find(|it| it.kind == LinkKind::Tunnel && !it.is_missing)
            {
                link.text = text!("{}: {}", link.text, self.words(path, state));
                leg.tunnel_state = Some(state);
                let last = self.find_stale(path.0, path.1).map(|it| it.result.state);
                down.extend((last.unwrap_or(state) == PathState::Down).then_some(path));
            }
        }
        if down.is_empty() || !trace.has_path {
            return;
        }
        let issues = self
            .issues(self.failing().copied().collect(), &mut Memory::default())
            .into_iter();
        let mut issues = issues.filter(|(issue, paths)| {
            issue.kind == FindingKind::TunnelDown
                && paths.iter().any(|it| down.contains(&(it.from, it.to)))
        });
        // A policy can drop the echo alone, so it is not known that there is no path.
        if let Some(finding) =
            issues.find_map(|(issue, _)| findings.iter().find(|it| it.key == issue.key))
        {
            let text = text!(
                "The rows show a path from {:name} to {:name}, but a tunnel on it is down.",
                trace.from,
                trace.to
            );
            trace.conclude(Answer::Unknown, text);
            trace.finding = Some(finding.key.clone());
            trace.remedy = text!("{}. {}", finding.what, finding.remedy);
        }
    }

    /// Returns the ports of a leg. If a zone has several on the switch, they are those of the worst path.
    fn worst_path(&self, leg: &Leg) -> Option<(usize, usize)> {
        let layout = self.layout;
        let paths = layout.between(layout.find_zone(&leg.from)?, layout.find_zone(&leg.to)?);
        let paths = paths.filter(|(from, _)| layout.port(*from).switch == leg.switch);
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
