//! The remotes of a running service. [`RemoteManager`] listens and connects as configured (ovsdb-server(1),
//! `--remote`).

mod active_remote;
mod column;
mod host_names;
pub mod plan;
mod row_hosts;
mod row_sockets;
mod rows;
mod served_port;
mod status;

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ovsdb_net::address::Host;
use ovsdb_net::probe;
use ovsdb_net::renewable_listener::RenewableListener;
use ovsdb_net::tls::SharedTls;
use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tracing::Instrument as _;

use host_names::HostNames;

use crate::admission::{Admission, Plaintext};
use crate::dial;
use crate::listener::Listener;
use crate::remote::{self, NetworkTarget, Remote};
use crate::remote_context::{RemoteContext, SessionOptions};
use crate::service::Service;

pub use column::{ColumnPath, Lookup};
pub use host_names::address_of_name;
pub use row_hosts::RowHosts;
pub use row_sockets::RowSockets;
pub use rows::{StatusLookup, differences};
pub use served_port::{RowAdmission, ServedPort};
pub use status::RemoteStatus;

/// The configured remotes by name, with their options.
pub type DesiredRemotes = BTreeMap<String, SessionOptions>;

/// The connections that `ptcp:` remotes accept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TcpAdmission {
    /// Only connections without TLS, as `ovsdb-server`.
    Plain,
    /// Connections with TLS, and those without as specified.
    Both(Plaintext),
}

/// Default options of TCP and TLS remotes. Clients of other remotes are not probed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DefaultOptions {
    /// Inactivity time after which a client is probed. `None` turns probing off.
    pub probe_interval: Option<Duration>,
    /// Whether failed hosts of clients are detected before a probe times out.
    pub watch_hosts: bool,
}

impl DefaultOptions {
    pub const OVSDB_SERVER: DefaultOptions = DefaultOptions {
        probe_interval: Some(probe::DEFAULT_INTERVAL),
        watch_hosts: false,
    };

    /// Returns the default options of a remote.
    pub fn of(self, name: &str) -> SessionOptions {
        if remote::is_network(name) {
            SessionOptions {
                probe_interval: self.probe_interval,
                watch_hosts: self.watch_hosts,
                ..SessionOptions::default()
            }
        } else {
            SessionOptions::default()
        }
    }
}

/// Opens and closes the remotes of one service.
pub struct RemoteManager {
    service: Arc<Service>,
    /// Base directory of relative paths.
    directory: PathBuf,
    keys: SharedTls,
    tcp: TcpAdmission,
    served: Option<Arc<ServedPort>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    open: BTreeMap<String, Open>,
    /// Remotes that could not be opened, with the last logged error.
    failed: BTreeMap<String, io::Error>,
    names: HostNames,
    /// Whether the sessions of network remotes are paused, as the rows that have opened those may be out of date.
    is_paused: bool,
    /// Whether clients are accepted.
    accepting: bool,
    /// Whether the server is shutting down. A reconciliation on a blocking thread can still arrive then.
    is_closed: bool,
}

/// An open remote.
struct Open {
    remote: Arc<RemoteContext>,
    kind: OpenKind,
    task: Option<JoinHandle<()>>,
}

enum OpenKind {
    Passive(Arc<Listener>),
    Active(Arc<Mutex<active_remote::RemoteState>>),
}

impl Drop for Open {
    fn drop(&mut self) {
        if let Some(task) = &self.task {
            task.abort();
        }
        // The remote that replaces this one may need its port.
        if let OpenKind::Passive(listener) = &self.kind {
            listener.release_port();
        }
    }
}

impl RemoteManager {
    /// Creates a manager without remotes. Relative Unix socket paths are resolved against `directory`. `served` is the
    /// port on which the service listens regardless of the configured remotes.
    pub fn new(
        service: Arc<Service>,
        directory: PathBuf,
        keys: SharedTls,
        tcp: TcpAdmission,
        served: Option<Arc<ServedPort>>,
    ) -> RemoteManager {
        RemoteManager {
            service,
            directory,
            keys,
            tcp,
            served,
            state: Mutex::default(),
        }
    }

    pub fn keys(&self) -> &SharedTls {
        &self.keys
    }

