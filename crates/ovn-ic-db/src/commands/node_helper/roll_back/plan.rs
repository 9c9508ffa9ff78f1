//! Decides how a node returns to `ovsdb-server`. It performs no I/O.
//!
//! The plan follows from the node's present state alone, so an interrupted rollback continues wherever it is repeated.
//! The order of the steps makes sure that a reboot between any two of them starts no server with outdated or missing
//! databases.

use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail, ensure};
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::directories::host_data::{
    DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY, HostFile, HostFiles, describe, move_command,
};
use ovsdb_util::text::shell_word;

/// The restart policy of an old container whose own was not recorded.
const DEFAULT_POLICY: &str = "unless-stopped";
/// Patterns for the server's files other than the databases, with their temporary copies.
const TRACES: [&str; 3] = ["aside-*", "ovn_ic_zones.*", "ovn_ic_events.*"];
/// Patterns for the remaining files. The northbound database goes last, so that it is never the only one missing.
const DATABASES: [&str; 2] = ["ovn_ic_sb_*", "ovn_ic_*"];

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
    is_renamed: bool,
    is_running: bool,
    /// Whether its `/etc/ovn` is not that of the host.
    is_unmounted: bool,
}

/// What the script has found out from Docker, systemd and the processes.
#[derive(Debug, Default)]
pub struct Services {
    installation: Installation,
    /// Whether our server runs.
    is_running: bool,
    /// Whether the container `ovn-ic-db` is one of ours.
    has_own_container: bool,
    /// Whether the `/etc/ovn` of our container is not that of the host.
    is_unmounted: bool,
    old_container: Option<OldContainer>,
    /// The old container's restart policy, or `None` if none was recorded.
    policy: Option<String>,
    /// Whether the distribution's service is enabled, or `None` if it is not installed.
    old_service: Option<bool>,
    /// Whether a process has locked a database in the distribution's directory.
    is_locked: bool,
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
}

/// The input of the decision.
#[derive(Debug)]
pub struct Node {
    pub services: Services,
    pub databases: Databases,
    pub files: HostFiles,
    /// The files that the options of `ovn-ctl` name for each database, or `None` for the default.
    pub old_files: [Option<PathBuf>; 2],
}

/// A line for the script, which has a branch for each.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// Prints a warning, which the operator must confirm.
    Warn(String),
    /// Warns likewise if the quorum needs our server.
    CheckQuorum,
    /// Asks on a terminal if there was a warning. Nothing changes before this step.
    Confirm,
    Say(String),
    Stop,
    /// Removes an incomplete last write, for which `ovn-ctl` would replace the file by an empty database.
    Repair(PathBuf),
    RemovePidFiles,
    RemoveContainer,
    /// Sets the restart policy of `ovn-ic-db-old`.
    SetPolicy(String),
    RenameContainer,
    StartContainer,
    DisableService,
    /// Copies a file to the distribution's directory, with its date and durably.
    Copy(PathBuf),
    /// Moves the files that match a pattern to `/var/backups`.
    Move(PathBuf),
    EnableService,
    StartService,
    /// Waits for the answer of the old container or service.
    Wait,
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Warn(text) => write!(out, "warn {text}"),
            Step::CheckQuorum => out.write_str("check-quorum"),
            Step::Confirm => out.write_str("confirm"),
            Step::Say(text) => write!(out, "say {text}"),
            Step::Stop => out.write_str("stop"),
            Step::Repair(path) => write!(out, "repair {}", path.display()),
            Step::RemovePidFiles => out.write_str("remove-pid-files"),
            Step::RemoveContainer => out.write_str("remove-container"),
            Step::SetPolicy(policy) => write!(out, "set-policy {policy}"),
            Step::RenameContainer => out.write_str("rename-container"),
            Step::StartContainer => out.write_str("start-container"),
            Step::DisableService => out.write_str("disable-service"),
            Step::Copy(path) => write!(out, "copy {}", path.display()),
            Step::Move(pattern) => write!(out, "move {}", pattern.display()),
            Step::EnableService => out.write_str("enable-service"),
            Step::StartService => out.write_str("start-service"),
            Step::Wait => out.write_str("wait"),
        }
    }
}

impl Services {
    /// Reads the script's words, such as `installed=container server=running old=exited`. An empty value means that
    /// there is no such thing.
    pub fn parse(facts: &str) -> Result<Services> {
        let mut found = Services::default();
        for fact in facts.split_whitespace() {
            match fact.split_once('=').unwrap_or((fact, "yes")) {
                (_, "" | ",unmounted") | ("installed", "container") => {}
                ("installed", "package") => found.installation = Installation::Package,
                ("installed", "archive") => found.installation = Installation::Archive,
                ("server", status) => found.is_running = status == "running",
                ("unmounted", _) => found.is_unmounted = true,
                ("own", _) => found.has_own_container = true,
                // If both exist, `ovn-ic-db` is the one that the operator uses. The script names it last.
                (name @ ("old" | "other"), status) => {
                    found.old_container = Some(OldContainer {
                        is_renamed: name == "old",
                        is_running: status.starts_with("running"),
                        is_unmounted: status.ends_with(",unmounted"),
                    });
                }
                ("policy", policy) => found.policy = Some(policy.to_owned()),
                ("service", state) => found.old_service = Some(state == "enabled"),
                ("locked", _) => found.is_locked = true,
                _ => bail!("unknown fact about the node: {fact}"),
            }
        }
        Ok(found)
    }

