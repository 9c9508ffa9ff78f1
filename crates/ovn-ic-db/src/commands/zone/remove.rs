//! `ovn-ic-db zone remove`: removes the rows of a zone that no longer exists.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail};
use ic_addresses::unquoted;
use ic_client::flags::OutputFormat;
use ic_client::view_query::{ViewQuery, record};
use ic_client::{
    LeaderAccess, LeaderRequirement, REUSE_TIMEOUT, ServerConnection, TransactionOutcome, exit,
    forwarding_operation, read_results,
};
use ic_files::json_record;
use ic_schemas::IcDatabase;
use ic_terminal::plain;
use ic_view::format::short_name;
use ic_view::view::View;
use ovsdb::Uuid;
use ovsdb_daemon::program;
use ovsdb_engine::Version;
use serde_json::json;
use tokio::time::sleep;

use super::find_zone;
use super::inventory::{self, Inventory};
use super::shared_ports::SharedPorts;
use super::transaction::{self, RowSelection};
use crate::command_line::RemoveZoneFlags;
use crate::commands::preview::{Preview, present_rows};
use crate::screen_output::{print_json, print_screen, print_unchanged};

/// Maximum number of attempts. An attempt fails if other clients write rows of the zone at the same time.
const MAX_ATTEMPTS: usize = 20;
/// Pause between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// What the command has done.
enum Removal {
    /// These rows were removed, or would be without `--dry-run`.
    Removed(Inventory),
    /// The zone is connected, or that is not known.
    Refused,
}

/// The error for a zone that has disappeared while the command ran.
#[derive(Debug, thiserror::Error)]
#[error("another client has removed it")]
struct Gone;

/// Runs the command. Returns its exit status.
pub fn main(flags: &RemoveZoneFlags) -> Result<ExitCode, ExitCode> {
    let query = ViewQuery::for_change(&flags.query)?;
    let mut view = query.run(Some(&flags.name))?.view;
    if flags.if_exists && find_zone(&view, &flags.name).is_err() {
        if !exit::block_on(is_registered(&query, &flags.name))? {
            return report_absence(flags, &view);
        }
        view = query.run(Some(&flags.name))?.view;
    }
    let zone = find_zone(&view, &flags.name).map_err(exit::failure)?;
    let (id, is_refused) = (zone.id.clone(), !flags.force && zone.may_be_running());
    let mut preview = Preview::default();
    let removal = program::block_on(async {
        let mut server = None;
        if flags.dry_run || !is_refused {
            (preview, server) = preview_of(&query, &id).await?;
        }
        if !flags.dry_run
            && flags.query.format == OutputFormat::Text
            && preview.confirm(!flags.yes && !flags.force)?
        {
            // The zone may have come back while the question was open, and the server may have lost its quorum.
            server = None;
            view = query.view(Some(&flags.name)).await?.view;
        }
        if flags.dry_run {
            inventory_of(&query, &view, &flags.name, server).await
        } else {
            remove(&query, flags, &mut view, server).await
        }
    });
    let removal = removal.map_err(anyhow::Error::from).flatten();
    if flags.if_exists && removal.as_ref().is_err_and(anyhow::Error::is::<Gone>) {
        view.zones.retain(|zone| zone.name != flags.name);
        return report_absence(flags, &view);
    }
    let inventory = match removal.context(flags.name.clone()).map_err(exit::failure)? {
        Removal::Removed(inventory) => inventory,
        Removal::Refused => return Ok(refuse(flags, &view)),
    };
    let is_done = !flags.dry_run;
    Ok(match flags.query.format {
        OutputFormat::Text => {
            let screen = ic_terminal::zone_removal(&view, &flags.name, &inventory.others, is_done);
            print_screen(&if is_done {
                screen
            } else {
                screen + &preview.text()
            })
        }
        OutputFormat::Json => {
            let zone = view.zones.iter().find(|zone| zone.name == flags.name);
            print_json(&json!({
                "removed": is_done, "zone": zone, "rows": inventory.rows,
                "offline_health_checks": inventory.others.offline_checks, "warnings": preview.warnings()
            }))
        }
    })
}

