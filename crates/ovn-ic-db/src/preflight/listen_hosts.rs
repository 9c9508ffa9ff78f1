//! Checks `OVN_IC_DB_LISTEN`.

use std::time::Duration;

use ic_settings::Settings;
use ovsdb_daemon::program;
use ovsdb_net::names;

use super::{Objections, Predecessor};

/// Time after which a name counts as unresolved.
const LOOKUP_TIME: Duration = Duration::from_secs(2);

/// Looks the names up, also those of the running server, and objects to those that are not this machine's. Blocks.
pub(super) fn check(settings: &Settings, predecessor: Predecessor<'_>, found: &mut Objections) {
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
        found.warnings.extend(without_own_address(settings));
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

/// Returns a warning if the other members would find no client port at this node's address.
fn without_own_address(settings: &Settings) -> Option<String> {
    let own = settings.cluster.as_ref()?.nodes.own.ip()?;
    let named = settings.listen_hosts.iter().flat_map(names::listen_address);
    let mut addresses = settings.listen.iter().copied().chain(named);
    let is_included = addresses.any(|it| ovsdb_server::listener::includes(it, own));
    (settings.is_listen_set() && !is_included).then(|| {
        format!("OVN_IC_DB_LISTEN lacks {own}, at which the other members query this node; add it")
    })
}
