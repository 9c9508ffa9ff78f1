//! Jobs that are blocked in a `wait`.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use ovsdb::{ColumnId, Datum, TableId};
use ovsdb_engine::{Changes, Row};

use crate::job::{Job, JobKey};

/// Maps a column value to the orders of the jobs that wait for rows with that value. If there is no column, the only
/// key is the empty datum.
type ValueIndex = HashMap<Datum, BTreeSet<u64>>;

/// Blocked jobs in the order of their arrival, and those of them that may be unblocked.
///
/// They are executed again in rounds, as `ovsdb-server` does. A job that a change may unblock belongs to the
/// current round if it arrived after the job that made the change, otherwise to the next one.
#[derive(Default)]
pub(super) struct Blocked {
    jobs: BTreeMap<u64, Job>,
    /// Index of the jobs by the rows that they are waiting for.
    awaited: HashMap<(TableId, Option<ColumnId>), ValueIndex>,
    released: BTreeSet<u64>,
    /// Order of the last job that was executed in the current round.
    last: Option<u64>,
}

impl Blocked {
    pub(super) fn insert(&mut self, job: Job) {
        debug_assert!(!self.jobs.contains_key(&job.order));
        debug_assert!(
            job.forwarded_in_term.is_none(),
            "a job waits at its client's server"
        );
        for (table, rows) in job.transaction.awaited_rows() {
            let (column, value) = rows.unzip();
            let index = self.awaited.entry((table, column)).or_default();
            index
                .entry(value.unwrap_or_default())
                .or_default()
                .insert(job.order);
        }
        self.jobs.insert(job.order, job);
    }

    pub(super) fn len(&self) -> usize {
        self.jobs.len()
    }

    fn remove_at(&mut self, order: u64) -> Option<Job> {
        self.released.remove(&order);
        let job = self.jobs.remove(&order)?;
        for (table, rows) in job.transaction.awaited_rows() {
            let (column, value) = rows.unzip();
            let index = self.awaited.entry((table, column)).or_default();
            let value = value.unwrap_or_default();
            if index
                .get_mut(&value)
                .is_some_and(|orders| orders.remove(&order) && orders.is_empty())
            {
                index.remove(&value);
            }
        }
        self.awaited.retain(|_, index| !index.is_empty());
        debug_assert!(self.released.len() <= self.jobs.len());
        Some(job)
    }

    /// Marks the jobs that may be unblocked by changes.
    pub(super) fn release(&mut self, changes: &Changes) {
        for (&(table, column), index) in &self.awaited {
            for change in changes.table(table).iter().flat_map(|table| &table.rows) {
                let value =
                    |row: &Arc<Row>| column.map_or(Datum::Empty, |column| row.get(column).clone());
                let old = change.old.as_ref().map(value);
                let new = change
                    .new
                    .as_ref()
                    .map(value)
                    .filter(|new| old.as_ref() != Some(new));
                for order in old
                    .iter()
                    .chain(&new)
                    .filter_map(|value| index.get(value))
                    .flatten()
                {
                    if self
                        .jobs
                        .get(order)
                        .is_some_and(|job| job.transaction.may_unblock_after(table, change))
                    {
                        self.released.insert(*order);
                    }
                }
            }
        }
    }

    /// Marks all jobs for re-execution, because any table may have changed.
    pub(super) fn release_all(&mut self) {
        self.released.extend(self.jobs.keys());
    }

    /// Returns whether any jobs may be unblocked.
    pub(super) fn has_released(&self) -> bool {
        !self.released.is_empty()
    }

    /// Removes and returns the next job that may be unblocked.
    pub(super) fn next_released(&mut self) -> Option<Job> {
        let last = self.last.unwrap_or_default();
        let later = self.released.range(last..).next().copied();
        self.last = later.or_else(|| self.released.first().copied());
        self.remove_at(self.last?)
    }

    /// Marks one job for re-execution.
    pub(super) fn release_job(&mut self, key: JobKey) {
        let job = self.jobs.values().find(|job| job.key == key);
        self.released.extend(job.map(|job| job.order));
    }

    /// Removes the jobs that `which` selects. Returns whether there were any.
    pub(super) fn forget(&mut self, mut which: impl FnMut(JobKey) -> bool) -> bool {
        let selected = self.jobs.values().filter(|job| which(job.key));
        let orders: Vec<u64> = selected.map(|job| job.order).collect();
        orders.iter().for_each(|order| drop(self.remove_at(*order)));
        !orders.is_empty()
    }

    /// Removes and returns all jobs.
    pub(super) fn take(&mut self) -> impl Iterator<Item = Job> {
        std::mem::take(self).jobs.into_values()
    }
}
