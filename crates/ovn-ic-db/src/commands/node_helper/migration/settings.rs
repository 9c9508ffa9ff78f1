//! Derives a node's settings from the options and files of `ovn-ctl`. Where the two old servers differ, the stricter one
//! counts, and the difference is reported.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use ic_schemas::IcDatabase;
use ic_settings::file::Values;
use ovsdb_net::address::{Address, Host};
use ovsdb_server::remote::Remote;

use super::options::Options;

/// The options with TLS files, and the settings that replace them.
const KEYS: [(&str, &str); 3] = [
    ("ovn-ic-DB-db-ssl-key", "OVN_IC_DB_PRIVATE_KEY"),
    ("ovn-ic-DB-db-ssl-cert", "OVN_IC_DB_CERTIFICATE"),
    ("ovn-ic-DB-db-ssl-ca-cert", "OVN_IC_DB_CA_CERT"),
];
/// Options that restrict clients or select other data, and that no setting replaces.
const WITHOUT_SETTING: [&str; 5] = [
    "ovn-ic-DB-db-ssl-protocols",
    "ovn-ic-DB-db-ssl-ciphers",
    "ovn-ic-DB-db-ssl-ciphersuites",
    "db-ic-DB-sync-from-addr",
    "db-ic-DB-file",
];
/// The option whose file names the listeners, in place of other options and the rows.
const CONFIG_FILE: &str = "db-ic-DB-config-file";
/// Settings that belong together. If the operator has set one of a group, the others are left alone too.
const GROUPS: [&[&str]; 3] = [
    &["NODE_IPS", "LOCAL_IP", "POD_IP"],
    &["TS_NAME", "TS_NUM", "TS_CIDR"],
    &[KEYS[0].1, KEYS[1].1, KEYS[2].1, "ENABLE_SSL"],
];

/// What the file of one database shows of its `ovsdb-server`.
#[derive(Debug)]
pub struct OldServer {
    pub database: IcDatabase,
    /// The targets of the rows `Connection`.
    pub targets: Vec<String>,
    pub has_ssl_row: bool,
    /// Whether the database is known to have no transit switch of Kube-OVN.
    pub is_plain_ovn: bool,
    /// The Raft addresses of the members, its own first. Empty if it is standalone.
    pub members: Vec<String>,
}

/// The port at which an old server has accepted clients.
struct ClientPort {
    number: u16,
    addresses: BTreeSet<IpAddr>,
    is_tls_only: bool,
}

#[derive(Debug, Default)]
pub struct Migration {
    pub values: Values,
    /// How the new server would be more open than the old ones, each with what to set.
    pub gaps: Vec<String>,
    /// Whether a database that may have accepted only TLS would accept clients without it.
    pub drops_tls: bool,
}

impl Migration {
    pub fn of(servers: &[OldServer], options: &Options) -> Migration {
        let mut migration: Migration = Migration::default();
        if options.has_expansions {
            migration.add_gap(
                "the options of ovn-ctl use variables, so check these settings against them",
            );
        }
        for database in IcDatabase::BOTH {
            if options.get(database, CONFIG_FILE).is_some() {
                let name = CONFIG_FILE.replace("DB", database.short());
                migration.add_tls_gap(&format!(
                    "the listeners in the file of --{name} may have accepted only TLS"
                ));
            }
        }
        for server in servers {
            if server.database == IcDatabase::Northbound && server.is_plain_ovn {
                migration.set("TS_NAME", "");
            }
            migration.add_cluster(server);
            migration.add_clients(server, options);
            for name in WITHOUT_SETTING {
                if options.get(server.database, name).is_some() {
                    let name = name.replace("DB", server.database.short());
                    migration.add_gap(&format!("no setting replaces the option --{name}"));
                }
            }
        }
        let tls_only = servers.iter().filter_map(|it| client_port(it, options));
        if tls_only
            .map(|it| it.is_tls_only)
            .collect::<BTreeSet<_>>()
            .len()
            > 1
        {
            migration.add_gap("only one old server required TLS: choose ENABLE_SSL and OVN_IC_DB_PLAINTEXT for both databases");
        }
        migration
    }

    /// Sets a value. If the other database needs another one, the first stays.
    fn set(&mut self, name: &str, value: &str) {
        let first = self
            .values
            .entry(name.to_owned())
            .or_insert(value.to_owned());
        if first != value {
            let gap = format!("the old servers differ: set {name} to {first} or to {value}");
            self.gaps.push(gap);
        }
    }

    fn add_gap(&mut self, gap: &str) {
        self.gaps.push(gap.to_owned());
    }

    fn add_cluster(&mut self, server: &OldServer) {
        let Some(Ok(Address::Network { host, port, .. })) =
            server.members.first().map(|it| it.parse())
        else {
            return;
        };
        let hosts: BTreeSet<Host> = server
            .members
            .iter()
            .filter_map(|it| Host::of_address(it))
            .collect();
        let hosts: Vec<String> = hosts.iter().map(Host::to_string).collect();
        self.set("NODE_IPS", &hosts.join(","));
        self.set("LOCAL_IP", &host.to_string());
        if port != server.database.default_port() + 2 {
            self.set(&variable(server.database, "RAFT_PORT"), &port.to_string());
        }
    }

