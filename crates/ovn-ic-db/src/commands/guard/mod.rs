//! `ovn-ic-db guard`: shows and changes the rules that protect zones from each other.

mod change;
mod edit;
mod store;
mod suggest;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail};
use ic_guard::rules::Mode;
use ic_node::view::GUARD;
use ic_view::guard::GuardClients;
use ic_view::terminal;
use ic_view::view::View;
use ovsdb_daemon::program;
use ovsdb_net::client::{CallError, Client};
use tokio::time::timeout;

use crate::client::view_query::ViewQuery;
use crate::command_line::{GuardCommand, GuardFlags, OutputFormat, QueryFlags};
use crate::screen_output::{print_json, print_screen};

const NO_GUARD: &str = "the server has no guard: it is an ovsdb-server or an earlier ovn-ic-db";

/// Runs the command. Returns its exit status.
pub fn main(flags: &GuardFlags) -> ExitCode {
    let query_flags = match &flags.command {
        None => &flags.query,
        Some(
            GuardCommand::Suggest(flags) | GuardCommand::Report(flags) | GuardCommand::Off(flags),
        ) => flags,
        Some(GuardCommand::Zone(flags)) => &flags.query,
        Some(GuardCommand::Operator(flags)) => &flags.query,
        Some(GuardCommand::Remove(flags)) => &flags.query,
        Some(GuardCommand::Enforce(flags)) => &flags.query,
    };
    let query = match ViewQuery::for_change(query_flags) {
        Ok(query) => query,
        Err(status) => return status,
    };
    let outcome = program::block_on(run(&query, flags.command.as_ref(), query_flags));
    let outcome = outcome.map_err(anyhow::Error::from).flatten();
    outcome.unwrap_or_else(|error| program::fail(&format!("{error:#}"), ExitCode::FAILURE))
}

async fn run(
    query: &ViewQuery,
    command: Option<&GuardCommand>,
    flags: &QueryFlags,
) -> anyhow::Result<ExitCode> {
    let report = match command {
        None => return show(query, flags.format).await,
        Some(GuardCommand::Suggest(_)) => return suggest::main(query, flags).await,
        Some(GuardCommand::Zone(flags)) => change::zone(query, flags).await,
        Some(GuardCommand::Operator(flags)) => {
            let hosts = flags.hosts.hosts();
            change::rules(query, |copy| Ok(edit::add_operators(&copy.rules, &hosts))).await
        }
        Some(GuardCommand::Remove(flags)) => {
            let (name, hosts) = (flags.name.as_deref(), flags.hosts.hosts());
            change::rules(query, |copy| edit::remove(&copy.rules, name, &hosts)).await
        }
        Some(GuardCommand::Report(_)) => change::mode(query, Mode::Report, false).await,
        Some(GuardCommand::Enforce(flags)) => change::mode(query, Mode::Enforce, flags.force).await,
        Some(GuardCommand::Off(_)) => change::mode(query, Mode::Off, false).await,
    };
    Ok(report?.print(flags.format))
}

/// Prints the rules and what they hold back. Needs no leader.
async fn show(query: &ViewQuery, format: OutputFormat) -> anyhow::Result<ExitCode> {
    let reply = query.view(None).await?;
    let mut view = reply.view;
    let server = reply.server.context(NO_GUARD)?;
    // The view follows a change of the rules a moment later.
    let client = timeout(query.limit, Client::connect(&server)).await;
    let mut client = client?.with_context(|| server.to_string())?;
    let revision = connected_clients(&mut client, query.limit).await?.revision;
    if !has_revision(&view, &revision) {
        view = view_with(query, &revision).await?;
    }
    let guard = view
        .guard
        .as_ref()
        .with_context(|| format!("{}: the server has no data yet", view.server))?;
    Ok(match format {
        OutputFormat::Text => print_screen(&terminal::guard(&view, guard)),
        OutputFormat::Json => print_json(guard),
    })
}

fn has_revision(view: &View, revision: &str) -> bool {
    view.guard
        .as_ref()
        .is_some_and(|it| it.revision == revision)
}

/// Returns the view as soon as it has a revision of the rules, or after a few seconds as it is.
async fn view_with(query: &ViewQuery, revision: &str) -> anyhow::Result<View> {
    query.wait(|view| has_revision(view, revision)).await;
    Ok(query.view(None).await?.view)
}

/// Asks a server for the clients of all members.
async fn connected_clients(client: &mut Client, limit: Duration) -> anyhow::Result<GuardClients> {
    let reply = timeout(limit, client.call(GUARD, "[]")).await;
    match reply.with_context(|| format!("no answer within {} s", limit.as_secs()))? {
        Err(CallError::UnknownMethod) => bail!(NO_GUARD),
        reply => Ok(serde_json::from_slice(&reply?)?),
    }
}
