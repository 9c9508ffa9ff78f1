//! A log whose records are a valid database. The tests with `ovsdb-tool` in `tests/system` use it, too.

use std::path::Path;
use std::sync::Arc;

use ovsdb_file::{Appender, Disk, Lock, LogError, Magic, Reader};

pub const SCHEMA: &str = r#"{"name":"d","tables":{"t":{"columns":{"n":{"type":"integer"}},"isRoot":true}},"version":"1.0.0"}"#;

pub fn transaction(n: u32) -> String {
    format!(
        r#"{{"_date":1700000000000,"_is_diff":true,"t":{{"00000000-0000-4000-8000-{n:012}":{{"n":{n}}}}}}}"#
    )
}

pub fn create(path: &Path) -> Appender {
    Appender::create(
        Arc::new(Disk),
        Lock::acquire(path).unwrap(),
        Magic::Json,
        |writer| writer.record(|text| text.extend_from_slice(SCHEMA.as_bytes())),
    )
    .unwrap()
}

pub fn read(path: &Path) -> Result<Vec<String>, LogError> {
    let mut reader = Reader::open(&Disk, path, None)?;
    let mut all = Vec::new();
    while let Some(record) = reader.next_record()? {
        all.push(String::from_utf8_lossy(&record.json).into_owned());
    }
    Ok(all)
}
