//! Transactions and conversions in the format of the cluster's log.

use std::sync::Arc;

use bytes::Bytes;
use ovsdb_engine::{Changes, Commit, Version};
use ovsdb_raft::file::create::write_data;
use ovsdb_util::date::now;

use crate::file_form::write_changes;

/// What an entry of the log contains.
pub(super) enum ProposalContent {
    /// The changes of a transaction, and its comment.
    Changes(Arc<Commit>, Option<String>),
    /// Another schema, and all data.
    Conversion(Version),
}

impl ProposalContent {
    pub(super) fn row_count(&self) -> usize {
        match self {
            ProposalContent::Changes(commit, _) => commit.changes.row_count(),
            ProposalContent::Conversion(version) => version.row_count(),
        }
    }

    pub(super) fn to_bytes(&self) -> Bytes {
        match self {
            ProposalContent::Changes(commit, comment) => {
                log_data(&commit.changes, comment.as_deref())
            }
            ProposalContent::Conversion(version) => {
                let mut data = Vec::new();
                write_data(&mut data, version, now(), None);
                data.into()
            }
        }
    }
}

/// Returns a transaction in the log's format.
pub(super) fn log_data(changes: &Changes, comment: Option<&str>) -> Bytes {
    let mut data = b"[null,".to_vec();
    if !write_changes(&mut data, changes, now(), comment) {
        // `ovsdb-server` fails an assertion on an entry that has neither a schema nor a record, also at each start.
        data.extend_from_slice(b"{}");
    }
    data.push(b']');
    // Drop spare capacity: the entry stays in memory until a compaction, which accounts only for its length.
    data.into_boxed_slice().into()
}