    fn has_own_server(&self) -> bool {
        self.installation != Installation::Container || self.has_own_container
    }
}

fn distribution_path(database: IcDatabase) -> PathBuf {
    Path::new(DISTRIBUTION_DIRECTORY).join(Directories::database_name(database))
}

impl Node {
    /// Returns the steps, or fails with the reason for which nothing may be changed.
    pub fn plan(&self) -> Result<Vec<Step>> {
        let services = &self.services;
        if services.installation == Installation::Container && services.has_own_container {
            let directory: &Path = &self.files.directory;
            ensure!(
                directory == Path::new(DISTRIBUTION_DIRECTORY)
                    || directory == Path::new(DEFAULT_DIRECTORY) && !services.is_unmounted,
                "the container ovn-ic-db does not keep its databases in the host's {DEFAULT_DIRECTORY}: stop it, copy \
                 them there, remove it, and unset any OVN_DBDIR"
            );
        }
        match services.old_container {
            Some(old) => self.steps_to_container(old),
            None => self.steps_to_service(),
        }
    }

    fn steps_to_container(&self, old: OldContainer) -> Result<Vec<Step>> {
        let services = &self.services;
        let mut steps: Vec<Step> = Vec::new();
        if !old.is_running || services.is_running {
            self.check_for_container(old)?;
            steps.extend(self.warnings()?);
            if self.databases.refuses_plaintext {
                let text =
                    "the old container accepts clients without TLS, which this server refuses";
                steps.push(Step::Warn(text.to_owned()));
            }
            steps.push(Step::Confirm);
        }
        steps.extend(services.has_own_server().then_some(Step::Stop));
        if !old.is_running {
            steps.extend(self.preparations());
        }
        // Our container goes first, so that no reboot starts both.
        steps.extend(services.has_own_container.then_some(Step::RemoveContainer));
        if old.is_renamed {
            let policy = services.policy.as_deref().unwrap_or(DEFAULT_POLICY);
            if services.policy.is_none() {
                steps.push(Step::Say(format!(
                    "The old container's restart policy was not recorded, so it gets {DEFAULT_POLICY}."
                )));
            }
            steps.extend([Step::SetPolicy(policy.to_owned()), Step::RenameContainer]);
        }
        steps.extend((!old.is_running).then_some(Step::StartContainer));
        steps.push(Step::Wait);
        Ok(steps)
    }

    fn check_for_container(&self, old: OldContainer) -> Result<()> {
        ensure!(
            !old.is_unmounted,
            "the old container does not use the host's {DEFAULT_DIRECTORY}, so it would serve outdated databases: \
             create it again with -v {DEFAULT_DIRECTORY}:{DEFAULT_DIRECTORY}, or remove it"
        );
        ensure!(
            self.files.directory == Path::new(DEFAULT_DIRECTORY),
            "the databases are in {}, but the old container uses {DEFAULT_DIRECTORY}: stop the server, copy them \
             there, and unset OVN_DBDIR",
            shell_word(&self.files.directory)
        );
        if let Some(address) = &self.databases.tls_address {
            bail!(
                "a member has the Raft address {address}, but the old container has no keys for it. First see \
                 docs/user/reference/tls.md#turn-raft-tls-off"
            );
        }
        Ok(())
    }

