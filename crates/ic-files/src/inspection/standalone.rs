//! Checks a standalone file, which consists of a schema and transactions.

use std::sync::Arc;

use ovsdb::json::Document;
use ovsdb::{Schema, Uuid};
use ovsdb_engine::Version;
use ovsdb_engine::record::{self, Strictness};

use super::transaction::TransactionFacts;
use super::{Problem, Records, file_fault};

/// Replays up to `max_records` records with all checks of a transaction. Returns the data, and the date and size of the
/// last transaction.
pub(super) fn read(
    records: &mut Records<'_>,
    max_records: u64,
) -> Result<(Version, TransactionFacts), Problem> {
    let mut version: Option<Version> = None;
    let mut last = TransactionFacts::default();
    while records.next < max_records
        && let Some((location, text)) = records.next()?
    {
        let Some(before) = version.take() else {
            let schema =
                Schema::from_text(&text).map_err(|error| location.fault(error.summary()))?;
            version = Some(Version::empty(Arc::new(schema)));
            continue;
        };
        let document = Document::parse(text).map_err(|error| location.fault(error.to_string()))?;
        let applied = record::replay(
            before,
            document.root(),
            Strictness::Exact,
            &mut Uuid::new_v4,
        );
        version = Some(applied.map_err(|error| location.fault(error.summary()))?.0);
        last = TransactionFacts::of_record(document.root());
    }
    let version = version.ok_or_else(|| file_fault("there is no schema"))?;
    Ok((version, last))
}
