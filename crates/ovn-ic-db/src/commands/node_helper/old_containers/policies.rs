//! Removes the restart policies of the old containers, and selects those that a rollback starts again.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use anyhow::Result;
use ic_settings::file::store;
use ovsdb_util::text::shell_word;

use super::Node;
use super::server::{NAME, OLD_NAME, Server};

/// The directory of the recorded policies. `old_policy` in `packaging/ovn-ic-db-node` is that of `ovn-ic-db-old`.
const DIRECTORY: &str = "/etc/ovn/ovn-ic-db.env.start";

fn record_path(server: &Server<'_>) -> PathBuf {
    Path::new(DIRECTORY).join(match server.name() {
        OLD_NAME => "restart-policy".to_owned(),
        _ => format!("restart-policy-{}", server.id()),
    })
}

/// Returns the policy that a container had before a start, or `None` if no start has met it.
pub(super) fn recorded(server: &Server<'_>) -> Option<String> {
    let text = std::fs::read_to_string(record_path(server)).ok()?;
    text.split_whitespace().next().map(str::to_owned)
}

impl Node<'_> {
    /// Records the policies, and returns the script that removes them. Blocks.
    pub(super) fn remove_policies(&self) -> Result<String> {
        for server in self.rivals().filter(|it| !it.is_own()) {
            let policy = server.container.restart_policy();
            // An earlier start may have set `no`.
            if policy != "no" || server.name() != OLD_NAME && recorded(server).is_none() {
                std::fs::create_dir_all(ovsdb_file::parent_dir(Path::new(DIRECTORY)))?;
                let mut builder = DirBuilder::new();
                builder.recursive(true).mode(0o700).create(DIRECTORY)?;
                store::write(&record_path(server), policy.as_bytes(), None)?;
            }
        }
        Ok(self.policy_script())
    }

    pub(super) fn policy_script(&self) -> String {
        let commands = self.rivals().filter_map(|it| {
            let notice = shell_word(format!(
                "The container {} had the restart policy {}, and now has none, so that it does not return at boot.",
                it.name(),
                it.container.restart_policy()
            ));
            let command = it.policy_command()?;
            Some(format!("{command} >/dev/null && echo {notice} || exit\n"))
        });
        commands.collect()
    }

    /// Returns a fact for `roll_back` about each container that it starts under its own name. Any other container would
    /// serve outdated files, or the same ones a second time.
    pub(super) fn rollback_facts(
        &self,
        recorded: impl Fn(&Server<'_>) -> Option<String>,
    ) -> String {
        let is_named = |it: &Server<'_>| !it.is_own() && [NAME, OLD_NAME].contains(&it.name());
        let has_named = self.containers.iter().any(is_named);
        let mut candidates = Vec::from_iter(self.rivals());
        candidates.retain(|it| {
            self.has_databases(it) && !it.is_own() && (!has_named || it.name() == NAME)
        });
        // The last ones that ran come first.
        let end = |it: &Server<'_>| it.container.text("/State/FinishedAt").to_owned();
        candidates.sort_by_key(|it| std::cmp::Reverse((it.is_running(), end(it))));
        let (mut served, mut facts) = (Vec::new(), Vec::new());
        for server in candidates {
            let Some(mut policy) = recorded(server) else {
                continue;
            };
            if server.databases.iter().any(|it| served.contains(it)) {
                continue;
            }
            served.extend(&server.databases);
            // The start has set `no`, so any other policy is the operator's later choice.
            if server.is_running() || server.container.restart_policy() != "no" {
                policy = server.container.restart_policy();
            }
            let status = server.container.text("/State/Status");
            let (engine, id) = (server.engine, server.id());
            facts.push(format!("resume={status},{engine},{id},{policy}"));
        }
        facts.join(" ")
    }
}
