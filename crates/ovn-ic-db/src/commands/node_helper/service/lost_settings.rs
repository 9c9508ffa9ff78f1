//! Keeps the tools from replacing a lost settings file, as the defaults admit all clients.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use ic_settings::config::{Config, PACKAGE_FILE};
use ic_settings::directories::host_data::{Contents, DEFAULT_DIRECTORY, HostFiles};
use ic_settings::file::store;

use super::{DROP_INS, entries};
use crate::commands::node_helper::ThisHost;
use crate::commands::node_helper::migration::sources;

/// Fails if the service's settings file is missing on a node that has served.
///
/// The file named the directory, so this looks in all that the service may write to. A rebuilt host has lost the
/// drop-ins and the record too, so the auxiliary files on its volume do not count, and it repeats the
/// take-over.
pub fn check(host: &ThisHost) -> Result<()> {
    if !host.is_service() || store::read_bytes(&host.settings_file)?.is_some() {
        return Ok(());
    }
    let drop_ins = entries(Path::new(DROP_INS)).into_iter();
    let lists = drop_ins
        .filter_map(|it| fs::read_to_string(it).ok())
        .flat_map(|it| sources::values(&it, "ReadWritePaths="));
    let has_served = lists
        .flat_map(|it| shlex::split(&it.replace("%%", "%")).unwrap_or_default())
        .chain([DEFAULT_DIRECTORY.to_owned()])
        .map(|it| HostFiles::read(Path::new(it.trim_start_matches(['-', '+']))))
        .any(|it| it.auxiliary_files().next().is_some());
    ensure!(
        !has_served && !is_recorded(host, &host.config()?)?,
        "{PACKAGE_FILE} is missing, and this node has served before: restore the file, or run copy-to on another node. \
         While the server runs, \"ovn-ic-db report\" shows its settings. An empty file selects the settings of a take-over, \
         or else the defaults"
    );
    Ok(())
}

/// Returns whether the record shows that the node has served. The old servers' databases belie it after a rollback.
pub fn is_recorded(host: &ThisHost, config: &Config) -> Result<bool> {
    let contents = host.choose(config)?.files.contents();
    Ok(config.record.file().is_some() && contents != Contents::NewDatabases)
}
