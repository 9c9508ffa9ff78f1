//! Handles the events and flags that other tasks put into a session's mailbox.

use std::sync::Arc;

use ovsdb::Schema;

use super::Session;
use super::exit::SessionExit;
use crate::counters::SessionEnd;
use crate::mailbox::{ACCESS, CONVERSION, DISCONNECT, OPTIONS, SHUTDOWN, SessionEvent};
use crate::service::Service;

/// Maximum size of the outbox when a lock notification is due, in bytes. Above it, the client is disconnected.
const MAX_OUTBOX_FOR_LOCKS: usize = 64 << 20;

impl Session {
    pub(super) fn handle_mailbox(
        &mut self,
        events: &mut Vec<SessionEvent>,
    ) -> Result<(), SessionExit> {
        let mut flags = 0;
        while self.mailbox.has_flags() {
            flags |= self.mailbox.take(events);
            for event in events.drain(..) {
                self.handle_event(event)?;
            }
            self.count_pending();
        }
        self.check_eviction()?;
        if flags & CONVERSION != 0
            && !self.is_early
            && has_other_schemas(&self.service, &self.schemas)
        {
            self.after_conversion();
        }
        // A newly added database may contain the policy's rules.
        if flags & (ACCESS | CONVERSION) != 0 {
            self.check_access()?;
        }
        if flags & OPTIONS != 0 {
            let interval = self.remote.options().probe_interval;
            self.probe.set_interval(interval.unwrap_or_default());
        }
        if flags & SHUTDOWN != 0 {
            self.is_closing = true;
        }
        if flags & DISCONNECT != 0 {
            // Send pending replies first, because a client repeats a transaction whose reply it has not received.
            self.send()?;
            return Err(SessionExit::Closed(SessionEnd::Server));
        }
        Ok(())
    }

    fn handle_event(&mut self, event: SessionEvent) -> Result<(), SessionExit> {
        match event {
            SessionEvent::Done {
                number,
                results,
                executed,
            } => self.transaction_done(number, results, executed),
            SessionEvent::Refused { number, error } => self.transaction_refused(number, error),
            SessionEvent::Blocked { number, timeout } => self.transaction_blocked(number, timeout),
            SessionEvent::Canceled { number } => self.transaction_canceled(number),
            SessionEvent::Converted { number, result } => self.conversion_done(number, result),
            SessionEvent::Answered { number, result } => self.program_answered(number, result),
            SessionEvent::Lock { method, name } => {
                if self.outbox.len() > MAX_OUTBOX_FOR_LOCKS {
                    let why = format!(
                        "limit of {MAX_OUTBOX_FOR_LOCKS} bytes for unread notifications reached"
                    );
                    return Err(SessionExit::Because(SessionEnd::TooSlow, why));
                }
                self.send_lock_notification(method, &name);
            }
        }
        Ok(())
    }
}

/// Returns whether a database was added, removed or converted since a client connected, when the service had
/// `schemas`. The flag `CONVERSION` does not prove that: it is raised shortly after a new schema is in use, and the
/// client may have connected in between.
pub(super) fn has_other_schemas(service: &Service, schemas: &[Arc<Schema>]) -> bool {
    let now = service.schemas();
    let same = |(old, new): (&Arc<Schema>, &Arc<Schema>)| Arc::ptr_eq(old, new);
    now.len() != schemas.len() || !schemas.iter().zip(&now).all(same)
}
