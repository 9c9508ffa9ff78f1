//! Selects the servers of a command: by host, by remote, or those of this machine.

use std::collections::HashSet;
use std::net::Ipv6Addr;
use std::path::Path;
use std::process::ExitCode;

use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::node_file::NodeFile;
use ic_settings::{Environment, KeyFlags, SettingError, Settings, key_list};
use ovsdb_daemon::program;
use ovsdb_net::address::{Address, Transport};
use ovsdb_net::client::keys;
use ovsdb_net::tls::{LoadError, Tls};

use crate::exit;
use crate::flags::ServerFlags;

/// The variables that name a command's TLS files.
const KEY_VARIABLES: [&str; 3] = [
    "OVN_IC_DB_PRIVATE_KEY",
    "OVN_IC_DB_CERTIFICATE",
    "OVN_IC_DB_CA_CERT",
];

/// The addresses of each database's servers, at least one each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerAddresses {
    pub(super) northbound: Vec<Address>,
    pub(super) southbound: Vec<Address>,
    /// Whether the other nodes are left out, because the certificate for them has expired or is not valid yet.
    pub has_invalid_certificate: bool,
    /// Whether this node's server takes no writes, so that the view of a server that does is preferred to its own.
    pub(super) prefers_other_nodes: bool,
}

/// Why the flags do not select servers.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RemotesError {
    /// The value of `--host` contains an invalid host.
    #[error(
        "--host={0}: must be a name or an IP address, without a port (--nb and --sb take ports)"
    )]
    Host(String),
    /// The value of `--nb` or `--sb` contains an invalid remote.
    #[error("{flag}={remote}: must be tcp:HOST:PORT, ssl:HOST:PORT or unix:FILE")]
    Remote {
        /// The flag.
        flag: &'static str,
        /// The invalid remote.
        remote: String,
    },
    /// The TLS files cannot be used.
    #[error("TLS: {0} (--private-key, --certificate and --ca-cert name the files)")]
    Keys(String),
    /// The certificate or its CA has expired or is not valid yet.
    #[error("TLS: {0} (--private-key, --certificate and --ca-cert name the files)")]
    InvalidDates(String),
    /// An environment variable is invalid.
    #[error(transparent)]
    Setting(#[from] SettingError),
    /// The value of a flag is empty.
    #[error("{0}: must name at least one server")]
    Empty(&'static str),
}

impl From<LoadError> for RemotesError {
    fn from(error: LoadError) -> RemotesError {
        if error.is_date_error() {
            RemotesError::InvalidDates(error.to_string())
        } else {
            RemotesError::Keys(error.to_string())
        }
    }
}

impl ServerAddresses {
    /// Returns the servers that a command's flags select. If the flags are invalid, prints the error and returns the
    /// exit status.
    pub fn from_flags(flags: &ServerFlags) -> Result<ServerAddresses, ExitCode> {
        ServerAddresses::from_environment(|environment| {
            ServerAddresses::resolve(flags, environment)
        })
    }

    /// Returns the servers that a command for the whole interconnection queries. Without flags, these are the servers of
    /// all nodes if this machine is a node of a cluster. Only the Unix sockets are left without a valid certificate, or
    /// if the node's file cannot be used. Errors are handled as in `from_flags`.
    pub fn of_cluster(flags: &ServerFlags) -> Result<ServerAddresses, ExitCode> {
        ServerAddresses::from_environment(|environment| {
            let mut addresses = ServerAddresses::resolve(flags, environment)?;
            let is_selected = flags.host.is_some() || flags.nb.is_some() || flags.run_dir.is_some();
            if is_selected {
                return Ok(addresses);
            }
            let node_file = NodeFile::applied();
            let why = match node_file.filter(|it| it.mistake.is_some()) {
                Some(file) => format!("{} has a mistake", file.path.display()),
                None => match addresses.clone().with_cluster(flags, environment) {
                    Err(RemotesError::InvalidDates(why)) => {
                        addresses.has_invalid_certificate = true;
                        why
                    }
                    Err(error) if node_file.is_some() => error.to_string(),
                    result => return result,
                },
            };
            program::notice(&format!(
                "warning: asking only this node, through its Unix sockets: {why}"
            ));
            Ok(addresses)
        })
    }

    /// Adds the other nodes, and loads the keys for them.
    ///
    /// # Errors
    /// If a variable is invalid, or if the TLS files cannot be used.
    pub fn with_cluster(
        self,
        flags: &ServerFlags,
        environment: &Environment<'_>,
    ) -> Result<ServerAddresses, RemotesError> {
        let addresses = self.with_other_nodes(environment)?;
        let addresses = addresses.with_tls_of_rows(flags, environment)?;
        let addresses = addresses.with_tls_for_keys(flags, environment);
        addresses.load_keys(&flags.keys, environment)?;
        Ok(addresses)
    }

    pub(super) fn new(northbound: Vec<Address>, southbound: Vec<Address>) -> ServerAddresses {
        ServerAddresses {
            northbound,
            southbound,
            has_invalid_certificate: false,
            prefers_other_nodes: false,
        }
    }

    fn from_environment(
        resolve: impl FnOnce(&Environment<'_>) -> Result<ServerAddresses, RemotesError>,
    ) -> Result<ServerAddresses, ExitCode> {
        let environment = Environment::of_process();
        let addresses = resolve(&environment);
        program::warn_of(&environment);
        addresses.map_err(exit::invalid)
    }

    /// Uses the same addresses for both databases. Loads the TLS files if an address uses TLS.
    ///
    /// # Errors
    /// If the TLS files cannot be used.
    pub fn from_addresses(
        addresses: Vec<Address>,
        flags: &KeyFlags,
        environment: &Environment<'_>,
    ) -> Result<ServerAddresses, RemotesError> {
        // The other database may have other keys.
        for address in addresses.iter().filter(|address| uses_tls(address)) {
            if let Address::Network { port, .. } = address {
                let tls = Tls::load(ic_settings::key_files(flags, environment)?)?;
                keys::share_for_port(*port, tls.into());
            }
        }
        Ok(ServerAddresses::new(addresses.clone(), addresses))
    }

    /// Returns the servers that the flags select. `environment` supplies the run directory for commands without such
    /// flags, and whether the servers of `--host` use TLS. Loads the TLS files if an address uses TLS.
    ///
    /// # Errors
    /// If a flag or a variable is invalid, or if the TLS files cannot be used.
    pub fn resolve(
        flags: &ServerFlags,
        environment: &Environment<'_>,
    ) -> Result<ServerAddresses, RemotesError> {
        let mut remotes = ServerAddresses::parse(flags, environment)?;
        if flags.host.is_some() {
            remotes = remotes.with_tls_of_rows(flags, environment)?;
            remotes = remotes.with_tls_for_keys(flags, environment);
        }
        remotes.load_keys(&flags.keys, environment)?;
        Ok(remotes)
    }

    /// Uses TLS for each database that the server on this machine serves only with TLS because of its rows, as the
    /// other nodes have the same rows. The keys are the server's, unless a flag or a variable names others. Nothing
    /// changes if `ENABLE_SSL` is true, or if this user cannot read the server's keys.
    fn with_tls_of_rows(
        mut self,
        flags: &ServerFlags,
        environment: &Environment<'_>,
    ) -> Result<ServerAddresses, RemotesError> {
        if ic_settings::tls_enabled(environment)? {
            return Ok(self);
        }
        let named = Settings::run_folder(&flags.run_dir, environment)?;
        let directory = Directories::look_for_run(named, environment);
        let lists = [&mut self.northbound, &mut self.southbound];
        for (database, addresses) in IcDatabase::BOTH.into_iter().zip(lists) {
            let is_local = |address: &Address| matches!(address, Address::Unix(_));
            if addresses.iter().all(is_local) {
                continue;
            }
            let Some(listed) = key_list::read(&directory, database) else {
                continue;
            };
            let files = ic_settings::key_files_or(&flags.keys, environment, listed.clone())?;
            let tls = match Tls::load(files.clone()) {
                Ok(tls) => tls,
                Err(error) if files == listed && !error.is_date_error() => continue,
                Err(error) => return Err(error.into()),
            };
            for address in addresses {
                if let Address::Network {
                    transport, port, ..
                } = address
                {
                    *transport = Transport::Ssl;
                    keys::share_for_port(*port, tls.clone().into());
                }
            }
        }
        Ok(self)
    }

    /// Uses TLS for all hosts if the command is given keys, even without `ENABLE_SSL=true`. There is no way back to
    /// plaintext, as whatever answers there has not proven to be the server.
    fn with_tls_for_keys(mut self, flags: &ServerFlags, environment: &Environment<'_>) -> Self {
        let keys = &flags.keys;
        let named = [&keys.private_key, &keys.certificate, &keys.ca_cert];
        let is_set = |variable| environment.get(variable).is_some();
        // Without `--host`, the variables are those of this node's server, which ignores them without `ENABLE_SSL`.
        let has_variables =
            flags.host.is_some() && !is_set("ENABLE_SSL") && KEY_VARIABLES.into_iter().any(is_set);
        if has_variables || named.iter().any(|it| it.is_some()) {
            for address in self.northbound.iter_mut().chain(&mut self.southbound) {
                if let Address::Network { transport, .. } = address {
                    *transport = Transport::Ssl;
                }
            }
        }
        self
    }

    /// Loads the TLS files if an address uses TLS and has none yet.
    fn load_keys(
        &self,
        flags: &KeyFlags,
        environment: &Environment<'_>,
    ) -> Result<(), RemotesError> {
        let mut all = self.northbound.iter().chain(&self.southbound);
        if all.any(|remote| uses_tls(remote) && keys::of(remote).is_none()) {
            let files = ic_settings::key_files(flags, environment)?;
            keys::load(files)?;
        }
        Ok(())
    }

    fn parse(
        flags: &ServerFlags,
        environment: &Environment<'_>,
    ) -> Result<ServerAddresses, RemotesError> {
        if let Some(hosts) = &flags.host {
            let tls = ic_settings::tls_enabled(environment)?;
            return parse_hosts(hosts, if tls { "ssl" } else { "tcp" });
        }
        if let (Some(northbound), Some(southbound)) = (&flags.nb, &flags.sb) {
            return Ok(ServerAddresses::new(
                parse_remotes("--nb", northbound)?,
                parse_remotes("--sb", southbound)?,
            ));
        }
        let named = Settings::run_folder(&flags.run_dir, environment)?;
        let directory = Directories::look_for_run(named, environment);
        Ok(ServerAddresses::new(
            vec![local_socket(&directory, IcDatabase::Northbound)],
            vec![local_socket(&directory, IcDatabase::Southbound)],
        ))
    }

    /// Replaces the addresses of one database's servers by those that `other` has for it.
    pub fn replace(&mut self, database: IcDatabase, other: &ServerAddresses) {
        let own = match database {
            IcDatabase::Northbound => &mut self.northbound,
            IcDatabase::Southbound => &mut self.southbound,
        };
        other.of(database).clone_into(own);
    }

    /// Returns the addresses of a database's servers.
    pub fn of(&self, database: IcDatabase) -> &[Address] {
        match database {
            IcDatabase::Northbound => &self.northbound,
            IcDatabase::Southbound => &self.southbound,
        }
    }
}

/// Returns the address of a database's Unix socket in a run directory.
pub fn local_socket(directory: &Path, database: IcDatabase) -> Address {
    let socket = directory.join(Directories::socket_name(database));
    Address::Unix(socket.to_string_lossy().into_owned())
}

/// Parses a comma-separated list of hosts and adds the usual ports.
fn parse_hosts(list: &str, scheme: &str) -> Result<ServerAddresses, RemotesError> {
    let hosts: Vec<&str> = entries(list).collect();
    if hosts.is_empty() {
        return Err(RemotesError::Empty("--host"));
    }
    let at = |database: IcDatabase| {
        let all = hosts
            .iter()
            .map(|host| parse_host(host, scheme, database.default_port()));
        all.collect::<Result<Vec<_>, _>>().map(deduplicate)
    };
    Ok(ServerAddresses::new(
        at(IcDatabase::Northbound)?,
        at(IcDatabase::Southbound)?,
    ))
}

pub(super) fn parse_host(host: &str, scheme: &str, port: u16) -> Result<Address, RemotesError> {
    let is_bare_v6 = host
        .split('%')
        .next()
        .is_some_and(|ip| ip.parse::<Ipv6Addr>().is_ok());
    let remote = if is_bare_v6 {
        format!("{scheme}:[{host}]:{port}")
    } else {
        format!("{scheme}:{host}:{port}")
    };
    remote
        .parse()
        .map_err(|_| RemotesError::Host(host.to_owned()))
}

/// Parses a comma-separated list of remotes.
pub(super) fn parse_remotes(flag: &'static str, list: &str) -> Result<Vec<Address>, RemotesError> {
    let remotes = entries(list).map(|remote| parse_remote(flag, remote));
    let remotes: Vec<Address> = remotes.collect::<Result<_, _>>()?;
    if remotes.is_empty() {
        Err(RemotesError::Empty(flag))
    } else {
        Ok(deduplicate(remotes))
    }
}

/// Removes repeated addresses and keeps the order.
fn deduplicate(remotes: Vec<Address>) -> Vec<Address> {
    let mut seen = HashSet::new();
    let new = remotes.into_iter();
    new.filter(|remote| seen.insert(remote.clone())).collect()
}

fn parse_remote(flag: &'static str, text: &str) -> Result<Address, RemotesError> {
    let remote = text.to_owned();
    match text.parse() {
        Ok(address) if address != Address::Unix(String::new()) => Ok(address),
        _ => Err(RemotesError::Remote { flag, remote }),
    }
}

pub(super) fn uses_tls(remote: &Address) -> bool {
    matches!(
        remote,
        Address::Network {
            transport: Transport::Ssl,
            ..
        }
    )
}

pub(super) fn entries(list: &str) -> impl Iterator<Item = &str> {
    list.split(',')
        .map(str::trim)
        .filter(|entry| !entry.is_empty())
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;

    fn find(flags: ServerFlags) -> Result<[String; 2], String> {
        let variables = |name: &str| {
            let value = match name {
                "OVN_RUNDIR" => "/run/x",
                "OVN_IC_DB_PRIVATE_KEY" if flags.host.is_none() => "/nowhere/key",
                _ => return None,
            };
            Some(OsString::from(value))
        };
        let remotes = ServerAddresses::resolve(&flags, &Environment::new(&variables));
        let remotes = remotes.map_err(|error| error.to_string())?;
        Ok(IcDatabase::BOTH.map(|database| {
            let all = remotes.of(database).iter().map(Address::to_string);
            all.collect::<Vec<_>>().join(" ")
        }))
    }

    fn hosts(list: &str) -> Result<[String; 2], String> {
        find(ServerFlags {
            host: Some(list.to_owned()),
            ..ServerFlags::default()
        })
    }

    fn lists(nb: &str, sb: &str) -> Result<[String; 2], String> {
        find(ServerFlags {
            nb: Some(nb.to_owned()),
            sb: Some(sb.to_owned()),
            ..ServerFlags::default()
        })
    }

    #[test]
    fn hosts_get_the_usual_ports() {
        let [nb, sb] = hosts("10.0.0.1, fe80::1%eth0,[fd00::2],Node-3").expect("hosts");
        assert_eq!(
            nb,
            "tcp:10.0.0.1:6645 tcp:[fe80::1%eth0]:6645 tcp:[fd00::2]:6645 tcp:node-3:6645"
        );
        assert!(sb.ends_with("tcp:node-3:6646"), "{sb}");
        let [nb, _] = hosts("10.0.0.1,[::1],Node,10.0.0.1,0:0::1,node").expect("hosts");
        assert_eq!(nb, "tcp:10.0.0.1:6645 tcp:[::1]:6645 tcp:node:6645");
        for wrong in ["10.0.0.1:6645", "tcp:10.0.0.1:6645", "a b", "[10.0.0.1"] {
            let error = hosts(wrong).expect_err(wrong);
            assert!(error.starts_with(&format!("--host={wrong}: ")), "{error}");
        }
        assert_eq!(
            hosts(" ,").expect_err("empty"),
            "--host: must name at least one server"
        );
    }

    #[test]
    fn remotes_keep_scheme_and_port() {
        let [nb, sb] = lists("tcp:[::1]:1,unix:/a/b,unix:/a/b", "tcp:x:2").expect("remotes");
        assert_eq!(nb, "tcp:[::1]:1 unix:/a/b");
        assert_eq!(sb, "tcp:x:2");
        let wrong = lists("unix:/a", "ptcp:1").expect_err("no remote");
        assert_eq!(
            wrong,
            "--sb=ptcp:1: must be tcp:HOST:PORT, ssl:HOST:PORT or unix:FILE"
        );
        // The TLS files are loaded before the first connection.
        let tls = lists("ssl:1.2.3.4:5", "unix:/a").expect_err("no keys");
        assert!(tls.starts_with("TLS: /nowhere/"), "{tls}");
        assert!(lists("unix:", "unix:/a").is_err());
    }

    #[test]
    fn key_variables_mean_tls_even_if_their_files_are_unusable() {
        let flags = ServerFlags {
            host: Some("10.0.0.1".to_owned()),
            run_dir: Some("/nowhere".into()),
            ..ServerFlags::default()
        };
        for variable in KEY_VARIABLES {
            let resolve = |enable_ssl: Option<&str>| {
                let variables = |name: &str| match name {
                    "ENABLE_SSL" => enable_ssl.map(OsString::from),
                    _ => (name == variable).then(|| "/nowhere/file".into()),
                };
                ServerAddresses::resolve(&flags, &Environment::new(&variables))
            };
            assert!(matches!(resolve(None), Err(RemotesError::Keys(_))));
            assert!(resolve(Some("false")).is_ok_and(|it| !uses_tls(&it.northbound[0])));
        }
    }

    #[test]
    fn default_is_the_sockets_of_this_machine() {
        let [nb, sb] = find(ServerFlags::default()).expect("sockets");
        assert_eq!(nb, "unix:/run/x/ovn_ic_nb_db.sock");
        assert_eq!(sb, "unix:/run/x/ovn_ic_sb_db.sock");
    }
}
