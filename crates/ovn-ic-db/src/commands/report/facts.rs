//! Collects the data for a report. Each part has a timeout, and a part that cannot be collected holds the reason
//! instead.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use futures_util::future::join_all;
use ic_client::server_status::{Summary, query};
use ic_client::view_query::ViewQuery;
use ic_client::{ServerAddresses, TimedOut, call_once, exit, within};
use ic_files::repair::describe_failed_start;
use ic_protocol::methods::SETTINGS;
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::startup::{Setting, StartupSettings};
use ic_settings::{Environment, RunFlags};
use ic_view::view::{Event, View};
use ovsdb_daemon::program;
use ovsdb_daemon::settings::Sources;
use ovsdb_net::address::Address;
use ovsdb_net::client::CallError;

use super::logs::LogEnd;
use crate::command_line::ReportFlags;
use crate::commands::events::EventFeed;

/// A part of the report, or why it is missing.
pub type Part<T> = Result<T, String>;

/// What a report shows.
pub struct Facts {
    /// The servers that the flags select, with their settings.
    pub settings: Vec<(Address, Part<StartupSettings>)>,
    /// The settings in this command's environment and settings file.
    pub own_settings: Vec<Setting>,
    pub view: Part<View>,
    pub events: Part<Vec<Event>>,
    /// Northbound, then southbound.
    pub summaries: [Summary; 2],
    /// Lines about damaged files that keep this machine's server from starting. Empty if there are none.
    pub failed_start: String,
    pub logs: Part<Vec<(PathBuf, Part<LogEnd>)>>,
}

impl Facts {
    /// Collects the facts. If the flags are invalid, prints the error and returns the exit status.
    pub fn collect(flags: &ReportFlags) -> Result<Facts, ExitCode> {
        let environment = Environment::of_process();
        let selected = ServerAddresses::resolve(&flags.servers, &environment);
        let selected = selected.map_err(exit::invalid)?;
        let sources = Sources {
            environment: &environment,
        };
        let named = sources.path("--log-dir", &flags.log_dir, &[]);
        let named = named.map_err(exit::invalid)?;
        let of_variable = sources.path_variable(&["OVN_IC_DB_LOG_DIR", "OVN_LOGDIR"]);
        let usual = Directories::look_for_logs(of_variable.ok().flatten(), &environment);
        let query = ViewQuery {
            // An invalid variable or an expired certificate may be what the report is about.
            servers: ServerAddresses::of_cluster(&flags.servers).unwrap_or(selected.clone()),
            limit: Duration::from_secs(flags.timeout),
        };
        let own_settings = Setting::all(&RunFlags::default(), &environment);
        let limit = query.limit;
        let facts = async {
            let servers = selected.of(IcDatabase::Southbound).iter();
            let settings = servers.map(async |it| (it.clone(), query_settings(it, limit).await));
            let (settings, (view, events), replies) = tokio::join!(
                join_all(settings),
                view_and_events(&query),
                query::query_all(&query.servers, limit)
            );
            let mut local = settings.iter();
            let local = local.find(|(server, _)| matches!(server, Address::Unix(_)));
            let directory = named.or(local.map(|(_, reply)| match reply {
                Ok(reply) => PathBuf::from(&reply.log_directory),
                Err(_) => usual,
            }));
            let failed_start = match local.map(|(server, _)| server.clone()) {
                Some(server) => blocking(limit, move || describe_failed_start(&server)).await,
                None => Ok(String::new()),
            };
            Facts {
                logs: logs(directory, limit).await,
                failed_start: failed_start.unwrap_or_default(),
                summaries: Summary::of_both(&replies),
                settings,
                own_settings,
                view,
                events,
            }
        };
        program::block_on(facts).map_err(exit::failure)
    }
}

/// Asks a server what it has started with.
pub async fn query_settings(server: &Address, limit: Duration) -> Part<StartupSettings> {
    let call = call_once(server, SETTINGS, &[]);
    match within(limit, call).await.map_err(TimedOut::reason)? {
        Ok(reply) => serde_json::from_slice(&reply).map_err(|error| error.to_string()),
        Err(CallError::UnknownMethod) => {
            Err("the server is an older ovn-ic-db or another program".to_owned())
        }
        Err(error) => Err(error.to_string()),
    }
}

async fn view_and_events(query: &ViewQuery) -> (Part<View>, Part<Vec<Event>>) {
    match query.view(None).await {
        Ok(reply) => {
            let events = EventFeed::new(query.clone(), None, None).next().await;
            (Ok(reply.view), events.map_err(|error| error.to_string()))
        }
        Err(error) => (
            Err(error.to_string()),
            Err(format!("{error} The logs have the events, too.")),
        ),
    }
}

async fn logs(directory: Option<PathBuf>, limit: Duration) -> Part<Vec<(PathBuf, Part<LogEnd>)>> {
    let directory = directory.ok_or(
        "Servers do not send their logs. Run the command on the server's host without --host, or add --log-dir.",
    )?;
    let read = async |database| {
        let path = directory.join(Directories::log_name(database));
        let file = path.clone();
        let end = blocking(limit, move || LogEnd::read(&file)).await;
        (path, end.flatten())
    };
    Ok(join_all(IcDatabase::BOTH.map(read)).await)
}

/// Runs work on files with a time limit, as their disk may be why the server hangs.
async fn blocking<T: Send + 'static>(
    limit: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Part<T> {
    let done = within(limit, tokio::task::spawn_blocking(work)).await;
    let done = done.map_err(TimedOut::reason)?;
    done.map_err(|error| error.to_string())
}
