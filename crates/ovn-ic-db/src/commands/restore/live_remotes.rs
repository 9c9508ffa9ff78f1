//! Keeps the `SSL` and `Connection` rows of a running database, or their absence.
//!
//! They say who may connect, and belong to the host: a backup's rows could open the port to plaintext, or name an
//! address or a key file of another machine.

use std::fmt::Write as _;
use std::time::Duration;

use ic_node::row_listeners::side_of;
use ic_observer::row_commands;
use ic_settings::config::with_values;
use ic_settings::startup::Setting;
use ic_settings::tls_rows::TlsConfig;
use ic_settings::{RunFlags, Settings};
use ic_view::finding::tool_argument;
use ovsdb_engine::Version;
use ovsdb_net::address::Address;
use ovsdb_server::remotes::plan::{PlainClients, without_tls};
use ovsdb_util::blocking::run_blocking;
use ovsdb_util::text;

use super::backup_file::BackupFile;
use super::edits::Edits;
use super::live_values::global_row;
use crate::commands::named_rows::rows;
use crate::commands::report::query_settings;

const CONNECTIONS: &str = "Connection";
const SSL: &str = "SSL";
/// The tables, each with the column of the global row that refers to it.
const TABLES: [(&str, &str); 2] = [(CONNECTIONS, "connections"), (SSL, "ssl")];

pub fn has_any(version: &Version) -> bool {
    TABLES.iter().any(|it| rows(version, it.0).next().is_some())
}

/// Returns a backup without these rows.
pub fn removed_from(backup: Version) -> anyhow::Result<Version> {
    let mut edits = Edits::default();
    if let Some(global) = global_row(&backup).filter(|_| has_any(&backup)) {
        for (_, column) in TABLES {
            edits.set_references(global.table_name(), global.uuid(), column, []);
        }
    }
    edits.apply(backup)
}

/// Adds the live rows to the result of [`removed_from`], which must have the live schema by now.
pub fn keep(live: &Version, backup: Version) -> anyhow::Result<Version> {
    let mut edits = Edits::default();
    if let Some(global) = global_row(&backup)
        .or(global_row(live))
        .filter(|_| has_any(live))
    {
        for (table, column) in TABLES {
            rows(live, table).try_for_each(|row| edits.put(row.uuid(), row))?;
            let all = rows(live, table).map(|row| row.uuid());
            edits.set_references(global.table_name(), global.uuid(), column, all);
        }
    }
    edits.apply(backup)
}

/// Returns the commands of `ovn-ic-nbctl` or `ovn-ic-sbctl` that set the main columns of the rows.
fn commands(version: &Version) -> Vec<String> {
    let mut commands = Vec::from_iter(rows(version, SSL).map(|row| {
        let files = ["private_key", "certificate", "ca_cert"];
        let files = files.map(|it| tool_argument(&text::value(&row.text(it))));
        format!("set-ssl {}", files.join(" "))
    }));
    let targets = rows(version, CONNECTIONS).map(|it| tool_argument(&it.text("target")));
    let mut targets = Vec::from_iter(targets);
    targets.sort();
    if !targets.is_empty() {
        commands.push(format!("set-connection {}", targets.join(" ")));
    }
    commands
}

/// Returns a line that says that the server keeps its rows. Empty if the backup has the same.
pub fn describe_kept(live: &Version, backup: &Version) -> String {
    match (commands(live) == commands(backup), has_any(live)) {
        (true, _) => "",
        (false, true) => "  The server keeps its SSL and Connection rows.\n",
        (false, false) => "  The server stays without SSL and Connection rows; those of the backup are left out.\n",
    }
    .to_owned()
}

/// Returns a text with the rows that a server takes from a backup. Empty if it has none. `done` says whether the server
/// has them.
pub fn describe_taken(backup: &BackupFile, done: bool) -> String {
    let commands = commands(&backup.version);
    if commands.is_empty() {
        return String::new();
    }
    let mut text = format!(
        "  The server {} the SSL and Connection rows of the backup. If they name an address or a file of another \
         host, correct it in these commands, and run them on the server's host:\n",
        if done { "has" } else { "would get" }
    );
    let tool = side_of(backup.database).tool();
    for command in commands {
        let _ = writeln!(text, "    {tool} {}", text::line(&command));
    }
    text
}

/// Returns a warning if the rows of a backup close the port of the server that takes them, for lack of keys. It is
/// empty otherwise.
pub async fn closing_warning(backup: &BackupFile, server: &Address, limit: Duration) -> String {
    let rows = TlsConfig::read(backup.database, backup.version.clone());
    if !rows.rows().has_tls() {
        return String::new();
    }
    // Only this program tells its settings. The port of `ovsdb-server` depends on options that are unknown here.
    let Ok(startup) = query_settings(server, limit).await else {
        return String::new();
    };
    let values = Setting::given(&startup.settings);
    let Ok(settings) = with_values(&values, |it| Settings::resolve(&RunFlags::default(), it))
    else {
        return String::new();
    };
    let (plan, port) = (rows.plan(&settings), settings.port(backup.database));
    if plan.has_own_keys || plan.plain_clients() == PlainClients::Everywhere {
        return String::new();
    }
    let (condition, with_keys) = if !rows.has_ssl_row {
        (
            "as the server has no keys".to_owned(),
            "start the server with ENABLE_SSL=true and its keys, or name them with set-ssl",
        )
    } else if !matches!(server, Address::Unix(_)) {
        (
            "unless the server's host has the key files above".to_owned(),
            "install them",
        )
    } else if let Err(error) = run_blocking(|| rows.load_keys()) {
        (
            format!("as the keys cannot be used: {}", text::line(&error)),
            "install the key files above",
        )
    } else {
        return String::new();
    };
    let targets = without_tls(rows.targets(), port);
    let side = side_of(backup.database);
    let command = row_commands::replace(side, rows.inactivity_probe(), &targets);
    format!(
        "! These rows require TLS, so port {port} closes, {condition}. To open it, {with_keys}. To admit clients \
         without TLS instead, run this on the server's host:\n    {}\n",
        text::line(&command)
    )
}
