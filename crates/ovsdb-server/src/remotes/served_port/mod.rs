//! The client port on which a server listens regardless of the remotes in the database. If a remote there names the
//! same port, no second socket is opened. Instead, the remote's options apply to the clients that match it, and its row
//! shows their number. A port that follows the rows also takes its TLS settings and admission rules from them.
//!
//! Its [plan](PortPlan) decides whom it admits. The port adds what depends on the past: the keys, the pause, and the rule
//! that removed rows open nothing. With [`Listen::Rows`] it has no socket, and only keeps the state of its keys.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_net::stream::{Connection, Stream};
use ovsdb_net::tls::SharedTls;
use parking_lot::{Mutex, MutexGuard};
use tokio::net::TcpStream;

use crate::admission::{Admission, Plaintext};
use crate::listener::Listener;
use crate::per_host_log_limit::PerHostLogLimit;
use crate::remote::NetworkTarget;
use crate::remote_context::{RemoteContext, RemoteLookup, SessionOptions};
use crate::remotes::host_names::HostNames;
use crate::remotes::plan::{Listen, PortPlan, Rows};
use crate::remotes::status::RemoteStatus;
use crate::remotes::{DesiredRemotes, RowHosts};
use crate::service::Service;

/// The server address and protocol of a client's connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ClientEndpoint {
    /// Server address that the client has connected to.
    address: IpAddr,
    tls: bool,
}

impl ClientEndpoint {
    fn of(socket: Option<&TcpStream>, tls: bool) -> ClientEndpoint {
        let address = socket.and_then(|socket| socket.local_addr().ok());
        ClientEndpoint {
            // A closed connection has no address.
            address: address.map_or(IpAddr::from([0; 4]), |its| its.ip().to_canonical()),
            tls,
        }
    }
}

/// How a port admits clients when the rows of a database configure its TLS.
#[derive(Debug, Clone)]
pub struct RowAdmission {
    pub keys: SharedTls,
    /// With `Allow`, all clients are admitted. With `Refuse`, only those that a remote describes.
    pub plaintext: Plaintext,
}

/// The port of a service, with all its addresses.
#[derive(Debug)]
pub struct ServedPort {
    port: u16,
    /// Options of clients that no remote matches.
    defaults: SessionOptions,
    /// Rate limit for log lines about connections to an address that the rows lack.
    rejected: PerHostLogLimit,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// It takes the addresses and the protocol from new rows in one step, whereas `by_rows` follows later. Otherwise,
    /// rows that require TLS at more addresses would open those to plaintext for a moment.
    plan: Arc<PortPlan>,
    /// The options of the plan's rows.
    options: DesiredRemotes,
    /// The host at which the other members query this one, or `None` for a standalone server.
    member_host: Option<Host>,
    /// The remotes of the listeners that were opened after startup.
    late_remotes: Vec<String>,
    /// Why the port has no listener yet, or `None` if it has one.
    address_error: Option<String>,
    /// Why no row has a socket in place of the port, if the cause is not that the host lacks their addresses.
    row_error: Option<String>,
    contexts: BTreeMap<ClientEndpoint, Arc<RemoteContext>>,
    /// Whether sessions are paused because the rows that decide their admission are not known yet.
    is_paused: bool,
    /// `None` unless the port follows the rows.
    by_rows: Option<(RowAdmission, Arc<Admission>)>,
    /// Why the keys named in the rows could not be loaded. `None` if they were loaded, or if the rows name none.
    key_error: Option<String>,
}

impl ServedPort {
    /// Creates the port of a plan, with the number and the addresses of the TCP `listeners` that are open. `defaults` has
    /// the options of clients that no remote matches.
    pub fn new(
        mut plan: PortPlan,
        listeners: &[Listener],
        defaults: SessionOptions,
    ) -> Arc<ServedPort> {
        let addresses: Vec<SocketAddr> = listeners.iter().filter_map(Listener::address).collect();
        plan.port = addresses.first().map_or(plan.port, SocketAddr::port);
        plan.addresses = addresses.iter().map(SocketAddr::ip).collect();
        Arc::new(ServedPort {
            port: plan.port,
            defaults,
            rejected: PerHostLogLimit::default(),
            state: Mutex::new(State {
                plan: Arc::new(plan),
                ..State::default()
            }),
        })
    }

    /// Locks the state, and gives its plan the present addresses of the member's host name.
    fn current(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        let addresses = Vec::from_iter(state.member_host.iter().flat_map(names::addresses));
        if addresses != state.plan.member_addresses {
            Arc::make_mut(&mut state.plan).member_addresses = addresses;
        }
        state
    }

    /// Returns the plan that is in force.
    pub fn plan(&self) -> Arc<PortPlan> {
        Arc::clone(&self.current().plan)
    }

    /// Sets the host at which the other members query this one. Must be called before the port has remotes.
    pub fn set_member_host(&self, host: Option<Host>) {
        self.state.lock().member_host = host;
    }

    pub fn member_host(&self) -> Option<Host> {
        self.state.lock().member_host.clone()
    }

