//! The messages that tell a server that it was removed while it was down. The rules are in `core::removal`.

use bytes::Bytes;
use ovsdb::json::Document;

use super::core::removal::{NoticeAction, RemovalNotice};
use super::raft_instance::RaftInstance;
use super::{Node, RunningMember};
use crate::entry::ServerId;
use crate::wire::Body;
use crate::wire::message::{ExtensionMessage, VoteRequest};
use crate::wire::transport::ConnectionId;

/// Kind of the extension message by which a leader notifies a server that it is not a member.
const NO_MEMBER: &str = "no-member";
/// Kind of the same message from a follower. Both kinds are part of the protocol between members.
const NO_MEMBER_BY_FOLLOWER: &str = "no-member-by-follower";
const ISSUE_SUBJECT: &str = "no member";

impl RunningMember {
    /// Notifies a candidate if it is not a member.
    pub(super) fn notify_non_member(
        &self,
        instance: &RaftInstance,
        link: ConnectionId,
        from: ServerId,
        request: &VoteRequest,
    ) {
        if self.adding.lock().contains_key(&from) {
            return;
        }
        let shared_index = Some(request.last_log_index)
            .filter(|index| instance.store.term_at(*index) == Some(request.last_log_term));
        let notice = self.decide(instance, |core, raft, now| {
            core.notice_for(raft, from, shared_index, now)
        });
        if let Some(RemovalNotice {
            term,
            index,
            all_committed,
        }) = notice
        {
            let kind = if instance.is_leader() {
                NO_MEMBER
            } else {
                NO_MEMBER_BY_FOLLOWER
            };
            let notice = Body::Extension(ExtensionMessage {
                kind: kind.to_owned(),
                data: format!("[{term},{index},{all_committed}]").into(),
            });
            self.send_lossy_on(link, &notice, None);
        }
    }

    /// Handles a notification that this server is not a member. Any server can connect to this one, so it counts only on
    /// a connection that this server has opened.
    pub(super) fn on_removal_notice(
        &self,
        instance: &RaftInstance,
        link: ConnectionId,
        from: ServerId,
        data: &Bytes,
    ) {
        let Some(notice) = RemovalNotice::parse(data).filter(|_| self.wire.peers.is_dialled(link))
        else {
            return;
        };
        match self.decide(instance, |core, raft, _| {
            core.on_removal_notice(raft, notice)
        }) {
            NoticeAction::Ignore | NoticeAction::Leave => {}
            NoticeAction::JoinAgain => {
                self.dial_members(instance);
                self.request_join();
            }
            NoticeAction::Report { is_new } => {
                let text = format!(
                    "this server was removed from its cluster while offline (reported by server {from})"
                );
                if is_new {
                    tracing::error!(db = self.db(), "{text}");
                }
                self.report_issue(ISSUE_SUBJECT, text);
            }
        }
    }
}

/// Whether an extension message notifies the receiver that it is not a member.
pub(super) fn is_no_member(message: &ExtensionMessage) -> bool {
    matches!(&*message.kind, NO_MEMBER | NO_MEMBER_BY_FOLLOWER)
}

impl Node {
    /// Returns whether this server was removed from its cluster while its process was down.
    pub fn was_removed_offline(&self) -> bool {
        self.member.core.lock().removal.was_removed_offline
    }
}

impl RemovalNotice {
    fn parse(data: &Bytes) -> Option<RemovalNotice> {
        let document = Document::parse(data.clone()).ok()?;
        let root = document.root();
        let number = |at| root.element(at)?.integer()?.try_into().ok();
        Some(RemovalNotice {
            term: number(0)?,
            index: number(1)?,
            all_committed: root
                .element(2)
                .is_some_and(|value| value.boolean() == Some(true)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removal_notice_needs_term_and_index() {
        let parse = |text: &'static str| RemovalNotice::parse(&Bytes::from_static(text.as_bytes()));
        let notice = |index, all_committed| {
            Some(RemovalNotice {
                term: 7,
                index,
                all_committed,
            })
        };
        assert_eq!(parse("[7,9]"), notice(9, false));
        assert_eq!(parse("[7,9,true]"), notice(9, true));
        for invalid in ["", "[]", "[7]", "[-1,9]", "{}", "7"] {
            assert_eq!(parse(invalid), None, "{invalid}");
        }
    }
}
