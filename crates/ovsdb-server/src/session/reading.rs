//! Input from a client: bytes, messages, requests.

use std::cell::RefCell;
use std::io;
use std::sync::Weak;
use std::time::Instant;

use ovsdb::json::Json;
use ovsdb::jsonrpc::Message;
use ovsdb_util::blocking::{TimeSlice, block_if_large};

use super::exit::SessionExit;
use super::memory::LARGE_MESSAGE;
use super::{Handled, Request, Session};
use crate::hand_over::opening::Opening;
use crate::message_log;

/// Size of the read buffer, in bytes.
const READ_SIZE: usize = 64 << 10;

thread_local! {
    static SCRATCH: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_SIZE]);
}

impl Session {
    pub(super) fn read(&mut self) -> Result<(), SessionExit> {
        let count = SCRATCH.with_borrow_mut(|scratch| {
            let count = self.stream.try_read(scratch)?;
            self.count_input_copy(count);
            if self.account().eviction().is_none() {
                self.input.push(&scratch[..count]);
            }
            Ok(count)
        });
        match count {
            Ok(0) => {
                self.end_of_input = true;
                self.mailbox.set_open_stream(Weak::new());
                Ok(())
            }
            Ok(count) => {
                let now = Instant::now();
                // Only the inactivity probe reads while complete requests wait.
                if !self.stalled {
                    self.sent_after = self.drained_at;
                }
                if count < READ_SIZE {
                    self.drained_at = now;
                }
                self.probe.received(now);
                self.count_input(self.input.memory());
                self.check_eviction()
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
            Err::<_, io::Error>(error) => Err(error.into()),
        }
    }

    /// Handles the messages that are complete until the time slice ends. Returns their number.
    pub(super) async fn handle_input(&mut self, time_slice: TimeSlice) -> usize {
        if self.input.unhandled() == 0 || !self.can_handle_request() {
            return 0;
        }
        let was_stalled = std::mem::take(&mut self.stalled);
        let mut input = std::mem::take(&mut self.input);
        let mut handled = 0;
        // Pause before requests that may trigger a hand-over, so that they are inspected before they are handled.
        let must_pause = |it: Opening| it.library().is_some() || time_slice.is_over();
        while self.wants_input() && (handled == 0 || !must_pause(self.opening)) {
            let available = input.unhandled();
            let next = match input.peek() {
                Ok(next) => next,
                Err(error) => {
                    self.fail(format!("error parsing stream: {error}"));
                    break;
                }
            };
            let Some((document, length)) = next else {
                break;
            };
            let last = length == available;
            if length >= LARGE_MESSAGE && !self.count_message(document.root()) {
                break;
            }
            // A stalled request was logged when it was first read.
            if handled > 0 || !was_stalled {
                message_log::received(&self.service.span, &self.peer, document.root());
            }
            let outcome = self.handle(document.root(), length, last).await;
            drop(document);
            if outcome == Handled::Later {
                self.stalled = true;
                break;
            }
            input.consume(length);
            handled += 1;
            if let Some(submission) = self.deferred_job.take() {
                input.tidy();
                self.count_input(input.memory());
                block_if_large(length, || submission.submit());
            }
        }
        self.input = input;
        self.count_input(self.input.memory());
        handled
    }

    async fn handle(&mut self, message: Json<'_>, length: usize, last: bool) -> Handled {
        if !self.has_received {
            self.log_connected();
        }
        match Message::parse(message) {
            Ok(Message::Request { method, params, id }) => {
                let request = Request {
                    method: &method,
                    params,
                    id,
                    length,
                    last,
                };
                let handled = self.request(request).await;
                if handled == Handled::Yes {
                    self.follow_opening(&method, params);
                }
                return handled;
            }
            Ok(Message::Notification { method, params }) if method == "cancel" => {
                return self.cancel(params);
            }
            Ok(Message::Notification { .. }) => {}
            // Without this, a client whose monitored tables never change would keep the last version that it has seen
            // in memory.
            Ok(Message::Reply { id, result, error }) if error.is_none() && id.is_string("echo") => {
                self.follow_echo_reply(result);
                self.flush_monitors()
            }
            Ok(Message::Reply { error, .. }) => {
                let kind = if error.is_some() { "error" } else { "reply" };
                self.fail(format!("received unexpected {kind} message"));
            }
            Err(why) => self.fail(format!("received bad JSON-RPC message: {why}")),
        }
        Handled::Yes
    }

    /// Ends the session because of a protocol error, after the replies to earlier requests.
    pub(super) fn fail(&mut self, why: String) {
        self.failure = Some(why);
        self.is_closing = true;
    }
}
