//! Connects what the gateways publish about their tunnels to the rows and the other findings.

use std::collections::HashSet;
use std::sync::Arc;

use ic_rows::contents::Contents;
use ic_rows::row::{Row, RowChange};
use ic_tunnels::Judgement;
use ic_tunnels::layout::Layout;
use ic_tunnels::port_mtus::PortMtus;
use ic_tunnels::publication::{Batch, Publication};
use ic_tunnels::saved::SavedTunnels;
use ic_tunnels::store::Store;
use ic_tunnels::survey::Survey;
use ic_view::extent;
use ic_view::finding::Issue;
use ic_view::view::{Timestamp, Tunnels};
use ic_zones::interconnection::Interconnection;

use super::Observer;
use super::tunnel_memory::{Recall, TunnelMemory};

/// A survey is repeated after a millisecond for this many listed paths, so that a large outage takes no larger share of a
/// CPU than a small one. While all is well, that is before the next tick.
const PATHS_PER_MILLISECOND: u64 = 20;
/// Maximum time between two surveys, in milliseconds.
const MAX_SURVEY_INTERVAL: u64 = 4_000;
/// Time for which a server must have served before it says that a gateway does not exist, in milliseconds. A member
/// knows its leader before it has applied its log, and the layout follows the rows only at the next tick.
const CATCH_UP_TIME: u64 = 5_000;

/// The publications. They cost nothing until the first one arrives.
#[derive(Debug, Default)]
pub(super) struct TunnelResults {
    store: Store,
    /// The rows as of the last tick. `None` while no gateway of the rows has published.
    layout: Option<Layout>,
    has_changed: bool,
    pub recall: Recall,
    /// The time of the last tick, and that of the last survey.
    ticked: Timestamp,
    surveyed: Timestamp,
    /// The first of the latest ticks in a row at which this server served.
    served_since: Option<Timestamp>,
    /// The results of the last survey.
    judgement: Judgement,
    pub view: Option<Arc<Tunnels>>,
}

fn layout_of(contents: &Contents) -> Layout {
    let rows = contents
        .rows
        .iter()
        .filter(|it| !matches!(it.1, Row::Withheld(_)));
    Layout::new(Interconnection::of_published_ports(
        rows.map(|(id, row)| (*id, row.clone())),
    ))
}

impl TunnelResults {
    /// Notes changes before they are applied.
    pub fn commit(&mut self, contents: &Contents, rows: &[RowChange]) {
        let is_link =
            |row: &Row| !matches!(row.as_written(), Row::Route { .. } | Row::AddressSet { .. });
        let changes = |(id, new): &RowChange| {
            let (old, new) = (contents.row(*id), new.as_ref());
            old != new && old.or(new).is_some_and(is_link)
        };
        self.has_changed |= self.layout.is_some() && rows.iter().any(changes);
    }

    /// Returns what is known now, or `None` if no gateway has published.
    pub fn survey(&self, now: Timestamp) -> Option<Survey<'_>> {
        Some(self.store.survey(now, self.layout.as_ref()?))
    }

    fn has_caught_up(&self) -> bool {
        self.served_since
            .is_some_and(|since| self.ticked.saturating_sub(since) >= CATCH_UP_TIME)
    }

    /// Returns the time until which no publication is missing that this server could have had.
    fn watched(&self) -> Timestamp {
        if self.recall.last_current > 0 && self.store.has_results(self.ticked) {
            self.ticked
        } else {
            self.recall.last_current
        }
    }

    /// Returns what must outlast a restart, or `None` if no gateway has published.
    pub fn saved(&self) -> Option<SavedTunnels> {
        if self.recall.own.is_some() {
            return self.recall.own.clone();
        }
        let layout = self.layout.as_ref().filter(|_| !self.store.is_empty())?;
        Some(self.store.saved(self.watched(), layout))
    }

    /// Returns the [`extent::part`] of each gateway that does not publish, or `None` if that is unknown.
    pub fn not_publishing(&self, now: Timestamp) -> Option<HashSet<u32>> {
        let layout = self.layout.as_ref().filter(|_| self.recall.is_current)?;
        let gateways = self.store.not_publishing(now, layout);
        Some(gateways.map(extent::part).collect())
    }
}

impl Observer {
    /// Returns whether the rows are indexed already, so that a publication takes little time.
    pub fn expects_publications(&self) -> bool {
        self.tunnels.layout.is_some()
    }

