//! Works out who could connect to one old server on this host, from its options and its file.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::path::Path;

use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::directories::host_data::{DEFAULT_DIRECTORY, OTHER_DIRECTORIES};
use ovsdb_net::address::{Address, Host};
use ovsdb_server::remote::{self, NetworkTarget};
use ovsdb_server::remotes::plan::Rows;
use ovsdb_util::text;

use super::options::{self, Options, name_for};

/// What the migration needs to know of this host.
pub trait Machine {
    /// Returns the address that a listener uses for a host, or `None` for a name that does not resolve.
    fn resolve(&self, host: &Host) -> Option<IpAddr>;
    fn has_address(&self, address: IpAddr) -> bool;
    /// Returns whether two paths are equal, or their files are.
    fn is_same_file(&self, a: &str, b: &str) -> bool;
    /// Returns whether a server could start with these keys.
    fn can_load(&self, keys: &Keys) -> bool;
}

/// The paths of the files for TLS.
#[derive(Debug, Clone, Default)]
pub struct Keys {
    pub key: String,
    pub certificate: String,
    pub ca: String,
}

impl Keys {
    pub fn paths(&self) -> [&str; 3] {
        [&self.key, &self.certificate, &self.ca]
    }
}

/// What the file of one database shows of its `ovsdb-server`.
#[derive(Debug)]
pub struct OldServer {
    pub database: IcDatabase,
    /// Whether the rows are known. They are not if the file is missing or damaged, or the server has yet to join.
    pub has_rows: bool,
    /// The targets of the rows `Connection`.
    pub targets: Vec<String>,
    /// The files in the row `SSL`, or `None` if there is no such row.
    pub ssl_row: Option<Keys>,
    /// Whether the database is known to have no transit switch of Kube-OVN.
    pub is_plain_ovn: bool,
    /// The Raft addresses of the members, its own first. Empty if it is standalone.
    pub members: Vec<String>,
}

impl OldServer {
    /// Returns whether rows have asked for TCP ports, and nothing else is known to have opened one.
    pub fn has_ports_of_rows_alone(&self, options: &Options) -> bool {
        let given = |name: &str| options.given(self.database, name);
        options.script.is_none()
            && !options.is_guess
            && given(options::INSECURE_REMOTE) != Some("yes")
            && given(options::USE_ROWS) != Some("no")
            && options.get(self.database, options::CONFIG_FILE).is_none()
            && !Rows::parse(&self.targets).is_empty()
    }
}

/// The address of a listener.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ListenAddress {
    pub host: Host,
    /// The IP address, or `None` for a name that does not resolve.
    pub ip: Option<IpAddr>,
}

impl ListenAddress {
    pub fn new(host: Host, machine: &dyn Machine) -> ListenAddress {
        ListenAddress {
            ip: machine.resolve(&host),
            host,
        }
    }

    pub fn is_wildcard(&self) -> bool {
        self.host.ip().is_some_and(|it| it.is_unspecified())
    }

    /// Returns whether a listener here gets all clients of one at `other`. `::` includes both families.
    pub fn covers(&self, other: &ListenAddress) -> bool {
        match self.ip {
            Some(ip) if self.is_wildcard() => {
                ip.is_ipv6() || other.ip.is_some_and(|it| it.is_ipv4())
            }
            Some(_) => self.ip == other.ip,
            None => self.host == other.host,
        }
    }

    pub fn is_loopback(&self) -> bool {
        self.ip.is_some_and(|it| it.is_loopback())
    }

    pub fn is_same(&self, other: &ListenAddress) -> bool {
        self.covers(other) && other.covers(self)
    }
}

/// Returns the addresses that no other one covers, as a port cannot listen at both.
pub fn widest<'a>(all: impl Iterator<Item = &'a ListenAddress>) -> Vec<ListenAddress> {
    let mut kept: Vec<ListenAddress> = Vec::new();
    for address in BTreeSet::from_iter(all) {
        if !kept.iter().any(|it| it.covers(address)) {
            kept.retain(|it| !address.covers(it));
            kept.push(address.clone());
        }
    }
    kept
}

/// Returns the value of `OVN_IC_DB_LISTEN` for these addresses.
pub fn listen_value(addresses: &[ListenAddress]) -> String {
    Vec::from_iter(addresses.iter().map(|it| it.host.to_string())).join(",")
}

/// What has supplied the address of a listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// An option, or Kube-OVN's script.
    Command,
    Row,
    /// A row of the other database, which narrows the script's listener.
    OtherRow,
}

#[derive(Debug, Clone)]
pub struct Listener {
    pub port: u16,
    pub address: ListenAddress,
    pub is_tls: bool,
    pub source: Source,
}

impl Listener {
    pub fn is_row(&self) -> bool {
        self.source == Source::Row
    }
}

impl fmt::Display for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let protocol = if self.is_tls { "TLS" } else { "plaintext" };
        write!(f, "{protocol} at {} port {}", self.address.host, self.port)
    }
}

