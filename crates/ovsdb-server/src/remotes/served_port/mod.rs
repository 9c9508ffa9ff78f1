//! The client port on which a server listens regardless of the remotes in the database. If a remote there names the
//! same port, no second socket is opened. Instead, the remote's options apply to the clients that match it, and its row
//! shows their number. A port that follows the rows also takes its TLS settings and admission rules from them.
//!
//! A port that is [opened by the rows](ServedPort::leave_to_rows) has no socket, and only keeps the state of its keys.

mod reach;
mod row_hosts;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_net::stream::{Connection, Stream};
use ovsdb_net::tls::SharedTls;
use parking_lot::Mutex;
use tokio::net::TcpStream;

pub use self::reach::{Exclusion, PlannedPort};
pub use self::row_hosts::RowHosts;
use crate::admission::{Admission, Plaintext};
use crate::listener::{Listener, includes};
use crate::per_host_log_limit::PerHostLogLimit;
use crate::remote::{NetworkTarget, Remote};
use crate::remote_context::{RemoteContext, RemoteLookup, SessionOptions};
use crate::remotes::DesiredRemotes;
use crate::remotes::host_names::HostNames;
use crate::remotes::status::RemoteStatus;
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

/// Returns whether remotes make the port with this number refuse the clients without TLS that none of them describes.
pub type TlsRule = fn(&DesiredRemotes, u16) -> bool;

/// What decides at which of its addresses a port admits clients.
#[derive(Debug, Clone, Default)]
pub struct Addressing {
    /// Whether the remotes limit the port to their [addresses](RowHosts), loopback and `member_address`.
    pub is_left_to_rows: bool,
    /// The address at which the other nodes of a cluster query this one. It needs no remote.
    pub member_address: Option<Host>,
}

/// A TCP or TLS remote in a database.
#[derive(Debug, Clone)]
struct MatchingRemote {
    name: String,
    address: IpAddr,
    tls: bool,
    options: SessionOptions,
}

impl MatchingRemote {
    /// Returns how closely this remote matches a client, or `None` if it does not. The exact address has the
    /// highest weight, then the address family, then the protocol.
    fn match_quality(&self, endpoint: ClientEndpoint) -> Option<u8> {
        let address = match self.address {
            address if address == endpoint.address => 3,
            address if !address.is_unspecified() => return None,
            address if address.is_ipv4() == endpoint.address.is_ipv4() => 2,
            _ => 1,
        };
        match (self.tls, endpoint.tls) {
            (true, false) => None,
            (matching, client) => Some(address * 2 + u8::from(matching == client)),
        }
    }
}

/// Returns the best matching remote for a client. If several match equally, it is the first by name.
fn best_match(remotes: &[MatchingRemote], endpoint: ClientEndpoint) -> Option<&MatchingRemote> {
    let candidates = remotes
        .iter()
        .filter_map(|remote| Some((remote.match_quality(endpoint)?, remote)));
    // `max_by_key` returns the last of several equal ones.
    let best = candidates
        .rev()
        .max_by_key(|(match_quality, _)| *match_quality);
    best.map(|(_, remote)| remote)
}

/// The port of a service, with all its addresses.
#[derive(Debug)]
pub struct ServedPort {
    port: u16,
    /// Whether the settings have turned TLS on.
    tls: bool,
    /// Options of clients that no remote matches.
    defaults: SessionOptions,
    /// Rate limit for log lines about connections to an address that the rows lack.
    rejected: PerHostLogLimit,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The addresses of the listeners.
    addresses: Vec<IpAddr>,
    /// The remotes of the listeners that were opened after startup.
    late_remotes: Vec<String>,
    /// Why the port has no listener yet, or `None` if it has one.
    address_error: Option<String>,
    /// All `ptcp:` and `pssl:` remotes, with the addresses of those host names that have resolved.
    targets: Vec<(NetworkTarget, SessionOptions)>,
    addressing: Addressing,
    /// Whether each remote has a socket of its own, and the port has none.
    is_opened_by_rows: bool,
    /// Why none of those sockets is open, if the cause is not that the host lacks their addresses.
    row_error: Option<String>,
    /// `None` unless the remotes limit the port's addresses.
    row_hosts: Option<RowHosts>,
    /// Matching remotes, sorted by name.
    remotes: Vec<MatchingRemote>,
    /// The `pssl:` remotes of all ports.
    tls_remotes: Vec<MatchingRemote>,
    contexts: BTreeMap<ClientEndpoint, Arc<RemoteContext>>,
    /// Whether sessions are paused because the rows that decide their admission are not known yet.
    is_paused: bool,
    /// `None` unless the port follows the rows.
    by_rows: Option<(RowAdmission, Arc<Admission>)>,
    /// `None` if the remotes cannot require TLS.
    tls_rule: Option<TlsRule>,
    /// What that rule says about the present remotes. It changes together with `row_hosts`, whereas `by_rows` follows
    /// later. Otherwise, rows that require TLS at more addresses would open those to plaintext for a moment.
    is_tls_required: bool,
    /// Why the keys named in the rows could not be loaded. `None` if they were loaded, or if the rows name none.
    key_error: Option<String>,
}

