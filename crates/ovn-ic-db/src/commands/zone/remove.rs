//! `ovn-ic-db zone remove`: removes a zone that is gone.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail};
use ic_schemas::IcDatabase;
use ic_view::format::short_name;
use ic_view::terminal;
use ic_view::view::{Connection, View};
use ovsdb_daemon::program;
use ovsdb_net::client::CallError;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::find_zone;
use super::transaction;
use crate::client::view_query::{ViewQuery, record};
use crate::client::{
    LeaderRequirement, ServerAddresses, ServerConnection, TransactionOutcome, forwarding_operation,
    read_results,
};
use crate::command_line::{OutputFormat, RemoveZoneFlags};
use crate::screen_output::{plain, print_json, print_screen};

/// Maximum number of attempts. An attempt fails if other clients write rows of the zone at the same time.
const MAX_ATTEMPTS: usize = 20;
/// Pause between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// What the command has done.
enum Removal {
    Removed,
    /// The zone is connected, or that is not known.
    Refused,
}

/// Runs the command. Returns its exit status.
pub fn main(flags: &RemoveZoneFlags) -> Result<ExitCode, ExitCode> {
    // The output's format does not select where to write.
    let query = ViewQuery {
        servers: ServerAddresses::of_cluster(&flags.query.servers)?,
        limit: Duration::from_secs(flags.query.timeout),
    };
    let fail = |error: &str| program::fail(error, ExitCode::FAILURE);
    let mut view = query.run(Some(&flags.name))?.view;
    find_zone(&view, &flags.name).map_err(|error| fail(&error))?;
    if !flags.dry_run {
        let removal = program::block_on(remove(&query, flags, &mut view));
        let removal = removal.map_err(anyhow::Error::from).flatten();
        match removal.map_err(|error| fail(&format!("{}: {error:#}", flags.name)))? {
            Removal::Removed => {}
            Removal::Refused => return Ok(refuse(flags, &view)),
        }
    }
    Ok(match flags.query.format {
        OutputFormat::Text => {
            let screen = terminal::zone_removal(&view, &flags.name, !flags.dry_run);
            print_screen(&screen)
        }
        OutputFormat::Json => {
            let zone = view.zones.iter().find(|zone| zone.name == flags.name);
            print_json(&json!({"removed": !flags.dry_run, "zone": zone}))
        }
    })
}

/// Prints why the zone is not removed. Returns the exit status.
fn refuse(flags: &RemoveZoneFlags, view: &View) -> ExitCode {
    let screen = terminal::zone_removal_refusal(view, &flags.name);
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
) -> anyhow::Result<Removal> {
    let name = flags.name.as_str();
    for attempt in 0..MAX_ATTEMPTS {
        if attempt > 0 {
            sleep(RETRY_INTERVAL).await;
            // The other writer may be the zone's ovn-ic, which is connected again.
            *view = query.view(Some(name)).await?.view;
        }
        let zone = find_zone(view, name).map_err(anyhow::Error::msg)?;
        if !flags.force && !matches!(zone.connection, Connection::Gone { .. }) {
            return Ok(Removal::Refused);
        }
        let id = zone.id.clone();
        if delete_rows(query, name).await? {
            let event = format!("removed zone {}", short_name(name));
            record(&query.servers, &event).await;
            // A zone whose ovn-ic still runs has a new UUID soon.
            query
                .wait(|view| view.zones.iter().all(|zone| zone.id != id))
                .await;
            return Ok(Removal::Removed);
        }
    }
    bail!("not removed: concurrent writes on every attempt")
}

/// Deletes the rows of a zone in one transaction. Returns whether that was done: if another client has written such rows
/// in the meantime, nothing is changed.
async fn delete_rows(query: &ViewQuery, name: &str) -> anyhow::Result<bool> {
    let database = IcDatabase::Southbound;
    let servers = query.servers.of(database);
    let requirement = LeaderRequirement::Leader;
    let leader =
        ServerConnection::find(servers, database.database(), requirement, query.limit).await;
    let mut leader = leader.context("not removed")?;
    let transact = async |leader: &mut ServerConnection, operations: Vec<Value>| {
        let database = std::iter::once(json!(database.database()));
        let params = Value::Array(database.chain(operations).collect()).to_string();
        let call = leader.client.call("transact", &params);
        let late = || CallError::Rejected(format!("no answer within {} s", query.limit.as_secs()));
        let reply = timeout(query.limit, call).await.map_err(|_| late())??;
        serde_json::from_slice::<Vec<Value>>(&reply)
            .map_err(|error| CallError::Protocol(error.to_string()))
    };
    let found = transact(&mut leader, vec![transaction::find_zone(name)]).await;
    let found = found.context("not removed")?;
    let zone = found.first().map(|result| &result["rows"][0]["_uuid"]);
    let zone = zone.filter(|zone| !zone.is_null());
    let zone = zone.context("was removed by another client")?;
    let rows = transaction::rows_of_zone(&leader.schema, name, zone);
    let mut selects = transaction::selects(&rows);
    // The versions must be those of the server that executes the deletion.
    selects.push(forwarding_operation(&leader.schema));
    let versions = transact(&mut leader, selects).await;
    let deletes = transaction::deletes(&rows, &versions.context("not removed")?);
    let results = transact(&mut leader, deletes).await;
    let results = results.context("outcome unknown: run ovn-ic-db zone list to see it")?;
    match read_results(&results, rows.len()) {
        TransactionOutcome::Done => Ok(true),
        TransactionOutcome::Changed => Ok(false),
        TransactionOutcome::Rejected(why) => bail!("not removed: {}: {why}", leader.remote),
    }
}
