//! `ovn-ic-db restore`: restores backups to running servers or to new files.

mod backup_file;
mod changed_zones;
mod convert;
mod counters;
mod databases;
mod difference;
mod into_files;
mod into_server;
mod live_protection;
mod live_rules;
mod live_values;
mod lost_switches;
mod size;
mod transaction;
mod tunnel_keys;
mod unbound_ports;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use ic_client::view_query::{ViewQuery, record};
use ic_client::{ServerAddresses, exit};
use ic_schemas::IcDatabase;

use crate::command_line::{DatabaseFilter, RestoreFlags};
pub use backup_file::BackupFile;
pub use databases::live_rows;
pub use into_server::{RestoreTarget, restore_one};
pub use live_rules::RulesSource;
pub use live_values::{NB_GLOBAL, SB_GLOBAL, switch_names};
use ovsdb_daemon::program;

use databases::Databases;
use into_files::restore_to_files;
use lost_switches::LostSwitches;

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
        let mut databases = Databases::around(targets, &query).await;
        if let Some(counter) = databases.corrected_counter() {
            for target in &mut databases.targets {
                target.refresh(Some(counter), &remotes, limit).await?;
            }
        }
        let are_zones_held = databases.are_zones_held();
        let mut preview = None;
        for target in &mut databases.targets {
            preview = target.preview(&query, are_zones_held).await?.or(preview);
        }
        let mut preview = preview.unwrap_or_default();
        let lost = databases
            .target(IcDatabase::Northbound)
            .map(|it| LostSwitches::between(it.present(), &it.backup().version))
            .unwrap_or_default();
        let losses = databases.port_warning().into_iter().chain(lost.warnings());
        preview.effects.harms.splice(..0, losses);
        let mut targets = databases.targets;
        for target in &mut targets {
            target.lost.clone_from(&lost);
            preview.effects.harms.splice(..0, target.hold_warnings());
        }
        // The northbound write ends the hold, and the zones must then find the bindings of their ports. Zones that
        // are served would instead delete the southbound rows of each switch that the northbound database lacks yet.
        if are_zones_held {
            targets.sort_by_key(|it| it.backup().database == IcDatabase::Northbound);
        }
        if dry_run {
            for target in &targets {
                program::print(&target.describe(false));
            }
            program::print(&preview.text());
            return Ok(());
        }
        preview.confirm(may_ask)?;
        restore_in_order(&mut targets, &remotes, limit).await
    })?
}

/// Restores one database after the other, and prints the changes.
async fn restore_in_order(
    targets: &mut [RestoreTarget],
    remotes: &ServerAddresses,
    limit: Duration,
) -> anyhow::Result<()> {
    let mut others = "no other database was changed".to_owned();
    // A zone that is not held counts without end while the northbound counter is too low, and its writes would make
    // every attempt at the southbound database fail.
    if let [_, last] = targets
        && last.backup().database == IcDatabase::Northbound
        && last
            .raise_counter(remotes, limit)
            .await
            .context("nothing was restored")?
    {
        others = format!("only the counter of {} was corrected", last.database_name());
    }
    let mut restored = Vec::new();
    for target in targets {
        let (name, announced) = (target.database_name(), target.hold_warnings());
        let changes = restore_one(target, remotes, limit, |_| Ok(())).await;
        program::print(&changes.with_context(|| format!("{name} ({others})"))?);
        // A repeated attempt asks again what the zones need.
        for warning in target
            .hold_warnings()
            .iter()
            .filter(|it| !announced.contains(it))
        {
            program::notice(&format!("warning: {warning}"));
        }
        others = format!("{name} was restored");
        restored.push(name);
    }
    let event = format!("restored {} from backups", restored.join(" and "));
    record(remotes, &event).await;
    Ok(())
}
