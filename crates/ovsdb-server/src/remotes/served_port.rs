//! The client port that a server has independently of the database. If a remote in a database has the same
//! port, no other socket is opened. Its options apply to the clients that match it, and its row shows their
//! number.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use ovsdb_net::stream::{Connection, Stream};
use parking_lot::Mutex;

use crate::listener::Listener;
use crate::remote::Remote;
use crate::remote_context::{RemoteContext, RemoteLookup, SessionOptions};
use crate::remotes::DesiredRemotes;
use crate::remotes::status::RemoteStatus;
use crate::service::Service;

/// The relation of a remote to the served port.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Claim {
    /// The remote is this port.
    Same,
    /// The remote requires TLS on this port, which is served without TLS.
    NeedsTls,
    /// The remote is independent of this port.
    Other,
}

/// The server address and protocol of a client's connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ClientEndpoint {
    /// Server address that the client has connected to.
    address: IpAddr,
    tls: bool,
}

/// A remote in a database that matches this port.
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
    addresses: Vec<IpAddr>,
    /// Whether clients can use TLS here.
    tls: bool,
    /// Options of clients that no remote matches.
    defaults: SessionOptions,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Matching remotes, sorted by name.
    remotes: Vec<MatchingRemote>,
    contexts: BTreeMap<ClientEndpoint, Arc<RemoteContext>>,
}

impl ServedPort {
    /// Returns the port of the TCP listeners, or `None` if there are none. `defaults` has the options of
    /// clients that no remote matches.
    pub fn of_listeners(
        listeners: &[Listener],
        defaults: SessionOptions,
    ) -> Option<Arc<ServedPort>> {
        let addresses: Vec<SocketAddr> = listeners.iter().filter_map(Listener::address).collect();
        let port = addresses.first()?.port();
        Some(Arc::new(ServedPort {
            port,
            addresses: addresses.iter().map(SocketAddr::ip).collect(),
            tls: listeners
                .iter()
                .any(|listener| listener.admission().is_some()),
            defaults,
            state: Mutex::default(),
        }))
    }

    /// Returns the relation of a remote to this port.
    pub(crate) fn claim(&self, name: &str) -> Claim {
        let (address, tls) = match name.parse() {
            Ok(Remote::Tcp(address)) => (address, false),
            Ok(Remote::Tls(address)) => (address, true),
            _ => return Claim::Other,
        };
        let ip = address.ip();
        let here = ip.is_unspecified()
            || self
                .addresses
                .iter()
                .any(|own| *own == ip || own.is_unspecified() && covers(*own, ip));
        match address.port() == self.port && here {
            false => Claim::Other,
            true if tls && !self.tls => Claim::NeedsTls,
            true => Claim::Same,
        }
    }

    /// Replaces the remotes that are [`Claim::Same`].
    pub(crate) fn set(&self, desired: &DesiredRemotes, service: &Service) {
        let matching = desired.iter().filter_map(|(name, options)| {
            let (address, tls) = match name.parse().ok()? {
                Remote::Tcp(address) => (address, false),
                Remote::Tls(address) => (address, true),
                Remote::Unix(_) => return None,
            };
            Some(MatchingRemote {
                name: name.clone(),
                address: address.ip(),
                tls,
                options: options.clone(),
            })
        });
        let mut state = self.state.lock();
        let State { remotes, contexts } = &mut *state;
        *remotes = matching.collect();
        for (endpoint, context) in contexts {
            let options = self.options(remotes, *endpoint);
            let before = context.options();
            if *before == options {
                continue;
            }
            let other = before.requires_new_session(&options);
            context.set_options(options);
            match other {
                true => service.disconnect(context),
                false => service.options_changed(context),
            }
        }
    }

    fn options(&self, remotes: &[MatchingRemote], endpoint: ClientEndpoint) -> SessionOptions {
        best_match(remotes, endpoint)
            .map_or_else(|| self.defaults.clone(), |its| its.options.clone())
    }