/// Asks a leader whether a zone exists, as a view can be outdated. If so, waits until the view has it.
async fn is_registered(query: &ViewQuery, name: &str) -> anyhow::Result<bool> {
    match find_rows(query, name, LeaderRequirement::Leader, None).await {
        Ok(_) => query.wait(|view| find_zone(view, name).is_ok()).await,
        Err(error) if error.is::<Gone>() => return Ok(false),
        Err(error) => return Err(error.context("not removed")),
    }
    Ok(true)
}

/// Prints that there is no zone to remove. Returns the exit status.
fn report_absence(flags: &RemoveZoneFlags, view: &View) -> Result<ExitCode, ExitCode> {
    let why = find_zone(view, &flags.name).err().unwrap_or_default();
    // A script that leaves quotes or a line end around the name must not believe that the zone is gone.
    if find_zone(view, unquoted(&flags.name)).is_ok() {
        return Err(exit::failure(why));
    }
    Ok(match flags.query.format {
        OutputFormat::Text => print_unchanged(&why),
        OutputFormat::Json => print_json(&json!({
            "removed": false, "zone": null, "rows": {}, "offline_health_checks": 0, "warnings": []
        })),
    })
}

/// Returns what a removal does to the other zones. It needs no quorum. Also returns the connection, unless the preview
/// has failed.
async fn preview_of(
    query: &ViewQuery,
    zone: &str,
) -> anyhow::Result<(Preview, Option<ServerConnection>)> {
    let database = IcDatabase::Southbound;
    let mut server = query.connect(database, LeaderRequirement::Any).await?;
    let preview = async {
        let before = present_rows(query, &mut server).await?;
        let after = without_paths_of(&before, zone.parse()?)?;
        Preview::of_rows(query, &mut server, (&before, &after), None).await
    };
    let preview = preview.await;
    Ok(match preview {
        Ok(preview) => (preview, Some(server)),
        Err(error) => (Preview::default().or_unknown(&error), None),
    })
}

/// Returns the rows without the ports and routes of a zone.
fn without_paths_of(version: &Version, zone: Uuid) -> anyhow::Result<Version> {
    let (schema, mut record) = (version.schema(), json!({}));
    for name in ["Port_Binding", "Route"] {
        let table = schema.find(name).context("not a southbound schema")?;
        let column = schema
            .table(table)
            .find("availability_zone")
            .context("not a southbound schema")?;
        for row in version.table(table).rows() {
            if row.get(column).keys().any(|it| it.as_uuid() == Some(zone)) {
                record[name][row.uuid().to_string()] = json!(null);
            }
        }
    }
    json_record::apply(version.clone(), &record)
}

/// Returns what a removal would delete. It needs no quorum.
async fn inventory_of(
    query: &ViewQuery,
    view: &View,
    name: &str,
    known: Option<ServerConnection>,
) -> anyhow::Result<Removal> {
    let zone = find_zone(view, name).map_err(anyhow::Error::msg)?;
    let shared: SharedPorts = SharedPorts::find(query, view, zone).await?;
    let (mut server, rows) = find_rows(query, name, LeaderRequirement::Any, known).await?;
    let selects = inventory::selects(&server.schema, name, &rows);
    let results = server.transact(selects, query.limit).await?;
    Ok(Removal::Removed(Inventory::read(
        &rows,
        &results,
        shared.names,
    )))
}

/// Prints why the zone is not removed. Returns the exit status.
fn refuse(flags: &RemoveZoneFlags, view: &View) -> ExitCode {
    let screen = ic_terminal::zone_removal_refusal(view, &flags.name);
    match flags.query.format {
        OutputFormat::Text => print_screen(&screen),
        OutputFormat::Json => program::fail(&plain(&screen), ExitCode::FAILURE),
    };
    ExitCode::FAILURE
}

