//! Decisions that only an administrator can make: which of two clusters keeps its data.
//!
//! While a member waits for such a decision, its control socket offers the commands below. `ovn-ic-db cluster
//! join-other` and `keep-this` use them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ic_protocol::control::{JOIN_OTHER, OTHER_SERVERS};
use ic_schemas::IcDatabase;
use ic_settings::key_list;
use ovsdb_daemon::control::Commands;
use ovsdb_net::address::Address;
use ovsdb_net::client::keys;
use ovsdb_net::tls::{Files, Tls};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

/// A decision that a member waits for.
#[derive(Debug, Clone)]
pub struct PendingDecision {
    /// The database file of this node.
    pub file: PathBuf,
    /// The client addresses of the servers of the other cluster.
    pub servers: Vec<Address>,
    /// The channel that tells the member to join the other cluster.
    pub join: mpsc::Sender<RenamedFile>,
}

/// The channel for the backup's path, sent once the member's file has been renamed.
pub type RenamedFile = oneshot::Sender<PathBuf>;

/// The pending decisions, by database name.
#[derive(Debug, Default)]
pub struct Decisions(Mutex<BTreeMap<&'static str, PendingDecision>>);

impl Decisions {
    /// Adds a decision that a member waits for.
    pub fn offer(&self, database: IcDatabase, decision: PendingDecision) {
        self.0.lock().insert(database.database(), decision);
    }

    /// Removes the decision of a member that no longer waits for it.
    pub fn withdraw(&self, database: IcDatabase) {
        self.0.lock().remove(database.database());
    }

    /// Returns the two commands for the administrator: to keep the data of this node, and to discard it.
    pub fn commands(&self, database: IcDatabase, run_directory: &Path) -> [String; 2] {
        let option = if run_directory == Path::new("/var/run/ovn") {
            String::new()
        } else {
            format!(" --run-dir={}", run_directory.display())
        };
        let only = database.short();
        ["keep-this", "join-other"]
            .map(|command| format!("ovn-ic-db cluster {command} --only={only}{option}"))
    }

    fn get(&self, database: &str) -> Result<PendingDecision, String> {
        let pending = self.0.lock().get(database).cloned();
        pending.ok_or_else(|| format!("{database}: this server does not wait for a decision"))
    }
}

/// Registers the control commands. They are only listed while a decision is pending.
pub fn register(commands: &mut Commands, decisions: &Arc<Decisions>, tls: Option<&Files>) {
    let configured = tls.cloned();
    let all = Arc::clone(decisions);
    commands.register(JOIN_OTHER, Some("DB"), 1, 1, move |names| {
        let pending = all.get(names.first().map_or("", String::as_str));
        async move {
            let (reply, renamed) = oneshot::channel();
            tracing::warn!("{JOIN_OTHER} {}: requested", names.join(" "));
            // If the request cannot be sent, its reply channel is dropped, which causes the error below.
            let _ = pending?.join.try_send(reply);
            let path = renamed.await;
            let path = path.map_err(|_| "the file was not renamed; see the server's log")?;
            Ok(path.display().to_string())
        }
    });
    let all = Arc::clone(decisions);
    commands.register(OTHER_SERVERS, Some("DB"), 1, 1, move |names| {
        let pending = all.get(names.first().map_or("", String::as_str));
        std::future::ready(pending.map(|pending| {
            let servers: Vec<String> = pending.servers.iter().map(Address::to_string).collect();
            let keys = pending.servers.first().and_then(keys::of);
            let files = configured.as_ref().or(keys.as_deref().map(Tls::files));
            let key_lines = files.map(key_list::text).unwrap_or_default();
            format!(
                "{}\n{}\n{key_lines}",
                pending.file.display(),
                servers.join(",")
            )
        }))
    });
    for name in [JOIN_OTHER, OTHER_SERVERS] {
        let all = Arc::clone(decisions);
        commands.offer_while(name, Arc::new(move || !all.0.lock().is_empty()));
    }
}
