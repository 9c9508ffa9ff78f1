//! Remembers where the clients of a database connect, also across a restart.
//!
//! If a socket is closed, the kernel refuses its clients, and nothing else shows that they still try. A client that
//! leaves while it is served is forgotten, so that later rows are not blamed for a zone that is really gone.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use ic_observer::reports::shut_out::KnownClient;
use ic_view::view::Timestamp;

/// Maximum number of clients. Further ones are not remembered.
const MAX_CLIENTS: usize = 4_096;

/// The clients, by their host and the server's address.
#[derive(Debug, Default)]
pub(super) struct KnownClients(BTreeMap<(String, SocketAddr), KnownClient>);

impl KnownClients {
    pub fn add(&mut self, client: KnownClient) {
        let key = (client.host.clone(), client.address);
        if self.0.len() < MAX_CLIENTS || self.0.contains_key(&key) {
            self.0.insert(key, client);
        }
    }

    /// Takes the clients that are connected. The sessions of all others have ended, at the latest `now`. That includes
    /// those that were open when the server stopped, as their clients miss it only from its start on.
    ///
    /// Of several sessions from one host to one address, the first counts.
    pub fn set_open(&mut self, now: Timestamp, open: impl Iterator<Item = KnownClient>) {
        for client in self.0.values_mut() {
            client.ended.get_or_insert(now);
        }
        for client in open {
            let known = self.get(&client.host, client.address);
            if known.is_none_or(|it| it.ended.is_some()) {
                self.add(client);
            }
        }
    }

    /// Forgets the clients that have left although they could connect.
    pub fn forget_served(&mut self, is_served: impl Fn(&KnownClient) -> bool) {
        self.0.retain(|_, it| it.ended.is_none() || !is_served(it));
    }

    pub fn get(&self, host: &str, address: SocketAddr) -> Option<&KnownClient> {
        self.0.get(&(host.to_owned(), address))
    }

    pub fn iter(&self) -> impl Iterator<Item = &KnownClient> {
        self.0.values()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(port: u16) -> KnownClient {
        KnownClient {
            host: "10.1.0.1".to_owned(),
            address: ([10, 0, 0, 1], port).into(),
            uses_tls: false,
            ended: None,
        }
    }

    #[test]
    fn only_clients_that_are_connected_or_cut_off_stay() {
        let mut clients = KnownClients::default();
        clients.set_open(10, [1, 2, 3].map(client).into_iter());
        for now in [20, 30] {
            clients.set_open(now, [client(1)].into_iter());
            clients.forget_served(|it| it.address.port() != 3);
        }
        let found = Vec::from_iter(clients.iter().map(|it| (it.address.port(), it.ended)));
        assert_eq!(found, [(1, None), (3, Some(20))]);
    }

    #[test]
    fn full_list_still_follows_its_clients() {
        let mut clients = KnownClients::default();
        for now in [10, 20] {
            clients.set_open(now, (0..u16::MAX).map(client));
        }
        let open = clients.iter().filter(|it| it.ended.is_none());
        assert_eq!(open.count(), MAX_CLIENTS);
    }
}
