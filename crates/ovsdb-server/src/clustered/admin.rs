//! The status of a member and its administration, for the `cluster/...` commands.

use std::sync::Arc;

use ovsdb::Uuid;
use ovsdb_raft::admin::{AdminError, MemberAdmin};
use ovsdb_raft::failure_test::FailureTest;
use ovsdb_raft::node;
use ovsdb_raft::status::MemberStatus;

use super::ClusteredDatabase;

impl MemberAdmin for ClusteredDatabase {
    fn status(&self) -> MemberStatus {
        let node = self.node.get();
        node.map_or_else(|| self.status_before_start(), |node| node.status())
    }

    fn remove(&self, server: Uuid) -> Result<(), AdminError> {
        let node = self.started_node()?;
        let name = self.name.clone();
        tokio::spawn(async move {
            if let Err(error) = node.kick(server).await {
                tracing::warn!(db = &*name, "removing server {server} failed: {error}");
            }
        });
        Ok(())
    }

    fn ask_to_remove(&self, server: Uuid) -> bool {
        self.started_node()
            .is_ok_and(|node| node.ask_to_remove(server))
    }

    fn leave(&self) -> Result<(), AdminError> {
        let node = self.started_node()?;
        let name = self.name.clone();
        tokio::spawn(async move {
            if let Err(error) = node.leave().await {
                tracing::warn!(db = &*name, "leaving cluster failed: {error}");
            }
        });
        Ok(())
    }

    fn change_election_timer(&self, milliseconds: u64) -> Result<(), AdminError> {
        let node = self.started_node()?;
        tokio::spawn(async move { node.change_election_timer(milliseconds).await });
        Ok(())
    }

    fn set_backlog_threshold(&self, messages: usize, bytes: usize) -> Result<(), AdminError> {
        self.started_node()?.set_backlog(messages, bytes);
        Ok(())
    }

    fn transfer_leadership(&self, to: Option<Uuid>) -> Result<(), AdminError> {
        let node = self.started_node()?;
        tokio::spawn(async move { node.transfer_leadership(to).await });
        Ok(())
    }

    fn test_failure(&self, test: Option<FailureTest>) -> Result<(), AdminError> {
        self.started_node()?.fail(test);
        Ok(())
    }
}

impl ClusteredDatabase {
    /// Returns the node, or an error while the server is starting.
    fn started_node(&self) -> Result<Arc<node::Node>, AdminError> {
        let node = self.node.get().cloned();
        node.ok_or_else(|| AdminError("the server is starting".to_owned()))
    }

    fn status_before_start(&self) -> MemberStatus {
        MemberStatus {
            troubles: vec!["the server is starting".to_owned()],
            ..MemberStatus::joining(&self.name, self.server, String::new())
        }
    }
}
