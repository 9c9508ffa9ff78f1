//! Errors of openraft as text for operators.
//!
//! openraft describes a failure of its storage as `when Write Log(LogId { .. }): CAUSE`, and has no accessor for the
//! cause. Only the cause is of use: it names the file, the operation and the system's error.

use std::error::Error;
use std::fmt;

/// A marker that precedes the cause in openraft's error messages, so that [`error_text`] can find it.
const CAUSE_PREFIX: &str = "storage: ";

/// The cause of a storage error. Unlike openraft's own type, it does not add the name of a Rust type to the text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{CAUSE_PREFIX}{0}")]
pub struct StorageCause(String);

impl openraft::errors::ErrorSource for StorageCause {
    fn from_error<E: Error + 'static>(error: &E) -> StorageCause {
        StorageCause(error_text(error))
    }

    fn from_string(text: impl ToString) -> StorageCause {
        StorageCause(text.to_string())
    }
}

/// Returns the cause of a storage error, or the whole text of any other error.
pub fn error_text(error: &dyn fmt::Display) -> String {
    let text = error.to_string();
    match text.split_once(CAUSE_PREFIX) {
        Some((context, cause)) if context.contains("when ") => cause.to_owned(),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use openraft::StorageError;
    use openraft::errors::{ErrorSource, Fatal};

    use super::*;
    use crate::raft::{LogId, TypeConfig};

    #[test]
    fn storage_error_is_reduced_to_its_cause() {
        let cause = "/storage: 1/a.db: cannot sync";
        let source = StorageCause::from_error(&io::Error::other(cause));
        let error = StorageError::<TypeConfig>::write_log_entry(LogId::new(1, 6), source);
        assert_eq!(error_text(&Fatal::from(error.clone())), cause);
        let source = StorageCause::from_error(&io::Error::from(error));
        let nested = StorageError::<TypeConfig>::write_vote(source);
        assert_eq!(error_text(&nested), cause);
    }
}
