//! Restores backups to new database files, without a server.

use std::path::Path;

use anyhow::{Context, bail};
use ic_files::backup::write::OverwritePolicy;
use ic_files::inspection::inspect;
use ic_schemas::IcDatabase;
use ic_settings::directories::standard_directories;
use ovsdb_daemon::program;
use ovsdb_engine::Version;

use super::backup_file::BackupFile;
use super::live_rules::rules_of;
use super::{held_zones, live_remotes, live_values, tunnel_keys, unbound_ports};
use crate::commands::backup::{WrittenFiles, backup_path, create_directory, write_for_user};
use crate::commands::preview::Preview;

/// Writes new database files in the directory `to`.
pub fn restore_to_files(backups: &[BackupFile], to: &Path, dry_run: bool) -> anyhow::Result<()> {
    if let Some(used) = standard_directories::used_instead_of(to) {
        bail!(
            "this node keeps its databases in {used}, so it would not serve those in {}: use --to {used}; nothing was changed",
            to.display()
        );
    }
    for backup in backups {
        let path = backup_path(to, backup.database);
        let exists = path.try_exists();
        if exists.with_context(|| format!("{}: cannot be accessed", path.display()))? {
            bail!("{}: exists already; nothing was changed", path.display());
        }
    }
    let mut preview = Preview::default();
    preview.effects.harms.extend(port_warning(backups, to));
    if !dry_run {
        preview.confirm(false)?;
        create_directory(to)?;
    }
    let mut written = WrittenFiles::default();
    for backup in backups {
        let path = backup_path(to, backup.database);
        if !dry_run {
            let source = format!("restore of {}", backup.path.display());
            let size = write_for_user(
                &path,
                &backup.version,
                &source,
                backup.transaction,
                OverwritePolicy::Keep,
            );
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
        program::print(&live_remotes::describe_taken(backup, !dry_run));
        if live_values::has_tunnel_keys(&backup.version) {
            program::print(&format!(
                "  The tunnel keys are those of the backup. If zones use others by now, start the server, and {}.\n",
                tunnel_keys::RECOMPUTE
            ));
        }
    }
    if dry_run {
        program::print(&preview.text());
    }
    for note in backups
        .iter()
        .filter_map(|it| held_zones::closing_note(it, &it.version))
    {
        program::print(&format!("{note}\n"));
    }
    Ok(())
}

/// Returns the warning of ports that have no binding in the files that `to` has after the restore.
fn port_warning(backups: &[BackupFile], to: &Path) -> Option<String> {
    let rows = |database| -> Option<Version> {
        match backups.iter().find(|it| it.database == database) {
            Some(backup) => Some(backup.version.clone()),
            None => inspect(&backup_path(to, database), &|_| {}).ok()?.version,
        }
    };
    let northbound = rows(IcDatabase::Northbound)?;
    unbound_ports::warning(&northbound, rows(IcDatabase::Southbound).as_ref())
}
