//! `ovn-ic-db version`: prints the same as `--version`.

use std::process::ExitCode;

use ovsdb_daemon::program;

use crate::command_line::definition;

pub fn main() -> ExitCode {
    program::print(&definition().render_version())
}
