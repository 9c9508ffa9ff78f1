//! Checks the health of the server's own node in the view. A single status reply cannot show that a member is falling
//! behind, or keeps losing its leader.

use std::time::Duration;

use ic_client::call_once;
use ic_protocol::methods::INTERCONNECTION;
use ic_view::view::{Finding, FindingKind, Member, Subject};
use ovsdb_net::address::Address;
use serde::Deserialize;

/// The part of the view that has the members and the findings.
#[derive(Debug, Deserialize)]
pub struct MemberView {
    server: String,
    members: Vec<Member>,
    #[serde(default)]
    findings: Vec<Finding>,
}

impl MemberView {
    /// Asks a server. Returns `None` if it has no current view, as just after a pause of its process.
    pub async fn query(server: &Address, limit: Duration) -> Option<MemberView> {
        let reply = tokio::time::timeout(limit, call_once(server, INTERCONNECTION, &[]));
        serde_json::from_slice(&reply.await.ok()?.ok()?).ok()
    }

    /// Returns why the node is unhealthy, or `None` if the view adds nothing to its status.
    pub fn fault(&self) -> Option<String> {
        let is_blank_host = |it: &&Finding| {
            it.kind == FindingKind::MemberStandalone
                && it.subjects == [Subject::Member(self.server.clone())]
        };
        if let Some(finding) = self.findings.iter().find(is_blank_host) {
            return Some(finding.what.to_string());
        }
        let own = self.members.iter().find(|it| it.host == self.server)?;
        if let Some(impairment) = own.impairment.filter(|it| it.needs_history()) {
            let words = impairment.words();
            return Some(format!(
                "this member does not count for the quorum: {words}"
            ));
        }
        // The only member serves all zones itself.
        let address = own
            .loopback_address
            .as_ref()
            .filter(|_| self.members.len() > 1)?;
        Some(format!(
            "other nodes cannot connect: {} resolves to the loopback address {address} here; see /etc/hosts",
            own.host
        ))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_faults_of_this_node_that_its_status_cannot_show_are_added() {
        for (own, expected) in [
            (json!({"host": "a"}), None),
            (json!({"host": "a", "impairment": "absent"}), None),
            (
                json!({"host": "a", "impairment": "behind"}),
                Some("falls behind"),
            ),
            (
                json!({"host": "a", "impairment": "of a later version"}),
                Some("impaired"),
            ),
            (
                json!({"host": "a", "loopback_address": "127.0.1.1"}),
                Some("127.0.1.1"),
            ),
        ] {
            let view =
                json!({"server": "a", "members": [{"host": "b", "impairment": "stalled"}, own]});
            let fault = MemberView::deserialize(view).expect("a view").fault();
            assert_eq!(fault.is_some(), expected.is_some(), "{own}");
            assert!(
                fault
                    .unwrap_or_default()
                    .contains(expected.unwrap_or_default())
            );
        }
    }
}
