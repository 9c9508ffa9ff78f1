//! Finds out whether the upgrade from a version before 0.11.0 would shut out clients.
//!
//! In those versions, any value of `ENABLE_SSL` overrides rows that require TLS, and the rows' addresses limit only a
//! port that they make require TLS. Sessions say nothing of a zone that is disconnected for the moment, so only rows and
//! settings are compared.

#[cfg(test)]
mod tests;

use ic_schemas::IcDatabase;
use ic_settings::config::with_values;
use ic_settings::file::Values;
use ic_settings::tls_rows::demand::{self, PlainClients};
use ic_settings::{RunFlags, Settings};
use ovsdb_daemon::settings::Sources;
use ovsdb_net::address::Host;
use ovsdb_server::admission::Plaintext;
use ovsdb_server::remote::NetworkTarget;
use ovsdb_server::remotes::RowHosts;
use ovsdb_util::text::shell_word;

use crate::preflight::files::ExistingFile;

const PLAINTEXT: &str = "OVN_IC_DB_PLAINTEXT";
const LISTEN: &str = "OVN_IC_DB_LISTEN";

/// Returns whether a version, such as `0.10.0-1` or `ovn-ic-db 0.10.0`, has the earlier defaults.
pub fn has_earlier_defaults(version: &str) -> bool {
    let numbers = version.trim().trim_start_matches("ovn-ic-db ");
    let minor = numbers.strip_prefix("0.").and_then(|it| it.split_once('.'));
    minor.is_some_and(|(minor, _)| minor.parse().is_ok_and(|it: u32| it < 11))
}

/// What the file of one database says about its client port.
pub struct PortRows {
    database: IcDatabase,
    targets: Vec<String>,
    has_ssl_row: bool,
    /// The node's address in its cluster, or `None` for a standalone server.
    member_address: Option<Host>,
}

impl PortRows {
    /// Returns those of the files whose rows are known.
    pub fn of(files: &[ExistingFile]) -> Vec<PortRows> {
        let read = |file: &ExistingFile| {
            let rows = file.tls_rows()?;
            let address = file.member().map(|it| &it.header.identity.local_address);
            Some(PortRows {
                database: file.database,
                targets: rows.targets().map(str::to_owned).collect(),
                has_ssl_row: rows.has_ssl_row,
                member_address: address.and_then(|it| Host::of_address(it)),
            })
        };
        files.iter().filter_map(read).collect()
    }

    fn network_targets(&self) -> impl Iterator<Item = NetworkTarget> {
        self.targets
            .iter()
            .filter_map(|it| NetworkTarget::parse(it))
    }
}

/// A set of settings, with what this version and the earlier ones make of it.
struct Rules {
    settings: Settings,
    /// Whether `ENABLE_SSL` has any value.
    is_ssl_set: bool,
}

impl Rules {
    fn of(values: &Values) -> Option<Rules> {
        with_values(values, |environment| {
            Some(Rules {
                settings: Settings::resolve(&RunFlags::default(), environment).ok()?,
                is_ssl_set: Sources { environment }
                    .boolean("ENABLE_SSL")
                    .ok()?
                    .is_some(),
            })
        })
    }

    fn plain_clients(&self, rows: &PortRows) -> PlainClients {
        let (authority, port) = (
            self.settings.row_authority,
            self.settings.port(rows.database),
        );
        let targets = rows.targets.iter().map(String::as_str);
        demand::plain_clients(authority, rows.has_ssl_row, targets, port)
    }

    fn hosts(&self, rows: &PortRows) -> Option<RowHosts> {
        RowHosts::of(rows.network_targets(), self.settings.port(rows.database))
            .filter(|_| self.settings.leaves_addresses_to_rows())
    }

    fn is_plaintext_set(&self) -> bool {
        self.settings.row_authority.plaintext.is_some()
    }

    /// Returns whether an earlier version admits plaintext wherever it listens.
    fn admitted_plaintext(&self, rows: &PortRows) -> bool {
        self.is_ssl_set && !self.is_plaintext_set()
            || self.plain_clients(rows) == PlainClients::Everywhere
    }

    /// Returns whether an earlier version admits some clients at all addresses.
    fn admitted_all_addresses(&self, rows: &PortRows) -> bool {
        let port = Some(self.settings.port(rows.database));
        // A `pssl:` row of another port admits TLS at its address on this one too.
        let is_limited_by_tls = !self.is_plaintext_set()
            && !self.admitted_plaintext(rows)
            && rows
                .network_targets()
                .all(|it| !it.is_tls || it.port == port);
        let has_wildcard = self.settings.listen.iter().any(|it| it.is_unspecified());
        (self.settings.leaves_addresses_to_rows() || has_wildcard) && !is_limited_by_tls
    }
}

/// What the new defaults take away from the clients of an earlier version.
#[derive(Debug)]
pub struct Narrowing {
    /// One sentence for each port and loss.
    losses: Vec<String>,
    /// The settings that keep all clients.
    pub keeping: Vec<(&'static str, &'static str)>,
    /// The commands that choose what the rows ask for, or `None` if no settings say the same as the rows.
    following: Option<Vec<String>>,
}

