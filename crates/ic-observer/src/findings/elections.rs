//! Notices that a database keeps losing its leader.
//!
//! Only the winner of an election knows that it was not a leadership transfer. Members relay the elections that they
//! have heard of, so the count survives the restart of any of them.

use std::collections::BTreeMap;
use std::time::Duration;

use ic_view::finding::Issue;
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Timestamp};

use crate::reports::member::{Election, MemberReport};
use crate::time::Time;
use crate::wording;

/// How long an election counts, in minutes.
const WINDOW_MINUTES: u64 = 10;
const WINDOW: Duration = Duration::from_secs(WINDOW_MINUTES * 60);
/// Number of elections for one database that triggers a finding. Killing three nodes in turn causes fewer.
const MIN_ELECTIONS: usize = 4;
/// Maximum number of elections that are kept. The oldest ones are dropped.
const MAX_ELECTIONS: usize = 1_000;

/// When the recent elections were won, by database and term.
#[derive(Debug, Default)]
pub struct Elections(BTreeMap<(String, u64), Timestamp>);

impl Elections {
    /// Takes the elections out of a member's report.
    pub fn report(&mut self, now: Timestamp, report: &mut MemberReport) {
        // Keep elections beyond the window: each report makes an election seem slightly later, so members could
        // otherwise pass one back and forth forever.
        self.0.retain(|_, time| now.since(*time) < 2 * WINDOW);
        let elections = std::mem::take(&mut report.elections).into_iter();
        for mut election in elections.take(MAX_ELECTIONS) {
            let age = report.time.saturating_sub(election.time);
            if Duration::from_millis(age) < WINDOW {
                wording::shorten(&mut election.database, 100);
                let key = (election.database, election.term);
                self.0.entry(key).or_insert(now.saturating_sub(age));
            }
            if self.0.len() > MAX_ELECTIONS
                && let Some((oldest, _)) = self.0.iter().min_by_key(|(_, time)| **time)
            {
                self.0.remove(&oldest.clone());
            }
        }
    }

    /// Returns the elections within the window.
    pub fn recent(&self, now: Timestamp) -> impl Iterator<Item = Election> {
        let all = self.0.iter();
        let recent = all.filter(move |(_, time)| now.since(**time) < WINDOW);
        recent.map(|((database, term), time)| Election {
            database: database.clone(),
            term: *term,
            time: *time,
        })
    }

    /// Returns an issue if a database has had too many.
    pub fn issue(&self, now: Timestamp) -> Option<Issue> {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for election in self.recent(now) {
            *counts.entry(election.database).or_default() += 1;
        }
        let most = counts
            .values()
            .max()
            .filter(|most| **most >= MIN_ELECTIONS)?;
        let what = format!("The leader was lost {most} times in {WINDOW_MINUTES} min");
        let remedy = Text::from(
            "Check for crashing members, stalling hosts, and packet loss between members. If \
             stalls cannot be avoided, set the election timer higher than the longest stall.",
        );
        let (kind, key) = (FindingKind::FrequentElections, "elections".to_owned());
        let mut issue = Issue::warning(kind, key, Text::from(what), remedy);
        issue.effect = Text::from(
            "Each time, changes are delayed until the election ends, and the zones reconnect to the new leader. Traffic continues.",
        );
        let counts = counts.iter();
        let counts = counts.map(|(name, count)| text!("{} for {}", count, name));
        let evidence = Text::from("Number of elections, not counting leadership transfers: ");
        issue.evidence = text!("{}.", evidence.with_list(counts, "and"));
        let events = format!("ovn-ic-db events --since {WINDOW_MINUTES}m");
        issue.commands = vec![Command::new("", events)];
        Some(issue)
    }
}
