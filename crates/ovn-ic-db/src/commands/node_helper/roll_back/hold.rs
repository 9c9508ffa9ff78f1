//! Finds out whether the zones depend on the hold, which `ovsdb-server` lacks.

use std::collections::BTreeSet;
use std::path::Path;

use ic_files::hold_mark;
use ic_node::zones_file::ZonesFile;
use ic_observer::hold::issue::HELD_KEY;
use ic_schemas::IcDatabase;
use ic_view::view::View;
use ovsdb_engine::Version;

use super::node::Hold;
use crate::commands::config::running;
use crate::commands::named_rows::rows;
use crate::preflight::files::ExistingFile;

/// Returns the state of the hold, or `None` if there is none. Blocks.
pub fn examine(
    files: &[ExistingFile],
    directory: &Path,
    run_directory: Option<&Path>,
) -> Option<Hold> {
    let contents = |database: IcDatabase| {
        let file = files.iter().find(|it| it.database == database)?;
        file.contents.as_ref().ok()
    };
    let file = contents(IcDatabase::Northbound)?;
    let northbound: &Version = file.version.as_ref()?;
    let has_mark = hold_mark::value(northbound).is_some();
    // The next start would replace an incomplete last record by the mark.
    if !has_mark && file.torn.is_none() {
        return None;
    }
    let saved = ZonesFile::new(directory).read().unwrap_or_default();
    // A stopped server has saved its last findings.
    let has_held_zones = match run_directory.and_then(running::view) {
        Some(view) => has_held_zones(&view),
        None => saved.findings.iter().any(|it| it.key == HELD_KEY),
    };
    // A new zone deletes the rows that reveal a missing switch, so the server has saved its name.
    let mut missing = BTreeSet::from_iter(saved.missing_switches);
    if let Some(southbound) = contents(IcDatabase::Southbound).and_then(|it| it.version.as_ref()) {
        let bindings = rows(southbound, "Datapath_Binding").chain(rows(southbound, "Port_Binding"));
        missing.extend(bindings.map(|it| it.text("transit_switch")));
    }
    for row in rows(northbound, "Transit_Switch").chain(rows(northbound, "Transit_Router")) {
        missing.remove(&row.text("name"));
    }
    Some(Hold {
        is_of_backup: !has_mark || hold_mark::is_of_backup(northbound),
        has_held_zones,
        missing_switch: missing.into_iter().find(|it| !it.is_empty()),
    })
}

fn has_held_zones(view: &View) -> bool {
    let accepted = view.accepted.iter().flat_map(|it| &it.finding);
    let mut findings = view.findings.iter().chain(&view.pending).chain(accepted);
    findings.any(|it| it.key == HELD_KEY)
}