impl Narrowing {
    /// Compares the earlier server, which has the settings `before`, with the next start, which has those `after`.
    /// Returns `None` if nothing is lost, or only what the changed settings would take away in an earlier version too.
    pub fn of(before: &Values, after: &Values, all: &[PortRows]) -> Option<Narrowing> {
        let (before, after) = (Rules::of(before)?, Rules::of(after)?);
        let port = |rows: &PortRows| after.settings.port(rows.database);
        let with_tls = all.iter().filter(|rows| {
            [&before, &after]
                .iter()
                .all(|it| it.admitted_plaintext(rows))
                && after.plain_clients(rows) != PlainClients::Everywhere
        });
        let with_tls = Vec::from_iter(with_tls.map(|rows| {
            format!(
                "port {} requires TLS as the Connection rows ask, whatever ENABLE_SSL is",
                port(rows)
            )
        }));
        let were_open = all.iter().filter(|rows| {
            [&before, &after]
                .iter()
                .all(|it| it.admitted_all_addresses(rows))
        });
        let with_hosts = Vec::from_iter(were_open.filter_map(|rows| {
            Some(format!(
                "port {} admits clients only at the addresses in the Connection rows ({}), at loopback and at a \
                 member's own address",
                port(rows),
                after.hosts(rows)?
            ))
        }));
        let (mut keeping, mut following) = (Vec::new(), Vec::new());
        if !with_tls.is_empty() {
            keeping.push((PLAINTEXT, "allow"));
            following.push(requiring_tls(&after, all));
        }
        if !with_hosts.is_empty() {
            keeping.push((LISTEN, "::"));
            following.push(limiting_addresses(&after, all));
        }
        (!keeping.is_empty()).then(|| Narrowing {
            losses: [with_tls, with_hosts].concat(),
            keeping,
            following: following.into_iter().collect(),
        })
    }

    /// Returns the losses, and both choices.
    pub fn choices(&self) -> String {
        let following = match &self.following {
            Some(commands) => format!(
                ", which shuts out the other clients:\n    {}",
                commands.join(" && ")
            ),
            None => format!(
                ", which shuts out the other clients, upgrade with that setting, and then drop it:\n    {}",
                self.dropping()
            ),
        };
        format!(
            "the new version would admit fewer clients than the running one:\n{}\n\
             Decide, and then repeat the command.\n  \
             To keep today's clients:\n    ovn-ic-db-node set {}\n  To follow the rows{following}",
            self.listed_losses(),
            self.assignments()
        )
    }

    /// Returns what an installer says after it has added the [settings](Self::keeping) to the file at `path`.
    pub fn notice(&self, path: &str) -> String {
        format!(
            "{path} now has {}, which keeps today's clients. Otherwise, in this version:\n{}\n\
             To follow the rows once the new version runs:\n    {}",
            self.assignments(),
            self.listed_losses(),
            self.dropping()
        )
    }

    fn listed_losses(&self) -> String {
        format!("  - {}", self.losses.join("\n  - "))
    }

    fn assignments(&self) -> String {
        let all = self.keeping.iter();
        Vec::from_iter(all.map(|(name, value)| format!("{name}={value}"))).join(" ")
    }

    fn dropping(&self) -> String {
        let names = Vec::from_iter(self.keeping.iter().map(|(name, _)| *name));
        format!(
            "ovn-ic-db-node unset {} && ovn-ic-db-node start",
            names.join(" ")
        )
    }
}

/// Returns a command after which both versions require TLS as the rows do, or `None` if there is none.
fn requiring_tls(rules: &Rules, all: &[PortRows]) -> Option<String> {
    if rules.settings.tls.is_none() {
        return Some("ovn-ic-db-node unset ENABLE_SSL".to_owned());
    }
    // The setting applies to both databases, and to the listeners of their rows.
    let is_tls_only = |rows: &&PortRows| {
        rules.plain_clients(rows) == PlainClients::Nowhere
            && rows.network_targets().all(|it| it.is_tls)
    };
    (all.iter().filter(is_tls_only).count() == IcDatabase::BOTH.len())
        .then(|| format!("ovn-ic-db-node set {PLAINTEXT}=refuse"))
}

/// Returns a command after which both versions listen where the rows ask, or `None` if there is none. The rows then open
/// their own addresses, which may move between hosts.
fn limiting_addresses(rules: &Rules, all: &[PortRows]) -> Option<String> {
    // The listener of a `pssl:` row would not admit the plaintext that the operator has allowed.
    let allows_plaintext = rules.settings.row_authority.plaintext == Some(Plaintext::Allow);
    let is_limited = |rows: &&PortRows| {
        rules.hosts(rows).is_some()
            && !(allows_plaintext && rows.network_targets().any(|it| it.is_tls))
    };
    let own = all.iter().find_map(|it| it.member_address.as_ref());
    let own = own.map_or_else(String::new, |it| format!(",{it}"));
    (all.iter().filter(is_limited).count() == IcDatabase::BOTH.len()).then(|| {
        format!(
            "ovn-ic-db-node set {}",
            shell_word(format!("{LISTEN}=127.0.0.1{own}"))
        )
    })
}
