//! Remembers which hosts were rejected at which address, so that `doctor` can say what would admit them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Instant;

use ovsdb_net::failed_hosts::Caller;
use ovsdb_net::stream::Connection;

use crate::service::Service;

/// Maximum number of entries. When full, the oldest one is dropped.
const MAX_ENTRIES: usize = 1024;

/// A client's host, and the address of this server to which it has connected.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dialer {
    pub host: String,
    pub address: SocketAddr,
}

impl Dialer {
    /// Returns `None` for a Unix socket, and if the connection was reset.
    pub(crate) fn of(connection: &Connection) -> Option<Dialer> {
        Some(Dialer {
            host: Caller::of(connection.stream.tcp()?)?.host,
            address: server_address(connection)?,
        })
    }
}

/// Returns the address of this server to which a client has connected, or `None` for a Unix socket.
pub(crate) fn server_address(connection: &Connection) -> Option<SocketAddr> {
    let address = connection.stream.tcp()?.local_addr().ok()?;
    Some(SocketAddr::new(address.ip().to_canonical(), address.port()))
}

/// The last connection of a [`Dialer`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Attempt {
    /// `None` if it was rejected before its first byte.
    pub uses_tls: Option<bool>,
    pub time: Instant,
}

/// The last attempts of a bounded number of dialers.
#[derive(Debug, Clone, Default)]
pub struct Attempts(BTreeMap<Dialer, Attempt>);

impl Attempts {
    pub fn add(&mut self, dialer: Dialer, attempt: Attempt) {
        if self.0.insert(dialer, attempt).is_none()
            && self.0.len() > MAX_ENTRIES
            && let Some((oldest, _)) = self.0.iter().min_by_key(|(_, it)| it.time)
        {
            self.0.remove(&oldest.clone());
        }
    }

    pub fn get(&self, dialer: &Dialer) -> Option<&Attempt> {
        self.0.get(dialer)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Dialer, &Attempt)> {
        self.0.iter()
    }
}

impl Service {
    /// Records that a client was rejected for its address, or for its lack of TLS.
    pub(crate) fn record_rejection(&self, dialer: Dialer, uses_tls: Option<bool>) {
        let reason = if uses_tls == Some(false) {
            "it connects without TLS, which is required".to_owned()
        } else {
            format!("no Connection row names {}", dialer.address.ip())
        };
        let (host, port) = (dialer.host.clone(), dialer.address.port());
        Caller { host, port }.failed(&reason);
        let time = Instant::now();
        let mut rejections = self.rejections.lock();
        rejections.add(dialer, Attempt { uses_tls, time });
    }

    /// Returns the clients that were rejected for their address, or for their lack of TLS.
    pub fn rejections(&self) -> Attempts {
        self.rejections.lock().clone()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn oldest_attempt_makes_room() {
        let (mut attempts, start) = (Attempts::default(), Instant::now());
        let dialer = |number: usize| Dialer {
            host: number.to_string(),
            address: ([192, 0, 2, 1], 6645).into(),
        };
        let numbers = (0..MAX_ENTRIES).chain([0, MAX_ENTRIES]);
        for (number, second) in numbers.zip(0..) {
            let attempt = Attempt {
                uses_tls: None,
                time: start + Duration::from_secs(second),
            };
            attempts.add(dialer(number), attempt);
        }
        assert_eq!(attempts.iter().count(), MAX_ENTRIES);
        assert!(attempts.get(&dialer(0)).is_some() && attempts.get(&dialer(1)).is_none());
    }
}