    fn steps_to_service(&self) -> Result<Vec<Step>> {
        let services = &self.services;
        let is_container = services.installation == Installation::Container;
        ensure!(
            !is_container || services.old_service.is_some(),
            "this host has neither a container ovn-ic-db-old nor a distribution's service ovn-ic-db to go back to; see \
             docs/user/upgrade.md#without-a-service"
        );
        // Links may make a file the same for both servers. It then needs no copy, and must stay where it is.
        let is_same = |own: &&HostFile| self.replaced_by(own).is_some_and(|it| it.id == own.id);
        let (shared, copies): (Vec<&HostFile>, Vec<&HostFile>) =
            self.files.own_databases().partition(is_same);
        let is_shared =
            !shared.is_empty() || self.files.directory == Path::new(DISTRIBUTION_DIRECTORY);
        let is_old_running = services.is_locked && !(is_shared && services.is_running);
        self.check_for_service(&copies, is_old_running)?;

        let mut steps: Vec<Step> = Vec::new();
        if !is_old_running || services.is_running {
            steps.extend(self.warnings()?);
            steps.push(Step::Confirm);
        }
        // Until the copies are complete, a reboot must not start the old servers.
        let is_enabled = services.old_service == Some(true);
        let must_disable = is_container && is_enabled && !copies.is_empty();
        steps.extend(must_disable.then_some(Step::DisableService));
        steps.extend(services.has_own_server().then_some(Step::Stop));
        if !is_old_running {
            steps.extend(self.preparations());
        }
        // With the restart policy `always`, even a stopped container would start at boot, without its databases.
        steps.extend((is_container && services.has_own_container).then_some(Step::RemoveContainer));
        steps.extend(copies.iter().map(|it| Step::Copy(it.path.clone())));
        let patterns = TRACES.iter().chain(DATABASES.iter().filter(|_| !is_shared));
        steps.extend(patterns.map(|it| Step::Move(self.files.directory.join(it))));
        if is_container {
            steps.extend((must_disable || !is_enabled).then_some(Step::EnableService));
            steps.extend((!is_old_running).then_some(Step::StartService));
            steps.push(Step::Wait);
        } else {
            steps.extend(self.remaining_commands());
        }
        Ok(steps)
    }

    /// Returns the file that a copy of one of our databases replaces, or `None` if there is none.
    fn replaced_by(&self, own: &HostFile) -> Option<&HostFile> {
        self.files.get(&distribution_path(own.database()?))
    }

    fn check_for_service(&self, copies: &[&HostFile], is_old_running: bool) -> Result<()> {
        for (database, named) in IcDatabase::BOTH.into_iter().zip(&self.old_files) {
            if let Some(path) = named
                .as_ref()
                .filter(|it| **it != distribution_path(database))
            {
                bail!(
                    "the old server would not use the file in {DISTRIBUTION_DIRECTORY}, but {}: remove --db-ic-{}-file \
                     from the options of ovn-ctl",
                    shell_word(path),
                    database.short()
                );
            }
        }
        if copies.is_empty() {
            return Ok(());
        }
        let newest = self.files.own_databases().map(|it| it.modified).max();
        ensure!(
            !is_old_running,
            "a server is using the databases in {DISTRIBUTION_DIRECTORY}, so they cannot be replaced. Stop it with \
             `systemctl stop ovn-ic-db` or with ovn-ctl, and repeat this command"
        );
        let replaced: Vec<&HostFile> = copies
            .iter()
            .filter_map(|it| self.replaced_by(it))
            .collect();
        ensure!(
            replaced.iter().all(|it| Some(it.modified) <= newest),
            "the rollback would replace a database that is newer than both of this server: {}, against {}. A later \
             date does not prove later data. To go back with this server's data, run `{}`. To go back with the other \
             files, run `ovn-ic-db-node set-aside`. Then repeat this command",
            describe(replaced.iter().copied()),
            describe(self.files.own_databases()),
            move_command(replaced.iter().copied())
        );
        Ok(())
    }

    /// Returns the warnings for both targets, or fails if a file is damaged.
    fn warnings(&self) -> Result<Vec<Step>> {
        if let Some((path, damage)) = &self.databases.damage {
            let path = shell_word(path);
            bail!(
                "{path}: {damage}. The old server could replace this file by an empty database; see \
                 `ovn-ic-db check {path}`"
            );
        }
        let mut steps = Vec::from_iter(self.services.is_running.then_some(Step::CheckQuorum));
        let has_databases = self.files.own_databases().next().is_some();
        if !has_databases && self.files.traces().next().is_some() {
            steps.push(Step::Warn(format!(
                "{} has no databases to go back with, so the old server may lack transit switches",
                shell_word(&self.files.directory)
            )));
        }
        if self.databases.is_guard_enforcing {
            let text = "the guard is enforcing, but ovsdb-server has none: all routes and ports that it withholds \
                        become visible";
            steps.push(Step::Warn(text.to_owned()));
        }
        Ok(steps)
    }

    /// Returns the steps that remove what a crash of our server may have left.
    fn preparations(&self) -> impl Iterator<Item = Step> {
        let files = self.files.own_databases();
        let repairs = files.map(|it| Step::Repair(it.path.clone()));
        repairs.chain([Step::RemovePidFiles])
    }

    /// Returns what the operator must type, as our unit has the name of the old one.
    fn remaining_commands(&self) -> Vec<Step> {
        let is_archive = self.services.installation == Installation::Archive;
        let start = if is_archive && self.services.old_service.is_some() {
            "systemctl enable --now ovn-ic-db"
        } else {
            "apt-get install --yes ovn-ic-db"
        };
        let uninstall = is_archive.then_some("/usr/share/ovn-ic-db/uninstall");
        let commands = uninstall.into_iter().chain([start]);
        let heading = "No server runs on this host now. To start the old one, run:".to_owned();
        let lines = [heading]
            .into_iter()
            .chain(commands.map(|it| format!("  {it}")));
        lines.map(Step::Say).collect()
    }
}
