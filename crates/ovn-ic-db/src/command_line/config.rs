//! The subcommands of `config`.

use clap::Subcommand;
use ic_settings::RunFlags;

/// The subcommands of `config`.
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Check whether the server would start, and show which settings differ from those of the running server
    ///
    /// Accepts the same flags and environment variables as `run`. If none are given, the command checks this node's
    /// settings file. It makes no changes.
    Check(Box<RunFlags>),
}
