//! Adds to a trace what only the observer's history shows: since when a link has been missing, and which zones are
//! gone.

use ic_paths::TraceRequest;
use ic_tunnels::survey::Survey;
use ic_view::text::{Text, text};
use ic_view::unseen::add_key_flags;
use ic_view::view::{Answer, Connection, Finding, FindingKind, PathState, Timestamp, Trace};

use super::Observer;

impl Observer {
    /// Returns the paths between two addresses, subnets or zones, as of the last commit. `switch` selects the
    /// source's router.
    ///
    /// # Errors
    /// A sentence that says why the two cannot be traced.
    pub fn trace(
        &mut self,
        now: Timestamp,
        from: &str,
        to: &str,
        switch: Option<&str>,
    ) -> Result<Trace, Text> {
        if self.members.databases(now).iter().any(|it| it.removed) {
            let text = Text::from(
                "This node was removed from its cluster, so its data is stale: query a member with ",
            );
            return Err(text!("{}`--host`.", text));
        }
        // A member that has just started may get its rows only with its quorum.
        let has_ends = !from.trim().is_empty() && !to.trim().is_empty();
        if has_ends && self.zones.iter().next().is_none() && !self.is_served(now) {
            let mut trace = Trace {
                time: now,
                from: from.to_owned(),
                to: to.to_owned(),
                ..Trace::default()
            };
            trace.conclude_unknown(
                &"this server is starting or has no quorum, and has no rows yet".into(),
            );
            return Ok(self.step.applied(trace));
        }
        let paths = self.tunnels.view.iter().flat_map(|tunnels| &tunnels.paths);
        let dead = paths.filter(|path| path.assumed_state() == PathState::Down);
        let dead_paths = dead
            .map(|path| (&*path.from.port, &*path.to.port))
            .collect();
        let mut all = self.contents.traces(
            now,
            &TraceRequest {
                from,
                to,
                switch,
                dead_paths,
            },
        )?;
        let survey = self.tunnels.survey(now);
        let is_behind = !self.members.databases(now).is_empty() && !self.is_served(now);
        for (_, trace) in &mut all.traces {
            self.complete_trace(trace, survey.as_ref());
            // The link may be among the rows that this server has yet to get.
            if is_behind && trace.answer == Answer::NoPath {
                let reason = "a link is missing, but this server is starting or has no quorum";
                trace.conclude_unknown(&reason.into());
                (trace.finding, trace.remedy, trace.commands) = Default::default();
            }
        }
        Ok(self.step.applied(all.combined()))
    }

    fn complete_trace(&self, trace: &mut Trace, survey: Option<&Survey>) {
        let finding = self.finding_of(trace);
        if let Some(finding) = finding {
            trace.finding = Some(finding.key.clone());
            // The trace has the advice for its own switch, which a finding about several may lack.
            if finding.switches.len() <= 1 {
                trace.remedy = finding.remedy.clone();
                trace.commands.clone_from(&finding.commands);
            }
        }
        let mut accepted = self.tracker.accepted().iter();
        let accepted = accepted.find(|it| Some(&it.key) == trace.finding.as_ref());
        // A zone that advertises nothing on purpose is reached by other means, if at all.
        if let Some(finding) = accepted.filter(|it| it.kind == FindingKind::NoSubnet) {
            trace.conclude_unknown(&text!("{} (an accepted finding)", finding.what));
            (trace.remedy, trace.commands) = Default::default();
        }
        self.guard.explain_trace(&self.contents, trace);
        trace.check_against(self.tracker.findings());
        if let Some(survey) = survey {
            survey.explain(trace, self.tracker.accepted());
        }
        add_key_flags(
            &mut trace.checks,
            self.guard.view().as_ref(),
            &self.zones.to_vec(),
        );
        let legs = trace.ways.iter_mut().flat_map(|way| &mut way.legs);
        if let Some(link) = legs.flat_map(|leg| &mut leg.links).find(|it| it.is_missing) {
            link.since = finding.map(|finding| finding.since);
        }
        let gone = self.zones.iter();
        for zone in gone.filter(|zone| matches!(zone.connection, Connection::Gone { .. })) {
            let mut ways = trace.ways.iter_mut();
            if let Some(way) = ways
                .find(|way| way.from == zone.name || way.legs.iter().any(|leg| leg.to == zone.name))
            {
                let note = " is not connected: its rows may be stale, and it gets no updates.";
                way.notes.push(text!("{:name}{}", zone.name, note));
            }
        }
    }

    /// Returns the finding about the missing link of a trace, or about the cause that hides it.
    fn finding_of(&self, trace: &Trace) -> Option<&Finding> {
        let (key, findings) = (trace.finding.as_ref()?, self.tracker.findings());
        let own = findings.iter().find(|finding| finding.key == *key);
        let is_about_switch = |finding: &&Finding| {
            let mut zones = trace.ways.iter().flat_map(|way| [&way.from, &way.to]);
            matches!(
                finding.kind,
                FindingKind::SwitchDeleted | FindingKind::LockOwnerStalls
            ) && zones.any(|zone| finding.is_about(zone))
        };
        own.or_else(|| trace.unreliable_rows(findings))
            .or_else(|| findings.iter().find(is_about_switch))
    }
}
