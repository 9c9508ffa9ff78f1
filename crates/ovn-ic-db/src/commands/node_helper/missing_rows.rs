//! Tells the operator of `copy-to` which rows `Connection` a node needs, if it listens only where those say.

use ic_node::row_listeners::{of_rows, side_of};
use ic_observer::reports::clients::Side;
use ic_observer::reports::row_listeners::RowListeners;
use ic_observer::row_commands;
use ic_settings::Settings;
use ovsdb_net::address::Host;
use ovsdb_net::{interfaces, names};
use ovsdb_util::text;

use crate::commands::config::running;
use crate::preflight::files::ExistingFile;

/// Returns the rows in the sender's files.
pub fn read(settings: &Settings, files: &[ExistingFile]) -> Vec<(Side, RowListeners)> {
    let of_file = |file: &ExistingFile| {
        let (port, has_own_keys) = (settings.port(file.database), settings.tls.is_some());
        let rows = of_rows(&file.tls_rows()?, port, has_own_keys);
        Some((side_of(file.database), rows))
    };
    files.iter().filter_map(of_file).collect()
}

/// Returns the commands that open this machine's ports at its address `own`, or `None` if the rows do that. Blocks.
pub fn advice(all: &[(Side, RowListeners)], own: &Host) -> Option<String> {
    let address = own.to_string();
    let mut commands = String::new();
    for (side, rows) in all {
        let hosts = rows.rows.iter().filter_map(|it| it.host.as_deref());
        let hosts = Vec::from_iter(hosts.filter_map(Host::parse));
        running::resolve_names(hosts.iter());
        let is_here = |it: &Host| names::is_same_host(it, own) || interfaces::has_host(it);
        if !rows.covers(&address) && !hosts.iter().any(is_here) {
            let target = rows.new_target(Some(&address));
            let command = row_commands::add(*side, rows.inactivity_probe, &[target]);
            commands += &format!("  {}\n", text::line(&command));
        }
    }
    (!commands.is_empty()).then(|| {
        format!(
            "No Connection row names an address of {own}, so it will serve no zone. To add one, run on a running \
             member:\n{commands}"
        )
    })
}
