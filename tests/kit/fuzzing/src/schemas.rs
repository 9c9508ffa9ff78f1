//! Parses schemas, and converts a database to them.

use std::sync::Arc;

use ovsdb::Schema;
use ovsdb_engine::{Version, convert};

use crate::sample_database::{UuidSequence, check, version};

/// Parses a schema, prints it and parses it again. Converts the sample database to it if possible.
pub fn run(data: &[u8]) {
    let Ok(schema) = Schema::from_text(data) else {
        return;
    };
    let printed = schema.to_json();
    let again = Schema::from_text(printed.as_bytes()).expect("a printed schema is valid");
    assert_eq!(again, schema);
    assert_eq!(again.to_json(), printed);
    let schema = Arc::new(schema);
    let empty = Version::empty(schema.clone());
    let mut uuids = UuidSequence(1 << 32);
    if let Ok(converted) = convert::convert(&version(), schema, &mut || uuids.next()) {
        let changes = empty.changes_to(&converted);
        check(&empty, &converted, &changes);
    }
}