    /// Takes a gateway's publication.
    ///
    /// # Errors
    /// If the rows do not have the gateway, or are not known yet.
    pub fn publish(&mut self, now: Timestamp, publication: Publication) -> Result<(), String> {
        let TunnelResults { store, layout, .. } = &mut self.tunnels;
        let layout = layout.get_or_insert_with(|| layout_of(&self.contents));
        store.publish(now, layout, publication).map_err(|why| {
            if self.is_served(now) && self.tunnels.has_caught_up() {
                why
            } else {
                "it is starting or has no quorum, and so does not know this gateway yet".to_owned()
            }
        })
    }

    /// Takes the publications of another member, which have arrived at `time`.
    pub fn take_publications(&mut self, time: Timestamp, batch: Batch) {
        let TunnelResults { store, layout, .. } = &mut self.tunnels;
        store.take_batch(
            time,
            layout.get_or_insert_with(|| layout_of(&self.contents)),
            batch,
        );
    }

    /// Returns the MTUs that the gateways have published.
    pub fn port_mtus(&self) -> PortMtus {
        self.tunnels.store.port_mtus()
    }

    /// Returns the publications for another member. See [`Store::batch`].
    pub fn publications(&self, now: Timestamp, after: u64) -> Batch {
        let TunnelResults { store, layout, .. } = &self.tunnels;
        let batch = layout.as_ref().map(|it| store.batch(now, it, after));
        batch.unwrap_or_default()
    }

    /// Takes what this server has saved. It counts once the other members have said what they remember.
    pub fn restore_tunnels(&mut self, now: Timestamp, saved: Option<SavedTunnels>) {
        if let Some(saved) = &saved {
            self.tunnels.store.restore_answers(now, saved);
        }
        self.tunnels.recall.own = saved;
    }

    /// Returns whether this server needs the other members' [`Observer::tunnel_memory`].
    pub fn wants_tunnel_memory(&self) -> bool {
        !self.tunnels.recall.is_current
    }

    /// Returns what this server remembers of the tunnels, for a member that has been away.
    pub fn tunnel_memory(&self, now: Timestamp) -> TunnelMemory {
        TunnelMemory {
            now,
            is_current: self.tunnels.recall.is_current,
            saved: self.tunnels.saved(),
        }
    }

    /// Takes what another member remembers, which has arrived at `time`.
    pub fn take_tunnel_memory(&mut self, time: Timestamp, host: String, memory: TunnelMemory) {
        self.tunnels.recall.add_reply(time, host, memory);
    }

    /// Takes up what is remembered once that is due.
    fn recall_tunnels(&mut self, now: Timestamp) {
        let is_served = self.is_served(now);
        let was_current = self.tunnels.recall.is_current;
        let others = if was_current {
            0
        } else {
            self.members.members(now).len().saturating_sub(1)
        };
        let tunnels = &mut self.tunnels;
        let watched = tunnels.watched();
        for saved in tunnels.recall.tick(now, is_served, others, watched) {
            let layout = tunnels
                .layout
                .get_or_insert_with(|| layout_of(&self.contents));
            tunnels.store.restore(now, layout, saved);
            tunnels.surveyed = 0;
        }
        if !was_current {
            tunnels.store.resume(now);
        }
        tunnels.served_since = is_served.then(|| tunnels.served_since.unwrap_or(now));
        tunnels.ticked = now;
    }

    /// Evaluates the publications, and adds their issues to all others.
    pub(super) fn add_tunnel_issues(&mut self, now: Timestamp, issues: &mut Vec<Issue>) {
        let tunnels = &mut self.tunnels;
        if std::mem::take(&mut tunnels.has_changed)
            && let Some(layout) = &mut tunnels.layout
        {
            *layout = layout_of(&self.contents);
            tunnels.store.keep_rows_of(now, layout);
        }
        self.recall_tunnels(now);
        let tunnels = &mut self.tunnels;
        let store = &mut tunnels.store;
        tunnels.layout.take_if(|_| store.is_empty());
        let Some(layout) = &tunnels.layout else {
            store.memory = Default::default();
            tunnels.view = None;
            return;
        };
        let interval = (store.size() as u64 / PATHS_PER_MILLISECOND).min(MAX_SURVEY_INTERVAL);
        if now.saturating_sub(tunnels.surveyed) >= interval || tunnels.view.is_none() {
            store.expire(now);
            let survey = store.survey(now, layout);
            let (judgement, memory) = survey.judge(issues, |key| {
                self.tracker.accepted().iter().any(|it| it.key == key)
            });
            tunnels.view = Some(Arc::new(survey.view(None)));
            tunnels.judgement = judgement;
            tunnels.surveyed = now;
            store.memory = memory;
        }
        tunnels.judgement.add_to(issues);
    }
}