impl State {
    fn has_address(&self, ip: IpAddr) -> bool {
        self.addresses.iter().any(|own| includes(*own, ip))
    }

    fn is_member_address(&self, ip: IpAddr) -> bool {
        let own = self.addressing.member_address.as_ref();
        own.is_some_and(|own| names::has_address(own, ip))
    }

    fn admits_address(&self, ip: IpAddr) -> bool {
        let Some(rows) = &self.row_hosts else {
            return true;
        };
        // A name that has not resolved stands for no address.
        let mut named = rows.hosts().iter().filter_map(Host::ip);
        ip.is_loopback() || named.any(|it| it.to_canonical() == ip) || self.is_member_address(ip)
    }

    /// Returns the policy that the rows give the port, or `None` if they do not configure its TLS.
    fn plaintext(&self) -> Option<Plaintext> {
        if self.is_tls_required {
            return Some(Plaintext::Refuse);
        }
        self.by_rows.as_ref().map(|(rules, _)| rules.plaintext)
    }

    fn admits(&self, endpoint: ClientEndpoint) -> bool {
        if !self.admits_address(endpoint.address) {
            return false;
        }
        let Some(plaintext) = self.plaintext() else {
            return true;
        };
        let is_tls_address = || {
            // A name that has not resolved stands for no address, not for all of them.
            let mut targets = self.targets.iter();
            !targets.any(|(it, _)| it.is_tls && it.host.is_some())
                || self.is_member_address(endpoint.address)
                || self.row_hosts.is_some() && endpoint.address.is_loopback()
                || best_match(&self.tls_remotes, endpoint).is_some()
        };
        plaintext == Plaintext::Allow
            || best_match(&self.remotes, endpoint).is_some()
            || endpoint.tls && is_tls_address()
    }
}

impl ServedPort {
    /// Creates the port of the TCP `listeners`, or port `number` if there are none yet. `has_tls` says whether the
    /// settings have turned TLS on. `defaults` has the options of clients that no remote matches.
    pub fn new(
        number: u16,
        listeners: &[Listener],
        has_tls: bool,
        defaults: SessionOptions,
    ) -> Arc<ServedPort> {
        let addresses: Vec<SocketAddr> = listeners.iter().filter_map(Listener::address).collect();
        Arc::new(ServedPort {
            port: addresses.first().map_or(number, SocketAddr::port),
            tls: has_tls,
            defaults,
            rejected: PerHostLogLimit::default(),
            state: Mutex::new(State {
                addresses: addresses.iter().map(SocketAddr::ip).collect(),
                ..State::default()
            }),
        })
    }

    /// Sets what decides about the addresses. Must be called before the port has remotes.
    pub fn set_addressing(&self, addressing: Addressing) {
        self.state.lock().addressing = addressing;
    }

    /// Lets the remotes require TLS. Must be called before the port has remotes.
    pub fn set_tls_rule(&self, rule: TlsRule) {
        self.state.lock().tls_rule = Some(rule);
    }

    pub fn addressing(&self) -> Addressing {
        self.state.lock().addressing.clone()
    }

    /// Gives each remote a socket of its own. The port must have no listener, and no remotes yet.
    pub(super) fn leave_to_rows(&self) {
        self.state.lock().is_opened_by_rows = true;
    }

    /// Returns whether the server listens only where a remote says.
    pub fn is_opened_by_rows(&self) -> bool {
        self.state.lock().is_opened_by_rows
    }

    pub(super) fn set_row_error(&self, error: Option<String>) {
        self.state.lock().row_error = error;
    }

