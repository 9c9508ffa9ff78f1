//! A cluster of `ovsdb-server` processes whose status is compared with ovn-ic-db's output.

use std::collections::BTreeMap;

use ovsdb_raft::entry::ServerId;
use ovsdb_raft::status::{MemberStatus, short_id};

use super::ovs_cluster::{OvsCluster, wait_for};
use super::read;

pub const IPS: [&str; 3] = ["127.0.0.1", "127.0.0.1", "::1"];

/// A cluster, and the IDs of its servers by short name.
pub struct Cluster {
    pub members: OvsCluster,
    pub ids: BTreeMap<String, ServerId>,
}

impl Cluster {
    pub fn start(ips: &[&str]) -> Cluster {
        let members = OvsCluster::start(ips);
        let ids = (0..ips.len()).map(|member| members.id(member, "cluster/sid"));
        let ids = ids.map(|id| (short_id(id), id)).collect();
        Cluster { members, ids }
    }

    /// Returns the status of a member, after checking that it is printed identically.
    pub fn status(&self, member: usize) -> MemberStatus {
        let text = self.members.status(member);
        let status = read::read(&text, &self.ids);
        assert_eq!(status.to_string(), text);
        let json = serde_json::to_string(&status).expect("JSON");
        assert_eq!(
            serde_json::from_str::<MemberStatus>(&json).expect("read back"),
            status
        );
        status
    }

    /// Waits for a state, which may be short.
    pub fn wait(
        &self,
        what: &str,
        member: usize,
        reached: impl Fn(&MemberStatus) -> bool,
    ) -> MemberStatus {
        wait_for(what, || Some(self.status(member)).filter(&reached))
    }

    /// Waits until every member has connections in both directions with both others.
    pub fn settle(&self) {
        for member in 0..IPS.len() {
            self.wait("all connections", member, |status| {
                let connections = status.connections.iter();
                connections.filter(|c| c.connected).count() == 4
            });
        }
    }

    /// Returns the reply or the error of a command.
    pub fn reply(&self, member: usize, command: &[&str]) -> String {
        match self.members.control(member, command) {
            Ok(text) => text,
            Err(text) => text.lines().next().unwrap_or_default().to_owned(),
        }
    }
}
