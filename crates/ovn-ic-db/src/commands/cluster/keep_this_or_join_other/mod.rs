//! `ovn-ic-db cluster keep-this` and `join-other`: a person decides which data to keep if two clusters have data.

mod control;
mod keep_this;
mod waiting;

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use ic_client::exit;
use ic_client::view_query::record;
use ic_schemas::IcDatabase;
use ovsdb_daemon::program;

use self::control::{LocalServer, UndecidedDatabase};
use crate::command_line::{DatabaseFilter, DecisionFlags};
use crate::commands::run_directory;

/// What is left to do after a recovery was undone.
const AFTER_UNDO: &str = "\
    Move the database files of the recovered node away before it starts again, or it replaces this cluster again.\n\
    Zones that have reached that node now log \"stale data\". Add any transit switch that only the recovered cluster had, \
    and then restart their ovn-ic.\n";

/// The data to keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// The data of this server.
    KeepThis,
    /// The data of the other cluster.
    JoinOther,
}

/// Runs the command. Returns its exit status.
pub fn main(flags: &DecisionFlags, decision: Decision) -> Result<ExitCode, ExitCode> {
    let server = LocalServer {
        run_directory: run_directory(&flags.run_dir)?,
        limit: Duration::from_secs(flags.timeout),
    };
    let databases = DatabaseFilter::databases(flags.only);
    exit::block_on(async move {
        let conflict = waiting::find_conflict(&server, &databases, decision).await?;
        if decision == Decision::JoinOther {
            for undecided in &conflict.selected {
                let database = undecided.database;
                let renamed = server.join_other(database).await;
                print_joined(database, &renamed.context(database.database())?);
                record_decision(undecided, decision).await;
            }
        } else if !conflict.selected.is_empty() {
            keep_this::decide(&server, &conflict).await?;
        }
        if conflict.has_undone {
            program::print(AFTER_UNDO);
        }
        Ok(ExitCode::SUCCESS)
    })
}

/// Adds the decision to the events of the other cluster, which this server joins.
async fn record_decision(undecided: &UndecidedDatabase, decision: Decision) {
    let name = undecided.database.database();
    let event = match decision {
        Decision::KeepThis => format!("replaced the data of {name} by that of a joining server"),
        Decision::JoinOther => format!("made a server with other data join, for {name}"),
    };
    if !undecided.servers.is_empty()
        && let Ok(servers) = undecided.addresses()
    {
        record(&servers, &event).await;
    }
}

fn print_joined(database: IcDatabase, renamed: &Path) {
    program::print(&format!(
        "{}: joining the other cluster; the old file was renamed to {}\n",
        database.database(),
        renamed.display()
    ));
}
