//! Finds the ports that a restore brings back. A zone that has lost such a port deletes its row again at once, often
//! before the view has seen it, so the view has to be told.

use std::collections::HashSet;

use ic_files::backup::copied;
use ic_files::local_file::LocalFile;
use ic_observer::reports::backups::{MAX_RESTORED_PORTS, RestoredPort};
use ic_rows::reader::RowReader;
use ovsdb_engine::Version;
use ovsdb_file::Disk;
use ovsdb_util::blocking::run_blocking;

/// Returns the ports of zones on transit switches that `restored` has, and the `former` southbound data lacks.
pub fn between(former: Option<&Version>, restored: &Version) -> Vec<RestoredPort> {
    let names = former.into_iter().flat_map(ports).map(|port| port.name);
    let names = HashSet::<String>::from_iter(names);
    let new = ports(restored).filter(|port| !names.contains(&port.name));
    new.take(MAX_RESTORED_PORTS).collect()
}

/// Returns the ports in a southbound file if it is a backup that no server has written to, as after `restore --to`.
pub(crate) fn of_file(file: &LocalFile) -> Vec<RestoredPort> {
    let LocalFile::Standalone(file) = file else {
        return Vec::new();
    };
    run_blocking(|| match copied::is_unserved(&Disk, file.path()) {
        Ok(true) => between(None, file.version()),
        _ => Vec::new(),
    })
}

fn ports(version: &Version) -> impl Iterator<Item = RestoredPort> {
    let reader = RowReader::new(version.schema());
    let table = version.schema().find("Port_Binding").into_iter();
    let rows = table.flat_map(|table| version.table(table).rows().map(move |row| (table, row)));
    rows.filter_map(move |(table, row)| RestoredPort::of_row(&reader.read(table, row)?))
}
