//! Tells from a container's command and mounts which databases and ports it serves. It performs no I/O.
//!
//! The containers of a zone mount the same directories, so a mount alone makes no container a server.

use std::net::IpAddr;

use ic_schemas::IcDatabase;
use ic_settings::Settings;
use ic_settings::config::CONFIG;
use ic_settings::directories::Directories;
use ic_settings::directories::host_data::{DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY};
use ic_settings::file::Values;
use ovsdb_net::address::Host;
use ovsdb_server::remotes::plan::Rows;

use crate::commands::node_helper::container::{Container, words};
use crate::commands::node_helper::edit;
use crate::commands::node_helper::migration::options::{
    ADDRESS, INSECURE_REMOTE, Options, PORT, is_listed, name_for, program_name,
};
use crate::commands::node_helper::old_units::survey::SurveyItem;

/// The name of the container that `ovn-ic-db-node` controls, and that of the one which it has replaced.
pub const NAME: &str = "ovn-ic-db";
pub const OLD_NAME: &str = "ovn-ic-db-old";
const SCRIPT: &str = "start-ic-db.sh";

/// A port at which a server listens.
#[derive(Debug, Clone, Copy)]
pub struct Port {
    pub number: u16,
    /// The address, or `None` for all addresses, or an unknown one.
    pub address: Option<IpAddr>,
}

impl Port {
    pub fn new(number: u16, address: Option<IpAddr>) -> Port {
        let address = address.filter(|it| !it.is_unspecified());
        Port { number, address }
    }

    /// Returns the client ports of these settings, or the default ones if the settings are invalid.
    pub fn all_of(values: &Values) -> Vec<Port> {
        let settings: Option<Settings> = edit::resolve(values).ok();
        let of_database = |database: IcDatabase| match &settings {
            Some(it) if it.listen_hosts.is_empty() && !it.listen.is_empty() => {
                let addresses = it.listen.iter();
                Vec::from_iter(addresses.map(|ip| Port::new(it.port(database), Some(*ip))))
            }
            Some(it) => vec![Port::new(it.port(database), None)],
            None => vec![Port::new(database.default_port(), None)],
        };
        IcDatabase::BOTH.into_iter().flat_map(of_database).collect()
    }

    /// Returns the ports that these remotes or targets of rows open.
    pub fn of_targets<'a>(targets: impl Iterator<Item = &'a str>) -> Vec<Port> {
        let rows = Rows::parse(targets);
        Vec::from_iter(
            rows.targets()
                .filter_map(|it| Some(Port::new(it.port?, it.ip()))),
        )
    }

    pub fn competes_with(&self, others: &[Port]) -> bool {
        let is_same = |other: &Port| self.address.zip(other.address).is_none_or(|(a, b)| a == b);
        others
            .iter()
            .any(|it| it.number == self.number && is_same(it))
    }
}

fn has_program(command: &str, name: &str) -> bool {
    words(command).any(|it| program_name(it) == name)
}

/// Returns the databases for which a command starts `ovsdb-server`.
pub fn served_databases(command: &str) -> Vec<IcDatabase> {
    let is_served = |database: &IcDatabase| {
        let actions = name_for(
            *database,
            "start_ic_ovsdb restart_ic_ovsdb start_ic_DB_ovsdb restart_ic_DB_ovsdb run_ic_DB_ovsdb",
        );
        has_program(command, SCRIPT)
            || words(command).any(|it| is_listed(&actions, it))
            || has_program(command, "ovsdb-server")
                && has_program(command, &Directories::database_name(*database))
    };
    IcDatabase::BOTH.into_iter().filter(is_served).collect()
}

/// Returns the ports that such a command opens. `rows` has the targets in its files, or is `None` if those are unknown.
pub fn ports_of_command(command: &str, variables: &Values, rows: Option<&str>) -> Vec<Port> {
    if has_program(command, SCRIPT) {
        return Port::all_of(variables);
    }
    let remotes = words(command).map(|it| it.trim_start_matches("--remote="));
    let mut ports = Port::of_targets(remotes.chain(words(rows.unwrap_or_default())));
    let are_unknown = rows.is_none() && ports.is_empty();
    let mut options = Options::default();
    options.add_unread(String::new(), command);
    for database in served_databases(command) {
        let option = |name| options.get(database, name);
        if are_unknown || option(INSECURE_REMOTE) == Some("yes") {
            let number = option(PORT).and_then(|it| it.parse().ok());
            let address = option(ADDRESS).and_then(|it| Host::parse(it)?.ip());
            ports.push(Port::new(
                number.unwrap_or(database.default_port()),
                address,
            ));
        }
    }
    ports
}

