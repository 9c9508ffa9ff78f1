//! Tells where the clients of a database are served: at the port itself, or at the socket of a remote. `doctor` asks the
//! running port, and `config check` one that is built from the next settings, so both follow the port's own rules.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use super::{Addressing, ClientEndpoint, ServedPort, State, TlsRule};
use crate::listener::includes;
use crate::remote_context::SessionOptions;
use crate::remotes::DesiredRemotes;
use crate::remotes::host_names::HostNames;
use crate::service::Service;

/// Why a client is not served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exclusion {
    /// Nothing listens at its address and port.
    NoListener,
    /// The port listens there, but the remotes leave that address out.
    Address,
    /// The remotes require TLS there.
    Plaintext,
    /// The socket of a `pssl:` remote listens there, so a `ptcp:` remote could not.
    TlsSocket,
}

/// What the settings of a server would make of its port.
#[derive(Debug, Clone)]
pub struct PlannedPort {
    pub number: u16,
    /// The addresses of its listeners.
    pub addresses: Vec<IpAddr>,
    /// Whether only the remotes open sockets.
    pub is_opened_by_rows: bool,
    pub addressing: Addressing,
    pub tls_rule: Option<TlsRule>,
}

impl PlannedPort {
    /// Returns the port under these remotes. It opens no socket, and knows only the host names that have been looked
    /// up. Must be called inside a tokio runtime.
    pub fn with_remotes(self, remotes: &DesiredRemotes) -> Option<Arc<ServedPort>> {
        let port = ServedPort::new(self.number, &[], false, SessionOptions::default());
        port.set_addressing(self.addressing);
        port.state.lock().tls_rule = self.tls_rule;
        port.state.lock().is_opened_by_rows = self.is_opened_by_rows;
        for address in self.addresses {
            port.add_address(address);
        }
        let mut names = HostNames::default();
        names.update(remotes);
        port.set(remotes, &names, &*Service::new().ok()?);
        Some(port)
    }
}

impl ServedPort {
    /// Returns why the listeners and the remotes do not serve a client at an address of this host, or `None` if they
    /// do. Keys and the settings' own policy for plaintext are not considered.
    pub fn exclusion(&self, address: SocketAddr, uses_tls: bool) -> Option<Exclusion> {
        let (state, ip) = (self.state.lock(), address.ip().to_canonical());
        if address.port() == self.port && state.has_address(ip) {
            let admits = |tls| state.admits(ClientEndpoint { address: ip, tls });
            return if admits(uses_tls) {
                None
            } else if admits(true) {
                Some(Exclusion::Plaintext)
            } else {
                Some(Exclusion::Address)
            };
        }
        let mut exclusion = Some(Exclusion::NoListener);
        for (target, _) in &state.targets {
            let Some(bound) = target.ip().filter(|_| target.port == Some(address.port())) else {
                continue;
            };
            let has_socket = address.port() != self.port || !self.stands_for(&state, bound);
            if has_socket && includes(bound.to_canonical(), ip) {
                // Of two remotes for one address, the `pssl:` remote gets the socket at startup.
                if target.is_tls && !uses_tls {
                    return Some(Exclusion::TlsSocket);
                }
                exclusion = None;
            }
        }
        exclusion
    }

    /// Returns whether a remote for this port and address needs no socket of its own.
    fn stands_for(&self, state: &State, ip: IpAddr) -> bool {
        !state.is_opened_by_rows && (ip.is_unspecified() || state.has_address(ip))
    }

    /// Returns whether other hosts can connect at one of these addresses of this host, at any port.
    pub fn serves_any(&self, addresses: &[IpAddr]) -> bool {
        let mut ports = vec![self.port];
        ports.extend(self.state.lock().targets.iter().filter_map(|it| it.0.port));
        ports.sort_unstable();
        ports.dedup();
        ports.into_iter().any(|port| {
            let mut addresses = addresses.iter().map(|ip| SocketAddr::new(*ip, port));
            addresses.any(|it| self.exclusion(it, true).is_none())
        })
    }

    /// Returns whether the port has a listener of its own that is not at a loopback address.
    pub fn listens_beyond_loopback(&self) -> bool {
        let state = self.state.lock();
        state.addresses.iter().any(|it| !it.is_loopback())
    }
}
