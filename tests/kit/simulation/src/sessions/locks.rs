//! Checks that the lock of each member has at most one owner.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use ovsdb_net::in_memory_stream::InMemoryStream;
use parking_lot::Mutex;

use crate::network::ProcessLifetime;
use crate::trace::Trace;

/// The client that owns a member's lock.
#[derive(Debug)]
struct Owner {
    client: usize,
    /// The connection that the lock belongs to.
    stream: Weak<InMemoryStream>,
    /// The member's process.
    lifetime: ProcessLifetime,
}

impl Owner {
    /// Returns whether the member's process still serves the client. If not, another client can own the lock before
    /// this client detects the disconnect.
    fn is_connected(&self) -> bool {
        let open = |stream: Arc<InMemoryStream>| !stream.is_closed();
        !self.lifetime.has_ended() && self.stream.upgrade().is_some_and(open)
    }
}

/// The owner of each member's lock, by the members' notifications. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Locks {
    owners: Arc<Mutex<BTreeMap<usize, Owner>>>,
}

impl Locks {
    /// Records that a member gave a client its lock, or a fault if another client still owns it.
    pub fn acquired(
        &self,
        client: usize,
        member: usize,
        stream: &Arc<InMemoryStream>,
        lifetime: &ProcessLifetime,
        trace: &Trace,
    ) {
        let owner = Owner {
            client,
            stream: Arc::downgrade(stream),
            lifetime: lifetime.clone(),
        };
        // The client can read the notification after the member has closed the connection and given the lock to another
        // one.
        if !owner.is_connected() {
            return;
        }
        let before = self.owners.lock().insert(member, owner);
        if let Some(before) = before.filter(|it| it.client != client && it.is_connected()) {
            let before = before.client;
            trace.fault(format!(
                "clients {before} and {client} both own the lock of member {member}"
            ));
        }
    }

    /// Records that a client closes its connection to a member, which releases the lock.
    pub fn released(&self, client: usize, member: usize) {
        let mut owners = self.owners.lock();
        if owners
            .get(&member)
            .is_some_and(|owner| owner.client == client)
        {
            owners.remove(&member);
        }
    }

    /// Returns whether a client owns a member's lock.
    pub fn is_owner(&self, client: usize, member: usize) -> bool {
        let owners = self.owners.lock();
        owners
            .get(&member)
            .is_some_and(|owner| owner.client == client)
    }
}
