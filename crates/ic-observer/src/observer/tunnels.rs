//! Connects what the gateways publish about their tunnels to the rows and the other findings.

use std::sync::Arc;

use ic_rows::contents::Contents;
use ic_rows::row::{Row, RowChange};
use ic_tunnels::layout::Layout;
use ic_tunnels::memory::Memory;
use ic_tunnels::publication::{Batch, Publication};
use ic_tunnels::store::Store;
use ic_tunnels::survey::Survey;
use ic_view::finding::Issue;
use ic_view::view::{Timestamp, Tunnels};
use ic_zones::interconnection::Interconnection;

use super::Observer;

/// The publications. They cost nothing until the first one arrives.
#[derive(Debug, Default)]
pub(super) struct TunnelResults {
    store: Store,
    /// The rows as of the last tick. `None` while no gateway publishes.
    layout: Option<Layout>,
    has_changed: bool,
    /// The result of the last tick.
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

    /// Returns what is known now, or `None` if no gateway publishes.
    pub fn survey(&self, now: Timestamp) -> Option<Survey<'_>> {
        Some(self.store.survey(now, self.layout.as_ref()?))
    }
}

impl Observer {
    /// Takes a gateway's publication.
    ///
    /// # Errors
    /// If the rows do not have the gateway.
    pub fn publish(&mut self, now: Timestamp, publication: Publication) -> Result<(), String> {
        let TunnelResults { store, layout, .. } = &mut self.tunnels;
        store.publish(
            now,
            layout.get_or_insert_with(|| layout_of(&self.contents)),
            publication,
        )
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

    /// Returns the publications for another member. See [`Store::batch`].
    pub fn publications(&self, now: Timestamp, after: u64) -> Batch {
        self.tunnels.store.batch(now, after)
    }

    /// Evaluates the publications, and adds their issues to all others.
    pub(super) fn add_tunnel_issues(&mut self, now: Timestamp, issues: &mut Vec<Issue>) {
        let TunnelResults {
            store,
            layout,
            has_changed,
            view,
        } = &mut self.tunnels;
        store.expire(now);
        *view = None;
        layout.take_if(|_| !store.has_results(now));
        let Some(layout) = layout else {
            store.memory = Memory::default();
            return;
        };
        if std::mem::take(has_changed) {
            *layout = layout_of(&self.contents);
        }
        store.keep_gateways_of(layout);
        let survey = store.survey(now, layout);
        let memory = survey.add_issues(issues, |key| {
            self.tracker.accepted().iter().any(|it| it.key == key)
        });
        *view = Some(Arc::new(survey.view(None)));
        store.memory = memory;
    }
}
