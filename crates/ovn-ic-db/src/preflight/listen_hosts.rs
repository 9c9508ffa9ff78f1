//! Checks `OVN_IC_DB_LISTEN`.

use std::time::Duration;

use ic_settings::Settings;
use ovsdb_daemon::program;
use ovsdb_net::names;

use super::files::ExistingFile;
use super::{Objections, Predecessor, own_address};

/// Time after which a name counts as unresolved.
pub(super) const LOOKUP_TIME: Duration = Duration::from_secs(2);

/// Looks the names up, also those of the running server, and objects to those that are not this machine's. Blocks.
pub(super) fn check(
    settings: &Settings,
    files: &[ExistingFile],
    predecessor: Predecessor<'_>,
    found: &mut Objections,
) {
    let running = match predecessor {
        Predecessor::Known(running) => Some(running.listen_hosts.as_slice()),
        Predecessor::None | Predecessor::Unknown => None,
    };
    let hosts = &settings.listen_hosts;
    let all = Vec::from_iter(hosts.iter().chain(running.unwrap_or_default()));
    if !all.is_empty() {
        // A failure leaves the names unresolved.
        let _ = program::block_on(names::resolve_all(all, LOOKUP_TIME));
    }
    let errors = hosts
        .iter()
        .filter_map(|it| names::listen_address(it).err());
    let errors: Vec<_> = errors.collect();
    // A mistyped name must not replace a working server by one that no zone can reach.
    let closes_port = settings.listen.is_empty()
        && errors.len() == hosts.len()
        && running.is_some_and(|it| it != hosts);
    if errors.is_empty() {
        found
            .warnings
            .extend(own_address::without_listener(settings, files));
    }
    for error in errors {
        if closes_port {
            found.errors.push(format!("OVN_IC_DB_LISTEN: {error}, so no zone could connect; correct the name, or use an address"));
        } else {
            found.warnings.push(format!(
                "OVN_IC_DB_LISTEN: {error}; the server keeps trying that name"
            ));
        }
    }
}