/// A container of the survey.
pub struct Server<'a> {
    pub container: Container,
    pub engine: &'a str,
    /// Whether its engine cannot change a restart policy, as with Podman before 5.1.
    pub has_fixed_policy: bool,
    /// The databases that its command serves. Empty if that is another program, or an unknown script.
    pub databases: Vec<IcDatabase>,
    /// The record of the host's directory with its databases, or `None` if they are inside the container.
    pub directory: Option<&'a SurveyItem<'a>>,
    /// The ports that it opens on the host.
    pub ports: Vec<Port>,
}

impl<'a> Server<'a> {
    pub fn new(
        container: Container,
        record: &SurveyItem<'a>,
        all: &'a [SurveyItem<'a>],
    ) -> Server<'a> {
        let command = container.command().join(" ");
        let settings = container.settings();
        let databases = match &settings {
            Ok(_) if container.is_own() => IcDatabase::BOTH.into(),
            _ => served_databases(&command),
        };
        let (settings, directory) = (settings.unwrap_or_default(), directory(&container, all));
        let ports = if container.text("/HostConfig/NetworkMode") != "host" {
            published_ports(&container)
        } else if !container.is_own() {
            let rows = directory.filter(|it| it.has("has-databases"));
            ports_of_command(&command, &settings, rows.map(|it| it.facts))
        } else if settings.contains_key(CONFIG)
            || directory.is_some_and(|it| it.has("has-settings"))
        {
            // This may be a second server, whose ports only its own file tells.
            Vec::new()
        } else {
            Port::all_of(&settings)
        };
        Server {
            engine: record.name,
            has_fixed_policy: record.has("fixed-policy"),
            databases,
            directory,
            ports,
            container,
        }
    }

    pub fn id(&self) -> &str {
        self.container.text("/Id")
    }

    pub fn name(&self) -> &str {
        self.container.text("/Name").trim_start_matches('/')
    }

    pub fn is_running(&self) -> bool {
        ["running", "restarting", "paused"].contains(&self.container.text("/State/Status"))
    }

    /// Returns whether it runs an image of this program, or `ovn-ic-db-node` has created it.
    pub fn is_own(&self) -> bool {
        self.container.is_own() || self.container.is_managed()
    }

    /// Returns whether stopping it removes it.
    pub fn is_temporary(&self) -> bool {
        self.container.get("/HostConfig/AutoRemove") == true
    }

    /// Returns whether the host has database files of it.
    pub fn has_files(&self) -> bool {
        self.directory.is_some_and(|it| it.has("has-databases"))
    }
}

/// Returns the mounted directory that has a container's databases, or else the one where they would be.
fn directory<'a>(container: &Container, all: &'a [SurveyItem<'a>]) -> Option<&'a SurveyItem<'a>> {
    let named = container.variables().remove("OVN_DBDIR");
    let usual = named.iter().map(String::as_str);
    let usual = Vec::from_iter(usual.chain([DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY]));
    let mounts = container.list("/Mounts").filter_map(|mount| {
        let mut directories = all.iter().filter(|it| it.has("directory"));
        let record = directories.find(|it| mount["Source"] == it.text)?;
        let target = mount["Destination"].as_str()?.trim_end_matches('/');
        let rank = usual.iter().position(|it| *it == target);
        let has_files = record.has("has-databases") && mount["RW"] != false;
        // A mount at the very place of the databases hides all others, even if it is empty.
        let is_certain = rank == Some(0) && (named.is_some() || container.is_own());
        let key = (!is_certain, !has_files, rank.unwrap_or(usize::MAX));
        (has_files || rank == Some(0)).then_some((key, record))
    });
    mounts.min_by_key(|it| it.0).map(|it| it.1)
}

fn published_ports(container: &Container) -> Vec<Port> {
    let all = container.get("/HostConfig/PortBindings").as_object();
    let bindings = all.into_iter().flat_map(|it| it.values());
    let bindings = bindings.filter_map(|it| it.as_array()).flatten();
    let ports = bindings.filter_map(|it| {
        let address = it["HostIp"].as_str().and_then(|it| it.parse().ok());
        Some(Port::new(it["HostPort"].as_str()?.parse().ok()?, address))
    });
    ports.collect()
}
