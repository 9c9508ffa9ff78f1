//! Takes and parses database snapshots, and applies log entries to a database.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use ovsdb::json::{Document, Json, JsonKind};
use ovsdb::{Error, Schema, Tag, Uuid};
use ovsdb_engine::convert::convert;
use ovsdb_engine::record::{self, Strictness};
use ovsdb_engine::{Changes, Version};

use crate::file::SnapshotMeta;
use crate::file::create::{without_ephemeral, write_data};

/// The database contents at one log index. The JSON text is generated on first use and then cached.
#[derive(Debug)]
pub struct DatabaseSnapshot {
    pub meta: SnapshotMeta,
    pub version: Version,
    text: OnceLock<Bytes>,
}

impl DatabaseSnapshot {
    /// Creates a snapshot of this server's data.
    pub fn new(meta: SnapshotMeta, version: Version) -> DatabaseSnapshot {
        DatabaseSnapshot {
            meta,
            version,
            text: OnceLock::new(),
        }
    }

    /// Parses a snapshot from a file or from the leader.
    pub fn read(meta: SnapshotMeta, data: Bytes) -> Result<DatabaseSnapshot, Error> {
        let empty = None;
        let version = match apply(empty, &data, meta.eid)? {
            ApplyOutcome::Replaced(version) => version,
            ApplyOutcome::Changed(..) => return Err(invalid("snapshot without a schema")),
        };
        Ok(DatabaseSnapshot {
            meta,
            version,
            text: OnceLock::from(data),
        })
    }

    /// Returns the text of the snapshot, `[schema, record]`. Generating it is slow for a large database.
    pub fn text(&self) -> Bytes {
        let write = || {
            let mut out = Vec::new();
            write_data(&mut out, &self.version, ovsdb_util::date::now(), None);
            Bytes::from(out)
        };
        self.text.get_or_init(write).clone()
    }
}

/// Result of applying an entry's data.
#[derive(Debug)]
pub enum ApplyOutcome {
    /// A transaction has changed some rows.
    Changed(Version, Changes),
    /// All data was replaced: the entry contains another schema or a whole database.
    Replaced(Version),
}

/// Applies an entry's data, `[schema or null, record or null]`, to a version. If `version` is `None`, the entry must
/// contain a whole database. The result has the ID `eid`.
pub fn apply(version: Option<&Version>, data: &Bytes, eid: Uuid) -> Result<ApplyOutcome, Error> {
    let document = Document::parse(data.clone())
        .map_err(|error| Error::new(Tag::SyntaxError, error.to_string()))?;
    let root = document.root();
    let (2, Some(schema), Some(record)) = (root.len(), root.element(0), root.element(1)) else {
        return Err(invalid("expected an array of a schema and a record"));
    };
    let present = |json: Json<'_>| json.kind() != JsonKind::Null;
    if !present(schema) {
        let version = version.ok_or_else(|| invalid("record without a schema"))?;
        if !present(record) {
            let changes = Changes::none(version.schema().clone());
            return Ok(ApplyOutcome::Changed(version.clone().with_id(eid), changes));
        }
        let (version, changes) =
            record::apply(version, record, Strictness::Exact, &mut Uuid::new_v4)?;
        return Ok(ApplyOutcome::Changed(version.with_id(eid), changes));
    }
    let schema = Arc::new(without_ephemeral(&Schema::parse(schema)?));
    let sequence = version.map_or(0, Version::sequence);
    let new_version = if present(record) {
        let empty = Version::empty(schema);
        record::replay(empty, record, Strictness::Converting, &mut Uuid::new_v4)?.0
    } else {
        match version {
            // This is a schema conversion, which each member does itself.
            Some(version) => convert(version, schema, &mut Uuid::new_v4)?,
            None => Version::empty(schema),
        }
    };
    Ok(ApplyOutcome::Replaced(
        new_version.with_sequence(sequence + 1).with_id(eid),
    ))
}

fn invalid(why: &str) -> Error {
    Error::new(Tag::SyntaxError, why)
}
