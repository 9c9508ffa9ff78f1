//! Finds the sessions at this machine whose address the next start would no longer serve.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use ic_settings::Settings;
use ic_settings::tls_rows::{TlsConfig, demand};
use ovsdb_daemon::program;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_server::remote::NetworkTarget;
use ovsdb_server::remotes::{Addressing, Exclusion, PlannedPort, ServedPort};
use ovsdb_server::report::SessionReport;

use super::Starts;
use super::verdict::Refusal;
use crate::commands::config::running::resolve_names;
use crate::preflight::files::ExistingFile;

/// The client port of a database under the running and the next settings.
pub struct AddressChange {
    running: Arc<ServedPort>,
    next: Arc<ServedPort>,
    /// Whether the next settings make the sockets of `pssl:` rows admit plaintext.
    is_tls_optional: bool,
}

impl AddressChange {
    /// Returns `None` if the running settings are unknown, or if they select the same addresses. Blocks.
    pub fn new(starts: &Starts<'_>, file: &ExistingFile, rows: &TlsConfig) -> Option<Self> {
        let (running, next) = (starts.running?, starts.next);
        if is_same(running, next, file) {
            return None;
        }
        let targets = Vec::from_iter(rows.targets().filter_map(NetworkTarget::parse));
        let of_rows = targets.iter().filter_map(NetworkTarget::name);
        resolve_names(
            of_rows
                .chain(listen_names(running))
                .chain(listen_names(next)),
        );
        let build = |settings| {
            let port = async { plan(settings, file).with_remotes(rows.remotes()) };
            program::block_on(port).ok()?
        };
        Some(AddressChange {
            running: build(running)?,
            next: build(next)?,
            is_tls_optional: next.is_tls_optional_at_rows(),
        })
    }

    /// Returns why the client could not connect to the same address again. Returns `None` if it could, and if the
    /// address is unknown or another member's.
    pub fn refusal(&self, session: &SessionReport) -> Option<Refusal> {
        let address = session.server_address?;
        // What the model of the running port cannot explain is no news.
        if self.running.exclusion(address, true).is_some() {
            return None;
        }
        let passes_for_tls = self.is_tls_optional || session.peer.starts_with("ssl:");
        match self.next.exclusion(address, passes_for_tls)? {
            Exclusion::NoListener => Some(Refusal::NoListener(address)),
            Exclusion::Address => Some(Refusal::AddressOutsideRows(address)),
            Exclusion::TlsSocket => Some(Refusal::TlsSocket(address)),
            // That depends on the protocol's settings, and not on the addresses.
            Exclusion::Plaintext => None,
        }
    }
}

fn is_same(running: &Settings, next: &Settings, file: &ExistingFile) -> bool {
    running.port(file.database) == next.port(file.database)
        && running.listen == next.listen
        && running.listens_by_rows == next.listens_by_rows
        && listen_names(running).eq(listen_names(next))
        && running.listens_everywhere() == next.listens_everywhere()
        && running.row_authority.plaintext == next.row_authority.plaintext
        && member_address(running, file) == member_address(next, file)
}

fn listen_names(settings: &Settings) -> impl Iterator<Item = &Host> {
    let names = settings.listen_hosts.iter();
    names.chain(&settings.own_name_to_bind)
}

fn member_address(settings: &Settings, file: &ExistingFile) -> Option<Host> {
    let of_file = file.member().map(|it| &it.header.identity.local_address);
    let of_settings = settings.cluster.as_ref().map(|it| it.nodes.own.clone());
    of_file.and_then(|it| Host::of_address(it)).or(of_settings)
}

fn plan(settings: &Settings, file: &ExistingFile) -> PlannedPort {
    let mut addresses = settings.listen.clone();
    addresses.extend(listen_names(settings).flat_map(names::listen_address));
    if settings.leaves_addresses_to_rows() {
        addresses.push(IpAddr::V6(Ipv6Addr::UNSPECIFIED));
    }
    PlannedPort {
        number: settings.port(file.database),
        addresses,
        is_opened_by_rows: settings.listens_by_rows,
        addressing: Addressing {
            is_left_to_rows: settings.leaves_addresses_to_rows(),
            member_address: member_address(settings, file),
        },
        tls_rule: demand::tls_rule(settings.row_authority),
    }
}
