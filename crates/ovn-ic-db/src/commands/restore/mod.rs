//! `ovn-ic-db restore`: restores backups to running servers or to new files.

mod backup_file;
mod by_time;
mod changed_zones;
mod convert;
mod counters;
mod databases;
mod difference;
mod edits;
mod held_zones;
mod interruption;
mod into_files;
mod into_server;
mod kept_bindings;
mod kept_switches;
mod live_protection;
mod live_remotes;
mod live_rules;
mod live_values;
mod plan;
mod situation;
mod size;
mod transaction;
mod tunnel_keys;
mod unbound_ports;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use ic_client::view_query::{ViewQuery, record};
use ic_client::{ServerAddresses, exit};
use ovsdb_daemon::program;

use crate::command_line::{DatabaseFilter, RestoreFlags};
pub use backup_file::BackupFile;
pub use databases::{Databases, Source};
use into_files::restore_to_files;
use live_rules::RulesSource;

/// Runs the command. Returns exit status 0 if all databases are restored, or shown with `--dry-run`.
pub fn main(flags: &RestoreFlags) -> Result<ExitCode, ExitCode> {
    let remotes = ServerAddresses::from_flags(&flags.servers)?;
    restore(flags, remotes).map_err(exit::failure)?;
    Ok(ExitCode::SUCCESS)
}

fn restore(flags: &RestoreFlags, remotes: ServerAddresses) -> anyhow::Result<()> {
    let source = match flags.at {
        Some(at) => by_time::select(at, flags)?,
        None => flags.source.clone().context("no backup is named")?,
    };
    // All backups are checked before the first database is changed.
    let backups = backup_file::read_all(&source, &DatabaseFilter::databases(flags.only))?;
    if let Some(to) = &flags.to {
        return restore_to_files(&backups, to, flags.dry_run);
    }
    let limit = Duration::from_secs(flags.timeout);
    let (dry_run, may_ask) = (flags.dry_run, !flags.yes);
    let rules = if flags.with_rules {
        RulesSource::Backup
    } else {
        RulesSource::Live
    };
    let query = ViewQuery {
        servers: remotes,
        limit,
    };
    program::block_on(async move {
        let unchanged = |error| interruption::explained(error, &[]);
        let prepared = Databases::prepare(backups, Source::Backups(rules), &query).await;
        let mut databases = prepared.map_err(unchanged)?;
        let mut preview = databases.preview(&query).await.map_err(unchanged)?;
        if dry_run {
            for target in &databases.targets {
                program::print(&target.describe(false));
            }
            preview
                .effects
                .harms
                .splice(..0, databases.opaque_warning());
            program::print(&preview.text());
            if let Some(note) = databases.closing_note() {
                program::print(&format!("{note}\n"));
            }
            return Ok(());
        }
        preview.confirm(may_ask)?;
        let outcome = databases.restore(&query, |_, _| Ok(())).await;
        outcome.map_err(|error| interruption::explained(error, &databases.restored))?;
        let names = Vec::from_iter(databases.restored.iter().map(|it| it.database()));
        let event = format!("restored {} from backups", names.join(" and "));
        record(&query.servers, &event).await;
        databases
            .warn_of_held_zones(&query, &preview.warnings())
            .await;
        Ok(())
    })?
}