    fn add_clients(&mut self, server: &OldServer, options: &Options) {
        let (database, name) = (server.database, server.database.database());
        if options.get(database, "db-ic-DB-use-remote-in-db") == Some("no")
            && !server.targets.is_empty()
        {
            self.add_gap(&format!("the new server also follows the rows Connection of {name}, which the old one ignored"));
        }
        let keys: [Option<&str>; 3] = KEYS.map(|(option, _)| options.get(database, option));
        let has_keys = keys.iter().all(Option::is_some);
        let mut remotes = server.targets.iter().chain(&server.members);
        if has_keys && remotes.any(|it| it.starts_with("pssl:") || it.starts_with("ssl:")) {
            self.set("ENABLE_SSL", "true");
            for ((_, variable), path) in KEYS.iter().zip(keys) {
                self.set(variable, path.unwrap_or_default());
            }
        }
        let Some(port) = client_port(server, options) else {
            if options.get(database, CONFIG_FILE).is_some() {
                return;
            }
            return self.add_gap(&format!(
                "by its options and rows, {name} had no TCP port. The new server opens port {} for it; OVN_IC_DB_LISTEN restricts the addresses, for example to 127.0.0.1",
                database.default_port()
            ));
        };
        if port.number != database.default_port() {
            self.set(&variable(database, "PORT"), &port.number.to_string());
        }
        if !port.addresses.contains(&Ipv6Addr::UNSPECIFIED.into()) {
            let addresses: Vec<String> = port.addresses.iter().map(IpAddr::to_string).collect();
            self.set("OVN_IC_DB_LISTEN", &addresses.join(","));
        }
        // The server itself follows the keys of a row `SSL`.
        if port.is_tls_only && has_keys {
            self.set("OVN_IC_DB_PLAINTEXT", "refuse");
        } else if port.is_tls_only && !server.has_ssl_row {
            self.add_tls_gap(&format!(
                "{name} accepted only TLS, but its keys are unknown"
            ));
        }
    }

    fn add_tls_gap(&mut self, cause: &str) {
        self.drops_tls = true;
        self.add_gap(&format!(
            "{cause}: set ENABLE_SSL=true, the three key files, and OVN_IC_DB_PLAINTEXT=refuse, or else OVN_IC_DB_PLAINTEXT=allow"
        ));
    }
}

/// Returns the port that the new server takes over: the usual one if the old server has used it. The rows `Connection`
/// keep opening any others. Returns `None` if there was none.
fn client_port(server: &OldServer, options: &Options) -> Option<ClientPort> {
    let option = |name: &str| options.get(server.database, name);
    let usual = server.database.default_port();
    let mut targets: Vec<String> = Vec::new();
    if option("db-ic-DB-create-insecure-remote") == Some("yes") {
        let port = option("db-ic-DB-port").map_or(usual.to_string(), str::to_owned);
        let address = option("db-ic-DB-addr").unwrap_or("0.0.0.0");
        targets.push(format!("ptcp:{port}:{address}"));
    }
    let own_count = targets.len();
    if option("db-ic-DB-use-remote-in-db") != Some("no") {
        targets.extend(server.targets.iter().cloned());
    }
    let sockets = targets
        .iter()
        .filter_map(|target| match target.parse().ok()? {
            Remote::Tcp(address) => Some((address, false)),
            Remote::Tls(address) => Some((address, true)),
            Remote::Unix(_) => None,
        });
    let mut sockets: Vec<(SocketAddr, bool)> = sockets.collect();
    // No row would open the port of the option.
    let is_usual = own_count == 0 && sockets.iter().any(|it| it.0.port() == usual);
    let number = if is_usual {
        usual
    } else {
        sockets.first()?.0.port()
    };
    sockets.retain(|(address, _)| address.port() == number);
    let is_tls_only = sockets.iter().all(|(_, is_tls)| *is_tls);
    // Where some addresses had TLS and others did not, plain clients must not get the former.
    sockets.retain(|(_, is_tls)| *is_tls == is_tls_only);
    Some(ClientPort {
        number,
        addresses: sockets.iter().map(|(address, _)| address.ip()).collect(),
        is_tls_only,
    })
}

fn variable(database: IcDatabase, suffix: &str) -> String {
    format!("OVN_IC_DB_{}_{suffix}", database.short().to_uppercase())
}

