//! Decides how a node returns to `ovsdb-server`. It performs no I/O.
//!
//! The plan follows from the node's present state alone, so an interrupted rollback continues wherever it is repeated.
//! The order of the steps makes sure that a reboot between any two of them starts no server with outdated or missing
//! databases.

use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail, ensure};
use ic_settings::directories::host_data::{DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY, HostFile};
use ic_settings::record::RECORD_FILE;

use super::node::{Installation, KeptContainer, Node, OldContainer};

/// The restart policy of an old container whose own was not recorded.
const DEFAULT_POLICY: &str = "unless-stopped";
/// Patterns for the server's files other than the databases, with their temporary copies.
const AUXILIARY_AND_TEMPORARY: [&str; 3] = ["aside-*", "ovn_ic_zones.*", "ovn_ic_events.*"];
/// Patterns for the remaining files. The northbound database goes last, so that it is never the only one missing.
const DATABASES: [&str; 2] = ["ovn_ic_sb_*", "ovn_ic_*"];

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
    /// Enables the unit that starts a container of Podman at boot.
    StartAtBoot,
    StartContainer,
    /// Gives an old container with another name its restart policy, and starts it.
    Resume(KeptContainer),
    DisableService,
    /// Copies a file to the distribution's directory, with its date and durably.
    Copy(PathBuf),
    /// Removes the derived `OVN_DBDIR`, with which the emptied directory would look like a missing mount.
    UnsetDirectory,
    /// Moves the files that match a pattern to `/var/backups`.
    Move(PathBuf),
    /// Removes the drop-ins of the old units.
    UnblockUnits,
    /// Removes those of the units that are not the distribution's.
    UnblockOperatorsUnits,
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
            Step::StartAtBoot => out.write_str("start-at-boot"),
            Step::StartContainer => out.write_str("start-container"),
            Step::Resume(it) => write!(out, "resume {} {} {}", it.engine, it.id, it.policy),
            Step::DisableService => out.write_str("disable-service"),
            Step::Copy(path) => write!(out, "copy {}", path.display()),
            Step::UnsetDirectory => out.write_str("unset-directory"),
            Step::Move(pattern) => write!(out, "move {}", pattern.display()),
            Step::UnblockUnits => out.write_str("unblock-units"),
            Step::UnblockOperatorsUnits => out.write_str("unblock-operators-units"),
            Step::EnableService => out.write_str("enable-service"),
            Step::StartService => out.write_str("start-service"),
            Step::Wait => out.write_str("wait"),
        }
    }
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
        let steps = match services.old_container.or_else(|| self.kept_target()) {
            Some(old) => self.steps_to_container(old),
            None => self.steps_to_service(),
        }?;
        // Without that step, the old server already runs in place of ours.
        if steps.contains(&Step::Confirm) {
            if let Some(loss) = &self.databases.loss {
                bail!(loss.refusal(&steps, services.engine()));
            }
            if let Some(misfits) = &self.databases.misfits {
                bail!(misfits.refusal(&steps, services.engine()));
            }
        }
        Ok(steps)
    }

    /// Returns the kept containers as one, or `None` if there are none. Without a restart policy, they may be mere
    /// leftovers beside the distribution's service.
    fn kept_target(&self) -> Option<OldContainer> {
        let (services, kept) = (&self.services, &self.services.kept_containers);
        let is_in_place = self.files.directory == Path::new(DISTRIBUTION_DIRECTORY);
        let has_service =
            services.old_service.is_some() || services.installation != Installation::Container;
        let is_used = |it: &KeptContainer| {
            it.policy != "no" || it.is_running || !(is_in_place && has_service)
        };
        kept.iter().any(is_used).then(|| OldContainer {
            is_renamed: false,
            is_running: kept.iter().any(|it| it.is_running),
            is_unmounted: false,
            is_in_place,
        })
    }

    fn steps_to_container(&self, old: OldContainer) -> Result<Vec<Step>> {
        let services = &self.services;
        let mut steps: Vec<Step> = Vec::new();
        if !old.is_running || services.is_running {
            self.check_for_container(old)?;
            steps.extend(self.objections()?);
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
        let (kept, is_named) = (&services.kept_containers, services.old_container.is_some());
        steps.extend(kept.iter().cloned().map(Step::Resume));
        let mut has_policy = services.has_policy || kept.iter().any(|it| it.policy != "no");
        // The migration has set `no`, so any other policy is the operator's later choice.
        if old.is_renamed && !has_policy {
            let policy = services
                .recorded_policy
                .as_deref()
                .unwrap_or(DEFAULT_POLICY);
            if services.recorded_policy.is_none() {
                steps.push(Step::Say(format!(
                    "The old container's restart policy was not recorded, so it gets {DEFAULT_POLICY}."
                )));
            }
            steps.push(Step::SetPolicy(policy.to_owned()));
            has_policy = policy != "no";
        }
        steps.extend(old.is_renamed.then_some(Step::RenameContainer));
        steps.extend((is_named && services.is_podman && has_policy).then_some(Step::StartAtBoot));
        steps.extend((is_named && !old.is_running).then_some(Step::StartContainer));
        steps.push(Step::UnblockOperatorsUnits);
        if !has_policy {
            let text = "The container's restart policy is \"no\", so nothing starts it at boot. If a unit did \
                        that before the migration, enable that unit again.";
            steps.push(Step::Say(text.to_owned()));
        }
        steps.push(Step::Wait);
        Ok(steps)
    }

    fn steps_to_service(&self) -> Result<Vec<Step>> {
        let services = &self.services;
        let is_container = services.installation == Installation::Container;
        self.check_for_service()?;
        // Links may make a file the same for both servers. It then needs no copy, and must stay where it is.
        let is_same = |own: &&HostFile| self.replaced_by(own).is_some_and(|it| it.id == own.id);
        let is_in_place = self.is_in_place();
        let (shared, copies): (Vec<&HostFile>, Vec<&HostFile>) = self
            .files
            .own_databases()
            .partition(|it| is_in_place || is_same(it));
        let is_shared = is_in_place || !shared.is_empty();
        let is_old_running = services.is_locked && !(is_shared && services.is_running);
        self.check_copies(&copies, is_old_running)?;

        let mut steps: Vec<Step> = Vec::new();
        if !is_old_running || services.is_running {
            steps.extend(self.objections()?);
            steps.extend(self.port_warning().map(Step::Warn));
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
        steps.extend((self.names_default && !is_container).then_some(Step::UnsetDirectory));
        let patterns = AUXILIARY_AND_TEMPORARY
            .iter()
            .chain(DATABASES.iter().filter(|_| !is_shared));
        steps.extend(patterns.map(|it| Step::Move(self.files.directory.join(it))));
        steps.push(Step::UnblockUnits);
        // The record may be all that names the directory, so a repeated rollback needs it until here.
        steps.extend(self.has_record.then(|| Step::Move(RECORD_FILE.into())));
        if is_container {
            steps.extend((must_disable || !is_enabled).then_some(Step::EnableService));
            steps.extend((!is_old_running).then_some(Step::StartService));
            steps.push(Step::Wait);
        } else {
            steps.extend(self.remaining_commands());
        }
        Ok(steps)
    }

    /// Returns the steps about which the operator is asked.
    fn objections(&self) -> Result<impl Iterator<Item = Step>> {
        let quorum = self.services.is_running.then_some(Step::CheckQuorum);
        let warnings = self.warnings()?.into_iter().chain(self.keys_warning());
        Ok(quorum.into_iter().chain(warnings.map(Step::Warn)))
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
        let is_installed = is_archive && self.services.old_service.is_some();
        let commands = [
            is_archive.then_some("/usr/share/ovn-ic-db/uninstall"),
            (!is_archive).then_some("rm -f /etc/apt/preferences.d/ovn-ic-db-server"),
            (!is_installed).then_some("apt-get install --yes ovn-ic-db"),
            // Debian's package does not enable a service that it remembers as disabled.
            Some("systemctl enable --now ovn-ic-db"),
        ];
        // After a failed command, the last one would start our server, whose databases are gone.
        let line = Vec::from_iter(commands.into_iter().flatten()).join(" && ");
        let heading = "No server runs on this host now. To start the old one, run:".to_owned();
        vec![Step::Say(heading), Step::Say(format!("  {line}"))]
    }
}
