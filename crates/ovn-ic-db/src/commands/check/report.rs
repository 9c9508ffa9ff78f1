//! Texts that describe checked files.

use std::fmt::Write as _;
use std::path::Path;

use ic_files::inspection::{Inspected, Recovered};
use ic_files::repair;
use ovsdb_engine::Version;
use ovsdb_file::Holder;
use ovsdb_raft::file::{FileMembership, Replayed};

/// The hint for an incomplete last record in a file that no server uses.
pub const TORN_HINT: &str = "  a server that starts with this file drops the incomplete record and saves it as FILE.torn-OFFSET; a backup with such an end is truncated or damaged: use another one\n";

/// Returns the hint for an incomplete last record in a file that `holder` has locked.
pub fn may_be_writing(holder: &Holder) -> String {
    format!("  {holder} uses the file and may be writing to it: check again in a moment\n")
}

/// Returns what can be recovered from a damaged file, and how. The text is empty if the file is not damaged any more.
pub fn recoverable(path: &Path, recovered: &Recovered) -> String {
    let Some(damage) = &recovered.damage else {
        return String::new();
    };
    let servers = recovered.file.member.as_ref().and_then(Replayed::servers);
    let how = if servers.is_some_and(|servers| servers.len() > 1) {
        format!(
            "its server gets the data from the other members; if they have no quorum, `{}` {}{}",
            repair::command_for(path),
            repair::EFFECT,
            repair::dropped_entries(path, recovered)
                .map_or_else(String::new, |it| format!("\n  {it}"))
        )
    } else {
        repair::advice(path)
    };
    let (file, last) = (&recovered.file, recovered.file.last.date_text());
    let rows = file.version.as_ref().map_or(0, Version::row_count);
    format!(
        "  recoverable: {rows} rows, the last transaction of {last}; {how}\n  lost: {}\n",
        damage.lost
    )
}

/// Returns a file's format, schema and size in one line, and for a cluster member its membership.
pub fn summary(file: &Inspected) -> String {
    let mut line = String::new();
    let kind = match file.member {
        None => "standalone",
        Some(_) => "clustered",
    };
    let name = match (&file.version, &file.member) {
        (Some(version), _) => version.schema().name.to_string(),
        (None, Some(member)) => member.header.identity.name.clone(),
        (None, None) => String::new(),
    };
    let _ = write!(line, "{kind} {name}");
    if let Some(version) = &file.version {
        let (schema, rows) = (&version.schema().version, version.row_count());
        let _ = write!(line, ", schema {schema}, {rows} rows");
    }
    let _ = write!(line, ", {} records, {} bytes", file.records, file.size);
    if let Some(member) = &file.member {
        line.push_str(&membership(member));
    }
    line
}

fn membership(member: &Replayed) -> String {
    let identity = &member.header.identity;
    let membership = match member.membership() {
        FileMembership::Joining => "not yet joined to a cluster",
        FileMembership::Member => "member",
        FileMembership::NotAMember => "not a member",
        FileMembership::Left => "has left its cluster",
    };
    let mut text = format!(
        "; server {} at {}: {membership}",
        identity.server_id, identity.local_address
    );
    if let Some(cluster) = identity.cluster_id {
        let _ = write!(text, " of cluster {cluster}");
    }
    if let Some(servers) = member.servers() {
        let _ = write!(
            text,
            " with {} servers; term {}, last index {}, commit index {}",
            servers.len(),
            member.term,
            member.entries.last().index,
            member.commit_index
        );
    }
    text
}
