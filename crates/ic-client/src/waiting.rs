//! Tells a person why a command has not finished. Scripts get no such output, because cron would mail it.

use std::io::IsTerminal;
use std::pin::pin;
use std::time::Duration;

use ovsdb_daemon::program;
use tokio::time::timeout;

use crate::{TimedOut, within};

/// Time for which a command waits in silence. Most elections are over by then.
pub const SILENCE: Duration = Duration::from_secs(2);

/// Prints what the command waits for, if the standard error is a terminal.
pub fn announce(what: &str) {
    if std::io::stderr().is_terminal() {
        program::notice(&format!("waiting for {what}"));
    }
}

/// Runs `work`, and calls [`announce`] once if it takes longer than [`SILENCE`].
pub async fn announced<T>(work: impl Future<Output = T>, what: impl FnOnce() -> String) -> T {
    let mut work = pin!(work);
    match timeout(SILENCE, &mut work).await {
        Ok(result) => result,
        Err(_) => {
            announce(&what());
            work.await
        }
    }
}

/// Waits at most `limit` for a server's reply, as [`announced`] does.
///
/// # Errors
/// If there is none by then.
pub async fn reply_of<T>(
    server: impl std::fmt::Display,
    limit: Duration,
    call: impl Future<Output = T>,
) -> Result<T, TimedOut> {
    announced(within(limit, call), || format!("an answer from {server}")).await
}
