//! The task of a session. It holds the session's lock except while it waits, when other tasks can send updates.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use ovsdb_util::blocking::TimeSlice;
use tokio::io::{Interest, Ready};
use tokio::sync::Mutex;

use super::{Session, SessionExit};
use crate::counters::SessionEnd;
use crate::mailbox::{DeliveryStep, SessionEvent, Subscriber};
use crate::message_log;

/// Serves the client, and returns why the session has ended.
pub(super) async fn serve(shared: &Mutex<Session>) -> Result<Infallible, SessionExit> {
    let mut session = shared.lock().await;
    session.outbox.record_appended(message_log::is_on());
    let (stream, mailbox) = (session.stream.clone(), session.mailbox.clone());
    let mut timer = pin!(tokio::time::sleep(Duration::ZERO));
    let mut readable = false;
    let mut events = Vec::new();
    let mut time_slice = TimeSlice::begin();
    loop {
        let more = session.step(readable, &mut events).await?;
        readable = false;
        // A client that constantly sends or reads would never let this task wait below.
        if more || session.backlog || time_slice.is_over() {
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
        drop(session);
        let ready = tokio::select! {
            ready = stream.ready(interest.unwrap_or(Interest::ERROR)), if interest.is_some() => Some(ready?),
            () = mailbox.woken() => Some(Ready::EMPTY),
            () = &mut timer, if deadline.is_some() => None,
        };
        // Replies of the session's own task need not wake it.
        mailbox.waiter.take();
        session = shared.lock().await;
        match ready {
            Some(ready) => readable = ready.is_readable(),
            None => session.on_deadline()?,
        }
    }
}

impl Subscriber for Mutex<Session> {
    fn deliver(&self, step: DeliveryStep) -> bool {
        match (step, self.try_lock().as_deref_mut()) {
            (_, Ok(session)) if session.backlog || session.is_closing || session.end_of_input => {
                false
            }
            (DeliveryStep::Queue, Ok(session)) if session.outbox.is_empty() => {
                session.mailbox.clear_updates();
                // Encoding may take long, and other sessions wait for this task.
                let is_complete = session.queue_updates(false);
                message_log::sent(&session.service.span, &session.peer, &mut session.outbox);
                is_complete
            }
            (DeliveryStep::Send, Ok(session)) => {
                if let Err(error) = session.outbox.send(&session.stream) {
                    session.mailbox.push(SessionEvent::SendFailed(error));
                }
                session.outbox.is_empty()
            }
            _ => false,
        }
    }
}
