//! The finding about gateways that have stopped publishing.

use std::collections::BTreeSet;
use std::time::Duration;

use ic_view::extent::part;
use ic_view::finding::Issue;
use ic_view::format::age;
use ic_view::text::text;
use ic_view::view::{FindingKind, PathState, Subject};

use crate::findings::named;
use crate::survey::Survey;

/// All silent gateways share one finding, so that the removal of all publishers needs one acceptance.
const KEY: &str = "publishers-silent";
/// Time in which a live publisher is heard again if the clock has jumped.
const GRACE: Duration = Duration::from_secs(5);

impl Survey<'_> {
    /// Returns the issue, or `None` if no gateway has been silent for long enough.
    pub(crate) fn silence_issue(&self) -> Option<Issue> {
        let mut silent: BTreeSet<usize> = self.overdue.iter().copied().collect();
        if silent.is_empty() {
            return None;
        }
        // A host that other gateways see to be dead has a critical finding, whose evidence names its publisher.
        for path in &self.listed {
            if path.result.state == PathState::Down
                && path.result.is_host_silent
                && self.is_critical(path)
                && let Some(far) = self.layout.ends[path.to].gateway
            {
                silent.remove(&far);
            }
        }
        let last = silent.iter().filter_map(|it| self.silent.get(it)).max()?;
        let time = age(self.now, *last);
        let gateways = Vec::from_iter(silent.iter().map(|it| self.layout.gateway(*it)));
        let names = gateways
            .iter()
            .map(|it| text!("{:name} of {:name}", it.host, it.zone));
        let names = named(names, "gateways");
        let what = if gateways.len() == 1 {
            text!("Gateway {} has not published for {}", names, time)
        } else {
            text!("Gateways {} have not published for {}", names, time)
        };
        let remedy = text!(
            "Check that each gateway is up, and read the log of its `ovn-ic-db ping --publish`. If you have removed the \
             publisher on purpose, accept this finding."
        );
        let mut issue = Issue::warning(FindingKind::GatewaySilent, KEY.to_owned(), what, remedy);
        issue.effect = text!(
            "A silent gateway may be dead, and a fault of its tunnels can go unnoticed until a failover needs them."
        );
        issue.evidence = text!(
            "The southbound database still has each of these gateways, but no member has had its results for at least {}.",
            time
        );
        let zones: BTreeSet<&String> = gateways.iter().map(|it| &it.zone).collect();
        issue.subjects = zones.into_iter().cloned().map(Subject::Zone).collect();
        issue.extent = gateways.iter().map(|it| part(&it.chassis)).collect();
        issue.grace = GRACE;
        Some(issue)
    }
}