/// Removes the values about which the operator has decided in `present`.
pub fn remove_already_set(values: &mut Values, present: &Values) {
    values.retain(|name, _| {
        let group = GROUPS.iter().find(|group| group.contains(&name.as_str()));
        !present.contains_key(name)
            && !group.is_some_and(|group| group.iter().any(|it| present.contains_key(*it)))
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    const NB_KEYS: &str =
        "--ovn-ic-nb-db-ssl-key=k --ovn-ic-nb-db-ssl-cert=c --ovn-ic-nb-db-ssl-ca-cert=a";
    const TLS: &str = "ENABLE_SSL=true OVN_IC_DB_CA_CERT=a OVN_IC_DB_CERTIFICATE=c OVN_IC_DB_LISTEN=10.0.0.1 \
        OVN_IC_DB_PLAINTEXT=refuse OVN_IC_DB_PRIVATE_KEY=k";

    fn servers(targets: [&str; 2]) -> Vec<OldServer> {
        let server = |(database, targets): (IcDatabase, &str)| OldServer {
            database,
            targets: targets.split_whitespace().map(str::to_owned).collect(),
            has_ssl_row: false,
            is_plain_ovn: false,
            members: Vec::new(),
        };
        IcDatabase::BOTH
            .into_iter()
            .zip(targets)
            .map(server)
            .collect()
    }

    fn text(values: &Values) -> String {
        values
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect::<Vec<_>>()
            .join(" ")
    }

    #[test]
    fn new_server_is_as_closed_as_the_old_ones_or_says_why_not() {
        let both = |options: &str| format!("{options} {}", options.replace("-nb-", "-sb-"));
        let insecure = both("--db-ic-nb-create-insecure-remote=yes");
        let tls = ["pssl:6645:10.0.0.1", "pssl:6646:10.0.0.1"];
        for (targets, options, values, gap) in [
            (["", ""], String::new(), "", "had no TCP port"),
            (["", ""], insecure.clone(), "OVN_IC_DB_LISTEN=0.0.0.0", ""),
            (
                ["ptcp:6645:[::]", "ptcp:7:[::]"],
                String::new(),
                "OVN_IC_DB_SB_PORT=7",
                "",
            ),
            (tls, both(NB_KEYS), TLS, ""),
            (
                [tls[0], ""],
                NB_KEYS.to_owned(),
                TLS,
                "Southbound had no TCP port",
            ),
            (
                [tls[0], "ptcp:6646:10.0.0.1"],
                NB_KEYS.to_owned(),
                TLS,
                "only one old server",
            ),
            (
                tls,
                String::new(),
                "OVN_IC_DB_LISTEN=10.0.0.1",
                "keys are unknown",
            ),
            (
                tls,
                both(NB_KEYS) + " --ovn-ic-sb-db-ssl-ciphers=x",
                TLS,
                "ssl-ciphers",
            ),
            (
                ["ptcp:6645:10.0.0.1", "ptcp:6646:10.0.0.2"],
                String::new(),
                "OVN_IC_DB_LISTEN=10.0.0.1",
                "differ",
            ),
        ] {
            let parsed = Options::parse(&format!("OVN_CTL_OPTS=\"{options}\""));
            let migration = Migration::of(&servers(targets), &parsed);
            let gaps = migration.gaps.join("; ");
            assert_eq!(migration.drops_tls, gap == "keys are unknown");
            assert_eq!(text(&migration.values), values, "{targets:?} {options}");
            assert!(
                gaps.contains(gap) && gaps.is_empty() == gap.is_empty(),
                "{gaps}"
            );
        }
    }

    #[test]
    fn listeners_in_a_config_file_need_a_decision_about_tls() {
        for (option, targets, expected) in [
            ("--db-ic-nb-config-file=/a", ["", "ptcp:6646"], true),
            (
                "--db-ic-sb-config-file=/a",
                ["ptcp:6645", "ptcp:6646"],
                true,
            ),
            (
                "--db-ic-sb-config-file= --db-nb-config-file=/a",
                ["ptcp:6645", "ptcp:6646"],
                false,
            ),
        ] {
            let options = Options::parse(&format!("OVN_CTL_OPTS='{option}'"));
            let migration = Migration::of(&servers(targets), &options);
            let found = (migration.drops_tls, migration.gaps.len());
            assert_eq!(found, (expected, usize::from(expected)), "{migration:?}");
        }
    }

    #[test]
    fn plain_cluster_gets_its_nodes_and_no_switch() {
        let mut servers = servers(["ptcp:6645:[::]", "ptcp:6646:[::]"]);
        for (server, port) in servers.iter_mut().zip([6647, 7]) {
            server.is_plain_ovn = true;
            server.members = [2, 1, 2, 3]
                .map(|it| format!("tcp:10.0.0.{it}:{port}"))
                .to_vec();
        }
        let Migration {
            mut values, gaps, ..
        } = Migration::of(&servers, &Options::default());
        let expected = "LOCAL_IP=10.0.0.2 NODE_IPS=10.0.0.1,10.0.0.2,10.0.0.3 OVN_IC_DB_SB_RAFT_PORT=7 TS_NAME=";
        assert_eq!((&*text(&values), gaps.len()), (expected, 0));
        let present = ["TS_NUM", "NODE_IPS"].map(|it| (it.to_owned(), String::new()));
        remove_already_set(&mut values, &present.into());
        assert_eq!(text(&values), "OVN_IC_DB_SB_RAFT_PORT=7");
    }
}