/// Who could connect to one old server.
pub struct Access<'a> {
    pub server: &'a OldServer,
    pub listeners: Vec<Listener>,
    /// Whether the new server listens only where a row says, and so needs no list of this host's addresses.
    follows_rows: bool,
    /// If it does, the ports of the rows whose addresses this host lacks.
    ports_elsewhere: Vec<u16>,
    /// The port that the new server takes over. The rows keep opening any others.
    pub port: u16,
    /// The address at which the other members reach it, or `None` if it is standalone.
    pub raft_address: Option<ListenAddress>,
    /// Whether `listeners` is known to be complete.
    pub are_addresses_known: bool,
    /// The keys, or `None` if one of the files is unknown.
    pub keys: Option<Keys>,
    /// Whether options name any of the keys, so that the row `SSL` does not tell them.
    pub has_key_options: bool,
    /// Whether a listener or a member needed the keys.
    pub uses_tls: bool,
    /// Whether anything suggests TLS, even if nothing is known to have used it.
    pub has_tls_sign: bool,
    /// What the new server cannot reproduce, whatever the other database needs.
    pub causes: Vec<String>,
}

impl<'a> Access<'a> {
    pub fn of(
        server: &'a OldServer,
        options: &Options,
        follows_rows: bool,
        machine: &dyn Machine,
    ) -> Access<'a> {
        let option = |name: &str| options.get(server.database, name);
        let row = server.ssl_row.clone().unwrap_or_default();
        let [key, certificate, ca] = options::KEY_FILES.map(|it| option(it).map(str::to_owned));
        let keys = Keys {
            key: key.unwrap_or(row.key),
            certificate: certificate.unwrap_or(row.certificate),
            ca: ca.unwrap_or(row.ca),
        };
        let has_key_options = options::KEY_FILES.iter().any(|it| option(it).is_some());
        let mut remotes = server.targets.iter().chain(&server.members);
        let uses_tls =
            remotes.any(|it| remote::suggests_tls(it)) || has_key_options && !server.has_rows;
        let mut tls_options = options::TLS_PARAMETERS
            .iter()
            .chain([&options::CONFIG_FILE]);
        let mut access = Access {
            server,
            listeners: options
                .script
                .iter()
                .flat_map(|it| it.listeners(server.database))
                .cloned()
                .collect(),
            follows_rows,
            ports_elsewhere: Vec::new(),
            raft_address: server
                .members
                .first()
                .and_then(|it| Host::of_address(it))
                .map(|it| ListenAddress::new(it, machine)),
            port: server.database.default_port(),
            are_addresses_known: !options.is_guess,
            // Other values are columns, `none`, or relative to a directory that is not known.
            keys: Some(keys).filter(|it| it.paths().iter().all(|path| path.starts_with('/'))),
            has_key_options,
            uses_tls,
            has_tls_sign: uses_tls
                || has_key_options
                || server.ssl_row.is_some()
                || options.may_hide_tls
                || tls_options.any(|it| option(it).is_some()),
            causes: Vec::new(),
        };
        access.check_options(options);
        access.add_listeners(options, machine);
        access.remove_overlaps();
        access.select_port();
        access
    }

    pub fn name(&self) -> &'static str {
        self.server.database.database()
    }

    /// Returns the listeners of the port that the new server takes over.
    pub fn at_port(&self) -> impl Iterator<Item = &Listener> {
        self.listeners.iter().filter(|it| it.port == self.port)
    }

    /// Returns the listener that got the clients of an address at that port, or `None` if they could not all connect.
    pub fn listener_at(&self, address: &ListenAddress) -> Option<&Listener> {
        self.at_port().find(|it| it.address.covers(address))
    }

    fn add_doubt(&mut self, cause: String) {
        self.are_addresses_known = false;
        self.causes.push(cause);
    }

    /// Names the known options that no setting replaces.
    fn check_options(&mut self, options: &Options) {
        let database = self.server.database;
        let is_usual_file = |path: &str| {
            let mut directories = OTHER_DIRECTORIES.iter().chain([&DEFAULT_DIRECTORY]);
            directories.any(|it| {
                Path::new(it).join(Directories::database_name(database)) == Path::new(path)
            })
        };
        let parameters = options::TLS_PARAMETERS
            .map(|it| (it, "restricted TLS; only the row SSL can do that now"));
        let others = [
            (
                options::SYNC_FROM,
                "made the old server a read-only backup; the new one accepts writes",
            ),
            (
                options::FILE,
                "named another file; check that the new server has a copy of that one",
            ),
        ];
        for (name, effect) in parameters.into_iter().chain(others) {
            if options
                .get(database, name)
                .is_some_and(|it| !is_usual_file(it))
            {
                self.causes
                    .push(format!("--{} {effect}", name_for(database, name)));
            }
        }
    }

    fn add_listeners(&mut self, options: &Options, machine: &dyn Machine) {
        let (server, name) = (self.server, self.name());
        let option = |name: &str| options.given(server.database, name);
        if option(options::INSECURE_REMOTE) == Some("yes") {
            let port = option(options::PORT).map_or(self.port.to_string(), str::to_owned);
            let address = option(options::ADDRESS).unwrap_or_default();
            self.add_target(&format!("ptcp:{port}:{address}"), Source::Command, machine);
        }
        let has_config_file = options.get(server.database, options::CONFIG_FILE).is_some();
        if has_config_file {
            let option = name_for(server.database, options::CONFIG_FILE);
            self.add_doubt(format!("the listeners in the file of --{option} are unknown, and may have accepted only TLS"));
        }
        for target in &server.targets {
            if has_config_file || option(options::USE_ROWS) == Some("no") {
                self.causes.push(format!(
                    "{name} ignored its row Connection \"{}\", but the new server follows it until you delete it",
                    text::value(target)
                ));
            } else if !self.competes_with_script(target, options, machine) {
                self.add_target(target, Source::Row, machine);
            }
        }
        if self.listeners.is_empty() && self.are_addresses_known && !self.follows_rows {
            self.add_doubt(if server.has_rows { format!(
                    "by the options and rows that were found, {name} had no TCP port on this host, but the \
                     new server opens one"
                ) } else { format!(
                    "the addresses of {name} are unknown, as no option names them and its rows cannot be read"
                ) });
        }
    }

    /// Returns whether a row asks for plaintext where Kube-OVN's script has the socket. Such a row opens no other.
    fn competes_with_script(&self, target: &str, options: &Options, machine: &dyn Machine) -> bool {
        let (
            Some(script),
            Some(NetworkTarget {
                is_tls: false,
                port: Some(port),
                host: Some(host),
            }),
        ) = (&options.script, NetworkTarget::parse(target))
        else {
            return false;
        };
        let address = ListenAddress::new(host, machine);
        script.listeners(self.server.database).iter().any(|it| {
            it.port == port && (it.address.covers(&address) || address.covers(&it.address))
        })
    }

    fn add_target(&mut self, target: &str, source: Source, machine: &dyn Machine) {
        // The new server follows Unix sockets and outgoing connections as the old one did.
        if remote::is_unix(target) || target.parse::<Address>().is_ok() {
            return;
        }
        let subject = format!(
            "the listener \"{}\" of {}",
            text::value(target),
            self.name()
        );
        // `OVN_IC_DB_LISTEN` cannot name an interface.
        let parsed = NetworkTarget::parse(target).filter(|_| !target.contains('%'));
        let Some(NetworkTarget {
            is_tls,
            port: Some(port @ 1..),
            host: Some(host),
        }) = parsed
        else {
            return self.add_doubt(format!("{subject} has a form that cannot be taken over"));
        };
        let address = ListenAddress::new(host, machine);
        let is_foreign = address.ip.is_some_and(|it| !machine.has_address(it));
        if is_foreign && self.follows_rows {
            return self.ports_elsewhere.push(port);
        }
        let is_at = |member: &String| {
            Host::of_address(member)
                .is_some_and(|it| ListenAddress::new(it, machine).covers(&address))
        };
        // The rows are replicated, and each member binds only its own address.
        if source == Source::Row
            && !self.follows_rows
            && self
                .server
                .members
                .iter()
                .position(is_at)
                .is_some_and(|at| at > 0)
        {
            return;
        }
        if is_foreign {
            return self.add_doubt(format!("{subject} has an address that this host lacks"));
        }
        self.listeners.push(Listener {
            port,
            address,
            is_tls,
            source,
        });
    }

    /// Keeps the stricter of two listeners that compete for a socket. Which one `ovsdb-server` bound is not recorded.
    fn remove_overlaps(&mut self) {
        let all = std::mem::take(&mut self.listeners);
        for listener in &all {
            let stricter = all.iter().find(|it| {
                it.port == listener.port
                    && listener.address.covers(&it.address)
                    && (!it.address.covers(&listener.address) || it.is_tls && !listener.is_tls)
            });
            match stricter {
                Some(other) => self.add_doubt(format!(
                    "{} asked for {listener} and for {other}, but only one of them can have been open",
                    self.name()
                )),
                None => self.listeners.push(listener.clone()),
            }
        }
    }

    /// Prefers the port of the option, which no row would open, and then the usual one.
    fn select_port(&mut self) {
        let preferred = self
            .listeners
            .iter()
            .min_by_key(|it| (it.is_row(), it.port != self.port));
        let elsewhere = self.ports_elsewhere.iter().copied();
        let elsewhere = elsewhere.min_by_key(|it| *it != self.port);
        self.port = preferred
            .map(|it| it.port)
            .or(elsewhere)
            .unwrap_or(self.port);
    }
}
