//! Transactions of the program itself, which need no session.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use ovsdb::Uuid;
use ovsdb::json::Document;
use ovsdb_engine::{Transaction, Version};
use tokio::sync::oneshot;

use crate::database::Database;
use crate::job::{Job, JobCallbacks, JobKey};
use crate::locks::NO_SESSION;

/// The key need not be unique, as these transactions never block.
const KEY: JobKey = JobKey {
    session: NO_SESSION,
    number: 0,
};

/// Executes a transaction for the schema of `version`, and returns the results after the commit. `params` is as
/// in RFC 7047 section 4.1.3. A `wait` must have a timeout of 0.
///
/// # Errors
/// If there are no results: the schema has changed, the database was closed, or the outcome is unknown.
pub async fn execute(
    database: &Database,
    version: &Version,
    params: String,
) -> Result<Vec<u8>, String> {
    let text = Bytes::from(params);
    let document = Document::parse(text.clone()).map_err(|error| error.to_string())?;
    let transaction = Transaction::parse(document.root(), version.schema(), Uuid::new_v4);
    let (sender, results) = oneshot::channel();
    database.submit(Job {
        key: KEY,
        transaction,
        read_only: false,
        role: None,
        arrived: Instant::now(),
        owns_lock: Arc::new(|_| false),
        answer: Arc::new(Reply(Mutex::new(Some(sender)))),
        text,
        id: None,
        order: 0,
        forwarded_in_term: None,
        oversight: Default::default(),
    });
    results
        .await
        .map_err(|_| "no result: the schema has changed, or the database was closed".to_owned())
}

/// Returns the error of the first failed operation, or `None` if all have succeeded.
///
/// # Errors
/// If the results are not valid JSON.
pub fn first_error(results: &[u8]) -> Result<Option<String>, String> {
    let document = Document::parse(results).map_err(|error| error.to_string())?;
    let error = document.root().elements().find_map(|result| {
        let error = result.member("error")?.string()?.into_owned();
        let details = result
            .member("details")
            .and_then(|details| details.string());
        Some(match details {
            Some(details) if error != "timed out" => format!("{error}: {details}"),
            _ => error,
        })
    });
    Ok(error)
}

struct Reply(Mutex<Option<oneshot::Sender<Vec<u8>>>>);

impl JobCallbacks for Reply {
    fn done(&self, results: Vec<u8>) {
        let sender = self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(sender) = sender {
            // The caller may have stopped waiting.
            let _ = sender.send(results);
        }
    }

    /// Does nothing: a `wait` with a timeout of 0 never blocks.
    fn blocked(&self, _: Option<u64>) {}

    /// Drops the sender, so that the caller gets an error. Its next transaction will use the new schema.
    fn canceled(&self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
    }

    /// Drops the sender, so that the caller gets an error. Its next transaction will see the outcome.
    fn unknown(&self) {
        self.canceled();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_error_is_found_in_results() {
        for (results, error) in [
            ("[]", None),
            (r#"[{},null,{"count":1}]"#, None),
            (
                r#"[{},{"error":"timed out","details":"x"},null]"#,
                Some("timed out"),
            ),
            (
                r#"[{},{},{"error":"constraint violation","details":"why"}]"#,
                Some("constraint violation: why"),
            ),
        ] {
            let found = first_error(results.as_bytes()).expect("JSON");
            assert_eq!(found.as_deref(), error);
        }
    }
}
