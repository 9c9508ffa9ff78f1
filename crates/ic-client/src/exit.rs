//! Prints a command's errors and turns them into exit statuses, which callers pass up with `?`.

use std::fmt::Display;
use std::process::ExitCode;

use ic_settings::SettingError;
use ovsdb_daemon::program;

/// Prints an error, including any `anyhow` context, and returns exit status 1.
pub fn failure(error: impl Display) -> ExitCode {
    program::fail(&format!("{error:#}"), ExitCode::FAILURE)
}

/// Prints an error and returns the exit status for an invalid flag or setting.
pub fn invalid(error: impl Display) -> ExitCode {
    program::fail(&error.to_string(), SettingError::EXIT_STATUS.into())
}

/// Runs a command's requests on this thread, and reports any error as a [`failure`].
pub fn block_on<T>(requests: impl Future<Output = anyhow::Result<T>>) -> Result<T, ExitCode> {
    let outcome = program::block_on(requests).map_err(failure)?;
    outcome.map_err(failure)
}
