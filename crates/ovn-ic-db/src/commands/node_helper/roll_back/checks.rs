//! The reasons to refuse a rollback, or to ask first. It performs no I/O.

use std::path::Path;

use anyhow::{Result, bail, ensure};
use ic_schemas::IcDatabase;
use ic_settings::directories::host_data::{
    DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY, HostFile, comparison_advice, describe, move_command,
};
use ovsdb_util::text::{self, shell_word};

use super::node::{Installation, Node, OldContainer, distribution_path};
use super::ports::Lack;
use crate::commands::node_helper::migration::options::{ADDRESS, INSECURE_REMOTE, name_for};

const BY_HAND: &str = "follow docs/user/upgrade.md#without-a-service";
/// The file from which Debian's service takes the options of `ovn-ctl`.
const DEBIAN_OPTIONS: &str = "/etc/default/ovn-ic";
/// The lock file that `ovsdb-server` leaves beside its northbound database.
const LOCK_NAME: &str = ".ovn_ic_nb_db.db.~lock~";

impl Node {
    pub fn check_for_container(&self, old: OldContainer) -> Result<()> {
        ensure!(
            old.is_running || !self.services.has_two_old_containers,
            "this host has two old containers, ovn-ic-db and ovn-ic-db-old: remove or rename the one that is not to be \
             used, and repeat this command"
        );
        let is_shared =
            old.is_in_place && self.files.directory == Path::new(DISTRIBUTION_DIRECTORY);
        ensure!(
            is_shared || !old.is_unmounted,
            "the old container does not use the host's {DEFAULT_DIRECTORY}, so it would serve outdated databases: \
             create it again with -v {DEFAULT_DIRECTORY}:{DEFAULT_DIRECTORY}, or remove it"
        );
        ensure!(
            is_shared || self.files.directory == Path::new(DEFAULT_DIRECTORY),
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

    /// Fails unless there is evidence that a service will serve the files in the distribution's directory.
    pub fn check_for_service(&self) -> Result<()> {
        let (services, recreate) = (&self.services, self.recreation_advice());
        ensure!(
            services.instances.is_empty(),
            "this command does not know the directory and options of these enabled units: {}. To go back to them, \
             {BY_HAND}. Otherwise disable them",
            services.instances.join(", ")
        );
        ensure!(
            services.installation != Installation::Container || services.old_service.is_some(),
            "this host has neither a container ovn-ic-db-old nor a distribution's service ovn-ic-db to go back to.\n\
             {recreate}.\nOtherwise {BY_HAND}"
        );
        let usual = Path::new(DISTRIBUTION_DIRECTORY);
        if let Some(directory) = self.old_directory.as_ref().filter(|it| *it != usual)
            && (services.installation == Installation::Container || !self.is_in_place())
        {
            bail!(
                "the old service sets OVN_DBDIR to {}, but this command copies only to {DISTRIBUTION_DIRECTORY}: {BY_HAND}",
                shell_word(directory)
            );
        }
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
        ensure!(
            services.is_debian
                || services.installation == Installation::Package
                || self.old_directory.is_some() && self.is_in_place()
                || self.has_had_service(),
            "{DISTRIBUTION_DIRECTORY} has neither a northbound database nor its lock file, so the old service may use \
             another directory.\n{recreate}.\nOtherwise {BY_HAND}"
        );
        Ok(())
    }

    /// Returns a warning if Debian's service would be healthy, but only on its Unix sockets.
    pub fn port_warning(&self) -> Option<String> {
        let is_debian =
            self.services.is_debian || self.services.installation == Installation::Package;
        let closed = self.lacks.iter().filter(|(_, lack)| *lack == Lack::Port);
        let closed = Vec::from_iter(closed.map(|(database, _)| *database));
        if !is_debian || closed.is_empty() || self.has_run_with_unread_options() {
            return None;
        }
        let for_each = |text: fn(IcDatabase) -> String, separator| {
            Vec::from_iter(closed.iter().copied().map(text)).join(separator)
        };
        let advice = if self.databases.refuses_plaintext {
            format!(
                "The options in {DEBIAN_OPTIONS} can only open ports for plaintext, which this server refuses. For \
                 TLS, name the keys with `set-ssl`, and run {}",
                for_each(
                    |it| format!(
                        "`ovn-ic-{}ctl set-connection pssl:{}`",
                        it.short(),
                        it.default_port()
                    ),
                    " and "
                )
            )
        } else {
            format!(
                "To accept plaintext, add `{}` to OVN_CTL_OPTS in {DEBIAN_OPTIONS}, and restart the service if it \
                 runs. It then listens at all IPv4 addresses, unless you also add `{}`",
                for_each(|it| format!("--{}=yes", name_for(it, INSECURE_REMOTE)), " "),
                for_each(|it| format!("--{}=ADDRESS", name_for(it, ADDRESS)), " ")
            )
        };
        Some(format!(
            "Debian's service opens no TCP port by default, and no option or Connection row was found that opens one \
             for {}, so the zones of other hosts could not connect. {advice}",
            for_each(|it| it.database().to_owned(), " or ")
        ))
    }

    /// Returns a warning if the old servers would open the ports of `pssl:` rows, but fail each handshake.
    pub fn keys_warning(&self) -> Option<String> {
        let (mut names, mut commands) = (Vec::new(), Vec::new());
        for (database, lack) in &self.lacks {
            if let Lack::Keys(command) = lack {
                names.push(database.database());
                commands.push(format!("`{}`", text::line(command)));
            }
        }
        (!names.is_empty() && !self.has_run_with_unread_options()).then(|| {
            format!(
                "no SSL row or option was found that gives the old server keys for the pssl: rows of {}, so the zones \
                 of other hosts may be unable to connect. For TLS, name the keys with `set-ssl`. To accept plaintext \
                 instead, run {}",
                names.join(" and "),
                commands.join(" and ")
            )
        })
    }

    /// Returns whether the old service probably has its ports and keys from options that cannot be read.
    fn has_run_with_unread_options(&self) -> bool {
        self.has_unread_options && self.has_had_service()
    }

    fn has_had_service(&self) -> bool {
        let database = distribution_path(IcDatabase::Northbound);
        [database.with_file_name(LOCK_NAME), database]
            .iter()
            .any(|it| self.files.get(it).is_some())
    }

    fn recreation_advice(&self) -> String {
        let engine = self.services.engine();
        format!(
            "If the old servers ran in a container, create it again with its original image and options, as in \
             `{engine} create --name=ovn-ic-db-old --network=host -v /etc/ovn:/etc/ovn OPTIONS IMAGE COMMAND`, and \
             repeat this command"
        )
    }

    /// Fails if the copies of these databases would replace files that may be better.
    pub fn check_copies(&self, copies: &[&HostFile], is_old_running: bool) -> Result<()> {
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
        // A file with the date of ours is the copy that an interrupted rollback has made.
        let replaces_other_data = |own: &&HostFile| {
            self.replaced_by(own)
                .is_some_and(|it| it.modified != own.modified)
        };
        // A known loss has its own refusal, whose ways out are safer.
        let has_started_empty = self.databases.has_started_empty && self.databases.loss.is_none();
        ensure!(
            !has_started_empty || !copies.iter().any(replaces_other_data),
            "this server has started empty, so it may lack transit switches of the files that it would replace:\n{}\n\
             To go back with those files, run:\n  `ovn-ic-db-node set-aside`\n\
             To go back with this server's data, run this while it serves:\n  `ovn-ic-db zone release`\n\
             Then repeat this command",
            describe(replaced.iter().copied())
        );
        ensure!(
            replaced.iter().all(|it| Some(it.modified) <= newest),
            "the rollback would replace a database that is newer than both of this server's databases:\n{}\n\
             This server has:\n{}\n\
             {}\nTo go back with this server's data, run:\n  `{}`\n\
             To go back with the other files, run:\n  `ovn-ic-db-node set-aside`\nThen repeat this command",
            describe(replaced.iter().copied()),
            describe(self.files.own_databases()),
            comparison_advice(replaced.iter().copied().chain(self.files.own_databases())),
            move_command(replaced.iter().copied())
        );
        Ok(())
    }

    /// Returns the warnings for both targets, or fails if a file is damaged.
    pub fn warnings(&self) -> Result<Vec<String>> {
        if let Some((path, damage)) = &self.databases.damage {
            let path = shell_word(path);
            bail!(
                "{path}: {damage}. The old server could replace this file by an empty database; see \
                 `ovn-ic-db check {path}`"
            );
        }
        let mut warnings = Vec::new();
        let has_databases = self.files.own_databases().next().is_some();
        if !has_databases && self.files.auxiliary_files().next().is_some() {
            warnings.push(format!(
                "{} has no databases to go back with, so the old server may lack transit switches",
                shell_word(&self.files.directory)
            ));
        }
        let has_lost_container =
            self.services.recorded_policy.is_some() && self.services.old_container.is_none();
        if has_lost_container && !self.has_had_service() {
            warnings.push(format!(
                "the old container is gone, so the databases move to {DISTRIBUTION_DIRECTORY} for Debian's service. A \
                 container that uses {DEFAULT_DIRECTORY} would then start empty"
            ));
        }
        if self.databases.is_guard_enforcing {
            let text = "the guard is enforcing, but ovsdb-server has none: all routes and ports that it withholds \
                        become visible";
            warnings.push(text.to_owned());
        }
        Ok(warnings)
    }
}
