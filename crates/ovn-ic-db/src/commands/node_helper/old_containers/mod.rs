//! Finds the containers that serve this node's databases or ports, whatever their names, and keeps them from returning.
//!
//! Such a container would take the ports at a boot or at our next restart, and serve outdated files. The questions are
//! asked like those about the units, in `old_units::survey`:
//!
//! - `files`, before the other checks of a start: whether a container has databases that the start would overlook.
//! - `starters`, just before anything stops: whether anything would bring an old container back.
//! - `policies`, after the start: the script that removes the restart policies.
//! - `targets`, for a rollback: the containers that get their policies back.

mod files;
mod policies;
pub mod server;
mod starters;
#[cfg(test)]
mod tests;

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail, ensure};
use ic_schemas::IcDatabase;
use ic_settings::directories::host_data::{Contents, DISTRIBUTION_DIRECTORY, HostFiles};
use ic_settings::file::Values;
use ic_settings::is_listen_by_rows;

use self::server::{NAME, OLD_NAME, Port, Server};
use super::container::Container;
use super::migration::settings::LISTEN;
use super::migration::{old_files, present_values, sockets};
use super::old_units::survey::SurveyItem;
use super::service::in_place::OldFiles;
use super::{ThisHost, warn};
use crate::preflight::files::ExistingFile;

/// The functions of the survey.
pub const FUNCTIONS: &str = include_str!("survey.sh");
const SILENT_DOCKER: &str = "Docker is enabled, but does not answer, so an old container could return at boot beside \
    the new server. Run \"systemctl start docker\", or \"systemctl disable docker\" if this host no longer needs it. Then \
    repeat this command. Nothing was stopped";

/// Our server, and the containers beside it.
pub struct Node<'a> {
    /// The operator's settings.
    settings: Values,
    /// The ports of the next start, which also follow from the derived settings.
    ports: Vec<Port>,
    is_service: bool,
    /// The directory that the next start serves.
    directory: PathBuf,
    /// Its device and inode, in the form of the survey. Empty if it does not exist.
    identity: String,
    contents: Contents,
    containers: Vec<Server<'a>>,
}

/// Returns the answer to one of the module's questions. Blocks.
pub fn judge(host: &ThisHost, question: &str, records: &[SurveyItem<'_>]) -> Result<String> {
    let variables = records.iter().filter(|it| it.has("variables"));
    let variables = Vec::from_iter(variables.flat_map(|it| it.text.lines()));
    let host = &host.with_unit(&variables);
    let node = Node::read(host, records)?;
    match question {
        "files" => {
            if records.iter().any(|it| it.has("silent")) && node.is_take_over(host)? {
                // The installer has stopped the old service, so its refusal would be an outage.
                ensure!(records.iter().any(|it| it.has("installer")), SILENT_DOCKER);
                warn(
                    "Docker does not answer, so an old container can return at boot. Once it runs: ovn-ic-db-node start",
                );
            }
            let size = || {
                let files = ExistingFile::all(&node.directory);
                files
                    .iter()
                    .filter_map(|it| Some(it.version()?.size()))
                    .sum()
            };
            node.check_files(records, size)
        }
        "starters" => node.check_starters(records),
        "policies" => node.remove_policies(),
        "targets" => Ok(node.rollback_facts(policies::recorded)),
        _ => bail!(super::OTHER_VERSION),
    }
}

impl<'a> Node<'a> {
    fn read(host: &ThisHost, records: &'a [SurveyItem<'a>]) -> Result<Node<'a>> {
        let settings = present_values(host)?;
        let mut containers = containers(records)?;
        containers.iter_mut().for_each(look_at_sockets);
        let is_service = host.is_service();
        let choice = host.choose(&host.config()?)?;
        let old = Path::new(DISTRIBUTION_DIRECTORY);
        let present = containers.iter().find(|it| it.name() == NAME);
        let present = present.filter(|it| !is_service && !it.container.is_managed());
        let has_old = |it: &Server<'_>| {
            // A settings file in that directory would be left behind.
            it.directory
                .is_some_and(|it| it.name == identity(old) && !it.has("has-settings"))
        };
        let files = if choice.takes_over(old, true) && present.is_none_or(has_old) {
            HostFiles::read(old)
        } else {
            choice.files
        };
        Ok(Node {
            settings,
            ports: ports(&host.server_values()?, &files.directory),
            is_service,
            identity: identity(&files.directory),
            contents: files.contents(),
            directory: files.directory,
            containers,
        })
    }

    /// Returns whether the next start is the first one with the files of other servers. Blocks.
    fn is_take_over(&self, host: &ThisHost) -> Result<bool> {
        let has_old_files =
            self.contents == Contents::NewDatabases && !old_files(&self.directory).is_empty();
        Ok(has_old_files || self.contents == Contents::Nothing && OldFiles::find(host)?.is_some())
    }

    /// Returns the container that a start replaces.
    fn present(&self) -> Option<&Server<'a>> {
        let named = self.containers.iter().find(|it| it.name() == NAME);
        named.filter(|_| !self.is_service)
    }

    fn has_databases(&self, server: &Server<'_>) -> bool {
        server.directory.is_some_and(|it| it.name == self.identity)
    }

    fn has_ports(&self, ports: &[Port]) -> bool {
        ports.iter().any(|it| it.competes_with(&self.ports))
    }

    /// Returns the other containers that serve this node's databases or ports. No further one is ever touched.
    fn rivals(&self) -> impl Iterator<Item = &Server<'a>> + Clone {
        let present = self.present().map(Server::id);
        self.containers.iter().filter(move |it| {
            let is_server = !it.databases.is_empty() || [NAME, OLD_NAME].contains(&it.name());
            // The kubelet starts such a container, whatever its policy is.
            let is_of_pod = it.container.get("/Config/Labels/io.kubernetes.pod.name");
            let was_node = it.name() == NAME && it.container.is_managed();
            Some(it.id()) != present
                && is_server
                && is_of_pod.is_null()
                && (was_node || self.has_databases(it) || self.has_ports(&it.ports))
        })
    }
}