    /// Returns the port on which the service listens regardless of the configured remotes, if any.
    pub fn served_port(&self) -> Option<&Arc<ServedPort>> {
        self.served.as_ref()
    }

    /// Returns whether the served port would serve a client without TLS that connects to an address of this host. If
    /// the rows open that port, any of their sockets counts.
    pub fn serves_plaintext_at(&self, address: std::net::IpAddr) -> bool {
        if self.is_left_to_rows() {
            return self.state.lock().serves_plaintext_at(address);
        }
        let port = self.served.as_ref();
        port.is_some_and(|it| it.serves_plaintext_at(address))
    }

    /// Opens and closes remotes to match `desired`. Must be called inside a tokio runtime. A remote that cannot
    /// be opened is logged once, and tried again on the next call.
    ///
    /// Returns the host names whose first lookup has just begun. Their failures are left to the next call to log.
    pub fn set(&self, desired: &DesiredRemotes) -> Vec<Host> {
        let _span = self.service.span.enter();
        let mut state = self.state.lock();
        if state.is_closed {
            return Vec::new();
        }
        let new_names = state.names.update(desired);
        let has_new_name = |name: &str| {
            let host = NetworkTarget::parse(name).and_then(|it| it.host);
            host.is_some_and(|it| new_names.contains(&it))
        };
        let mut others = desired.clone();
        if let Some(served) = &self.served {
            served.set(desired, &state.names, &self.service);
            let plan = served.plan();
            others.retain(|name, _| !plan.rows.get(name).is_some_and(|row| plan.stands_for(row)));
        }
        let desired = &others;
        let closed: Vec<(String, Open)> = state
            .open
            .extract_if(.., |name, open| {
                let options = desired.get(name);
                options.is_none_or(|options| open.remote.options().requires_new_session(options))
            })
            .collect();
        for (name, open) in closed {
            if !desired.contains_key(&name) {
                tracing::info!("{name}: remote deconfigured");
            }
            if self.served.is_some() {
                // A client that is being accepted at this moment would miss the disconnection.
                open.set_paused(true, &self.service);
            }
            let remote = Arc::clone(&open.remote);
            drop(open);
            self.service.disconnect(&remote);
        }
        state.failed.retain(|name, _| desired.contains_key(name));
        for (name, options) in desired {
            match state.open.get(name) {
                Some(open) if *open.remote.options() == *options => {}
                Some(open) => {
                    open.remote.set_options(options.clone());
                    self.service.options_changed(&open.remote);
                }
                None => match self.open(name, options, &state) {
                    Ok(open) => {
                        state.failed.remove(name);
                        state.open.insert(name.clone(), open);
                    }
                    Err(_) if has_new_name(name) => {}
                    Err(error) => {
                        let logged = state.failed.get(name).map(io::Error::to_string);
                        if logged != Some(error.to_string()) {
                            tracing::error!("{name}: listen failed: {error}");
                            state.failed.insert(name.clone(), error);
                        }
                    }
                },
            }
        }
        if let Some(port) = self.served.as_ref().filter(|it| it.is_opened_by_rows()) {
            port.set_row_error(state.row_sockets().failure());
        }
        new_names
    }

    /// Returns whether some remotes could not be opened by the last call of [`set`](Self::set).
    pub fn has_failed(&self) -> bool {
        let state = self.state.lock();
        !state.failed.is_empty() || state.names.is_waiting()
    }

    /// Starts accepting clients and connecting to active remotes. Until then, clients wait in the listen
    /// backlog.
    pub fn accept(&self) {
        let mut state = self.state.lock();
        state.accepting = true;
        for open in state.open.values_mut() {
            self.start_task(open);
        }
    }

    /// Closes all remotes permanently. Their sessions continue until the service is closed.
    pub fn close(&self) {
        let mut state = self.state.lock();
        state.open.clear();
        state.is_closed = true;
    }

    /// Returns the names of the open remotes: `ptcp:6641:0.0.0.0`.
    pub fn listening(&self) -> Vec<String> {
        let state = self.state.lock();
        let names = state.open.values().map(|open| match &open.kind {
            OpenKind::Passive(listener) => listener.remotes(),
            OpenKind::Active(_) => vec![open.remote.name().to_owned()],
        });
        names.flatten().collect()
    }

