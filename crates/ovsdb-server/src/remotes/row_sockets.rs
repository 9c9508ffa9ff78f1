//! The sockets that the remotes in a database open, where they stand in for a server's own port.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};

use super::{Open, OpenKind, RemoteManager, State};
use crate::admission::Plaintext;
use crate::listener::{Listener, includes};
use crate::remote::{NetworkTarget, is_unix};
use crate::service::Service;

/// What has become of the `ptcp:` and `pssl:` remotes.
#[derive(Debug)]
pub struct RowSockets {
    /// The addresses of the open sockets.
    pub open: Vec<SocketAddr>,
    /// The error of the first remote whose address this host has, but whose socket cannot be opened.
    pub blocked: Option<String>,
}

impl RowSockets {
    /// Returns why no socket is open. A host that only lacks the addresses has no failure, as it may get them later.
    pub(super) fn failure(self) -> Option<String> {
        let error = self.blocked.filter(|_| self.open.is_empty())?;
        Some(format!("no row of Connection could open its port: {error}"))
    }
}

impl RemoteManager {
    pub(super) fn is_left_to_rows(&self) -> bool {
        let port = self.served.as_ref();
        port.is_some_and(|it| it.is_opened_by_rows())
    }

    /// Returns the sockets of the remotes, or `None` unless the server listens only where they say.
    pub fn row_sockets(&self) -> Option<RowSockets> {
        self.is_left_to_rows()
            .then(|| self.state.lock().row_sockets())
    }

    /// Pauses or resumes the sessions of the [served port](super::ServedPort::set_paused), and those of all remotes but
    /// Unix sockets. It also applies to remotes that are opened later.
    pub fn set_paused(&self, is_paused: bool) {
        let mut state = self.state.lock();
        state.is_paused = is_paused;
        for open in state.open.values() {
            open.set_paused(is_paused, &self.service);
        }
        if let Some(port) = &self.served {
            port.set_paused(is_paused, &self.service);
        }
    }
}

impl Open {
    pub(super) fn set_paused(&self, is_paused: bool, service: &Service) {
        if !is_unix(self.remote.name()) && self.remote.set_paused(is_paused, true) {
            service.options_changed(&self.remote);
        }
    }
}

impl State {
    fn listeners(&self) -> impl Iterator<Item = &Listener> {
        self.open.values().filter_map(|open| match &open.kind {
            OpenKind::Passive(listener) => Some(&**listener),
            OpenKind::Active(_) => None,
        })
    }

    pub(super) fn row_sockets(&self) -> RowSockets {
        let blocked = self.failed.iter().find(|(name, error)| {
            NetworkTarget::parse(name).is_some()
                && [ErrorKind::AddrInUse, ErrorKind::PermissionDenied].contains(&error.kind())
        });
        RowSockets {
            open: self.listeners().filter_map(Listener::address).collect(),
            blocked: blocked.map(|(_, error)| error.to_string()),
        }
    }

    pub(super) fn serves_plaintext_at(&self, address: IpAddr) -> bool {
        let serves = |listener: &Listener| {
            let admission = listener.admission();
            let bound = listener.address();
            bound.is_some_and(|it| includes(it.ip(), address))
                && admission.is_none_or(|it| it.plaintext() == Plaintext::Allow)
        };
        !self.is_paused && self.listeners().any(serves)
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::path::PathBuf;
    use std::sync::Arc;

    use ovsdb_net::tls::SharedTls;

    use super::*;
    use crate::remote_context::SessionOptions;
    use crate::remotes::plan::{Listen, PortPlan};
    use crate::remotes::{ServedPort, TcpAdmission};

    const LOOPBACK: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    /// Returns a manager whose port is left to the rows, and a socket that keeps that port's number reserved.
    fn manager(is_tls_optional: bool) -> (RemoteManager, Arc<ServedPort>, TcpListener) {
        let reserved = TcpListener::bind("127.0.0.2:0").expect("a port");
        let number = reserved.local_addr().expect("an address").port();
        let plan = PortPlan {
            port: number,
            listen: Listen::Rows,
            plaintext: is_tls_optional.then_some(Plaintext::Allow),
            ..PortPlan::default()
        };
        let port = ServedPort::new(plan, &[], SessionOptions::default());
        let remotes = RemoteManager::new(
            Service::new().expect("service"),
            PathBuf::new(),
            SharedTls::default(),
            TcpAdmission::Plain,
            Some(Arc::clone(&port)),
        );
        remotes.accept();
        (remotes, port, reserved)
    }

    /// Sets the remotes, and returns the number of open sockets.
    fn set(remotes: &RemoteManager, targets: &str) -> usize {
        let port = remotes.served_port().expect("a port").port().to_string();
        let targets = targets.replace("PORT", &port);
        let desired = targets.split_whitespace().map(str::to_owned);
        remotes.set(&desired.map(|it| (it, SessionOptions::default())).collect());
        remotes.row_sockets().expect("sockets").open.len()
    }

    #[tokio::test]
    async fn row_gets_the_port_of_the_one_that_it_replaces_at_once() {
        let (remotes, port, _reserved) = manager(false);
        let address = IpAddr::from([127, 0, 0, 3]);
        assert_eq!(set(&remotes, "ptcp:PORT:127.0.0.3"), 1);
        assert!(remotes.serves_plaintext_at(address) && !remotes.serves_plaintext_at(LOOPBACK));
        assert_eq!(set(&remotes, "pssl:PORT:127.0.0.3"), 1);
        assert!(!remotes.serves_plaintext_at(address) && !remotes.has_failed());
        assert_eq!(set(&remotes, ""), 0);
        assert_eq!(port.failure(), None);
    }

    #[tokio::test]
    async fn setting_can_admit_plaintext_at_a_tls_row() {
        let (remotes, ..) = manager(true);
        set(&remotes, "pssl:0:127.0.0.1");
        assert!(remotes.serves_plaintext_at(LOOPBACK));
    }

    #[tokio::test]
    async fn pause_covers_open_and_later_sockets() {
        let (remotes, ..) = manager(false);
        let paused = || {
            let state = remotes.state.lock();
            let open = state.open.values();
            open.filter(|it| it.remote.is_paused()).count()
        };
        set(&remotes, "ptcp:0:127.0.0.1");
        remotes.set_paused(true);
        set(&remotes, "ptcp:0:127.0.0.1 pssl:0:127.0.0.1");
        assert!(paused() == 2 && !remotes.serves_plaintext_at(LOOPBACK));
        remotes.set_paused(false);
        assert!(paused() == 0 && remotes.serves_plaintext_at(LOOPBACK));
    }

    #[tokio::test]
    async fn port_in_use_is_a_failure_only_while_no_socket_is_open() {
        let (remotes, port, _reserved) = manager(false);
        assert_eq!(set(&remotes, "ptcp:PORT:127.0.0.2"), 0);
        assert!(port.failure().is_some_and(|it| it.contains("in use")));
        assert_eq!(set(&remotes, "ptcp:PORT:127.0.0.2 ptcp:0:127.0.0.1"), 1);
        assert_eq!(port.failure(), None);
    }
}
