//! The transaction IDs of a standalone database.
//!
//! An ID is a hash of the previous ID and of the transaction's record, without its date and comment. The first one is a
//! hash of the schema. An ID therefore identifies the database's contents, whatever has happened to the file: a
//! diverged copy, a lost or edited record, and another writer's records all produce different IDs. No record needs to
//! store an ID.
//!
//! For this to work, the records must determine everything that a client can see. They therefore include the ephemeral
//! columns and `_version` too, and every commit has a record.

use ovsdb::Uuid;
use ovsdb::json::Json;
use ovsdb_engine::record::{Columns, write_change_members};
use ovsdb_engine::{Changes, Version};
use ovsdb_util::blocking::block_if_many_rows;
use sha1::{Digest, Sha1};

/// Returns whether a standalone database gives IDs to its transactions.
pub(crate) fn has_ids(version: &Version) -> bool {
    !version.id().is_nil()
}

/// Returns the ID of a database without rows, whose first record has this text.
pub(super) fn of_schema(text: &[u8]) -> Uuid {
    after_text(Uuid::nil(), text)
}

/// Returns the ID of a new transaction. It equals [`after_record`] for the transaction's record.
pub(crate) fn after_changes(previous: Uuid, changes: &Changes) -> Uuid {
    block_if_many_rows(changes.row_count(), || {
        let mut members = Vec::with_capacity(512);
        write_change_members(&mut members, changes, Columns::All, true);
        after_text(previous, &members)
    })
}

/// Returns the ID of a transaction that was read from a file.
pub(super) fn after_record(previous: Uuid, record: Json<'_>) -> Uuid {
    let mut hash = Sha1::new_with_prefix(previous);
    for (name, value) in record.members() {
        if !name.is_string("_date") && !name.is_string("_comment") {
            for part in [b",", name.source(), b":", value.source()] {
                hash.update(part);
            }
        }
    }
    finish(hash)
}

pub(super) fn after_text(previous: Uuid, text: &[u8]) -> Uuid {
    finish(Sha1::new_with_prefix(previous).chain_update(text))
}

fn finish(hash: Sha1) -> Uuid {
    let hash = hash.finalize();
    // The version bits keep it from being nil.
    uuid::Builder::from_sha1_bytes(std::array::from_fn(|i| hash[i])).into_uuid()
}

/// Returns a generator of `_version` values for a record that another program wrote without them. It yields the same
/// values at every startup.
pub(super) fn row_versions(id: Uuid) -> impl FnMut() -> Uuid {
    let mut last = id.as_u128();
    move || {
        last = last.wrapping_add(1);
        Uuid::from_u128(last)
    }
}
