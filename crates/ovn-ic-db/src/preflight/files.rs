//! Checks whether the database files are compatible with the settings.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use ic_bootstrap::ClusterData;
use ic_files::inspection::{Inspected, Problem, inspect};
use ic_files::local_file::{check_address, check_name};
use ic_node::member::own_contents::cluster_data;
use ic_schemas::IcDatabase;
use ic_settings::Settings;
use ic_settings::directories::Directories;
use ic_settings::tls_rows::{self, TlsConfig};
use ovsdb_engine::Version;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_net::peer::client_host;
use ovsdb_raft::file::{FileMembership, Replayed};
use ovsdb_server::remotes::address_of_name;
use ovsdb_server::remotes::plan::PortPlan;
use ovsdb_util::text::shell_word;

use super::Objections;
use super::listen_hosts::own_port;

/// A database file that exists.
pub struct ExistingFile {
    pub database: IcDatabase,
    pub path: PathBuf,
    pub contents: Result<Inspected, Problem>,
}

impl ExistingFile {
    /// Reads the files in a directory. Blocks.
    pub fn all(directory: &Path) -> Vec<ExistingFile> {
        let read = |database| {
            let path = directory.join(Directories::database_name(database));
            let contents = path
                .try_exists()
                .unwrap_or(true)
                .then(|| inspect(&path, &|_| ()))?;
            Some(ExistingFile {
                database,
                path,
                contents,
            })
        };
        IcDatabase::BOTH.into_iter().filter_map(read).collect()
    }

    /// Returns the Raft state, or `None` if the file is standalone or damaged, or its server has left the cluster.
    pub fn member(&self) -> Option<&Replayed> {
        let member = self.contents.as_ref().ok()?.member.as_ref();
        member.filter(|it| it.membership() != FileMembership::Left)
    }

    /// Returns the rows, or `None` if the file is damaged or its server has yet to join.
    pub fn version(&self) -> Option<&Version> {
        self.contents.as_ref().ok()?.version.as_ref()
    }

    /// Returns what the rows `Connection` and `SSL` ask for, or `None` if the rows are unknown.
    pub fn tls_rows(&self) -> Option<TlsConfig> {
        Some(TlsConfig::read(self.database, self.version()?.clone()))
    }

    /// Returns the host at which the other members query this one, or `None` for a standalone server.
    pub fn member_host(&self, settings: &Settings) -> Option<Host> {
        let of_file = self.member().map(|it| &it.header.identity.local_address);
        let of_settings = settings.cluster.as_ref().map(|it| it.nodes.own.clone());
        of_file.and_then(|it| Host::of_address(it)).or(of_settings)
    }

    /// Returns the plan of the client port under some settings, or `None` if the rows are unknown. It has the addresses
    /// of those host names that [`check`](super::check) has resolved.
    pub fn plan(&self, settings: &Settings) -> Option<PortPlan> {
        let rows = self.tls_rows()?.rows().resolved(address_of_name);
        let mut plan = own_port(settings, self.database).with_rows(rows);
        let member = self.member_host(settings);
        plan.member_addresses = member.iter().flat_map(names::addresses).collect();
        Some(plan)
    }

    fn check(
        &self,
        contents: &Inspected,
        settings: &Settings,
        is_member: bool,
        expiry: &mut Option<String>,
    ) -> anyhow::Result<()> {
        let of_header = contents.member.as_ref().map(|it| &*it.header.identity.name);
        if let Some(name) = of_header.or(contents.version.as_ref().map(|it| &*it.schema().name)) {
            check_name(self.database, &self.path, name)?;
        }
        let row_keys = contents
            .version
            .clone()
            .map(|it| tls_rows::keys_for_start(self.database, settings, it));
        let row_keys = match row_keys.unwrap_or(Ok(None)) {
            // A member starts all the same, and keeps its client port closed.
            Err(_) if is_member => None,
            result => result?,
        };
        if let Some(error) = row_keys.as_ref().and_then(|it| it.date_error()) {
            *expiry = Some(error.to_string());
        }
        let Some(member) = self.member() else {
            return Ok(());
        };
        let address = &member.header.identity.local_address;
        anyhow::ensure!(
            !address.starts_with("ssl:") || settings.tls.is_some() || row_keys.is_some(),
            "{}: the members of its cluster use TLS ({address}); set ENABLE_SSL=true",
            self.path.display()
        );
        settings.cluster.as_ref().map_or(Ok(()), |it| {
            check_address(self.database, &self.path, member, it)
        })
    }
}

