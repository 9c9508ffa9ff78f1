//! Divides the process's file descriptors among the kinds of peers that can connect to it.
//!
//! Each kind of peer has its own share, and the rest is reserved for database files, logs and connections to members.
//! So a flood of connections to one port cannot block a compaction, the cluster, or the other kinds of peers.

use std::sync::{LazyLock, OnceLock};

use tokio::sync::{Semaphore, SemaphorePermit};

/// Descriptors for files, logs, listeners and outgoing connections, besides a thirty-second of the limit.
const OWN: usize = 64;
/// Number of control sockets and of Raft ports that the shares are calculated for.
const DATABASES: usize = 2;
/// Descriptors that a Raft port uses for each connection that it may accept: one in its TLS handshake, one open, and
/// one being closed.
const PER_RAFT_CONNECTION: usize = 3;
/// Limit of open files from which on nothing is scarce. It is assumed until [`set_limit`] is called.
const AMPLE_LIMIT: usize = 1 << 24;

static LIMIT: OnceLock<usize> = OnceLock::new();
static CLIENTS: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(shares().clients));
static LOCAL_CLIENTS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(shares().local_clients));

/// The maximum numbers of connections of each kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DescriptorShares {
    /// Of clients of all databases.
    pub clients: usize,
    /// Of further clients on Unix sockets, such as `ovn-ic-db health`.
    pub local_clients: usize,
    /// To each control socket.
    pub control: usize,
    /// To each Raft port.
    pub raft: usize,
    /// To the HTTP port, without event streams.
    pub http: usize,
    /// Of event streams on the HTTP port.
    pub event_streams: usize,
}

impl DescriptorShares {
    /// Returns the shares of a process with this limit of open files.
    pub fn of(limit: usize) -> DescriptorShares {
        let local_clients = (limit / 64).clamp(4, 64);
        let control = (limit / 64).clamp(4, 256);
        let raft = (limit / 64).clamp(16, 64);
        let http = (limit / 32).clamp(4, 64);
        let event_streams = (limit / 16).clamp(4, 1000);
        let of_databases = DATABASES * (control + PER_RAFT_CONNECTION * raft);
        let reserved = OWN + limit / 32 + local_clients + of_databases + http + event_streams;
        DescriptorShares {
            // A limit that is too low for all shares must not lock out the clients.
            clients: limit.saturating_sub(reserved).max(limit / 8).max(1),
            local_clients,
            control,
            raft,
            http,
            event_streams,
        }
    }
}

/// Sets the process's limit of open files; `None` if there is none. Must be called before any socket is opened.
pub fn set_limit(limit: Option<u64>) {
    let limit = limit.and_then(|limit| usize::try_from(limit).ok());
    let _ = LIMIT.set(limit.unwrap_or(AMPLE_LIMIT).min(AMPLE_LIMIT));
}

pub fn shares() -> DescriptorShares {
    DescriptorShares::of(LIMIT.get().copied().unwrap_or(AMPLE_LIMIT))
}

/// Returns how much of the clients' share is taken. That includes the descriptor that each listener reserves for its next
/// client.
pub fn taken_by_clients() -> usize {
    shares().clients.saturating_sub(CLIENTS.available_permits())
}

/// The right to one descriptor for a client, until this is dropped.
#[derive(Debug)]
pub struct ClientDescriptor {
    _permit: Option<SemaphorePermit<'static>>,
}

impl ClientDescriptor {
    /// Returns a descriptor if one is free. `is_local` is whether it is for a Unix socket.
    pub fn try_reserve(is_local: bool) -> Option<ClientDescriptor> {
        let local = || is_local.then(|| LOCAL_CLIENTS.try_acquire().ok())?;
        let permit = CLIENTS.try_acquire().ok().or_else(local)?;
        Some(ClientDescriptor {
            _permit: Some(permit),
        })
    }

    /// Waits until a descriptor is free. Listeners get theirs in turn.
    pub async fn reserve(is_local: bool) -> ClientDescriptor {
        let permit = tokio::select! {
            biased;
            permit = CLIENTS.acquire() => permit,
            permit = LOCAL_CLIENTS.acquire(), if is_local => permit,
        };
        // The semaphores are never closed.
        ClientDescriptor {
            _permit: permit.ok(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_shares_together_leave_descriptors_for_files() {
        for limit in (256..4096).chain([65_536, 1 << 20]) {
            let it = DescriptorShares::of(limit);
            let of_databases = DATABASES * (it.control + PER_RAFT_CONNECTION * it.raft);
            let peers = it.clients + it.local_clients + of_databases + it.http + it.event_streams;
            assert!(peers + OWN <= limit, "{limit}: {it:?}");
        }
        assert_eq!(DescriptorShares::of(1024).clients, 688);
    }
}
