//! Keeps a publisher connected to one of the servers, which sends the rows and takes the results.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use ic_client::view_query::{NoReply, ServerFailure, ViewQuery};
use ic_client::{PortMonitor, TimedOut, within};
use ic_ping::replanning::MtuQueries;
use ic_protocol::methods::{PORT_MTUS, PUBLISH};
use ic_schemas::IcDatabase;
use ic_tunnels::port_mtus::PortMtus;
use ic_tunnels::publication::{INTERVAL, Receipt};
use ovsdb_net::address::Address;
use ovsdb_net::client::{CallError, Client, keys};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::{Results, Rows, StateLog};
use crate::commands::ping::LOCKED_OUT;

/// Pause after all servers have failed.
const PAUSE: Duration = Duration::from_secs(2);
/// Time for which a server may lack its quorum, or refuse the results, before the next one is tried. An election takes
/// less. Each new connection downloads the rows, so the time doubles while no server is of use.
const PATIENCE: Duration = Duration::from_secs(8);
const MAX_PATIENCE: Duration = Duration::from_secs(256);
/// Time for which a server must keep closing connections before the log suggests why, if it has never replied and if it
/// has. One that restarts closes them too, and so does a proxy before it.
const REFUSAL_TIME: Duration = Duration::from_secs(3);
const RESTART_TIME: Duration = Duration::from_secs(30);
/// The first download may take this many times as long as a reply.
const DOWNLOAD_FACTOR: u32 = 6;

/// What is known of one server.
#[derive(Debug, Default)]
struct ServerState {
    log: StateLog,
    has_replied: bool,
    /// Since when it has closed each connection. `None` if it has done anything else last.
    closing_since: Option<Instant>,
}

impl ServerState {
    fn replied(&mut self) {
        self.has_replied = true;
        self.closing_since = None;
    }

    /// Returns the line for the log about a failure.
    fn failed(&mut self, server: &Address, error: &anyhow::Error, now: Instant) -> String {
        if !is_closed(error) {
            self.closing_since = None;
            return explain(server, error);
        }
        let since = *self.closing_since.get_or_insert(now);
        let patience = if self.has_replied {
            RESTART_TIME
        } else {
            REFUSAL_TIME
        };
        if now - since < patience {
            format!("{server} has closed the connection; trying again")
        } else {
            explain(server, error)
        }
    }
}

struct Sender<'a> {
    query: &'a ViewQuery,
    rows: watch::Sender<Rows>,
    mtus: watch::Sender<PortMtus>,
    results: watch::Receiver<Results>,
    patience: Duration,
}

/// Sends for ever. Any member will do, so a change of leader does not matter.
pub async fn run(
    query: &ViewQuery,
    rows: watch::Sender<Rows>,
    mtus: watch::Sender<PortMtus>,
    results: watch::Receiver<Results>,
) -> Infallible {
    let mut servers: Vec<_> = query
        .servers
        .of(IcDatabase::Southbound)
        .iter()
        .map(|it| (it, ServerState::default()))
        .collect();
    // The gateways spread over the members.
    let first = fastrand::usize(..servers.len().max(1));
    servers.rotate_left(first);
    // The service outlives its certificate.
    if let Some(tls) = servers.iter().find_map(|it| keys::of(it.0)) {
        tokio::spawn(tls.watch());
    }
    let mut sender = Sender {
        query,
        rows,
        mtus,
        results,
        patience: PATIENCE,
    };
    loop {
        for (server, state) in &mut servers {
            if let Err(error) = sender.serve(server, state).await {
                let line = state.failed(server, &error, Instant::now());
                state.log.set(line);
            }
        }
        sleep(PAUSE).await;
    }
}