    /// Returns whether the server listens only where a remote says.
    pub fn is_opened_by_rows(&self) -> bool {
        self.state.lock().plan.listen == Listen::Rows
    }

    pub(super) fn set_row_error(&self, error: Option<String>) {
        self.state.lock().row_error = error;
    }

    /// Reserves an address for a further listener. Returns false if the port includes it already.
    pub fn add_address(&self, ip: IpAddr) -> bool {
        let mut state = self.state.lock();
        let is_new = !state.plan.has_address(ip);
        if is_new {
            Arc::make_mut(&mut state.plan).addresses.push(ip);
        }
        is_new
    }

    /// Records that the listener for an [added address](Self::add_address) is open.
    pub fn listener_opened(&self, listener: &Listener) {
        let mut state = self.state.lock();
        state.late_remotes.extend(listener.remotes());
        state.address_error = None;
    }

    /// Records why a further listener is not open, if the port has no other.
    pub fn listener_failed(&self, error: String) {
        let mut state = self.state.lock();
        if state.plan.addresses.is_empty() || state.address_error.is_some() {
            state.address_error = Some(error);
        }
    }

    /// Returns why the port has no listener, or `None` if it has one.
    pub fn address_error(&self) -> Option<String> {
        self.state.lock().address_error.clone()
    }

    /// Returns the remotes of the listeners that were opened after startup.
    pub fn late_remotes(&self) -> Vec<String> {
        self.state.lock().late_remotes.clone()
    }

