//! Queries servers for the view of the interconnection, and selects the best reply.

mod choice;
mod connection;
mod failure;
mod reports;
pub mod rows;
mod selection;
mod trace;

use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use ic_observer::reports::backups::RestoredPort;
use ic_protocol::methods::{
    ExcerptKind, MAX_TEXT, PORT_MTUS, RECORD, RESTORED_PORTS, VIEW_STOPPED_PREFIX, ViewPart,
};
use ic_schemas::IcDatabase;
use ic_settings::Environment;
use ic_view::view::{View, is_starting};
use ovsdb_daemon::program;
use ovsdb_net::address::Address;
use ovsdb_net::client::{CallError, Client};
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::flags::{OutputFormat, QueryFlags};
use crate::target::name_other_node;
use crate::{LeaderRequirement, ServerAddresses, ServerConnection, exit, within};

pub use connection::ViewConnection;
pub use failure::{NoReply, ServerFailure};

/// Time to wait until a server has added an event. Servers without a reply are ignored, as the change is already made.
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum time to wait for further views after the first one, once this machine's server has replied. A node that is
/// down does not delay the others.
const OTHERS_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum time that is added to that for the whole view of a server of 0.12.0. Commands that poll give a query 3 s.
const FALLBACK_TIMEOUT: Duration = Duration::from_millis(1500);
/// Maximum time to wait until the view contains a change. A server makes a new view about once a second.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(3);
/// Time that a view needs to show a new leader.
const VIEW_DELAY: Duration = Duration::from_millis(400);
/// Pause between two queries for a change.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The servers that a command queries, and the time that each has for a reply.
#[derive(Debug, Clone)]
pub struct ViewQuery {
    /// The servers.
    pub servers: ServerAddresses,
    /// The timeout of a reply.
    pub limit: Duration,
}

/// The best view, and the server that it is from.
#[derive(Debug, Clone)]
pub struct ViewReply {
    /// The view.
    pub view: View,
    /// The address of the server's southbound database. `None` for a view that was made from rows.
    pub server: Option<Address>,
    /// The state of this machine's node, if it does not serve and the view is that of another node.
    pub local_state: Option<String>,
}

impl ViewReply {
    /// Returns the lines that `status` and `doctor` show before the view. They are empty if there is nothing to add.
    pub fn preface(&self) -> String {
        self.local_state.as_ref().map_or_else(String::new, |state| {
            let text = format!("{state} The following is the view of {}.", self.view.server);
            ic_terminal::paragraph(&ovsdb_util::text::line(&text))
        })
    }
}

impl ViewQuery {
    /// Returns the query that the flags select. JSON is for programs, which get the view of a single server unless they
    /// name others. If the flags are invalid, prints the error and returns the exit status.
    pub fn from_flags(flags: &QueryFlags) -> Result<ViewQuery, ExitCode> {
        let servers = match flags.format {
            OutputFormat::Text => ServerAddresses::of_cluster(&flags.servers)?,
            OutputFormat::Json => ServerAddresses::from_flags(&flags.servers)?,
        };
        Ok(ViewQuery {
            servers,
            limit: flags.read_limit(),
        })
    }

    /// Returns the query of a command that changes something: the output's format does not select where it writes.
    /// Errors are handled as in `from_flags`.
    pub fn for_change(flags: &QueryFlags) -> Result<ViewQuery, ExitCode> {
        let mut servers = ServerAddresses::of_cluster(&flags.servers)?;
        let limit = flags.change_limit();
        exit::block_on(servers.keep_target(limit))?;
        Ok(ViewQuery { servers, limit })
    }

    /// Returns a query that shows the data which a change would go to, and not what else the node's settings name.
    #[must_use]
    pub fn at_target(mut self) -> ViewQuery {
        // Where a change would be refused, any view is better than none, as its server is named.
        let _ = program::block_on(self.servers.keep_target(self.limit));
        self
    }

    /// Says on the standard error whose view this is, if this node cannot give it. For commands without a preface.
    pub fn name_server(&self, reply: &ViewReply) {
        if let (Some(server), Some(_)) = (&reply.server, &reply.local_state) {
            name_other_node(self.servers.of(IcDatabase::Southbound), server);
        }
    }

