//! Applies the updates of another server to a copy of its database.

use std::collections::BTreeSet;

use ovsdb::json::{Document, Json, JsonKind};
use ovsdb_engine::updates::{self, UpdateEncoding};
use ovsdb_engine::{Changes, Outcome, Transaction, Version};

use crate::sample_database::{UuidSequence, check, text, unrestricted, version};
use crate::{integrity, update_check};

/// Maximum number of updates of an input. Further ones are ignored.
const MAX_UPDATES: usize = 8;

/// Applies the updates of an input, one a line. A line with an array is a transaction of the other server, whose
/// changes are sent in every format. The first byte has flags:
///
/// - bit 0: updates contain differences, not values;
/// - bit 1: the first line contains the initial data;
/// - bit 2: the other lines contain all data, not changes;
/// - bit 3: with bit 2, one table keeps its rows.
pub fn run(data: &[u8]) {
    let Some((flags, lines)) = data.split_first() else {
        return;
    };
    let encoding = match flags & 1 {
        0 => UpdateEncoding::Values,
        _ => UpdateEncoding::Differences,
    };
    let mut lines = lines.split(|byte| *byte == b'\n');
    let mut now = version();
    if flags & 2 != 0 {
        let Some(Ok(first)) = lines.next().map(Document::parse) else {
            return;
        };
        let empty = Version::empty(now.schema().clone());
        let Ok(copy) = updates::contents(empty.schema().clone(), first.root(), encoding) else {
            return;
        };
        let changes = empty.changes_to(&copy);
        check(&empty, &copy, &changes);
        update_check::check(&empty, &copy, &changes);
        now = copy;
    }
    let begin = now.clone();
    let mut uuids = UuidSequence(1 << 32);
    for line in lines.take(MAX_UPDATES) {
        let Ok(document) = Document::parse(line) else {
            continue;
        };
        let Some((next, changes)) = step(&now, document.root(), *flags, encoding, &mut uuids)
        else {
            continue;
        };
        let increment = u64::from(!changes.is_empty());
        assert_eq!(next.sequence(), now.sequence() + increment);
        check(&now, &next, &changes);
        update_check::check(&now, &next, &changes);
        now = next;
    }
    // A slow client gets all changes in one update.
    let changes = begin.changes_to(&now);
    let began = begin.clone().with_sequence(now.sequence());
    update_check::check(&began, &now, &changes);
    integrity::check(&begin);
    assert_eq!(text(&begin), text(&began), "an earlier version was changed");
}

/// Applies one line. Returns `None` if it is invalid or a blocked transaction.
fn step(
    now: &Version,
    json: Json<'_>,
    flags: u8,
    encoding: UpdateEncoding,
    uuids: &mut UuidSequence,
) -> Option<(Version, Changes)> {
    if json.kind() == JsonKind::Array {
        let transaction = Transaction::parse(json, now.schema(), || uuids.next());
        return match transaction.execute(now, &mut unrestricted(&mut || uuids.next())) {
            Outcome::Done {
                version, changes, ..
            } => Some((version, changes)),
            Outcome::Blocked { .. } => None,
        };
    }
    if flags & 4 == 0 {
        return updates::apply(now, json, encoding).ok();
    }
    let table = (flags & 8 != 0).then(|| now.schema().find("P")).flatten();
    let kept: BTreeSet<_> = table.into_iter().collect();
    let (next, changes) = updates::replace(now, json, encoding, &kept).ok()?;
    // Replacing the data by the same data is not a change.
    if let Ok((again, none)) = updates::replace(&next, json, encoding, &kept) {
        assert!(none.is_empty(), "{none:?}");
        update_check::assert_same(&again, &next);
    }
    Some((next, changes))
}
