//! Lets `ovsdb-tool` read the files of a test.

use std::path::Path;
use std::sync::Arc;

use ovsdb::json::Document;
use ovsdb::{Schema, Uuid};
use ovsdb_engine::Version;
use ovsdb_engine::record::{self, Strictness};
use ovsdb_file::{Disk, Magic, Reader};
use ovsdb_fixtures::raft::replay::dump;
use test_harness::programs::tool;

pub fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Returns the output of a command that must succeed.
#[track_caller]
pub fn ovsdb_tool(arguments: &[&str]) -> String {
    tool("ovsdb-tool", arguments).unwrap().trim_end().to_owned()
}

/// Returns why `check-cluster` rejects a file, or `None` if it accepts the file.
pub fn rejection(file: &Path) -> Option<String> {
    let error = tool("ovsdb-tool", ["check-cluster", text(file)]).err()?;
    Some(error.to_string().trim_end().to_owned())
}

/// Checks that `check-cluster` accepts a file, or fails with one of the `harmless` texts.
#[track_caller]
pub fn check_cluster_except(file: &Path, harmless: &[&str]) {
    if let Some(why) = rejection(file) {
        assert!(harmless.iter().any(|words| why.contains(words)), "{why}");
    }
}

/// Returns the data of a standalone file that the tool has written.
pub fn dump_standalone(path: &Path) -> String {
    let mut reader = Reader::open(&Disk, path, Some(Magic::Json)).unwrap();
    let mut version = None;
    while let Some(record) = reader.next_record().unwrap() {
        version = Some(match version {
            None => Version::empty(Arc::new(Schema::from_text(&record.json).unwrap())),
            Some(version) => {
                let document = Document::parse(record.json).unwrap();
                let replayed = record::replay(
                    version,
                    document.root(),
                    Strictness::Exact,
                    &mut Uuid::new_v4,
                );
                replayed.unwrap().0
            }
        });
    }
    dump(&version.unwrap())
}