    /// Queries all servers, and returns the best view. It contains all subnets of `zone`, and the first ones of other
    /// zones.
    ///
    /// # Errors
    /// If no server replies.
    pub async fn view(&self, zone: Option<&str>) -> Result<ViewReply, NoReply> {
        let Some((mut reply, mut connection)) = self.choose(&ViewPart::default()).await? else {
            return self.view_from_rows(zone).await;
        };
        // Only the chosen server is asked for a zone, and only if its view may lack some of the subnets or paths.
        let is_shortened = reply.view.zones.iter().any(|other| {
            zone == Some(other.name.as_str())
                && (other.subnets.len() < other.subnet_count || reply.view.tunnels.is_some())
        });
        let part = ViewPart {
            zone: zone.map(str::to_owned),
            ..ViewPart::default()
        };
        if is_shortened && let Ok(Ok(view)) = within(self.limit, connection.view(&part)).await {
            reply.view = view;
        }
        Ok(reply)
    }

    /// Returns an excerpt of the best view, or the whole view if its server makes no excerpts.
    ///
    /// # Errors
    /// If no server replies.
    pub async fn excerpt(&self, kind: ExcerptKind) -> Result<ViewReply, NoReply> {
        let part = ViewPart::from(kind);
        // The excerpt of `doctor` grows with the findings, so it is worth a round trip to fetch it only once.
        if kind == ExcerptKind::Doctor && self.servers.of(IcDatabase::Southbound).len() > 1 {
            let Some((reply, mut connection)) = self.choose(&ExcerptKind::Choice.into()).await?
            else {
                return self.view_from_rows(None).await;
            };
            if reply.view.excerpt.is_none() {
                return Ok(reply);
            }
            // If the server has failed just now, another one is chosen below.
            if let Ok(Ok(view)) = within(self.limit, connection.view(&part)).await {
                return Ok(ViewReply { view, ..reply });
            }
        }
        match self.choose(&part).await? {
            Some((reply, _)) => Ok(reply),
            None => self.view_from_rows(None).await,
        }
    }

    async fn view_from_rows(&self, zone: Option<&str>) -> Result<ViewReply, NoReply> {
        let view = rows::read_view(&self.servers, zone, self.limit).await;
        Ok(ViewReply {
            view: view.map_err(NoReply::Rows)?,
            server: None,
            local_state: None,
        })
    }

    /// Like [`ViewQuery::choose_among`], for all servers.
    ///
    /// # Errors
    /// If no server replies.
    pub async fn choose(
        &self,
        part: &ViewPart,
    ) -> Result<Option<(ViewReply, ViewConnection)>, NoReply> {
        self.choose_among(self.servers.of(IcDatabase::Southbound), part)
            .await
    }

