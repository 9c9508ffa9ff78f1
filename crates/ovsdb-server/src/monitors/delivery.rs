//! Sending updates to many sessions without waking the task of each.

use std::sync::Arc;

use ovsdb_util::blocking::TimeSlice;

use crate::mailbox::{DeliveryStep, Mailbox, WORK};

/// Number of sessions that one task serves. Several tasks can run on several threads.
const BATCH: usize = 64;

/// Starts to deliver updates to those sessions, oldest first, that do not know of any yet.
pub(super) fn start<'a>(sessions: impl Iterator<Item = &'a Arc<Mailbox>>) {
    let due: Vec<_> = sessions.filter(|it| it.notify_updates()).collect();
    for batch in due.chunks(BATCH) {
        // The newest of many sessions is on the overflow runtime, if there is one.
        let newest = batch.last().and_then(|it| it.subscriber.get());
        let _entered = newest.map(|(_, runtime)| runtime.enter());
        tokio::spawn(deliver(batch.iter().copied().cloned().collect()));
    }
}

/// Takes each step for all sessions before the next one, which suits the processor's caches.
async fn deliver(batch: Vec<Arc<Mailbox>>) {
    let upgrade = |mailbox: Arc<Mailbox>| Some((mailbox.subscriber.get()?.0.upgrade()?, mailbox));
    let batch: Vec<_> = batch.into_iter().filter_map(upgrade).collect();
    let mut time_slice = TimeSlice::begin();
    for step in [DeliveryStep::Queue, DeliveryStep::Send] {
        for (position, (session, mailbox)) in batch.iter().enumerate() {
            if !session.deliver(step) {
                mailbox.notify_updates();
                mailbox.raise(WORK);
            }
            // Reading the clock for each session takes 1 % of a delivery.
            if position % 8 == 7 && time_slice.is_over() {
                tokio::task::yield_now().await;
                time_slice = TimeSlice::begin();
            }
        }
    }
}