    /// Returns the Unix sockets of the open remotes.
    pub fn unix_sockets(&self) -> Vec<Weak<RenewableListener>> {
        let state = self.state.lock();
        let sockets = state.open.values().filter_map(|open| match &open.kind {
            OpenKind::Passive(listener) => listener.unix_socket(),
            OpenKind::Active(_) => None,
        });
        sockets.collect()
    }

    /// Returns the status of a remote. One that is not open counts as not connected.
    pub fn status(&self, name: &str) -> RemoteStatus {
        let served = self.served.as_ref();
        if let Some(status) = served.and_then(|served| served.status(name, &self.service)) {
            return status;
        }
        let state = self.state.lock();
        let Some(open) = state.open.get(name) else {
            return RemoteStatus::without_session();
        };
        match &open.kind {
            OpenKind::Passive(listener) => {
                let connections = self.service.session_count_of(&open.remote);
                RemoteStatus::listening(connections, listener.port())
            }
            OpenKind::Active(remote_state) => remote_state.lock().status(&self.service),
        }
    }

    fn open(&self, name: &str, options: &SessionOptions, state: &State) -> io::Result<Open> {
        let resolved = state.names.resolve(name)?;
        let kind = match resolved.parse::<Remote>() {
            Ok(remote) => OpenKind::Passive(Arc::new(self.listen(&remote, options)?)),
            Err(why) => match dial::address(name) {
                Ok(_) => OpenKind::Active(active_remote::RemoteState::new()),
                Err(_) => return Err(io::Error::new(io::ErrorKind::InvalidInput, why)),
            },
        };
        let mut open = Open {
            remote: RemoteContext::new(name, options.clone()),
            kind,
            task: None,
        };
        open.set_paused(state.is_paused, &self.service);
        if state.accepting {
            self.start_task(&mut open);
        }
        Ok(open)
    }

    fn listen(&self, remote: &Remote, options: &SessionOptions) -> io::Result<Listener> {
        let mut listener = match remote {
            Remote::Unix(path) => Listener::open(&Remote::Unix(self.directory.join(path)))?,
            other => Listener::open(other)?,
        };
        listener.set_dscp(options.dscp);
        let served = self.served.as_ref();
        let is_tls_optional = served.is_some_and(|port| port.plan().is_tls_optional_at_rows());
        let plaintext = match (remote, self.tcp) {
            (Remote::Tls(_), _) if is_tls_optional => Some(Plaintext::Allow),
            (Remote::Tls(_), _) => Some(Plaintext::Refuse),
            (Remote::Tcp(_), TcpAdmission::Both(plaintext)) => Some(plaintext),
            _ => None,
        };
        if let Some(plaintext) = plaintext {
            let admission = Admission::new(self.keys.clone(), plaintext);
            listener.set_admission(Arc::new(admission));
        }
        Ok(listener)
    }

    fn start_task(&self, open: &mut Open) {
        if open.task.is_some() {
            return;
        }
        let service = Arc::clone(&self.service);
        let remote = Arc::clone(&open.remote);
        let span = self.service.span.clone();
        let task = match &open.kind {
            OpenKind::Passive(listener) => {
                let accepting = service.accept(Arc::clone(listener), remote);
                tokio::spawn(accepting.instrument(span))
            }
            OpenKind::Active(remote_state) => {
                let Ok(address) = dial::address(remote.name()) else {
                    return;
                };
                let target = active_remote::ActiveRemote {
                    address,
                    directory: self.directory.clone(),
                    keys: self.keys.clone(),
                };
                let remote_state = Arc::clone(remote_state);
                let connecting =
                    active_remote::maintain_session(service, remote, target, remote_state);
                tokio::spawn(connecting.instrument(span))
            }
        };
        open.task = Some(task);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn late_reconciliation_does_not_reopen_remotes() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let service = Service::new().expect("service");
        let (keys, tcp) = (SharedTls::default(), TcpAdmission::Plain);
        let remotes = RemoteManager::new(service, dir.path().to_owned(), keys, tcp, None);
        let desired = [("punix:socket".to_owned(), SessionOptions::default())].into();
        remotes.set(&desired);
        assert!(dir.path().join("socket").exists());
        remotes.close();
        remotes.set(&desired);
        assert!(!dir.path().join("socket").exists() && !remotes.has_failed());
    }
}
