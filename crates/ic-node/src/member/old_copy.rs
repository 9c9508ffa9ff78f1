//! Keeps a member from electing itself if its file is an old copy, from before the other members were added.
//!
//! Such a file lists only its own server, which would become a second leader of the same cluster. It also lacks the
//! later votes and entries of its server ID, so the node joins under a new ID, as after a lost disk.

use std::sync::Arc;
use std::time::Duration;

use ic_files::local_file::LocalFile;
use ovsdb_raft::file::{ClusterFile, Identity, Replayed};
use tokio::time::Instant;

use super::unjoined::UnjoinedMember;
use super::{ClusterMember, MemberPhase};

/// Pause between two queries.
const QUERY_INTERVAL: Duration = Duration::from_secs(1);
const REASON: &str = "its file lists no other member, but other nodes belong to the same cluster";

/// Returns whether a file lists only its own server.
pub(super) fn is_alone(file: &Replayed) -> bool {
    let own: &Identity = &file.header.identity;
    file.servers()
        .is_some_and(|servers| servers.keys().eq([&own.server_id]))
}

impl ClusterMember {
    /// Watches the other nodes until it is certain whether they have a leader other than this server's previous
    /// process. If they do, starts cluster discovery. Otherwise, starts the member from the file.
    pub(super) async fn examine_old_copy(&self, file: ClusterFile) -> anyhow::Result<MemberPhase> {
        let identity: &Identity = &file.replayed().header.identity;
        let (server, address) = (identity.server_id, &identity.local_address);
        let waiting = UnjoinedMember::waiting(self.database, server, address, REASON);
        Arc::new(waiting).register(&self.context);
        self.context.service.set_starting(false);
        tracing::warn!(db = self.database.short(), "not electing itself: {REASON}");
        // A member notices within two election timers that it has no leader, and an election takes no longer.
        let timer = Duration::from_millis(file.replayed().election_timer());
        let patience = timer.saturating_mul(2);
        let (mut has_leader, mut since) = (false, Instant::now());
        // The others may be in an election, or starting too.
        while since.elapsed() <= patience {
            if self.ask_other_nodes(&file).await.has_leader != has_leader {
                (has_leader, since) = (!has_leader, Instant::now());
            }
            tokio::time::sleep(QUERY_INTERVAL).await;
        }
        if has_leader {
            self.discovery_phase(LocalFile::Removed(file.into_lock()))
        } else {
            Ok(MemberPhase::Member(self.launch_member(file, None).await?))
        }
    }
}
