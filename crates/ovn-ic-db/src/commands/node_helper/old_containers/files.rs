//! Decides whether a start has the databases of the containers that serve them now. It performs no I/O.

use std::path::Path;

use anyhow::{Result, bail, ensure};
use ic_settings::directories::host_data::{Contents, DISTRIBUTION_DIRECTORY};
use ovsdb_util::text::shell_word;

use super::server::{NAME, OLD_NAME, Server};
use super::{Node, lines, names};
use crate::commands::node_helper::migration::settings::LISTEN;
use crate::commands::node_helper::old_units::survey::SurveyItem;

const CLIENT_MEMORY: &str = "OVN_IC_DB_CLIENT_MEMORY";
/// The least memory limit, as a multiple of the size of the rows, with which a client can still read them all.
const MEMORY_FACTOR: u64 = 8;

impl Node<'_> {
    /// Fails with the way out unless the start can go on. Returns `in-place` if the present container has the
    /// distribution's directory, and otherwise an empty text. `size` returns the bytes that the rows take in memory.
    pub(super) fn check_files(
        &self,
        records: &[SurveyItem<'_>],
        size: impl Fn() -> usize,
    ) -> Result<String> {
        let present = self.present();
        if let Some(present) = present.filter(|it| !it.container.is_managed()) {
            ensure!(self.has_databases(present), self.elsewhere(&[present]));
            // The refusal of `--rm` would advise a stop, after which the unit creates the container again.
            if present.is_temporary() {
                self.check_units(records)?;
            }
            if !present.is_own() {
                self.check_memory(present, size)?;
            }
            let is_in_place = self.directory == Path::new(DISTRIBUTION_DIRECTORY);
            return Ok(if is_in_place { "in-place" } else { "" }.to_owned());
        }
        let (holders, mut others): (Vec<_>, Vec<_>) =
            self.rivals().partition(|it| self.has_databases(it));
        // Once our server has used the directory, the files of other containers are the outdated ones.
        let is_first = matches!(self.contents, Contents::Nothing | Contents::NewDatabases);
        others.retain(|it| is_first && it.is_running() || it.has_files() && self.lacks_data_of(it));
        ensure!(others.is_empty(), self.elsewhere(&others));
        if present.is_none() && !self.is_service {
            self.check_names(holders)?;
        }
        Ok(String::new())
    }

    /// Returns whether our directory is unused, or has only what a distribution's service has left there earlier.
    fn lacks_data_of(&self, server: &Server<'_>) -> bool {
        self.contents == Contents::Nothing
            || self.contents == Contents::NewDatabases
                && self.directory == Path::new(DISTRIBUTION_DIRECTORY)
                && server.directory.is_some_and(|it| it.has("is-newer"))
    }

    /// Fails if the servers to replace have other names, as only the container `ovn-ic-db` passes its settings on.
    fn check_names(&self, mut holders: Vec<&Server<'_>>) -> Result<()> {
        let is_undecided =
            self.contents == Contents::NewDatabases && !self.settings.contains_key(LISTEN);
        let has_running = holders.iter().any(|it| it.is_running());
        holders
            .retain(|it| it.is_running() || !has_running && is_undecided && it.name() != OLD_NAME);
        match holders[..] {
            [only] if only.databases.len() != 1 => {
                let labels = only.container.get("/Config/Labels");
                let compose = match labels["com.docker.compose.project"] {
                    serde_json::Value::Null => "",
                    _ => "Remove it from its Compose file, which would start it again. ",
                };
                bail!(
                    "the container {} has the databases in {}. So that the new one gets its settings and addresses, \
                     run:{}{compose}Then repeat this command. Nothing was stopped",
                    only.name(),
                    shell_word(&self.directory),
                    lines([format!("{} rename {} {NAME}", only.engine, only.name())])
                )
            }
            _ if has_running => bail!(
                "the databases in {} are served by the containers {}, whose settings cannot be taken over. {}, and \
                 run:{}Then repeat this command. Nothing was stopped",
                shell_word(&self.directory),
                names(&holders),
                set_first(),
                lines(holders.iter().map(|it| it.command("stop")))
            ),
            _ => Ok(()),
        }
    }

    /// Returns the refusal for servers whose databases are not in our directory. Commands that copied only those would
    /// drop the settings that restrict clients.
    fn elsewhere(&self, servers: &[&Server<'_>]) -> String {
        format!(
            "the container {} does not use the host's {directory}, so the new server would lack its transit switches \
             and its settings. Nothing was stopped. Move them by hand:\n\
             1. Copy any TLS keys to the host, usually to /etc/ovn/tls.\n\
             2. Give \"ovn-ic-db-node set\" the lines of any settings file ovn-ic-db.env, and the container's variables \
             and flags, except for its directories. Without them, the new server may admit any client. {}.\n\
             3. Remove the container's restart policy, with \"update --restart=no\", and stop it. If it was started with \
             --rm, take step 4 first, as stopping it deletes its files.\n\
             4. Copy the databases ovn_ic_nb_db.db and ovn_ic_sb_db.db to {directory}, with \"cp --backup=numbered -p\". \
             Skip this if that directory has the current ones.\n\
             5. If the container's name is {NAME}, rename it. Then repeat this command.\n\
             If its databases are not this node's, remove the container instead",
            names(servers),
            set_first(),
            directory = shell_word(&self.directory),
        )
    }

    /// Fails if the memory limit that the new container inherits leaves its clients too little.
    fn check_memory(&self, old: &Server<'_>, size: impl Fn() -> usize) -> Result<()> {
        let limit = old.container.get("/HostConfig/Memory").as_u64();
        let Some(limit @ 1..) = limit.filter(|_| !self.settings.contains_key(CLIENT_MEMORY)) else {
            return Ok(());
        };
        let size = size() as u64;
        // The advice leaves room for growth.
        let advised = (2 * MEMORY_FACTOR * size).div_ceil(1 << 20);
        ensure!(
            size * MEMORY_FACTOR <= limit,
            "the databases take {} MiB, so with the container's memory limit of {} MiB, the new server could refuse \
             to send them to a zone. Raise the limit:{}Or set {CLIENT_MEMORY}. Then repeat this command. Nothing was \
             stopped",
            size.div_ceil(1 << 20),
            limit >> 20,
            lines([old.command(&format!(
                "update --memory={advised}m --memory-swap={}m",
                2 * advised
            ))])
        );
        Ok(())
    }
}

/// Returns the advice for servers that stop before the take-over can look at them.
pub(super) fn set_first() -> String {
    format!("Set {LISTEN} to the addresses for clients with \"ovn-ic-db-node set\"")
}

impl Server<'_> {
    /// Returns the engine's command that does something to this container.
    pub(super) fn command(&self, action: &str) -> String {
        format!("{} {action} {}", self.engine, self.name())
    }

    /// Returns the command that removes its restart policy, or `None` if it has none, or that is impossible.
    pub(super) fn policy_command(&self) -> Option<String> {
        (self.container.restart_policy() != "no" && !self.has_fixed_policy)
            .then(|| self.command("update --restart=no"))
    }
}
