//! The state of a node, from which its way back follows.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::directories::host_data::{DISTRIBUTION_DIRECTORY, HostFile, HostFiles};

use super::ports::Lack;

/// How ovn-ic-db is installed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Installation {
    #[default]
    Container,
    Package,
    Archive,
}

/// The container of the old servers.
#[derive(Debug, Clone, Copy)]
pub struct OldContainer {
    /// Whether its name is `ovn-ic-db-old`, and not yet `ovn-ic-db` again.
    pub is_renamed: bool,
    pub is_running: bool,
    /// Whether its `/etc/ovn` is not that of the host.
    pub is_unmounted: bool,
    /// Whether it has the distribution's directory of the host.
    pub is_in_place: bool,
}

/// An old container that has the current databases, and that has kept its name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptContainer {
    pub engine: String,
    pub id: String,
    /// The restart policy that it is to have.
    pub policy: String,
    pub is_running: bool,
}

/// What the script has found out from Docker, systemd and the processes.
#[derive(Debug, Default)]
pub struct Services {
    pub installation: Installation,
    /// Whether our server runs.
    pub is_running: bool,
    /// Whether the container `ovn-ic-db` is one of ours.
    pub has_own_container: bool,
    /// Whether the `/etc/ovn` of our container is not that of the host.
    pub is_unmounted: bool,
    pub old_container: Option<OldContainer>,
    pub kept_containers: Vec<KeptContainer>,
    /// Whether `ovn-ic-db` and `ovn-ic-db-old` are both containers of old servers.
    pub has_two_old_containers: bool,
    /// The old container's restart policy at the migration, or `None` if none was recorded.
    pub recorded_policy: Option<String>,
    /// Whether the old container now has a restart policy other than `no`.
    pub has_policy: bool,
    pub is_podman: bool,
    /// Whether the distribution's service is enabled, or `None` if it is not installed.
    pub old_service: Option<bool>,
    /// Whether a process has locked a database in the distribution's directory.
    pub is_locked: bool,
    /// Whether the old service is Debian's, or will be once ours is uninstalled.
    pub is_debian: bool,
    /// The enabled instances of `ovn-db@.service`.
    pub instances: Vec<String>,
}

/// A loss from which only the hold protects the zones.
#[derive(Debug)]
pub struct Loss {
    /// The switches and routers that have ports, and that the northbound database lacks. Empty if the held zones do not
    /// show them.
    pub switches: BTreeSet<String>,
    /// Whether a server has reported it. Otherwise only the files show it.
    pub is_served: bool,
}

/// The rows of a standalone database for which `ovn-ctl` would replace it by an empty one.
#[derive(Debug)]
pub struct Misfits {
    pub database: IcDatabase,
    /// The copy from before a conversion, whose schema is taken for that of the old server.
    pub copy: PathBuf,
    /// A line about each row.
    pub rows: Vec<String>,
}

/// What our databases and settings show.
#[derive(Debug, Default)]
pub struct Databases {
    /// A file with more damage than an incomplete last write, and that damage.
    pub damage: Option<(PathBuf, String)>,
    /// The Raft address of a member that uses TLS.
    pub tls_address: Option<String>,
    pub is_guard_enforcing: bool,
    pub refuses_plaintext: bool,
    /// Whether the northbound database was created empty, and still has the hold's mark.
    pub has_started_empty: bool,
    pub loss: Option<Loss>,
    pub misfits: Option<Misfits>,
}

/// The facts from which a rollback is planned.
#[derive(Debug)]
pub struct Node {
    pub services: Services,
    pub databases: Databases,
    pub files: HostFiles,
    /// Whether a derived setting names the default directory.
    pub names_default: bool,
    pub has_record: bool,
    /// The files that the options of `ovn-ctl` name for each database, or `None` for the default.
    pub old_files: [Option<PathBuf>; 2],
    /// The directory that the variables of the old service name, or `None` for the default.
    pub old_directory: Option<PathBuf>,
    /// The databases to which other hosts could not connect, by the rows and the options that were found.
    pub lacks: Vec<(IcDatabase, Lack)>,
    /// Whether the old service may have other options than those that were found.
    pub has_unread_options: bool,
}

impl Services {
    /// Reads the script's words, such as `installed=container server=running old=exited`. An empty value means that
    /// there is no such thing.
    pub fn parse(facts: &str) -> Result<Services> {
        let mut found = Services::default();
        for fact in facts.split_whitespace() {
            match fact.split_once('=').unwrap_or((fact, "yes")) {
                (_, "" | ",unmounted") | ("installed", "container") | ("can-unblock", _) => {}
                ("installed", "package") => found.installation = Installation::Package,
                ("installed", "archive") => found.installation = Installation::Archive,
                ("server", status) => found.is_running = status == "running",
                ("unmounted", _) => found.is_unmounted = true,
                ("own", _) => found.has_own_container = true,
                // If both exist, the script names `ovn-ic-db` last.
                (name @ ("old" | "other"), status) => {
                    found.has_two_old_containers = found.old_container.is_some();
                    found.old_container = Some(OldContainer {
                        is_renamed: name == "old",
                        is_running: status.starts_with("running"),
                        is_unmounted: status.contains(",unmounted"),
                        is_in_place: status.contains(",in-place"),
                    });
                }
                ("resume", list) => {
                    let [status, engine, id, policy] = Vec::from_iter(list.split(','))[..] else {
                        bail!("unknown fact about the node: {fact}");
                    };
                    found.kept_containers.push(KeptContainer {
                        engine: engine.to_owned(),
                        id: id.to_owned(),
                        policy: policy.to_owned(),
                        is_running: status == "running",
                    });
                }
                ("policy", policy) => found.recorded_policy = Some(policy.to_owned()),
                ("present-policy", policy) => found.has_policy = policy != "no",
                ("engine", engine) => found.is_podman = engine == "podman",
                ("debian", _) => found.is_debian = true,
                ("instance", unit) => found.instances.push(unit.to_owned()),
                ("service", state) => found.old_service = Some(state == "enabled"),
                ("locked", _) => found.is_locked = true,
                _ => bail!("unknown fact about the node: {fact}"),
            }
        }
        Ok(found)
    }

    pub fn engine(&self) -> &'static str {
        if self.is_podman { "podman" } else { "docker" }
    }

    pub fn has_own_server(&self) -> bool {
        self.installation != Installation::Container || self.has_own_container
    }
}

pub fn distribution_path(database: IcDatabase) -> PathBuf {
    Path::new(DISTRIBUTION_DIRECTORY).join(Directories::database_name(database))
}

impl Node {
    /// Returns whether our server uses the directory of the old service.
    pub fn is_in_place(&self) -> bool {
        let old = self.old_directory.as_deref();
        let is_container = self.services.installation == Installation::Container;
        let old = old.filter(|_| !is_container);
        self.files.directory == old.unwrap_or(Path::new(DISTRIBUTION_DIRECTORY))
    }

    /// Returns the file that a copy of one of our databases replaces, or `None` if there is none.
    pub fn replaced_by(&self, own: &HostFile) -> Option<&HostFile> {
        self.files.get(&distribution_path(own.database()?))
    }
}
