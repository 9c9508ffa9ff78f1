//! Decides whether a start has the databases of the containers that serve them now. It performs no I/O.

use std::path::Path;

use anyhow::{Result, bail, ensure};
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::directories::host_data::{Contents, DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY};
use ovsdb_util::text::shell_word;

use super::server::{NAME, OLD_NAME, Server};
use super::{Node, lines, names};
use crate::commands::node_helper::migration::settings::LISTEN;
use crate::commands::node_helper::old_units::survey::Record;

const CLIENT_MEMORY: &str = "OVN_IC_DB_CLIENT_MEMORY";
/// The least memory limit, as a multiple of the size of the rows, with which a client can still read them all.
const MEMORY_FACTOR: u64 = 8;

impl Node<'_> {
    /// Fails with the way out unless the start can go on. Returns `in-place` if the present container has the
    /// distribution's directory, and otherwise an empty text. `size` returns the bytes that the rows take in memory.
    pub(super) fn check_files(
        &self,
        records: &[Record<'_>],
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

    /// Returns the refusal for servers whose databases are not in our directory.
    fn elsewhere(&self, servers: &[&Server<'_>]) -> String {
        let directory = shell_word(&self.directory);
        let is_empty = self.contents == Contents::OnlyAuxiliary
            || servers.iter().any(|it| self.lacks_data_of(it));
        let copies = |is_temporary| {
            let all = servers
                .iter()
                .filter(|it| it.is_temporary() == is_temporary);
            Vec::from_iter(all.map(|it| it.copy_command(&directory)))
        };
        let mut commands = Vec::new();
        // A container with `--rm` takes its files with it.
        commands.extend(copies(true).into_iter().filter(|_| is_empty));
        commands.extend(servers.iter().filter_map(|it| it.policy_command()));
        commands.extend(servers.iter().map(|it| it.command("stop")));
        commands.extend(copies(false).into_iter().filter(|_| is_empty));
        let named = servers.iter().filter(|it| it.name() == NAME);
        let named = named.filter(|it| !it.is_temporary());
        commands.extend(named.map(|it| it.command("rename") + " ovn-ic-db-unused"));
        commands.dedup();
        let other_way = if is_empty {
            "If its databases are not this node's, remove the container instead".to_owned()
        } else {
            format!(
                "The server then has the databases that are in {directory} now; to replace them, also run `{}`",
                [copies(true), copies(false)].concat().join(" && ")
            )
        };
        format!(
            "the container {} does not use the host's {directory}, so the new server would lack its transit switches. \
             {}, and run:{}{other_way}. Then repeat this command. Nothing was stopped",
            names(servers),
            set_first(),
            lines(commands)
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

    /// Returns the command that copies its databases to a quoted directory.
    fn copy_command(&self, target: &str) -> String {
        let inside = self.container.variables().remove("OVN_DBDIR");
        let inside = inside.unwrap_or(DEFAULT_DIRECTORY.to_owned());
        let is_served = |it: &IcDatabase| self.databases.is_empty() || self.databases.contains(it);
        let copies = IcDatabase::BOTH.into_iter().filter(is_served).map(|it| {
            let name = Directories::database_name(it);
            match self.directory.filter(|_| self.has_files()) {
                Some(source) => {
                    let file = shell_word(format!("{}/{name}", source.text));
                    format!("cp --backup=numbered -p {file} {target}/")
                }
                None => {
                    let file = shell_word(format!("{}:{inside}/{name}", self.name()));
                    format!("{} cp {file} {target}/", self.engine)
                }
            }
        });
        format!(
            "mkdir -p {target} && {}",
            Vec::from_iter(copies).join(" && ")
        )
    }
}
