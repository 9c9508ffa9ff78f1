//! `ovn-ic-db restore`: restores backups to running servers or to new files.

mod backup_file;
mod changed_zones;
mod convert;
mod counters;
mod difference;
mod into_server;
mod live_protection;
mod live_rules;
mod live_values;
mod lost_switches;
mod size;
mod transaction;
mod tunnel_keys;

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail};
use ic_client::view_query::{ViewQuery, record};
use ic_client::{LeaderRequirement, ServerAddresses, exit};
use ic_files::backup::write::OverwritePolicy;
use ic_schemas::IcDatabase;
use ovsdb_engine::Version;

use crate::command_line::{DatabaseFilter, RestoreFlags};
use crate::commands::backup::{WrittenFiles, backup_path, create_directory, write_for_user};
use crate::commands::preview::present_rows;
pub use backup_file::BackupFile;
pub use into_server::{RestoreTarget, restore_one};
pub use live_rules::RulesSource;
pub use live_values::{NB_GLOBAL, SB_GLOBAL, switch_names};
use ovsdb_daemon::program;

use counters::Counters;
use live_rules::rules_of;
use lost_switches::LostSwitches;

/// Maximum time to find the server of a database that is not restored. A restore must also work while that one is down.
const OTHER_DATABASE_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs the command. Returns exit status 0 if all databases are restored, or shown with `--dry-run`.
pub fn main(flags: &RestoreFlags) -> Result<ExitCode, ExitCode> {
    let remotes = ServerAddresses::from_flags(&flags.servers)?;
    restore(flags, remotes).map_err(exit::failure)?;
    Ok(ExitCode::SUCCESS)
}

fn restore(flags: &RestoreFlags, remotes: ServerAddresses) -> anyhow::Result<()> {
    // All backups are checked before the first database is changed.
    let backups = backup_file::read_all(&flags.source, &DatabaseFilter::databases(flags.only))?;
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
    program::block_on(async move {
        let mut targets = Vec::new();
        for backup in backups {
            let mut target = RestoreTarget::prepare(backup, rules, &remotes, limit).await?;
            let checked = target.server().check_unfiltered(limit).await;
            checked.context("nothing was changed")?;
            targets.push(target);
        }
        let query = ViewQuery {
            servers: remotes.clone(),
            limit,
        };
        if let Some(counter) = corrected_counter(&targets, &query).await {
            for target in &mut targets {
                target.refresh(Some(counter), &remotes, limit).await?;
            }
        }
        let mut preview = None;
        for target in &mut targets {
            preview = target.preview(&query).await?.or(preview);
        }
        let mut preview = preview.unwrap_or_default();
        let lost = target_of(&targets, IcDatabase::Northbound)
            .map(|it| LostSwitches::between(it.present(), &it.backup().version))
            .unwrap_or_default();
        preview.effects.harms.splice(..0, lost.warnings());
        for target in &mut targets {
            target.lost.clone_from(&lost);
            preview.effects.harms.splice(..0, target.hold_warnings());
        }
        if !dry_run {
            preview.confirm(may_ask)?;
        }
        let mut restored: Vec<&str> = Vec::new();
        for target in &mut targets {
            let changes = if dry_run {
                target.describe(false)
            } else {
                restore_one(target, &remotes, limit, |_| Ok(()))
                    .await
                    .with_context(|| {
                        let others = match restored.as_slice() {
                            [] => "no other database was changed".to_owned(),
                            names => format!("{} was restored", names.join(", ")),
                        };
                        format!("{} ({others})", target.database_name())
                    })?
            };
            program::print(&changes);
            restored.push(target.database_name());
        }
        if dry_run {
            program::print(&preview.text());
        } else {
            let event = format!("restored {} from backups", restored.join(" and "));
            record(&remotes, &event).await;
        }
        anyhow::Ok(())
    })?
}

/// Returns the value that replaces the live counters, or `None` if they are valid or cannot be compared.
async fn corrected_counter(targets: &[RestoreTarget], query: &ViewQuery) -> Option<i64> {
    if !targets.iter().all(|it| counters::are_in(it.present())) {
        return None;
    }
    let northbound = live_rows(targets, query, IcDatabase::Northbound).await?;
    let southbound = live_rows(targets, query, IcDatabase::Southbound).await?;
    let saved = target_of(targets, IcDatabase::Northbound);
    let saved = saved.map(|it| counters::requested(&it.backup().version));
    Counters::read(&northbound, &southbound)?.correction(saved)
}

fn target_of(targets: &[RestoreTarget], database: IcDatabase) -> Option<&RestoreTarget> {
    targets.iter().find(|it| it.backup().database == database)
}

/// Returns the rows of a running database, or `None` if it is not being restored and does not answer.
async fn live_rows(
    targets: &[RestoreTarget],
    query: &ViewQuery,
    database: IcDatabase,
) -> Option<Version> {
    if let Some(target) = target_of(targets, database) {
        return Some(target.present().clone());
    }
    let server = query.connect(database, LeaderRequirement::Leader);
    let server = tokio::time::timeout(OTHER_DATABASE_TIMEOUT, server).await;
    present_rows(query, &mut server.ok()?.ok()?).await.ok()
}

/// Writes new database files in the directory `to`.
fn restore_to_files(backups: &[BackupFile], to: &Path, dry_run: bool) -> anyhow::Result<()> {
    for backup in backups {
        let path = backup_path(to, backup.database);
        let exists = path.try_exists();
        if exists.with_context(|| format!("{}: cannot be accessed", path.display()))? {
            bail!("{}: exists already; nothing was changed", path.display());
        }
    }
    if !dry_run {
        create_directory(to)?;
    }
    let mut written = WrittenFiles::default();
    for backup in backups {
        let path = backup_path(to, backup.database);
        if !dry_run {
            let source = format!("restore of {}", backup.path.display());
            let size = write_for_user(&path, &backup.version, &source, OverwritePolicy::Keep);
            size.with_context(|| written.describe())?;
            written.add(&path);
        }
        program::print(&format!(
            "{}: schema {}, {} rows{} {}\n",
            backup.database.database(),
            backup.version.schema().version,
            backup.version.row_count(),
            if dry_run { " would be written to" } else { ":" },
            path.display()
        ));
        let rules = rules_of(&backup.version);
        if !rules.stored().is_empty() {
            program::print(&format!(
                "  The guard has the rules of the backup, in mode {}.\n",
                rules.mode()
            ));
        }
        if live_values::has_tunnel_keys(&backup.version) {
            program::print(&format!(
                "  The tunnel keys are those of the backup. If zones use others by now, start the server, and {}.\n",
                tunnel_keys::RECOMPUTE
            ));
        }
    }
    Ok(())
}
