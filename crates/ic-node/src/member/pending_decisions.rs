//! Decisions that only an administrator can make: which of two clusters keeps its data.
//!
//! While a member waits for such a decision, its control socket offers the commands below. `ovn-ic-db cluster
//! join-other` and `keep-this` use them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ic_protocol::control::{JOIN_OTHER, OTHER_SERVERS, UNDO_RECOVERY};
use ic_schemas::IcDatabase;
use ic_settings::key_list;
use ovsdb_daemon::control::Commands;
use ovsdb_net::address::Address;
use ovsdb_net::client::keys;
use ovsdb_net::tls::{Files, Tls};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

/// The reply to a repeated [`UNDO_RECOVERY`].
pub const ALREADY_UNDONE: &str = "the recovery is undone already";

/// A decision that a member waits for.
#[derive(Debug, Clone)]
pub struct PendingDecision {
    /// The database file of this node.
    pub file: PathBuf,
    /// The client addresses of the servers of the other cluster. Empty if none is known.
    pub servers: Vec<Address>,
    /// The channel that takes the administrator's choice to the member.
    pub choices: mpsc::Sender<(Choice, CommandReply)>,
}

/// What an administrator tells a waiting member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Choice {
    /// See [`JOIN_OTHER`].
    JoinOther,
    /// See [`UNDO_RECOVERY`].
    UndoRecovery,
}

/// The channel for the output or the error of a control command.
pub type CommandReply = oneshot::Sender<Result<String, String>>;

/// The decisions, by database name.
#[derive(Debug, Default)]
pub struct Decisions {
    pending: Mutex<BTreeMap<&'static str, PendingDecision>>,
    /// The databases whose last decision has undone a recovery. All members ask for that decision and one command
    /// settles it, so the same command on the next node must not fail.
    undone: Mutex<BTreeSet<&'static str>>,
}

impl Decisions {
    /// Adds a decision that a member waits for.
    pub fn offer(&self, database: IcDatabase, decision: PendingDecision) {
        self.pending.lock().insert(database.database(), decision);
    }

    /// Removes the decision of a member that no longer waits for it.
    pub fn withdraw(&self, database: IcDatabase) {
        self.pending.lock().remove(database.database());
    }

    /// Sets whether a recovery was undone, and no conflict has followed.
    pub fn set_undone(&self, database: IcDatabase, is_undone: bool) {
        if is_undone {
            self.undone.lock().insert(database.database());
        } else {
            self.undone.lock().remove(database.database());
        }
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
        let pending = self.pending.lock().get(database).cloned();
        pending.ok_or_else(|| format!("{database}: this server does not wait for a decision"))
    }

    /// Passes a choice to the member of a database, and returns its reply.
    async fn choose(&self, database: &str, choice: Choice) -> Result<String, String> {
        if choice == Choice::UndoRecovery && self.undone.lock().contains(database) {
            return Ok(ALREADY_UNDONE.to_owned());
        }
        let (reply, replied) = oneshot::channel();
        // If the request cannot be sent, its reply channel is dropped, which causes the error below.
        let _ = self.get(database)?.choices.try_send((choice, reply));
        let failure = "the decision was not carried out; see the server's log";
        replied.await.map_err(|_| failure)?
    }
}

/// Registers the control commands. They are only listed while they can succeed.
pub fn register(commands: &mut Commands, decisions: &Arc<Decisions>, tls: Option<&Files>) {
    let configured = tls.cloned();
    for (name, choice) in [
        (JOIN_OTHER, Choice::JoinOther),
        (UNDO_RECOVERY, Choice::UndoRecovery),
    ] {
        let all = Arc::clone(decisions);
        commands.register(name, Some("DB"), 1, 1, move |names| {
            let (all, database) = (Arc::clone(&all), names.join(" "));
            tracing::warn!("{name} {database}: requested");
            async move { all.choose(&database, choice).await }
        });
    }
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
    for name in [JOIN_OTHER, OTHER_SERVERS, UNDO_RECOVERY] {
        let all = Arc::clone(decisions);
        let is_offered = move || {
            !all.pending.lock().is_empty() || name == UNDO_RECOVERY && !all.undone.lock().is_empty()
        };
        commands.offer_while(name, Arc::new(is_offered));
    }
}
