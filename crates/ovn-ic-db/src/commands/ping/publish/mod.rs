//! `ping --publish`: a service that watches the tunnels of this gateway, and sends the results to a server.
//!
//! Measuring and sending run side by side, so that a server that hangs delays no echo. While no server answers, the
//! last rows stay in use.

mod measuring;
mod resolver_files;
mod sending;

use std::sync::Arc;

use ic_client::view_query::ViewQuery;
use ic_rows::row::{Row, RowId};
use ic_tunnels::port_mtus::PortMtus;
use ic_tunnels::publication::Publication;
use ovsdb_daemon::program;
use tokio::sync::watch;

use super::{rounds, sockets};

/// The zones, gateways and ports. `None` until a server has sent them.
type Rows = Option<Arc<[(RowId, Row)]>>;

/// What the last round has left for the servers.
#[derive(Debug, Default)]
struct Results {
    /// `None` if there is nothing to say, so that the last results expire.
    publication: Option<Publication>,
    /// The number of paths whose state depends on the MTU at the far gateway.
    narrow: usize,
}

/// Runs until the process is stopped. Returns only why it cannot run at all, or must be started again.
pub async fn run(query: &ViewQuery) -> String {
    // A standby would otherwise learn this only when it is needed.
    if let Err(error) = sockets::check_permission() {
        return rounds::explain(&error);
    }
    let (new_rows, rows) = watch::channel(None);
    let (new_results, results) = watch::channel(Results::default());
    let (new_mtus, mtus) = watch::channel(PortMtus::default());
    tokio::select! {
        never = measuring::run(rows, mtus, new_results, query.limit) => match never {},
        never = sending::run(query, new_rows, new_mtus, results) => match never {},
        path = resolver_files::replaced() => {
            format!("{path} was replaced; exiting, so that systemd starts the publisher with the new file")
        }
    }
}

/// Prints a state when it changes, so that a lasting one has a single line in the log.
#[derive(Debug, Clone, Default)]
struct StateLog(String);

impl StateLog {
    fn set(&mut self, state: String) {
        if state != self.0 {
            program::notice(&state);
            self.0 = state;
        }
    }
}
