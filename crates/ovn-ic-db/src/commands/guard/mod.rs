//! `ovn-ic-db guard`: shows and changes the rules that protect zones from each other.

mod absent;
mod change;
mod edit;
mod file;
mod store;
mod suggest;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail};
use ic_client::flags::{OutputFormat, QueryFlags};
use ic_client::view_query::ViewQuery;
use ic_client::{ServerAddresses, exit, within};
use ic_guard::rules::{Mode, Role};
use ic_observer::reports::guard::GuardClients;
use ic_protocol::methods::GUARD;
use ic_view::view::View;
use ovsdb_net::client::{CallError, Client};

use self::change::Change;
use crate::command_line::{GuardCommand, GuardFlags};
use crate::screen_output::{print_json, print_screen};

const NO_GUARD: &str = "the server has no guard: it is an ovsdb-server or an earlier ovn-ic-db";

/// Runs the command. Returns its exit status.
pub fn main(flags: &GuardFlags) -> Result<ExitCode, ExitCode> {
    let query_flags = match &flags.command {
        None => &flags.query,
        Some(GuardCommand::Suggest(flags) | GuardCommand::Export(flags)) => flags,
        Some(GuardCommand::Report(flags) | GuardCommand::Off(flags)) => &flags.query,
        Some(GuardCommand::Zone(flags)) => &flags.change.query,
        Some(GuardCommand::Rename(flags)) => &flags.change.query,
        Some(GuardCommand::Operator(flags) | GuardCommand::Reader(flags)) => &flags.change.query,
        Some(GuardCommand::Apply(flags)) => &flags.change.query,
        Some(GuardCommand::Remove(flags)) => &flags.change.query,
        Some(GuardCommand::Enforce(flags)) => &flags.change.query,
    };
    let query = match flags.command {
        None | Some(GuardCommand::Suggest(_) | GuardCommand::Export(_)) => {
            let servers = ServerAddresses::of_cluster(&query_flags.servers)?;
            let limit = query_flags.read_limit();
            ViewQuery { servers, limit }.at_target()
        }
        Some(_) => ViewQuery::for_change(query_flags)?,
    };
    exit::block_on(run(&query, flags.command.as_ref(), query_flags))
}

async fn run(
    query: &ViewQuery,
    command: Option<&GuardCommand>,
    flags: &QueryFlags,
) -> anyhow::Result<ExitCode> {
    let change = |flags, force| Change::new(query, flags, force);
    match command {
        None => show(query, flags.format).await,
        Some(GuardCommand::Suggest(_)) => suggest::main(query, flags).await,
        Some(GuardCommand::Export(_)) => file::export(query, flags.format).await,
        Some(GuardCommand::Apply(flags)) => {
            let wanted = file::read(&flags.file)?;
            let change = change(&flags.change, flags.force);
            change
                .apply(|copy| edit::replace_all(&copy.rules, &wanted, flags.force))
                .await
        }
        Some(GuardCommand::Zone(flags)) => {
            let change = change(&flags.change, flags.force);
            change.if_exists(flags.if_exists).zone(flags).await
        }
        Some(GuardCommand::Rename(flags)) => {
            change(&flags.change, flags.force)
                .if_exists(flags.if_exists)
                .rename(&flags.old, &flags.new)
                .await
        }
        Some(command @ (GuardCommand::Operator(flags) | GuardCommand::Reader(flags))) => {
            let role = match command {
                GuardCommand::Reader(_) => Role::Reader,
                _ => Role::Operator,
            };
            let (change, hosts) = (change(&flags.change, false), flags.hosts.hosts());
            change
                .apply(|copy| Ok(edit::add_hosts(&copy.rules, role, &hosts)))
                .await
        }
        Some(GuardCommand::Remove(flags)) => {
            let (name, hosts) = (flags.name.as_deref(), flags.hosts.hosts());
            change(&flags.change, false)
                .if_exists(flags.if_exists)
                .apply(|copy| edit::remove(&copy.rules, name, &hosts, flags.if_exists))
                .await
        }
        Some(GuardCommand::Report(flags)) => change(flags, false).mode(Mode::Report).await,
        Some(GuardCommand::Enforce(flags)) => {
            change(&flags.change, flags.force).mode(Mode::Enforce).await
        }
        Some(GuardCommand::Off(flags)) => change(flags, false).mode(Mode::Off).await,
    }
}

/// Prints the rules and what they hold back. Needs no leader.
async fn show(query: &ViewQuery, format: OutputFormat) -> anyhow::Result<ExitCode> {
    let reply = query.view(None).await?;
    query.name_server(&reply);
    let mut view = reply.view;
    let server = reply.server.context(NO_GUARD)?;
    // The view follows a change of the rules a moment later.
    let client = within(query.limit, Client::connect(&server)).await;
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
        OutputFormat::Text => print_screen(&ic_terminal::guard(&view, guard)),
        OutputFormat::Json => print_json(guard),
    })
}

fn has_revision(view: &View, revision: &str) -> bool {
    view.guard
        .as_ref()
        .is_some_and(|it| it.revision == revision)
}

/// Returns the view as soon as it has a revision of the rules, or after a few seconds as it is.
pub(super) async fn view_with(query: &ViewQuery, revision: &str) -> anyhow::Result<View> {
    Ok(query.view_when(|view| has_revision(view, revision)).await?)
}

/// Asks a server for the clients of all members.
pub(super) async fn connected_clients(
    client: &mut Client,
    limit: Duration,
) -> anyhow::Result<GuardClients> {
    match within(limit, client.call(GUARD, "[]")).await? {
        Err(CallError::UnknownMethod) => bail!(NO_GUARD),
        reply => Ok(serde_json::from_slice(&reply?)?),
    }
}
