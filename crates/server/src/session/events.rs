//! What other tasks tell a session through its mailbox.

use std::sync::Arc;

use ovsdb::Schema;

use super::exit::SessionExit;
use super::{Session, envelope};
use crate::counters::SessionEnd;
use crate::mailbox::{CONVERSION, DISCONNECT, OPTIONS, SHUTDOWN, SessionEvent};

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
        }
        if flags & CONVERSION != 0 && self.has_other_schemas() {
            self.after_conversion();
        }
        if flags & OPTIONS != 0 {
            let interval = self.remote.options().probe_interval;
            self.probe.set_interval(interval.unwrap_or_default());
        }
        if flags & SHUTDOWN != 0 {
            self.is_closing = true;
        }
        if flags & DISCONNECT != 0 {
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
                let mut param = Vec::new();
                ovsdb::json::write::string(&mut param, &name);
                self.flush_monitors();
                envelope::notification(&mut self.outbox, method, &param);
            }
            SessionEvent::SendFailed(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Returns whether a database was added, removed or converted since the client connected. The flag
    /// `CONVERSION` does not prove that: it is raised shortly after a new schema is in use, and the client may
    /// have connected in between.
    fn has_other_schemas(&self) -> bool {
        let now = self.service.schemas();
        let same = |(old, new): (&Arc<Schema>, &Arc<Schema>)| Arc::ptr_eq(old, new);
        now.len() != self.schemas.len() || !self.schemas.iter().zip(&now).all(same)
    }
}
