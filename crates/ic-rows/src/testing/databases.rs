//! Databases for the tests of this module.

use std::sync::Arc;

use ic_schemas::{IcDatabase, SchemaPolicy};
use ovsdb::json::Document;
use ovsdb::{Schema, Uuid};
use ovsdb_engine::{ExecutionContext, Outcome, Transaction, Version};

/// Returns an empty database.
pub fn version(database: IcDatabase, policy: SchemaPolicy) -> Version {
    let text = policy.of_new_database(database);
    Version::empty(Arc::new(
        Schema::from_text(text.as_bytes()).expect("a schema"),
    ))
}

/// Executes operations, with commas between them, which must succeed.
pub fn execute(version: &Version, operations: &str) -> Version {
    let text = format!("[\"{}\",{operations}]", version.schema().name);
    let document = Document::parse(text.into_bytes()).expect("JSON");
    let transaction = Transaction::parse(document.root(), version.schema(), Uuid::new_v4);
    match transaction.execute(version, &mut ExecutionContext::new(&mut Uuid::new_v4)) {
        Outcome::Done {
            version,
            failure: None,
            ..
        } => version,
        other => panic!("{other:?}"),
    }
}