    /// Returns whether the port serves clients without TLS at an address at present.
    pub(super) fn serves_plaintext_at(&self, address: IpAddr) -> bool {
        let state = self.current();
        let exclusion = state.plan.exclusion((address, self.port).into(), false);
        state.plan.has_address(address) && !state.is_paused && exclusion.is_none()
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    /// Pauses or resumes the port's sessions. While they are paused and the service has data, requests wait,
    /// except [those that the policy names](crate::policy::Policy::answers_while_paused).
    pub fn set_paused(&self, is_paused: bool, service: &Service) {
        let mut state = self.current();
        state.is_paused = is_paused;
        self.update_sessions(&state, service);
    }

    /// Turns TLS on, and from now on admits the clients that the remotes describe. Other clients are disconnected.
    pub fn follow_rows(&self, rules: RowAdmission, service: &Service) {
        let mut state = self.current();
        Arc::make_mut(&mut state.plan).keeps_tls = rules.plaintext == Plaintext::Refuse;
        // Allow plaintext here. `admits` rejects it where necessary, because that depends on the address.
        let admission = Admission::new(rules.keys.clone(), Plaintext::Allow);
        state.by_rows = Some((rules, Arc::new(admission)));
        self.update_sessions(&state, service);
    }

    /// Returns the rules passed to [`follow_rows`](Self::follow_rows), or `None` if it has not been called.
    pub fn row_admission(&self) -> Option<RowAdmission> {
        let state = self.state.lock();
        state.by_rows.as_ref().map(|(rules, _)| rules.clone())
    }

    /// Records why the keys named in the rows could not be loaded. `None` clears the error.
    pub fn set_key_error(&self, error: Option<String>) {
        self.state.lock().key_error = error;
    }

    /// Returns why the port rejects all clients from other hosts, or `None` if it admits some.
    pub fn failure(&self) -> Option<String> {
        let closed = |why| format!("port {} is not open yet: {why}", self.port);
        let row_error = self.state.lock().row_error.clone();
        row_error
            .or_else(|| self.address_error().map(closed))
            .or_else(|| self.key_failure())
    }

    /// Returns the [failure](Self::failure) that is due to missing keys, if any.
    pub fn key_failure(&self) -> Option<String> {
        let state = self.state.lock();
        let (rules, _) = state.by_rows.as_ref()?;
        let mut rows = state.plan.rows_of_port();
        let is_closed = rules.plaintext == Plaintext::Refuse
            && rules.keys.current().is_none()
            && rows.all(|row| row.target.is_tls || row.target.is_loopback());
        let why = state.key_error.as_deref().unwrap_or(
            "neither ENABLE_SSL=true nor a row SSL names any; to admit clients without TLS, use ptcp: rows instead",
        );
        let port = self.port;
        is_closed.then(|| {
            format!("port {port} is closed, as the rows of Connection ask for TLS keys: {why}")
        })
    }

    /// Replaces the remotes. `desired` also includes the remotes of other ports.
    pub(super) fn set(&self, desired: &DesiredRemotes, names: &HostNames, service: &Service) {
        let rows = Rows::parse(desired.keys()).resolved(|name| names.address(name));
        let mut state = self.current();
        let plan = state.plan.with_rows(rows);
        let (port, hosts) = (self.port, RowHosts::of(&plan));
        match &hosts {
            _ if hosts == RowHosts::of(&state.plan) => {}
            Some(hosts) => tracing::info!(
                "the rows of Connection limit port {port} to {hosts}, apart from loopback and a member's own address; \
                 OVN_IC_DB_LISTEN overrides them"
            ),
            None => tracing::info!(
                "the rows of Connection no longer limit the addresses of port {port}"
            ),
        }
        (state.plan, state.options) = (Arc::new(plan), desired.clone());
        self.update_sessions(&state, service);
    }

    /// Applies the state to the open sessions.
    fn update_sessions(&self, state: &State, service: &Service) {
        for (endpoint, context) in &state.contexts {
            let (before, options) = (context.options(), self.options(state, *endpoint));
            let is_admitted = state.plan.admits(endpoint.address, endpoint.tls);
            let must_end = !is_admitted || before.requires_new_session(&options);
            let has_other_options = *before != options;
            // The options come first, so that a released session does not use the old ones.
            context.set_options(options);
            let has_pause_changed = context.set_paused(state.is_paused, is_admitted);
            if must_end {
                service.disconnect(context);
            } else if has_other_options || has_pause_changed {
                service.options_changed(context);
            }
        }
    }

    fn options(&self, state: &State, endpoint: ClientEndpoint) -> SessionOptions {
        let plan = &state.plan;
        let has_tls_by_rows = state.by_rows.is_some() || plan.do_rows_require_tls();
        // A client must not gain rights by using a port or an address that no row names, or by connecting before the
        // name in its row has resolved.
        let may_apply = |target: &NetworkTarget| {
            let is_awaited = target.name().is_some() && target.port == Some(self.port);
            if target.is_tls {
                endpoint.tls && (is_awaited || has_tls_by_rows)
            } else {
                is_awaited
            }
        };
        let strictest = || {
            let rows = plan.rows.iter().filter(|row| may_apply(&row.target));
            let options = rows.filter_map(|row| state.options.get(&row.name));
            options.max_by_key(|its| (its.read_only, its.role.is_some()))
        };
        let row = plan.row_of_client(endpoint.address, endpoint.tls);
        let matching = row.and_then(|row| state.options.get(&row.name));
        matching
            .or_else(strictest)
            .unwrap_or(&self.defaults)
            .clone()
    }

    /// Returns the status of a remote, or `None` if the port does not stand for it.
    pub(crate) fn status(&self, name: &str, service: &Service) -> Option<RemoteStatus> {
        let state = self.state.lock();
        let plan = &state.plan;
        let row = plan.rows.get(name).filter(|row| plan.stands_for(row))?;
        let rules = state.by_rows.as_ref();
        let has_keys =
            plan.has_own_keys || rules.is_some_and(|(it, _)| it.keys.current().is_some());
        if row.target.is_tls && !has_keys {
            return Some(RemoteStatus::without_session());
        }
        let its = |endpoint: &ClientEndpoint| {
            plan.row_of_client(endpoint.address, endpoint.tls) == Some(row)
        };
        let contexts = state.contexts.iter().filter(|(endpoint, _)| its(endpoint));
        let connections = contexts
            .map(|(_, context)| service.session_count_of(context))
            .sum();
        Some(RemoteStatus::listening(connections, Some(self.port)))
    }
}

impl RemoteLookup for ServedPort {
    fn remote_of(self: Arc<Self>, connection: &Connection) -> Arc<RemoteContext> {
        let stream = &connection.stream;
        let endpoint = ClientEndpoint::of(stream.tcp(), matches!(stream, Stream::Tls(_)));
        let mut state = self.current();
        let context = state.contexts.get(&endpoint).cloned();
        let context = context.unwrap_or_else(|| {
            // Entries without connections are removed, as addresses may change.
            state.contexts.retain(|_, it| Arc::strong_count(it) > 1);
            let method = if endpoint.tls { "pssl" } else { "ptcp" };
            let name = format!("{method}:{}", self.port);
            let context = RemoteContext::new(&name, self.options(&state, endpoint));
            // The rules may have changed since the connection was accepted.
            let is_admitted = state.plan.admits(endpoint.address, endpoint.tls);
            context.set_paused(state.is_paused, is_admitted);
            state.contexts.insert(endpoint, Arc::clone(&context));
            context
        });
        stream.set_dscp(context.options().dscp);
        context
    }

    fn admission(&self) -> Option<Arc<Admission>> {
        let state = self.state.lock();
        Some(Arc::clone(&state.by_rows.as_ref()?.1))
    }

    fn admits_address(&self, connection: &Connection) -> bool {
        let address = ClientEndpoint::of(connection.stream.tcp(), false).address;
        let (is_admitted, peer) = (self.plan().admits_address(address), &connection.peer);
        if !is_admitted && self.rejected.allow(peer).is_some() {
            tracing::warn!(
                "{peer}: connection rejected: no row of Connection names {address}, to which it has connected; \
                 OVN_IC_DB_LISTEN overrides the rows"
            );
        }
        is_admitted
    }

    fn admits(&self, socket: &TcpStream, uses_tls: bool) -> bool {
        let endpoint = ClientEndpoint::of(Some(socket), uses_tls);
        self.plan().admits(endpoint.address, uses_tls)
    }
}

#[cfg(test)]
mod tests;