/// Returns the client ports of a server with these settings and this directory. Blocks.
fn ports(values: &Values, directory: &Path) -> Vec<Port> {
    if !values.get(LISTEN).is_some_and(|it| is_listen_by_rows(it)) {
        return Port::all_of(values);
    }
    let files = ExistingFile::all(directory);
    let rows = Vec::from_iter(files.iter().filter_map(ExistingFile::tls_rows));
    // Without the rows, any address may be ours.
    if rows.len() < IcDatabase::BOTH.len() {
        return Port::all_of(values);
    }
    Port::of_targets(rows.iter().flat_map(|it| it.targets()))
}

/// A bind mount has the numbers of its source, so they are the host's even if the helper runs in a container.
fn identity(directory: &Path) -> String {
    let found = std::fs::metadata(directory);
    found.map_or(String::new(), |it| format!("{}:{}", it.dev(), it.ino()))
}

/// Returns each container once, as `docker` may be another name for Podman.
fn containers<'a>(records: &'a [SurveyItem<'a>]) -> Result<Vec<Server<'a>>> {
    let mut all: Vec<Server<'a>> = Vec::new();
    for record in records.iter().filter(|it| it.has("container")) {
        if let Some(container) = Container::parse(record.text.as_bytes())?
            && all.iter().all(|it| it.id() != container.text("/Id"))
        {
            all.push(Server::new(container, record, records));
        }
    }
    Ok(all)
}

/// The sockets of a running server count for more than its command. One that waits for our ports has none.
fn look_at_sockets(server: &mut Server<'_>) {
    if server.is_running() && server.container.text("/HostConfig/NetworkMode") == "host" {
        let own = sockets::of_container(&server.container);
        let sockets = sockets::listening().filter(|(_, inode)| own.contains(inode));
        let ports = Vec::from_iter(sockets.map(|(it, _)| Port::new(it.port(), Some(it.ip()))));
        if !ports.is_empty() {
            server.ports = ports;
        }
    }
}

/// Returns commands, each on an indented line.
fn lines(commands: impl IntoIterator<Item = String>) -> String {
    String::from_iter(commands.into_iter().map(|it| format!("\n  {it}"))) + "\n"
}

fn names<'a>(servers: &[&'a Server<'a>]) -> String {
    Vec::from_iter(servers.iter().map(|it| it.name())).join(" and ")
}