    /// Returns the status of a remote, or `None` if it does not match this port.
    pub(crate) fn status(&self, name: &str, service: &Service) -> Option<RemoteStatus> {
        let state = self.state.lock();
        state.remotes.iter().find(|remote| remote.name == name)?;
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

/// Returns whether the wildcard address `own` includes `address`. `::` includes both families.
fn covers(own: IpAddr, address: IpAddr) -> bool {
    own.is_ipv6() || address.is_ipv4()
}

impl RemoteLookup for ServedPort {
    fn remote_of(self: Arc<Self>, connection: &Connection) -> Arc<RemoteContext> {
        let address = connection.stream.tcp().and_then(|s| s.local_addr().ok());
        let endpoint = ClientEndpoint {
            // A closed connection has no address.
            address: address.map_or(IpAddr::from([0; 4]), |its| its.ip().to_canonical()),
            tls: matches!(connection.stream, Stream::Tls(_)),
        };
        let mut state = self.state.lock();
        let State { remotes, contexts } = &mut *state;
        if !contexts.contains_key(&endpoint) {
            // Entries without connections are removed, as addresses may change.
            contexts.retain(|_, context| Arc::strong_count(context) > 1);
        }
        let context = contexts.entry(endpoint).or_insert_with(|| {
            let method = if endpoint.tls { "pssl" } else { "ptcp" };
            let name = format!("{method}:{}", self.port);
            RemoteContext::new(&name, self.options(remotes, endpoint))
        });
        connection.stream.set_dscp(context.options().dscp);
        Arc::clone(context)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn port(addresses: &[&str], tls: bool) -> ServedPort {
        ServedPort {
            port: 6645,
            addresses: addresses.iter().map(|a| a.parse().expect("IP")).collect(),
            tls,
            defaults: SessionOptions::default(),
            state: Mutex::default(),
        }
    }

    #[test]
    fn every_form_of_the_served_port_is_the_same_remote() {
        let everywhere = port(&["::"], false);
        for name in [
            "ptcp:6645",
            "ptcp:6645:0.0.0.0",
            "ptcp:6645:[::]",
            "ptcp:6645:::",
            "ptcp:6645:192.168.65.3",
            "ptcp:6645:[fd00::3]",
        ] {
            assert_eq!(everywhere.claim(name), Claim::Same, "{name}");
        }
        for name in [
            "ptcp:6646",
            "punix:6645",
            "tcp:127.0.0.1:6645",
            "ptcp:x",
            "pssl:",
        ] {
            assert_eq!(everywhere.claim(name), Claim::Other, "{name}");
        }
        assert_eq!(everywhere.claim("pssl:6645"), Claim::NeedsTls);
        assert_eq!(port(&["::"], true).claim("pssl:6645:[::]"), Claim::Same);
    }

    #[test]
    fn other_addresses_of_the_port_are_other_remotes() {
        let one = port(&["10.0.0.1"], false);
        assert_eq!(one.claim("ptcp:6645:[::]"), Claim::Same);
        assert_eq!(one.claim("ptcp:6645:10.0.0.1"), Claim::Same);
        assert_eq!(one.claim("ptcp:6645:10.0.0.2"), Claim::Other);
        assert_eq!(
            port(&["0.0.0.0"], false).claim("ptcp:6645:[::1]"),
            Claim::Other
        );
    }

    #[test]
    fn clients_have_the_options_of_the_closest_remote() {
        let names = [
            "pssl:6645",
            "ptcp:6645:0.0.0.0",
            "ptcp:6645:10.0.0.1",
            "ptcp:6645:[::]",
        ];
        let remotes: Vec<MatchingRemote> = names
            .iter()
            .zip(1..)
            .map(|(name, seconds)| {
                let (address, tls) = match name.parse().expect("a remote") {
                    Remote::Tls(address) => (address, true),
                    Remote::Tcp(address) => (address, false),
                    Remote::Unix(_) => panic!("{name}"),
                };
                MatchingRemote {
                    name: (*name).to_owned(),
                    address: address.ip(),
                    tls,
                    options: SessionOptions {
                        probe_interval: Some(Duration::from_secs(seconds)),
                        ..SessionOptions::default()
                    },
                }
            })
            .collect();
        let best = |remotes: &[MatchingRemote], address: &str, tls| {
            let address = address.parse().expect("IP");
            best_match(remotes, ClientEndpoint { address, tls }).map(|remote| remote.name.clone())
        };
        for (address, tls, name) in [
            ("10.0.0.1", false, "ptcp:6645:10.0.0.1"),
            ("10.0.0.2", false, "ptcp:6645:0.0.0.0"),
            ("fd00::1", false, "ptcp:6645:[::]"),
            ("10.0.0.2", true, "pssl:6645"),
            ("10.0.0.1", true, "ptcp:6645:10.0.0.1"),
        ] {
            assert_eq!(
                best(&remotes, address, tls).as_deref(),
                Some(name),
                "{address}"
            );
        }
        assert_eq!(best(&remotes[..1], "10.0.0.1", false), None);
        // `ptcp:6645` matches all clients of the port.
        assert_eq!(
            best(&remotes[1..2], "fd00::1", true).as_deref(),
            Some(names[1])
        );
    }
}
