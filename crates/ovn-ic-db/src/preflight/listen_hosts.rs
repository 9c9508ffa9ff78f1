//! Checks `OVN_IC_DB_LISTEN`, and the addresses in the rows that apply without it.

use std::time::Duration;

use ic_schemas::IcDatabase;
use ic_settings::Settings;
use ovsdb_daemon::program;
use ovsdb_net::names;
use ovsdb_server::remote::NetworkTarget;
use ovsdb_server::remotes::RowHosts;
use ovsdb_server::remotes::plan::PortPlan;

use super::files::ExistingFile;
use super::{Objections, Predecessor, own_address};

/// Time after which a name counts as unresolved.
const LOOKUP_TIME: Duration = Duration::from_secs(2);

/// Looks up the names in the settings, the running server's too, and in the files. Objects to those that are not this
/// machine's. Blocks.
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
    let mut all = [hosts.as_slice(), running.unwrap_or_default()].concat();
    all.extend(settings.own_name_to_bind.clone());
    for file in files {
        all.extend(file.member_host(settings));
        if let Some(config) = file.tls_rows() {
            all.extend(config.rows().names().cloned());
        }
    }
    // A failure leaves the names unresolved.
    let _ = program::block_on(names::resolve_all(all.iter().collect(), LOOKUP_TIME));
    found.warnings.extend(foreign_rows(settings, files));
    if settings.listens_by_rows {
        let closed = files.iter().filter_map(|it| without_row(settings, it));
        found.warnings.extend(closed);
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

/// Returns the plan of a client port without rows, with the addresses of those host names that [`check`] has resolved.
pub(super) fn own_port(settings: &Settings, database: IcDatabase) -> PortPlan {
    let mut plan = settings.port_plan(database);
    let listed = settings.listen_hosts.iter().flat_map(names::listen_address);
    let own = settings.own_name_to_bind.iter();
    let own = own.flat_map(names::local_addresses).flatten();
    plan.addresses.extend(listed.chain(own));
    plan
}

/// Returns a warning for each port that the rows would leave without an address for other hosts. It is no error, as the
/// host may get a virtual address later.
fn foreign_rows(settings: &Settings, files: &[ExistingFile]) -> Vec<String> {
    if files.iter().any(|it| it.member_host(settings).is_some()) {
        return Vec::new();
    }
    let warning = |file: &ExistingFile| {
        let port = settings.port(file.database);
        let rows = RowHosts::of(&file.tls_rows()?.plan(settings))?;
        rows.are_foreign().then(|| {
            format!(
                "the rows of Connection limit port {port} to {rows}, which this host lacks, so no zone could connect; \
                 correct them with set-connection, or set OVN_IC_DB_LISTEN"
            )
        })
    };
    files.iter().filter_map(warning).collect()
}

/// Returns a warning if no row opens a port of a database on this host. It is no error, as the host may get a virtual
/// address later, and rows can be added at any time.
fn without_row(settings: &Settings, file: &ExistingFile) -> Option<String> {
    let rows = file.plan(settings)?.rows;
    let valid = || rows.targets().filter(|target| target.is_valid());
    (!valid().any(NetworkTarget::is_wildcard) && RowHosts::new(valid()).are_foreign()).then(|| {
        format!(
            "no row Connection of {} names an address of this host, so it serves no zone until set-connection adds \
             one, or a virtual address moves here",
            file.database.database()
        )
    })
}
