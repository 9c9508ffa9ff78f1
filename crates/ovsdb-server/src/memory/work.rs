//! Reserves what the engine demands while it parses and executes a request, or encodes an update.

use std::sync::Arc;

use ovsdb::json::Json;
use ovsdb::{Schema, Uuid};
use ovsdb_engine::{Demand, Meter, Outcome, Transaction};
use parking_lot::Mutex;

use super::{Account, Limit, Reservation};

/// Memory of a job apart from its operations, including its queue entries and callbacks, in bytes.
const JOB_SIZE: usize = 768;
/// Memory of a blocked job for each of its entries in the index of awaited rows, in bytes.
const AWAITED_SIZE: usize = 192;
/// Maximum number of bytes that are reserved ahead of a growing demand, so that the limits are checked less often.
const MAX_AHEAD: usize = 256 << 10;

/// Where the results and the record of a transaction go, which decides how often they are copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExecutedFor {
    /// A client of a standalone database, or any client that only reads.
    Standalone,
    /// A client of this member of a cluster.
    Member,
    /// A client of a follower.
    Follower,
}

impl ExecutedFor {
    /// Returns the number of copies of the results and of the record that one server holds at worst.
    ///
    /// A follower can refuse neither a committed entry nor the results for its client. So the leader also reserves
    /// memory for the follower's copies.
    fn copies(self) -> (usize, usize) {
        match self {
            ExecutedFor::Standalone => (1, 1),
            ExecutedFor::Member => (1, 3),
            ExecutedFor::Follower => (4, 3),
        }
    }
}

impl Reservation {
    /// Runs `work` with a meter that grows this reservation beyond `base` bytes.
    fn meter<T>(
        &mut self,
        base: usize,
        site: ExecutedFor,
        work: impl FnOnce(&mut Meter<'_>) -> T,
    ) -> T {
        let (results_copies, record_copies) = site.copies();
        let mut grant = |demand: Demand| {
            let results = demand.results * results_copies;
            let max_results = self.account().memory.limit(Limit::Results);
            if results > max_results {
                return Err(self.account().refuse(Limit::Results));
            }
            // The longest results must fit into the limit of a session together with their copy.
            let copy = demand.copy.min(max_results / 4 * 3);
            let needed = base + demand.data + results + copy + demand.record * record_copies;
            let ahead = MAX_AHEAD.min(needed / 8);
            if (needed..=needed + ahead).contains(&self.bytes()) {
                Ok(())
            } else {
                self.try_resize(needed + ahead)
            }
        };
        work(&mut Meter::new(&mut grant))
    }
}

/// Runs `work`, charging its memory to `account` until it returns. The caller must account for any result that it
/// keeps.
pub(crate) fn metered<T>(account: &Arc<Account>, work: impl FnOnce(&mut Meter<'_>) -> T) -> T {
    account
        .reservation()
        .meter(0, ExecutedFor::Standalone, work)
}

/// The memory of a transaction: its parsed form, and from its execution until its commit also its changes and results.
#[derive(Debug)]
pub struct JobMemory {
    reservation: Mutex<Reservation>,
    /// Memory of the transaction while it is not executed, in bytes.
    parsed: usize,
    site: ExecutedFor,
}

impl JobMemory {
    /// Parses a transaction. If its memory is refused, it fails with that error whenever it is executed.
    pub(crate) fn parse(
        params: Json<'_>,
        schema: &Arc<Schema>,
        new_uuid: impl FnMut() -> Uuid,
        account: &Arc<Account>,
        mut site: ExecutedFor,
    ) -> (Transaction, JobMemory) {
        let mut reservation = account.reservation();
        let parse =
            |meter: &mut Meter<'_>| Transaction::parse_within(params, schema, new_uuid, meter);
        let mut transaction = reservation.meter(0, site, parse);
        let mut parsed = JOB_SIZE + transaction.size() + transaction.awaited_count() * AWAITED_SIZE;
        if site == ExecutedFor::Member {
            if transaction.is_read_only() {
                site = ExecutedFor::Standalone;
            } else {
                // The text is kept for forwarding.
                parsed += transaction.length();
            }
        }
        if let Err(error) = reservation.try_resize(parsed) {
            transaction.refuse(error);
            parsed = 0;
            reservation.set(0);
        }
        let memory = JobMemory {
            reservation: Mutex::new(reservation),
            parsed,
            site,
        };
        (transaction, memory)
    }

    pub(crate) fn execute(&self, execute: impl FnOnce(&mut Meter<'_>) -> Outcome) -> Outcome {
        let mut reservation = self.reservation.lock();
        reservation.set(self.parsed);
        let outcome = reservation.meter(self.parsed, self.site, execute);
        let keeps_nothing = match &outcome {
            Outcome::Blocked { .. } => true,
            Outcome::Done { failure, .. } => *failure == Some(ovsdb::Tag::ResourcesExhausted),
        };
        if keeps_nothing {
            reservation.set(self.parsed);
        }
        outcome
    }

    /// Releases the memory of a finished transaction, whose results count elsewhere from now on.
    pub(crate) fn release(&self) {
        self.reservation.lock().set(0);
    }
}