    /// Asks each of `servers` for a part of its view, as [`ViewConnection::view`] does. Returns the best one, and the
    /// connection to its server. `None` if only servers without a view reply.
    ///
    /// # Errors
    /// If no server replies.
    pub async fn choose_among(
        &self,
        servers: &[Address],
        part: &ViewPart,
    ) -> Result<Option<(ViewReply, ViewConnection)>, NoReply> {
        let started = Instant::now();
        loop {
            let mut reply = self.current_view(servers, part).await;
            if let Err(NoReply::Servers(failures)) = &reply
                && failures
                    .iter()
                    .any(|it| it.why.contains(VIEW_STOPPED_PREFIX))
            {
                // A server whose process was paused makes its next view at once.
                sleep(VIEW_DELAY).await;
                reply = self.current_view(servers, part).await;
            }
            let Some((reply, connection)) = reply? else {
                return Ok(None);
            };
            // The databases are served a moment before the view shows it.
            let patience = if is_starting(&reply.view.databases) {
                self.limit
            } else {
                VIEW_DELAY
            };
            if reply.view.is_served() || started.elapsed() >= patience {
                return Ok(Some((reply, connection)));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the first reply to [`PORT_MTUS`], or `None` if no server gives one.
    pub async fn port_mtus(&self) -> Option<Vec<u8>> {
        let servers = self.servers.of(IcDatabase::Southbound);
        let calls = call_all(servers, PORT_MTUS, &json!([]), self.limit);
        let mut replies = FuturesUnordered::from_iter(calls.into_iter().map(|(_, call)| call));
        while let Some(reply) = replies.next().await {
            if let Ok(Ok(Some(reply))) = reply {
                return Some(reply);
            }
        }
        None
    }

    /// Checks that a northbound server replies. Views come from the southbound addresses alone.
    ///
    /// # Errors
    /// If none replies.
    pub async fn check_northbound(&self) -> Result<(), NoReply> {
        let servers = self.servers.of(IcDatabase::Northbound);
        let params = json!([IcDatabase::Northbound.database()]);
        let calls = call_all(servers, "get_schema", &params, self.limit).into_iter();
        let mut replies: FuturesUnordered<_> = calls
            .map(|(server, call)| async move { (server, call.await) })
            .collect();
        let mut failures = Vec::new();
        while let Some((server, reply)) = replies.next().await {
            match reply.unwrap_or_else(|error| Err(error.to_string())) {
                Ok(_) => return Ok(()),
                Err(why) => {
                    let why = format!("northbound: {why}");
                    failures.push(ServerFailure { server, why });
                }
            }
        }
        Err(NoReply::Servers(failures))
    }

    async fn current_view(
        &self,
        servers: &[Address],
        part: &ViewPart,
    ) -> Result<Option<(ViewReply, ViewConnection)>, NoReply> {
        let silent = |server: &Address| ServerFailure {
            server: server.clone(),
            why: "timed out".to_owned(),
        };
        let mut failures: Vec<_> = servers.iter().map(silent).collect();
        let mut views = Vec::new();
        let mut has_other_servers = false;
        // Whether each server has rejected the request, and has yet to send its whole view.
        let fallbacks = &Vec::from_iter(servers.iter().map(|_| AtomicBool::new(false)));
        let ask = |position: usize| async move {
            let note = |is_due| fallbacks[position].store(is_due, Ordering::Relaxed);
            let view = async {
                let mut connection = ViewConnection::open(&servers[position]).await?;
                let view = connection.view_noting_fallback(part, || note(true)).await?;
                Ok((connection, view))
            };
            let reply = reply_within(self.limit, view).await;
            note(false);
            (position, reply)
        };
        let mut replies: FuturesUnordered<_> = (0..servers.len()).map(ask).collect();
        let local = servers.iter().position(|it| matches!(it, Address::Unix(_)));
        let (mut awaits_local, mut has_local_failed) = (local.is_some(), false);
        // Each call has its own timeout.
        let mut end = Instant::now() + self.limit + OTHERS_TIMEOUT;
        let mut extension = Duration::ZERO;
        let is_fallback_due = || fallbacks.iter().any(|due| due.load(Ordering::Relaxed));
        loop {
            let (position, reply) = match timeout_at(end, replies.next()).await {
                Ok(Some(reply)) => reply,
                // A server of 0.12.0 has answered in time, and may have the best view. Its fallback must not exclude it.
                Err(_) if extension < FALLBACK_TIMEOUT && is_fallback_due() => {
                    extension += POLL_INTERVAL;
                    end = Instant::now() + POLL_INTERVAL;
                    continue;
                }
                Ok(None) | Err(_) => break,
            };
            let is_local = local == Some(position);
            match reply {
                Ok(Some((connection, view))) => views.push((position, connection, view)),
                Ok(None) => has_other_servers = true,
                Err(why) => {
                    failures[position].why = why;
                    has_local_failed |= is_local;
                }
            }
            awaits_local &= !is_local;
            if !awaits_local && !views.is_empty() {
                end = end.min(Instant::now() + OTHERS_TIMEOUT);
            }
        }
        // Of equal views, the one of the first server counts.
        views.sort_by_key(|(position, ..)| *position);
        let own = views.iter().find(|(position, ..)| local == Some(*position));
        let local_state = match own {
            Some((_, _, own)) => choice::local_state(own),
            None => local
                .filter(|_| has_local_failed)
                .map(|it| failures[it].as_local_state()),
        };
        let is_eligible = |(position, _, view): &(usize, ViewConnection, View)| {
            local == Some(*position)
                || (self.servers.prefers_other_nodes && view.is_served())
                || own.is_none_or(|(_, _, own)| choice::can_replace(view, own))
        };
        let eligible: Vec<bool> = views.iter().map(is_eligible).collect();
        let views = views
            .into_iter()
            .zip(eligible)
            .filter(|(_, is_eligible)| *is_eligible);
        let views = views.map(|((_, connection, view), _)| (connection, view));
        if let Some((mut connection, view)) = choice::best(views.collect()) {
            connection.has_waited = true;
            let server = connection.server.clone();
            let reply = ViewReply {
                view,
                local_state: local_state.filter(|_| !matches!(server, Address::Unix(_))),
                server: Some(server),
            };
            return Ok(Some((reply, connection)));
        }
        if has_other_servers {
            return Ok(None);
        }
        Err(NoReply::Servers(failures))
    }

    /// Waits until the view contains a change that was made, so that the next command shows it.
    pub async fn wait(&self, contains_change: impl Fn(&View) -> bool) {
        // The change is made in any case.
        self.poll(contains_change).await;
    }

    /// Returns the whole view as soon as it contains a change, or after a few seconds as it is.
    ///
    /// # Errors
    /// If no server replies.
    pub async fn view_when(
        &self,
        contains_change: impl Fn(&View) -> bool,
    ) -> Result<View, NoReply> {
        match self.poll(contains_change).await {
            Some(view) => Ok(view),
            None => Ok(self.view(None).await?.view),
        }
    }

    /// Returns the first view that contains a change, or `None` if none arrives in time.
    async fn poll(&self, contains_change: impl Fn(&View) -> bool) -> Option<View> {
        let poll = async {
            loop {
                let view = self.view(None).await.ok()?.view;
                if contains_change(&view) {
                    return Some(view);
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(CHANGE_TIMEOUT, poll).await.ok()?
    }

    /// Queries all servers on this thread. If none replies, prints that and returns the exit status.
    pub fn run(&self, zone: Option<&str>) -> Result<ViewReply, ExitCode> {
        let reply = program::block_on(self.view(zone)).map_err(exit::failure)?;
        reply.map_err(|failure| failure.print())
    }

    /// Like [`ViewQuery::run`], for an [excerpt](ViewQuery::excerpt).
    pub fn run_for(&self, kind: ExcerptKind) -> Result<ViewReply, ExitCode> {
        let reply = program::block_on(self.excerpt(kind)).map_err(exit::failure)?;
        reply.map_err(|failure| failure.print())
    }

    /// Connects to one of a database's servers, as [`ServerConnection::find`] does.
    pub async fn connect(
        &self,
        database: IcDatabase,
        requirement: LeaderRequirement,
    ) -> anyhow::Result<ServerConnection> {
        let servers = self.servers.of(database);
        ServerConnection::find(servers, database.database(), requirement, self.limit).await
    }
}

/// Adds an event to those of all servers that have events: a change that an operator has made with a command.
pub async fn record(servers: &ServerAddresses, event: &str) {
    let event = match user_name() {
        Some(user) => format!("{event} (user {user})"),
        None => event.to_owned(),
    };
    let event: String = event.chars().take(MAX_TEXT).collect();
    let servers = servers.of(IcDatabase::Southbound);
    for (_, call) in call_all(servers, RECORD, &json!([event]), RECORD_TIMEOUT) {
        let _ = call.await;
    }
}

/// Tells the servers which ports a restore has brought back, so that they notice if a zone lacks one. Errors are
/// ignored, as the restore is complete, and other programs do not have the method.
pub async fn report_restored_ports(servers: &ServerAddresses, ports: &[RestoredPort]) {
    let servers = servers.of(IcDatabase::Southbound);
    for (_, call) in call_all(servers, RESTORED_PORTS, &json!([ports]), RECORD_TIMEOUT) {
        let _ = call.await;
    }
}

/// Returns the name of the operator, or `None` if the environment has none.
pub fn user_name() -> Option<String> {
    let environment = Environment::of_process();
    let user = environment.get("SUDO_USER");
    let user = user.or_else(|| environment.get("USER"))?;
    Some(user.display().to_string())
}

/// A reply: JSON text, `None` if the server does not have the method, or why there is no reply.
type CallReply = Result<Option<Vec<u8>>, String>;

/// Calls a method of all servers at the same time.
fn call_all(
    servers: &[Address],
    method: &'static str,
    params: &Value,
    limit: Duration,
) -> Vec<(Address, JoinHandle<CallReply>)> {
    let start = |server: &Address| {
        let (to, params) = (server.clone(), params.to_string());
        let call = async move { Client::connect(&to).await?.call(method, &params).await };
        (server.clone(), tokio::spawn(reply_within(limit, call)))
    };
    servers.iter().map(start).collect()
}

/// Returns the result of a call, `None` if the server does not have the method, or why there is no reply.
async fn reply_within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, CallError>>,
) -> Result<Option<T>, String> {
    match within(limit, call).await {
        Ok(Ok(reply)) => Ok(Some(reply)),
        Ok(Err(CallError::UnknownMethod)) => Ok(None),
        Ok(Err(error)) => Err(error.to_string()),
        Err(late) => Err(late.reason()),
    }
}