/// Removes the zone, unless it may be connected. Replaces `view` by the one that the decision is made from.
async fn remove(
    query: &ViewQuery,
    flags: &RemoveZoneFlags,
    view: &mut View,
    mut known: Option<ServerConnection>,
) -> anyhow::Result<Removal> {
    let name = flags.name.as_str();
    for attempt in 0..MAX_ATTEMPTS {
        if attempt > 0 {
            sleep(RETRY_INTERVAL).await;
            // The other writer may be the zone's ovn-ic, which is connected again.
            *view = query.view(Some(name)).await?.view;
        }
        let zone = find_zone(view, name).map_err(|_| Gone)?;
        if !flags.force && zone.may_be_running() {
            return Ok(Removal::Refused);
        }
        let id = zone.id.clone();
        let shared: SharedPorts = SharedPorts::find(query, view, zone)
            .await
            .context("not removed")?;
        if let Some(inventory) = delete_rows(query, name, shared, known.take()).await? {
            let event = format!("removed zone {}", short_name(name));
            // A zone whose ovn-ic still runs has a new UUID soon.
            let is_gone = |view: &View| view.zones.iter().all(|zone| zone.id != id);
            tokio::join!(record(&query.servers, &event), query.wait(is_gone));
            return Ok(Removal::Removed(inventory));
        }
    }
    bail!("not removed: concurrent writes on every attempt")
}

/// Returns a connection to a server, and the selections of a zone's rows. Uses the `known` connection if it still works.
async fn find_rows(
    query: &ViewQuery,
    name: &str,
    requirement: LeaderRequirement,
    known: Option<ServerConnection>,
) -> anyhow::Result<(ServerConnection, Vec<RowSelection>)> {
    let find = vec![transaction::find_zone(name)];
    let (server, found) = if let Some(mut server) = known
        && (requirement == LeaderRequirement::Any || server.access != LeaderAccess::None)
        && let Ok(found) = server
            .transact(find.clone(), query.limit.min(REUSE_TIMEOUT))
            .await
    {
        (server, found)
    } else {
        let mut server = query.connect(IcDatabase::Southbound, requirement).await?;
        let found = server.transact(find, query.limit).await?;
        (server, found)
    };
    let zone = found.first().map(|result| &result["rows"][0]["_uuid"]);
    let zone = zone.filter(|zone| !zone.is_null());
    let zone = zone.ok_or(Gone)?;
    let rows = transaction::rows_of_zone(&server.schema, name, zone);
    Ok((server, rows))
}

/// Deletes the rows of a zone in one transaction, and returns them. `None` if another client has written such rows in
/// the meantime: then nothing is changed.
async fn delete_rows(
    query: &ViewQuery,
    name: &str,
    shared: SharedPorts,
    known: Option<ServerConnection>,
) -> anyhow::Result<Option<Inventory>> {
    let found = find_rows(query, name, LeaderRequirement::Leader, known).await;
    let (mut leader, rows) = found.context("not removed")?;
    let mut selects = transaction::selects(&rows);
    selects.extend(inventory::selects(&leader.schema, name, &rows));
    // The versions must be those of the server that executes the deletion.
    selects.push(forwarding_operation(&leader.schema));
    let found = leader.transact(selects, query.limit).await;
    let found = found.context("not removed")?;
    let (versions, contents) = found.split_at(rows.len().min(found.len()));
    let checks = transaction::checks_of_backends(&leader.schema, name);
    let deletes = transaction::deletes(&rows, versions, shared.transfers(), checks);
    let results = leader.transact(deletes, query.limit).await;
    let results = results.context("outcome unknown: run ovn-ic-db zone list to see it")?;
    match read_results(&results, rows.len()) {
        TransactionOutcome::Done => Ok(Some(Inventory::read(&rows, contents, shared.names))),
        TransactionOutcome::Changed => Ok(None),
        TransactionOutcome::Rejected(why) => bail!("not removed: {}: {why}", leader.remote),
    }
}
