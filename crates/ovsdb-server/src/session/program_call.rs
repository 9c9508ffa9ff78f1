//! Calls of the program's own methods.

use std::time::Instant;

use ovsdb::json::write;
use ovsdb_net::peer::client_host;

use super::pending::ReplyBody;
use super::{Request, Session};
use crate::counters::ErrorKind;
use crate::mailbox::SessionEvent;
use crate::program_methods::{MethodCall, MethodHandler, MethodResult};
use crate::server_database;

impl Session {
    /// Starts a call. Its reply is sent in order with the replies to other requests.
    pub(super) fn call_program(
        &mut self,
        request: &Request<'_>,
        handler: MethodHandler,
        is_paused: bool,
    ) {
        let Some(served) = self.service.served(server_database::NAME) else {
            return self.unknown_method(request.id.source());
        };
        let now = Instant::now();
        let number = self.transactions.begin(request, &served, now, false);
        let call = MethodCall {
            method: request.method.to_owned(),
            params: String::from_utf8_lossy(request.params.source()).into_owned(),
            host: client_host(&self.peer),
            via: self.registration.via(),
            uid: self.registration.behavior().uid,
            may_write: !self.is_read_only() && self.role.is_none(),
            is_paused,
            peer: self.supervised.as_ref().map(|client| client.peer.clone()),
        };
        let mailbox = self.mailbox.clone();
        let done = move |result| mailbox.push(SessionEvent::Answered { number, result });
        self.service.program_methods.run(handler, call, done);
    }

    pub(super) fn program_answered(&mut self, number: u64, result: MethodResult) {
        let methods = &self.service.program_methods;
        let result = result.and_then(|json| {
            self.unread_answers += methods.count_unread(json.len())?;
            Ok(json)
        });
        let answer = match result {
            Ok(json) => ReplyBody::SharedResult(json),
            Err(error) => {
                self.count_error(ErrorKind::Other);
                let mut text = Vec::new();
                write::string(&mut text, &error);
                ReplyBody::RawError(text)
            }
        };
        self.finish(number, answer, None)
    }

    /// Stops counting the answers as unread.
    pub(super) fn answers_read(&mut self) {
        let counted = std::mem::take(&mut self.unread_answers);
        if counted > 0 {
            self.service.program_methods.read(counted);
        }
    }
}