    /// Reserves an address for a further listener. Returns false if the port includes it already.
    pub fn add_address(&self, ip: IpAddr) -> bool {
        let mut state = self.state.lock();
        let is_new = !state.has_address(ip);
        state.addresses.extend(is_new.then_some(ip));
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
        if state.addresses.is_empty() || state.address_error.is_some() {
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

    /// Returns the addresses to which the rows limit the port, with those of the host names that have resolved. `None`
    /// if they do not limit it.
    pub fn row_hosts(&self) -> Option<RowHosts> {
        self.state.lock().row_hosts.clone()
    }

    /// Returns whether a remote stands for this port, so that it needs no socket of its own.
    pub(crate) fn serves(&self, name: &str) -> bool {
        !self.is_opened_by_rows() && self.is_named_by(name)
    }

    /// Returns whether a remote has this port's number, and an address that the port has or leaves to it.
    fn is_named_by(&self, name: &str) -> bool {
        let Ok(Remote::Tcp(address) | Remote::Tls(address)) = name.parse() else {
            return false;
        };
        let (ip, state) = (address.ip(), self.state.lock());
        address.port() == self.port
            && (ip.is_unspecified() || state.is_opened_by_rows || state.has_address(ip))
    }

    /// Returns whether the port listens at an address, and its rows let it serve clients without TLS there at present.
    pub(super) fn serves_plaintext_at(&self, address: IpAddr) -> bool {
        let state = self.state.lock();
        let endpoint = ClientEndpoint {
            address,
            tls: false,
        };
        state.has_address(address) && !state.is_paused && state.admits(endpoint)
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    /// Pauses or resumes the port's sessions. While they are paused and the service has data, requests wait,
    /// except [those that the policy names](crate::policy::Policy::answers_while_paused).
    pub fn set_paused(&self, is_paused: bool, service: &Service) {
        let mut state = self.state.lock();
        state.is_paused = is_paused;
        self.update_sessions(&state, service);
    }

    /// Turns TLS on, and from now on admits the clients that the remotes describe. Other clients are disconnected.
    pub fn follow_rows(&self, rules: RowAdmission, service: &Service) {
        let mut state = self.state.lock();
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
        let is_closed = rules.plaintext == Plaintext::Refuse
            && rules.keys.current().is_none()
            && state
                .remotes
                .iter()
                .all(|it| it.tls || it.address.is_loopback());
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
        let (mut remotes, mut tls_remotes, mut targets) = (Vec::new(), Vec::new(), Vec::new());
        for (name, options) in desired {
            let resolved = names.resolve(name).unwrap_or_else(|_| name.clone());
            let Some(target) = NetworkTarget::parse(&resolved) else {
                continue;
            };
            if let Some(address) = target.ip() {
                let remote = MatchingRemote {
                    name: name.clone(),
                    address,
                    tls: target.is_tls,
                    options: options.clone(),
                };
                if self.is_named_by(&resolved) {
                    remotes.push(remote.clone());
                }
                tls_remotes.extend(target.is_tls.then_some(remote));
            }
            targets.push((target, options.clone()));
        }
        let mut state = self.state.lock();
        (state.remotes, state.tls_remotes, state.targets) = (remotes, tls_remotes, targets);
        state.is_tls_required = state.tls_rule.is_some_and(|rule| rule(desired, self.port));
        self.update_row_hosts(&mut state);
        self.update_sessions(&state, service);
    }

    fn update_row_hosts(&self, state: &mut State) {
        let targets = state.targets.iter().map(|(it, _)| it.clone());
        let hosts = RowHosts::of(targets, self.port).filter(|_| state.addressing.is_left_to_rows);
        let port = self.port;
        match &hosts {
            _ if hosts == state.row_hosts => {}
            Some(hosts) => tracing::info!(
                "the rows of Connection limit port {port} to {hosts}, apart from loopback and a member's own address; \
                 OVN_IC_DB_LISTEN overrides them"
            ),
            None => tracing::info!(
                "the rows of Connection no longer limit the addresses of port {port}"
            ),
        }
        state.row_hosts = hosts;
    }

    /// Applies the state to the open sessions.
    fn update_sessions(&self, state: &State, service: &Service) {
        for (endpoint, context) in &state.contexts {
            let (before, options) = (context.options(), self.options(state, *endpoint));
            let is_admitted = state.admits(*endpoint);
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
        // A client must not gain rights by using a port or an address that no row names, or by connecting before the
        // name in its row has resolved.
        let may_apply = |target: &NetworkTarget| {
            let is_awaited = target.name().is_some() && target.port == Some(self.port);
            if target.is_tls {
                endpoint.tls && (is_awaited || state.plaintext().is_some())
            } else {
                is_awaited
            }
        };
        let strictest = || {
            let targets = state.targets.iter().filter(|(it, _)| may_apply(it));
            let options = targets.map(|(_, options)| options);
            options.max_by_key(|its| (its.read_only, its.role.is_some()))
        };
        let matching = best_match(&state.remotes, endpoint).map(|its| &its.options);
        matching
            .or_else(strictest)
            .unwrap_or(&self.defaults)
            .clone()
    }

    /// Returns the status of a remote, or `None` if it does not match this port.
    pub(crate) fn status(&self, name: &str, service: &Service) -> Option<RemoteStatus> {
        let state = self.state.lock();
        let remote = state.remotes.iter().find(|remote| remote.name == name)?;
        let rules = state.by_rows.as_ref();
        let has_keys = self.tls || rules.is_some_and(|(it, _)| it.keys.current().is_some());
        if remote.tls && !has_keys {
            return Some(RemoteStatus::without_session());
        }
        let its = |endpoint: &ClientEndpoint| {
            best_match(&state.remotes, *endpoint).is_some_and(|remote| remote.name == name)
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
        let mut state = self.state.lock();
        let context = state.contexts.get(&endpoint).cloned();
        let context = context.unwrap_or_else(|| {
            // Entries without connections are removed, as addresses may change.
            state.contexts.retain(|_, it| Arc::strong_count(it) > 1);
            let method = if endpoint.tls { "pssl" } else { "ptcp" };
            let name = format!("{method}:{}", self.port);
            let context = RemoteContext::new(&name, self.options(&state, endpoint));
            // The rules may have changed since the connection was accepted.
            context.set_paused(state.is_paused, state.admits(endpoint));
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
        let (is_admitted, peer) = (self.state.lock().admits_address(address), &connection.peer);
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
        self.state.lock().admits(endpoint)
    }
}

#[cfg(test)]
mod tests;
