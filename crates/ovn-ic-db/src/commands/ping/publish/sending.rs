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
/// Connections in a row that a server must close before the log suggests why, if no server has ever replied and if one
/// has. A server that restarts closes them too, and so does a proxy before it. With the pauses, these are at least 4
/// and 30 s.
const REFUSAL_CLOSINGS: u32 = 3;
const RESTART_CLOSINGS: u32 = 16;
/// The first download may take this many times as long as a reply.
const DOWNLOAD_FACTOR: u32 = 6;

/// What is known of one server.
#[derive(Debug, Default)]
struct ServerState {
    log: StateLog,
    /// How many connections it has closed since it last did anything else.
    closings: u32,
}

impl ServerState {
    /// Returns the line for the log about a failure.
    fn failed(&mut self, server: &Address, error: &anyhow::Error, has_any_replied: bool) -> String {
        let earlier = std::mem::take(&mut self.closings);
        if let Some(line) = explain_reply(server, error) {
            return line;
        }
        let failure = ServerFailure {
            server: server.clone(),
            why: reason(error),
        };
        if failure.has_closed() {
            self.closings = earlier.saturating_add(1);
            let needed = if has_any_replied {
                RESTART_CLOSINGS
            } else {
                REFUSAL_CLOSINGS
            };
            if self.closings < needed {
                return format!("{server} has closed the connection; trying again");
            }
        }
        NoReply::Servers(vec![failure]).with_guard_advice(LOCKED_OUT)
    }
}

struct Sender<'a> {
    query: &'a ViewQuery,
    rows: watch::Sender<Rows>,
    mtus: watch::Sender<PortMtus>,
    results: watch::Receiver<Results>,
    patience: Duration,
    /// The members share their rules, so a reply from any of them shows that the settings have been right.
    has_any_replied: bool,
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
        has_any_replied: false,
    };
    loop {
        for (server, state) in &mut servers {
            if let Err(error) = sender.serve(server, state).await {
                let line = state.failed(server, &error, sender.has_any_replied);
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
        (self.has_any_replied, state.closings) = (true, 0);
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
                Err(CallError::Rejected(why)) => {
                    log.set(refusal(server, &why));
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

/// Returns the line for the log if the failure is a reply of the server.
fn explain_reply(server: &Address, error: &anyhow::Error) -> Option<String> {
    match error.downcast_ref()? {
        CallError::UnknownMethod => Some(format!(
            "{server} cannot take results: it must run ovn-ic-db 0.11.0 or later. Waiting for its upgrade."
        )),
        CallError::Rejected(why) => Some(refusal(server, why)),
        _ => None,
    }
}

fn refusal(server: &Address, why: &str) -> String {
    format!("{server} refuses the results: {why}")
}

/// Returns why a server has not replied.
fn reason(error: &anyhow::Error) -> String {
    if is_closed(error) {
        CallError::Closed.to_string()
    } else if let Some(error) = error.downcast_ref::<std::io::Error>() {
        ovsdb_util::text::os_error_text(error)
    } else if let Some(late) = error.downcast_ref::<TimedOut>() {
        late.reason()
    } else {
        error.to_string()
    }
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
    use std::io::Error;
    use std::io::ErrorKind::{BrokenPipe, ConnectionRefused, ConnectionReset, UnexpectedEof};

    use ovsdb_net::tls::HandshakeError;

    use super::*;

    fn server() -> Address {
        "ssl:192.0.2.1:6646".parse().expect("an address")
    }

    /// Returns the ways in which a server that dies ends a connection, each with the advice that it gets if it lasts.
    fn closings() -> Vec<(anyhow::Error, &'static str)> {
        let mut all = vec![
            (CallError::Closed.into(), LOCKED_OUT),
            (anyhow::anyhow!("{}", CallError::Closed), LOCKED_OUT),
            (HandshakeError::Closed.into_io().into(), "has no TLS"),
        ];
        for kind in [BrokenPipe, ConnectionReset, UnexpectedEof] {
            all.push((Error::from(kind).into(), LOCKED_OUT));
            all.push((CallError::Io(kind.into()).into(), LOCKED_OUT));
        }
        all
    }

    #[test]
    fn advice_comes_only_if_a_server_keeps_closing_connections() {
        for (error, advice) in closings() {
            for (has_any_replied, needed) in [(false, 3), (true, 16)] {
                let mut state = ServerState::default();
                for _ in 1..needed {
                    assert_eq!(
                        state.failed(&server(), &error, has_any_replied),
                        "ssl:192.0.2.1:6646 has closed the connection; trying again"
                    );
                }
                let line = state.failed(&server(), &error, has_any_replied);
                assert!(line.contains(advice), "{line}");
            }
        }
    }

    #[test]
    fn restarts_do_not_add_up_to_advice() {
        let (mut state, refused) = (
            ServerState::default(),
            Error::from(ConnectionRefused).into(),
        );
        for (closed, _) in closings() {
            for error in [&closed, &closed, &refused] {
                let line = state.failed(&server(), error, false);
                assert!(!line.contains("If the"), "{line}");
            }
        }
    }

    #[test]
    fn reply_that_is_not_tls_gets_its_advice_at_once() {
        let error = HandshakeError::NotTls.into_io().into();
        let line = ServerState::default().failed(&server(), &error, true);
        assert!(line.contains("has no TLS"), "{line}");
    }
}
