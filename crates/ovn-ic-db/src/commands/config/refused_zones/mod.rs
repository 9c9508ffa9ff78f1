//! Names the zones that are connected to any member, and that the next start would refuse.
//!
//! A zone keeps its session when the settings or the trusted CAs change, so nothing else shows that it depends on them.

mod sessions;
mod verdict;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use ic_schemas::IcDatabase;
use ic_settings::Settings;
use ic_settings::tls_rows;
use ic_view::view::View;
use ovsdb_daemon::program;
use ovsdb_net::peer::client_host;
use ovsdb_net::tls::Tls;
use ovsdb_util::text;

use self::sessions::{Member, Route};
use self::verdict::{NextPort, Refusal};
use crate::preflight::files::ExistingFile;

/// How each warning begins. `ovn-ic-db-node` asks before it goes on if it finds these words.
const OBJECTION: &str = "the next start would refuse";

/// The settings of the next start, and those of the running server if it has told them.
pub struct Starts<'a> {
    pub next: &'a Settings,
    pub running: Option<&'a Settings>,
}

/// Returns a warning for each zone and reason. Blocks.
pub fn warnings(starts: &Starts<'_>, files: &[ExistingFile], run_directory: &Path) -> Vec<String> {
    let mut refusals: BTreeMap<String, BTreeSet<Refusal>> = BTreeMap::new();
    let (mut warnings, mut view_servers) = (Vec::new(), Vec::new());
    for file in files {
        let next_keys = keys(starts.next, file);
        let running_keys = starts.running.and_then(|it| keys(it, file));
        let Some(port) = NextPort::new(starts, file, next_keys.as_ref().map(|it| it.current()))
        else {
            continue;
        };
        let had_keys = running_keys.is_some() || starts.running.is_some_and(|it| it.tls.is_some());
        if port.is_closed() {
            warnings.push(format!(
                "port {} would be closed, as the rows of Connection ask for TLS only, and there are no usable keys; \
                 provide them, use ptcp: rows instead, or set OVN_IC_DB_PLAINTEXT=allow",
                starts.next.port(file.database)
            ));
        }
        // Only rows that have changed since the start can then shut a client out, which this machine's clients show.
        let is_local_enough = port.stays_plaintext() && !had_keys;
        let route = Route {
            port: starts.running.unwrap_or(starts.next).port(file.database),
            prefers_tls: had_keys || starts.running.is_none(),
            keys: running_keys.or(next_keys),
        };
        let query = sessions::query(file, run_directory, (!is_local_enough).then_some(&route));
        let members = program::block_on(query).unwrap_or_default();
        // Each `ovn-ic` is a client of the leader, even through another member.
        let is_complete = is_local_enough || members.iter().any(Member::lists_all_zones);
        if starts.running.is_some() && !is_complete {
            let name = file.database.database();
            warnings.push(format!(
                "no leader of {name} has listed all its clients, so it is unknown whether the next start admits all zones"
            ));
        }
        for client in sessions::of_zones(&members) {
            let reasons = refusals.entry(client_host(&client.session.peer));
            reasons.or_default().extend(port.refusals(&client));
        }
        if file.database == IcDatabase::Southbound {
            view_servers.extend(members.into_iter().map(|it| it.address));
        }
    }
    refusals.retain(|_, reasons| !reasons.is_empty());
    if !refusals.is_empty() {
        let views = super::running::views(&view_servers);
        warnings.extend(refusals.iter().flat_map(|(host, reasons)| {
            let client = client_name(host, &views);
            reasons
                .iter()
                .map(move |it| text::line(&format!("{OBJECTION} {client}, {it}")).into_owned())
        }));
    }
    warnings
}

/// Returns the keys of a database's client port under some settings, or `None` if it has no usable ones.
fn keys(settings: &Settings, file: &ExistingFile) -> Option<Arc<Tls>> {
    if let Some(tls) = &settings.tls {
        return tls.load().ok();
    }
    if !file.tls_rows()?.rows().has_tls() {
        return None;
    }
    tls_rows::keys_for_start(file.database, settings, file.version()?.clone()).ok()?
}

/// Names the zones at a host. A standby `ovn-ic` and a client of another kind have none.
fn client_name(host: &str, views: &[View]) -> String {
    let zones = views.iter().flat_map(|it| &it.zones);
    let zones = zones.filter(|zone| {
        zone.writers
            .iter()
            .any(|it| it.connected && it.host == host)
    });
    let names: BTreeSet<&str> = zones.map(|it| &*it.name).collect();
    match &Vec::from_iter(names)[..] {
        [] => format!("the client at {host}"),
        [zone] => format!("zone {zone} at {host}"),
        zones => format!(
            "a client at {host}, the host of the zones {}",
            zones.join(", ")
        ),
    }
}