/// Adds what the files have against the settings. Blocks.
pub fn check(settings: &Settings, files: &[ExistingFile], found: &mut Objections) {
    let is_member = files.iter().any(|it| it.member().is_some());
    let has_others = settings
        .cluster
        .as_ref()
        .is_some_and(|it| !it.nodes.others().is_empty());
    for file in files {
        let path = shell_word(&file.path);
        match &file.contents {
            Ok(contents) => found.errors.extend(
                file.check(contents, settings, is_member, &mut found.expiry)
                    .err()
                    .map(|it| it.to_string()),
            ),
            Err(Problem::Fault(fault)) if has_others => found.warnings.push(format!(
                "{path}: {fault}; the node needs the data of the others"
            )),
            Err(Problem::Fault(fault)) => found
                .errors
                .push(format!("{path}: {fault}; see \"ovn-ic-db check {path}\"")),
            Err(error) => found.errors.push(error.to_string()),
        }
    }
    found.warnings.extend(files.iter().filter_map(former_ids));
    found.warnings.extend(late_creator(settings, files));
    if is_member && settings.cluster.is_none() {
        found.warnings.push(
            "the databases are those of a cluster's member, but NODE_IPS is not set".to_owned(),
        );
    }
}

/// Returns a warning if a file lists several voters at one host. Stopping any server may then cost the quorum.
fn former_ids(file: &ExistingFile) -> Option<String> {
    let servers = file.member()?.servers()?;
    let mut hosts: BTreeSet<String> = BTreeSet::new();
    let all = servers.values().map(|address| client_host(address));
    let rebuilt: BTreeSet<String> = all.filter(|host| !hosts.insert(host.clone())).collect();
    let (name, control) = (
        file.database.database(),
        Directories::control_name(file.database),
    );
    (!rebuilt.is_empty()).then(|| {
        format!(
            "{name} has {} voters on {} hosts, as former server IDs of {} still count. Remove them before you stop a \
             server: `ovn-appctl -t /var/run/ovn/{control} cluster/status {name}` on the leader shows which IDs are \
             silent, and `cluster/kick {name} ID` removes one. If all nodes run and none of them shows a leader, see \
             docs/user/lost-majority.md",
            servers.len(),
            hosts.len(),
            Vec::from_iter(rebuilt).join(", ")
        )
    })
}

/// Returns a warning if this node has standalone databases, and the settings select another one to create the cluster.
fn late_creator(settings: &Settings, files: &[ExistingFile]) -> Option<String> {
    let nodes = &settings.cluster.as_ref()?.nodes;
    let selected: &Host = nodes.leader.as_ref().or(nodes.all.first())?;
    let has_data = |file: &ExistingFile| {
        let contents = file.contents.as_ref().ok().filter(|it| it.member.is_none());
        let version = contents.and_then(|it| it.version.as_ref());
        version.is_some_and(|it| cluster_data(it, &settings.transit_switches) == ClusterData::Other)
    };
    (*selected != nodes.listed(&nodes.own) && files.iter().any(has_data)).then(|| {
        format!(
            "this node has standalone data, but serves nothing until {selected} has started. If the others have a \
             cluster, their data replaces it; to create the cluster here at once, list this node first in NODE_IPS, \
             without LEADER_IP"
        )
    })
}
