//! The subcommands of `config`.

use clap::Subcommand;
use ic_node::settings::RunFlags;

/// The subcommands of `config`.
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Say whether the next start would succeed, and how it would differ from the running server
    ///
    /// It takes the flags and variables of run, and without any, this node's settings file. It changes nothing.
    ///
    /// Exit status: 0 if the server would start, 2 for an invalid setting, 1 for keys, files or ports that cannot be
    /// used.
    Check(Box<RunFlags>),
}
