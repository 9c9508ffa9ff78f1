//! Additional JSON-RPC methods that the embedding program implements.
//!
//! They run on blocking threads, so that no transaction waits for them, unless a quick handler answers at once. A session
//! has at most one call in progress: its next request waits for the reply.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use ovsdb_util::panics;
use tokio::sync::Semaphore;

use crate::policy::Peer;

/// Maximum number of calls that are answered at the same time. Further ones wait.
const MAX_CONCURRENT_CALLS: usize = 4;
/// Maximum length of the parameters of a call, in bytes. Longer ones are rejected.
const MAX_PARAMS: usize = 64 << 10;
/// Maximum length of an answer, in bytes. A longer one is replaced by an error. Clients of this program accept 64 MiB.
const MAX_ANSWER: usize = 48 << 20;
/// Length in bytes at or above which an unread answer counts toward `MAX_UNREAD`.
const LARGE_ANSWER: usize = 64 << 10;
/// Maximum total length of large answers that clients have not read yet, in bytes. Above it, clients get an error.
const MAX_UNREAD: usize = 256 << 20;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MethodCall {
    pub method: String,
    /// The parameters as JSON text.
    pub params: String,
    /// The client's host, see [`client_host`](ovsdb_net::peer::client_host).
    pub host: String,
    /// Host of the follower that handed the session over, or `None` if the client connected directly.
    pub via: Option<String>,
    /// The user ID of a client on a Unix socket. `None` for other clients, and if it is unknown.
    pub uid: Option<u32>,
    /// Whether the client may write everything.
    pub may_write: bool,
    /// Whether the client's port is paused, so that the answer must reveal nothing of the rows.
    pub is_paused: bool,
    /// The client as the service's policy knows it. `None` if no policy applies to it.
    pub peer: Option<Arc<Peer>>,
}

/// The result of a call: JSON text, or an error for the client.
pub type MethodResult = Result<Bytes, String>;

/// Answers calls. It may block.
pub type MethodHandler = Arc<dyn Fn(&MethodCall) -> MethodResult + Send + Sync>;

/// The error with which a quick handler passes a call on to the handler that may block.
pub const WOULD_BLOCK: &str = "would block";

/// The methods that the embedding program has registered.
pub(crate) struct ProgramMethods {
    registered: OnceLock<(&'static [&'static str], MethodHandler)>,
    /// A method that is called so often that a change of threads would cost more than its work, and its quick handler.
    pub(crate) quick: OnceLock<(&'static str, MethodHandler)>,
    calls: Arc<Semaphore>,
    /// Total length of large answers that are not read yet, in bytes.
    unread: AtomicUsize,
}

impl Default for ProgramMethods {
    fn default() -> ProgramMethods {
        ProgramMethods {
            registered: OnceLock::new(),
            quick: OnceLock::new(),
            calls: Arc::new(Semaphore::new(MAX_CONCURRENT_CALLS)),
            unread: AtomicUsize::new(0),
        }
    }
}

impl ProgramMethods {
    /// Sets the names of the methods and their handler. Only the first call has an effect.
    pub(crate) fn register(&self, names: &'static [&'static str], handler: MethodHandler) {
        let _ = self.registered.set((names, handler));
    }

    /// Returns the handler of a method, or `None` if the method is unknown.
    pub(crate) fn handler(&self, method: &str) -> Option<MethodHandler> {
        let (names, handler) = self.registered.get()?;
        names.contains(&method).then(|| Arc::clone(handler))
    }

    /// Answers a call on a blocking thread unless a quick handler does, and passes the result to `done`.
    pub(crate) fn run(
        &self,
        handler: MethodHandler,
        call: MethodCall,
        done: impl FnOnce(MethodResult) + Send + 'static,
    ) {
        if call.params.len() > MAX_PARAMS {
            return done(Err(format!("parameters longer than {MAX_PARAMS} bytes")));
        }
        if let Some((_, quick)) = self.quick.get().filter(|(name, _)| *name == call.method)
            && let Some(result) = panics::catch(|| quick(&call))
            && !result.as_ref().is_err_and(|it| it == WOULD_BLOCK)
        {
            return done(result);
        }
        let calls = Arc::clone(&self.calls);
        tokio::spawn(async move {
            // The semaphore is never closed.
            let _permit = calls.acquire_owned().await;
            done(
                match panics::catch_blocking(move || handler(&call))
                    .await
                    .flatten()
                {
                    Ok(answer) if answer.len() > MAX_ANSWER => {
                        Err(format!("the result is longer than {MAX_ANSWER} bytes"))
                    }
                    result => result,
                },
            );
        });
    }

    /// Counts an answer as unread. Returns the counted length, which [`read`](Self::read) subtracts, or an error if too
    /// many answers are unread.
    pub(crate) fn count_unread(&self, length: usize) -> Result<usize, String> {
        if length < LARGE_ANSWER {
            return Ok(0);
        }
        let before = self.unread.fetch_add(length, Ordering::Relaxed);
        if before.saturating_add(length) > MAX_UNREAD {
            self.read(length);
            return Err(format!(
                "limit of {MAX_UNREAD} bytes for unread answers reached; try again later"
            ));
        }
        Ok(length)
    }

    /// Subtracts the length of answers that are sent, or whose client has disconnected.
    pub(crate) fn read(&self, counted: usize) {
        self.unread.fetch_sub(counted, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unread_answers_have_a_limit() {
        let methods = ProgramMethods::default();
        assert_eq!(methods.count_unread(LARGE_ANSWER - 1), Ok(0));
        let half = MAX_UNREAD / 2;
        assert_eq!(methods.count_unread(half), Ok(half));
        assert_eq!(methods.count_unread(half), Ok(half));
        assert!(methods.count_unread(LARGE_ANSWER).is_err());
        methods.read(half);
        assert_eq!(methods.count_unread(LARGE_ANSWER), Ok(LARGE_ANSWER));
    }

    #[tokio::test]
    async fn long_parameters_and_answers_are_rejected() {
        let methods = ProgramMethods::default();
        let handler: MethodHandler = Arc::new(|call| match &*call.params {
            "[]" => Ok(Bytes::from_static(b"1")),
            _ => Ok(vec![b' '; MAX_ANSWER + 1].into()),
        });
        methods.register(&["m"], handler);
        let quick: MethodHandler = Arc::new(|call| match &*call.params {
            "[2]" => Ok(Bytes::from_static(b"2")),
            _ => Err(WOULD_BLOCK.to_owned()),
        });
        assert!(methods.quick.set(("m", quick)).is_ok());
        assert!(methods.handler("n").is_none());
        for (params, expected) in [
            ("[]".to_owned(), Ok(Bytes::from_static(b"1"))),
            ("[2]".to_owned(), Ok(Bytes::from_static(b"2"))),
            (
                "[1]".to_owned(),
                Err("the result is longer than 50331648 bytes".to_owned()),
            ),
            (
                " ".repeat(MAX_PARAMS + 1),
                Err("parameters longer than 65536 bytes".to_owned()),
            ),
        ] {
            let call = MethodCall {
                method: "m".to_owned(),
                params,
                host: "10.0.0.1".to_owned(),
                via: None,
                uid: None,
                may_write: true,
                is_paused: false,
                peer: None,
            };
            let (sender, result) = tokio::sync::oneshot::channel();
            let handler = methods.handler("m").expect("registered");
            methods.run(handler, call, move |result| {
                let _ = sender.send(result);
            });
            assert_eq!(result.await.expect("a result"), expected);
        }
    }
}
