//! A cluster of `ovsdb-server` processes whose status is compared with ovn-ic-db's output.

use std::collections::BTreeMap;

use ovsdb_raft::entry::ServerId;
use ovsdb_raft::status::{MemberStatus, short_id};
use serde_json::json;
use test_harness::client::Client;
use test_harness::server::Members;
use test_harness::wait::wait_for;

use super::read;
use crate::ovn::raft::ovs_cluster::{self, DATABASE, id_of};

pub const IPS: [&str; 3] = ["127.0.0.1", "127.0.0.1", "::1"];

/// A cluster, and the IDs of its servers by short name.
pub struct ComparedCluster {
    pub members: Members,
    pub ids: BTreeMap<String, ServerId>,
}

impl ComparedCluster {
    pub fn start(ips: &[&str]) -> ComparedCluster {
        let members = ovs_cluster::start(ips);
        let ids = members.iter().map(|member| id_of(member, "cluster/sid"));
        let ids = ids.map(|id| (short_id(id), id)).collect();
        ComparedCluster { members, ids }
    }

    /// Returns the status of a member, after checking that it is printed identically.
    pub fn status(&self, member: usize) -> MemberStatus {
        let text = self.members[member]
            .control("cluster/status", &[DATABASE])
            .expect("a status");
        let status = read::read(&text, &self.ids);
        assert_eq!(status.to_string(), text);
        let json = serde_json::to_string(&status).expect("JSON");
        assert_eq!(
            serde_json::from_str::<MemberStatus>(&json).expect("read back"),
            status
        );
        status
    }

    /// Waits for a state.
    pub fn wait(
        &self,
        what: &str,
        member: usize,
        reached: impl Fn(&MemberStatus) -> bool,
    ) -> MemberStatus {
        wait_for(what, || Ok(Some(self.status(member)).filter(&reached))).unwrap()
    }

    /// Waits until every member has applied all entries, and has connections in both directions with both others.
    pub fn settle(&self) {
        ovs_cluster::settle(self.members.iter());
        for member in 0..IPS.len() {
            self.wait("all connections", member, |status| {
                let connections = status.connections.iter();
                connections.filter(|c| c.connected).count() == 4
            });
        }
    }

    /// Returns the reply or the error of a command.
    pub fn reply(&self, member: usize, command: &[&str]) -> String {
        let mut client = Client::unix(&self.members[member].control_socket()).expect("connected");
        let id = client
            .request(command[0], json!(command[1..]))
            .expect("sent");
        let reply = client.reply(&id).expect("a reply");
        let text = reply["result"].as_str().or(reply["error"].as_str());
        text.expect("a text").trim().to_owned()
    }
}