impl Sender<'_> {
    /// Uses one server until it fails, or until another one should be tried.
    async fn serve(&mut self, server: &Address, state: &mut ServerState) -> anyhow::Result<()> {
        let limit = self.query.limit;
        let mut client = within(limit, Client::connect(server)).await??;
        within(limit, client.call(PUBLISH, "[]")).await??;
        state.replied();
        let log = &mut state.log;
        let mut monitor =
            within(limit * DOWNLOAD_FACTOR, PortMonitor::start(&mut client)).await??;
        let (mut has_new_rows, mut was_useful) = (true, Instant::now());
        let has_others = self.query.servers.of(IcDatabase::Southbound).len() > 1;
        let (connected, mut mtu_queries) = (Instant::now(), MtuQueries::default());
        loop {
            let params =
                serde_json::to_string(self.results.borrow_and_update().publication.as_slice())?;
            let has_results = self.results.borrow().publication.is_some();
            let narrow = self.results.borrow().narrow;
            if mtu_queries.is_due(connected.elapsed(), narrow) {
                within(limit, self.fetch_mtus(&mut client)).await??;
            }
            let reply = within(limit, client.call(PUBLISH, &params)).await?;
            let is_served = match reply {
                Ok(reply) => {
                    let is_served = serde_json::from_slice::<Receipt>(&reply)?.served;
                    if has_results {
                        log.set(format!(
                            "publishing to {server}{}",
                            if is_served {
                                ""
                            } else {
                                ", which has no quorum"
                            }
                        ));
                    }
                    is_served
                }
                // The rows of a server and of its gateway differ for a moment after each change.
                Err(error @ CallError::Rejected(_)) => {
                    log.set(explain(server, &error.into()));
                    false
                }
                Err(error) => return Err(error.into()),
            };
            if monitor.update(&mut client)? | std::mem::take(&mut has_new_rows) {
                let rows = Some(Arc::from(monitor.rows()));
                self.rows
                    .send_if_modified(|former| std::mem::replace(former, rows) != *former);
            }
            if is_served {
                (was_useful, self.patience) = (Instant::now(), PATIENCE);
            } else if has_others && was_useful.elapsed() >= self.patience {
                self.patience = (2 * self.patience).min(MAX_PATIENCE);
                return Ok(());
            }
            let _ = timeout(INTERVAL, self.results.changed()).await;
        }
    }

    async fn fetch_mtus(&self, client: &mut Client) -> anyhow::Result<()> {
        match client.call(PORT_MTUS, "[]").await {
            Ok(reply) => drop(self.mtus.send_replace(serde_json::from_slice(&reply)?)),
            // Such a server may still take the results.
            Err(CallError::UnknownMethod | CallError::Rejected(_)) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}

/// Returns the line for the log about a server's failure.
fn explain(server: &Address, error: &anyhow::Error) -> String {
    let why = match (error.downcast_ref(), error.downcast_ref::<std::io::Error>()) {
        (Some(CallError::UnknownMethod), _) => {
            return format!(
                "{server} cannot take results: it must run ovn-ic-db 0.11.0 or later. Waiting for its upgrade."
            );
        }
        (Some(CallError::Rejected(why)), _) => {
            return format!("{server} refuses the results: {why}");
        }
        _ if is_closed(error) => CallError::Closed.to_string(),
        (_, Some(error)) => ovsdb_util::text::os_error_text(error),
        _ => match error.downcast_ref::<TimedOut>() {
            Some(late) => late.reason(),
            None => error.to_string(),
        },
    };
    let server = server.clone();
    NoReply::Servers(vec![ServerFailure { server, why }]).with_guard_advice(LOCKED_OUT)
}

/// Returns whether the server has closed the connection, which shows as any of several errors.
fn is_closed(error: &anyhow::Error) -> bool {
    match (error.downcast_ref(), error.downcast_ref::<std::io::Error>()) {
        (Some(CallError::Closed), _) => true,
        (Some(CallError::Io(error)), _) | (_, Some(error)) => is_reset(error),
        _ => false,
    }
}

fn is_reset(error: &std::io::Error) -> bool {
    use std::io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof)
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind::{ConnectionRefused, ConnectionReset};

    use super::*;

    #[test]
    fn keys_are_advised_only_if_a_server_keeps_closing_connections() {
        let server: Address = "tcp:192.0.2.1:6646".parse().expect("an address");
        let start = Instant::now();
        let advises = |state: &mut ServerState, second, kind| {
            let now = start + Duration::from_secs(second);
            let line = state.failed(&server, &std::io::Error::from(kind).into(), now);
            line.contains("pass -p, -c and -C")
        };
        let mut state = ServerState::default();
        assert!(!advises(&mut state, 0, ConnectionReset));
        assert!(advises(&mut state, 4, ConnectionReset));

        state.replied();
        assert!(!advises(&mut state, 100, ConnectionReset));
        assert!(!advises(&mut state, 120, ConnectionRefused));
        assert!(!advises(&mut state, 140, ConnectionReset));
        assert!(!advises(&mut state, 160, ConnectionReset));
        assert!(advises(&mut state, 170, ConnectionReset));
    }
}
