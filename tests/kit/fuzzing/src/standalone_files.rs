//! Reads and rewrites the files of standalone databases.

use ovsdb_file::Magic;
use ovsdb_server::standalone::DatabaseFile;

use crate::files::{FileOnDisk, bytes};
use crate::sample_database::text;

/// Opens a file, rewrites it, and checks that it has the same data. Opening alone must not change it.
pub fn run(data: &[u8]) {
    let Some(bytes) = bytes(data, Magic::Json) else {
        return;
    };
    let file_on_disk = FileOnDisk::new(&bytes);
    let opened = DatabaseFile::open_on(file_on_disk.disk.mount(), &file_on_disk.path);
    assert_eq!(
        file_on_disk.disk.read(&file_on_disk.path).as_deref(),
        Some(&bytes[..]),
        "opening changed the file"
    );
    let Ok(mut file) = opened else { return };
    let before = file.version().clone();
    if file.rewrite(before.clone()).is_err() {
        return;
    }
    drop(file);
    let file = DatabaseFile::open_on(file_on_disk.disk.mount(), &file_on_disk.path)
        .expect("a rewritten file is valid");
    assert!(file.torn().is_none());
    assert_eq!(file.version().schema(), before.schema());
    assert_eq!(text(file.version()), text(&before));
}
