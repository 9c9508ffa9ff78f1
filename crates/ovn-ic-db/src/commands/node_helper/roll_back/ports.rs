//! Finds the databases to which the old servers would let no other host connect.

use ic_node::row_listeners::side_of;
use ic_observer::row_commands;
use ic_schemas::IcDatabase;
use ovsdb_server::remotes::plan::{Rows, without_tls};

use crate::commands::node_helper::migration::access::Keys;
use crate::commands::node_helper::migration::options::{
    ADDRESS, CONFIG_FILE, INSECURE_REMOTE, KEY_FILES, Options, PORT, USE_ROWS,
};
use crate::commands::node_helper::migration::ssl_row;
use crate::preflight::files::ExistingFile;

/// What the old server of a database lacks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Lack {
    Port,
    /// The keys for its `pssl:` rows. It has the command that replaces those by `ptcp:` rows.
    Keys(String),
}

/// Examines the databases whose rows can be read.
pub fn lacks(files: &[ExistingFile], options: &Options) -> Vec<(IcDatabase, Lack)> {
    let of_file = |file: &ExistingFile| {
        let (rows, keys) = (file.tls_rows()?, ssl_row(file).unwrap_or_default());
        let (targets, probe) = (Vec::from_iter(rows.targets()), rows.inactivity_probe());
        let lack = lack(file.database, options, &targets, &keys, probe)?;
        Some((file.database, lack))
    };
    files.iter().filter_map(of_file).collect()
}

/// `ssl_row` has the files in the row `SSL`, each of which an option can replace.
pub(super) fn lack(
    database: IcDatabase,
    options: &Options,
    targets: &[&str],
    ssl_row: &Keys,
    probe: Option<u64>,
) -> Option<Lack> {
    let option = |name| options.get(database, name);
    if option(CONFIG_FILE).is_some() {
        return None;
    }
    let mut remotes = Vec::new();
    if option(USE_ROWS) != Some("no") {
        remotes.extend(targets.iter().map(ToString::to_string));
    }
    if option(INSECURE_REMOTE) == Some("yes") {
        let port = option(PORT).map_or(database.default_port().to_string(), str::to_owned);
        remotes.push(format!(
            "ptcp:{port}:{}",
            option(ADDRESS).unwrap_or_default()
        ));
    }
    let rows = Rows::parse(&remotes);
    if rows.is_empty() {
        return Some(Lack::Port);
    }
    let mut files = KEY_FILES.into_iter().zip(ssl_row.paths());
    let has_keys = files.all(|(name, path)| option(name).is_some() || !path.is_empty());
    if has_keys || !rows.has_tls() || rows.has_uncontested_plain_row() {
        return None;
    }
    // The new rows must open no port that the present ones lack.
    let port = rows.targets().find_map(|target| target.port);
    let plain = without_tls(
        targets.iter().copied(),
        port.unwrap_or(database.default_port()),
    );
    Some(Lack::Keys(row_commands::replace(
        side_of(database),
        probe,
        &plain,
    )))
}
