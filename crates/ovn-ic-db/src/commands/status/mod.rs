//! `ovn-ic-db status`: shows the interconnection. With `--all`, shows the servers of both databases and all their rows.
//! Queries the servers' client ports.

mod interconnection;
mod screen;
mod table;
pub mod units;
mod watch;

use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

use ic_node::repair::describe_failed_start;
use ic_view::terminal;
use ic_view::view::View;
use serde::Serialize;

use crate::client::ServerAddresses;
use crate::client::server_status::reply::ServerReply;
use crate::client::server_status::{Summary, query};
use crate::client::view_query::ViewQuery;
use crate::command_line::{OutputFormat, QueryFlags, StatusFlags};
use crate::screen_output::{print_json, print_screen};
use ic_schemas::IcDatabase;
use interconnection::Interconnection;
use ovsdb_daemon::program;

/// An element of the array that `--format json` prints.
#[derive(Debug, Serialize)]
#[serde(untagged)]
enum JsonElement<'a> {
    Database(DatabaseStatus<'a>),
    Interconnection {
        interconnection: &'a Interconnection,
        /// `None` if no server has replied.
        view: Option<&'a View>,
    },
}

/// The status of one database in the JSON output.
#[derive(Debug, Serialize)]
struct DatabaseStatus<'a> {
    database: &'static str,
    /// Whether clients can use the database: a server is the leader, knows the leader, or is standalone.
    served: bool,
    #[serde(rename = "answers")]
    replies: &'a [ServerReply],
}

/// Runs the command. Returns exit status 0 if both databases are served with a known leader, and 1 if not.
pub fn main(flags: &StatusFlags) -> ExitCode {
    let outcome = match (flags.query.format, flags.all) {
        _ if flags.watch => watch::main(&flags.query),
        (OutputFormat::Text, false) => show_view(&flags.query),
        _ => show_servers(&flags.query),
    };
    outcome.unwrap_or_else(|status| status)
}

fn show_view(flags: &QueryFlags) -> Result<ExitCode, ExitCode> {
    let query = ViewQuery::from_flags(flags)?;
    let view = query.run(None)?.view;
    print_screen(&terminal::status(&view));
    if !view.is_served() {
        return Ok(ExitCode::FAILURE);
    }
    program::block_on(query.check_northbound())
        .map_err(|error| program::fail(&error.to_string(), ExitCode::FAILURE))?
        .map_err(|failure| failure.print())?;
    Ok(ExitCode::SUCCESS)
}

fn exit_status(is_served: bool) -> ExitCode {
    match is_served {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    }
}

/// Shows what the servers and their rows contain, as text or JSON.
fn show_servers(flags: &QueryFlags) -> Result<ExitCode, ExitCode> {
    let servers = ServerAddresses::from_flags(&flags.servers)?;
    let limit = Duration::from_secs(flags.timeout);
    let queries = async {
        let replies = query::query_all(&servers, limit).await;
        let tables = interconnection::fetch::fetch_both(&servers, &replies, limit).await;
        let servers = servers.clone();
        let view = match flags.format {
            OutputFormat::Text => None,
            OutputFormat::Json => ViewQuery { servers, limit }.view(None).await.ok(),
        };
        (replies, tables, view)
    };
    let (replies, [northbound, southbound], view) = program::block_on(queries)
        .map_err(|error| program::fail(&error.to_string(), ExitCode::FAILURE))?;
    let interconnection = Interconnection::of(&northbound, &southbound);
    let databases = IcDatabase::BOTH.into_iter().zip(&replies);
    let summaries: Vec<Summary> = databases
        .clone()
        .map(|(database, replies)| Summary::of(database.database(), replies))
        .collect();
    match flags.format {
        OutputFormat::Text => print_screen(&screen::screen(&summaries, &interconnection)),
        OutputFormat::Json => {
            let statuses = databases.zip(&summaries);
            let statuses = statuses.map(|((database, replies), summary)| {
                JsonElement::Database(DatabaseStatus {
                    database: database.database(),
                    served: summary.served,
                    replies,
                })
            });
            let interconnection = &interconnection;
            let view = view.as_ref().map(|reply| &reply.view);
            let others = [JsonElement::Interconnection {
                interconnection,
                view,
            }];
            print_json(&statuses.chain(others).collect::<Vec<_>>())
        }
    };
    for server in servers.of(IcDatabase::Southbound) {
        let _ = std::io::stderr().write_all(describe_failed_start(server).as_bytes());
    }
    Ok(exit_status(summaries.iter().all(|summary| summary.served)))
}
