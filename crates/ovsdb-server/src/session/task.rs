//! The task of a session: it works while it can, and then waits for the client, the mailbox or a deadline.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use ovsdb_util::blocking::TimeSlice;
use tokio::io::{Interest, Ready};

use super::{Session, SessionExit};
use crate::counters::SessionEnd;
use crate::message_log;

/// Serves the client, and returns why the session has ended.
pub(super) async fn serve(session: &mut Session) -> Result<Infallible, SessionExit> {
    session.outbox.record_appended(message_log::is_on());
    let mut timer = pin!(tokio::time::sleep(Duration::ZERO));
    let mut readable = false;
    let mut events = Vec::new();
    let mut time_slice = TimeSlice::begin();
    loop {
        // A step catches up with the monitors before each reply, and occupies a thread if it finds one locked. So the
        // subscribers queue here, and leave the threads to the other sessions.
        if let Some(shared) = session.monitors.being_encoded() {
            shared.wait_for_encoding().await;
        }
        let more = session.step(readable, &mut events).await?;
        // A client that constantly sends or reads would never let this task wait below. Sessions take turns after each
        // read: if each kept the thread for its whole time slice, the last of 16 busy clients would wait for 80 ms.
        let has_read = std::mem::take(&mut readable);
        if more || has_read || session.backlog || time_slice.is_over() {
            tokio::task::yield_now().await;
            time_slice = TimeSlice::begin();
        }
        if more {
            continue;
        }
        // Blocked transactions do not delay the end of the session.
        let is_finished = session.is_closing || session.end_of_input;
        if is_finished && session.outbox.is_empty() && session.transactions.all_answered() {
            return Err(match session.failure.take() {
                Some(failure) => SessionExit::Because(SessionEnd::ProtocolError, failure),
                None if session.end_of_input => SessionExit::Closed(SessionEnd::Client),
                None => SessionExit::Closed(SessionEnd::Server),
            });
        }
        // The timer may fire early, which only costs a check, but never late.
        let deadline = session.next_deadline().map(tokio::time::Instant::from_std);
        if let Some(deadline) = deadline
            && (timer.is_elapsed() || timer.deadline() > deadline)
        {
            timer.as_mut().reset(deadline);
        }
        let interest = session.interest();
        let (stream, mailbox) = (&session.stream, &session.mailbox);
        let ready = tokio::select! {
            ready = stream.ready(interest.unwrap_or(Interest::ERROR)), if interest.is_some() => Some(ready?),
            () = mailbox.woken() => Some(Ready::EMPTY),
            () = &mut timer, if deadline.is_some() => None,
        };
        // Replies of the session's own task need not wake it.
        mailbox.waiter.take();
        match ready {
            Some(ready) => readable = ready.is_readable(),
            None => session.on_deadline()?,
        }
    }
}
