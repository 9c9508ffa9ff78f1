//! Common settings of a node.

use std::ffi::OsString;

use anyhow::Result;

use super::Node;
use crate::ports::free_port;

impl Node {
    /// Starts a standalone node.
    pub fn started() -> Result<Node> {
        let mut node = Node::new()?;
        node.start()?;
        Ok(node)
    }

    /// Makes the node the only member of a cluster.
    pub fn single_member(self) -> Result<Node> {
        Ok(self
            .set("LOCAL_IP", "127.0.0.1")
            .set("NODE_IPS", "127.0.0.1")
            .set("OVN_IC_DB_NB_RAFT_PORT", &free_port()?.to_string())
            .set("OVN_IC_DB_SB_RAFT_PORT", &free_port()?.to_string()))
    }

    /// Makes the node listen on a list of addresses. Port 0 would only be sure to be free on the first one.
    pub fn on_addresses(self, list: &str) -> Result<Node> {
        Ok(self
            .arguments(&["run"])
            .set("OVN_IC_DB_LISTEN", list)
            .set("OVN_IC_DB_NB_PORT", &free_port()?.to_string())
            .set("OVN_IC_DB_SB_PORT", &free_port()?.to_string()))
    }

    /// Makes the node listen on all addresses of the network namespace that `line` enters.
    pub fn on_all_addresses(self, line: &[OsString]) -> Node {
        self.within(line).unset("OVN_IC_DB_LISTEN")
    }
}
