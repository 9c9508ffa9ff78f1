//! Says how far a restore has got when its server stops answering.

use std::fmt;

use anyhow::anyhow;
use ic_schemas::IcDatabase;
use ovsdb_net::client::CallError;

/// The context of a failed search for a leader.
#[derive(Debug)]
pub struct NoLeader;

impl fmt::Display for NoLeader {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("no leader answers")
    }
}

/// Adds to the error of a lost server which databases are `restored`, and what to do. Returns any other error unchanged.
pub fn explained(error: anyhow::Error, restored: &[IcDatabase]) -> anyhow::Error {
    let is_lost = |cause: &(dyn std::error::Error + 'static)| {
        matches!(
            cause.downcast_ref(),
            Some(CallError::Io(_) | CallError::Closed)
        )
    };
    if !error.is::<NoLeader>() && !error.chain().any(is_lost) {
        return error;
    }
    let progress = match restored {
        [] => "No database is known to have been restored".to_owned(),
        [first, ..] => format!("Only {} is known to have been restored", first.database()),
    };
    anyhow!(
        "{error:#}\n{progress}. Run the same command again when the server is back; it changes only what still differs."
    )
}
