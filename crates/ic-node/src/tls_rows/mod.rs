//! Applies the TLS configuration in the `SSL` and `Connection` rows to a client port.
//!
//! `ovsdb-server` opens only the ports that it is told to, whereas this program always has a client port. If the rows
//! ask for TLS only, a port that accepted any client would open the databases to all hosts.
//!
//! The rows are read from the file before the first client is accepted, and again when a member has caught up with its
//! cluster. Once a port follows the rows, it does so until the program exits. Meanwhile, `check` reports any difference
//! between the rows and the port.

mod check;
mod leadership;
mod log;
mod mismatch;

use std::path::PathBuf;
use std::sync::{Arc, Once};
use std::time::Duration;

use anyhow::{Context, bail};
use ic_schemas::IcDatabase;
use ic_settings::key_list;
use ovsdb_daemon::control::server_commands::ServerContext;
use ovsdb_daemon::logging;
use ovsdb_engine::Version;
use ovsdb_net::address::Host;
use ovsdb_net::client::keys;
use ovsdb_raft::entry::Index;
use ovsdb_raft::file::{FileMembership, Replayed};
use ovsdb_server::admission::Plaintext;
use ovsdb_server::clustered::ClusteredDatabase;
use ovsdb_server::remotes::{RowAdmission, ServedPort};
use ovsdb_util::blocking::{run_blocking, spawn_blocking_work};
use ovsdb_util::ticks;
use parking_lot::Mutex;
use tokio::sync::watch;
use tracing::Instrument as _;

pub use self::check::TlsCheck;
use ic_files::local_file::LocalFile;
use ic_settings::directories::Directories;
use ic_settings::tls_rows::demand::{self, PlainClients};
use ic_settings::tls_rows::{TlsConfig, unusable_keys};
use ic_settings::{RowAuthority, Settings};

/// Interval at which the list of keys is compared with the keys in use.
const KEY_LIST_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which the progress of a member is checked while its port is paused.
const PAUSE_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// What a server does if its port must accept only TLS, but the keys are unusable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WithoutKeys {
    Exit,
    /// Keep running, because a member that exits could break the quorum. The port opens when the reconciler has loaded
    /// the keys.
    ClosePort,
}

/// One database's client port, and how far its rows may configure it.
pub(crate) struct TlsRows {
    database: IcDatabase,
    authority: RowAuthority,
    /// Whether the settings name the keys.
    has_own_keys: bool,
    context: Arc<ServerContext>,
    port: Arc<ServedPort>,
    /// This node's address in its cluster, or `None` for a standalone server.
    member_address: Option<Host>,
    key_list: PathBuf,
    /// Whether the port follows the rows.
    is_decided: watch::Sender<bool>,
    /// Index of the entry that the member must apply before the port is released, unless it catches up first. `None` if
    /// the port is not paused.
    paused_until: Mutex<Option<Index>>,
    /// Ensures that the warning about a port that ignores the rows is logged only once.
    warning: Once,
}

impl TlsRows {
    /// Examines the rows in the node's file at startup, without changing the file.
    ///
    /// # Errors
    /// If they ask for TLS only, and the keys cannot be used, unless the node `is_member` of a cluster.
    pub async fn at_startup(
        database: IcDatabase,
        settings: &Settings,
        directories: &Directories,
        context: Arc<ServerContext>,
        file: &LocalFile,
        is_member: bool,
    ) -> anyhow::Result<Arc<TlsRows>> {
        let own = settings.cluster.as_ref().map(|it| it.nodes.own.clone());
        let member_address = file.host().or(own);
        let version = match file {
            LocalFile::Standalone(file) => Some(file.version().clone()),
            LocalFile::Clustered(file) => {
                run_blocking(|| log::version_with_tls_rows(file.replayed()))
            }
            LocalFile::Missing(_) | LocalFile::Removed(_) | LocalFile::Damaged(_) => None,
        };
        let port = context.remote_reconciler.remotes().served_port().cloned();
        let rows = Arc::new(TlsRows {
            database,
            authority: settings.row_authority,
            has_own_keys: settings.tls.is_some(),
            port: port.context("no client port is open")?,
            context,
            member_address,
            key_list: directories.run.join(Directories::key_list_name(database)),
            is_decided: watch::Sender::new(false),
            paused_until: Mutex::default(),
            warning: Once::new(),
        });
        if let Some(version) = version {
            let without_keys = if is_member {
                WithoutKeys::ClosePort
            } else {
                WithoutKeys::Exit
            };
            rows.examine(version, without_keys).await?;
        }
        Ok(rows)
    }

    /// Examines the file of a member that is about to start, and pauses the port's clients while the member's rows
    /// may be out of date. A member starts from a snapshot, which can contain a `ptcp:` row that has since been
    /// removed.
    ///
    /// # Errors
    /// If the blocking task fails.
    pub async fn before_member_starts(self: &Arc<Self>, file: &Replayed) -> anyhow::Result<()> {
        // A repair may have changed the file since startup.
        if !*self.is_decided.borrow()
            && let Some(version) = run_blocking(|| log::version_with_tls_rows(file))
        {
            self.examine(version, WithoutKeys::ClosePort).await?;
        }
        let paused_until = match file.membership() {
            // Whatever the settings are, the first snapshot may be older than the guard's rules.
            FileMembership::Joining | FileMembership::NotAMember => Some(Index::MAX),
            _ if self.authority != RowAuthority::Full => None,
            FileMembership::Member if *self.is_decided.borrow() => {
                Some(run_blocking(|| log::last_change_of_rows(file)))
            }
            FileMembership::Member | FileMembership::Left => None,
        };
        *self.paused_until.lock() = paused_until;
        let service = &self.context.service;
        self.port.set_paused(paused_until.is_some(), service);
        Ok(())
    }

    /// Resumes the port once the member has applied the rows in its file. Then waits until the member has caught up
    /// with its cluster, and examines the rows again. If that closes the port, keeps the member from being the leader.
    ///
    /// # Errors
    /// If the blocking task fails.
    pub async fn follow_member(self: &Arc<Self>, member: &ClusteredDatabase) -> anyhow::Result<()> {
        let mut leadership = member.leadership();
        let has_data = || member.database().is_some();
        let paused_until = *self.paused_until.lock();
        if let Some(index) = paused_until {
            let is_applied = || member.node().is_some_and(|node| node.applied() >= index);
            while !(has_data() && (is_applied() || leadership.borrow().connected)) {
                tokio::time::sleep(PAUSE_CHECK_INTERVAL).await;
            }
            // A joining server sees the rows of its cluster for the first time.
            self.examine_member(member).await?;
            self.port.set_paused(false, &self.context.service);
        }
        // The member owns the sender, so waiting cannot fail.
        drop(leadership.wait_for(|it| it.connected && has_data()).await);
        self.examine_member(member).await?;
        leadership::avoid_while_closed(self.database, member, &self.port).await;
        Ok(())
    }

    /// Examines the member's current rows, and applies them to the port.
    async fn examine_member(self: &Arc<Self>, member: &ClusteredDatabase) -> anyhow::Result<()> {
        if let Some(database) = member.database() {
            let version = database.committed().version.clone();
            self.examine(version, WithoutKeys::ClosePort).await?;
        }
        let span = logging::of_database(self.database.short());
        let reconciling = self.context.remote_reconciler.reconcile();
        // The reconciler logs its own errors.
        let _ = reconciling.instrument(span).await;
        Ok(())
    }

    /// Returns whether the rows make the port refuse clients without TLS.
    pub fn refuses_plaintext(&self) -> bool {
        let rules = self.port.row_admission();
        rules.is_some_and(|rules| rules.plaintext == Plaintext::Refuse)
    }

    /// Keeps the [list of keys](key_list) up to date, until it is cancelled.
    pub async fn keep_key_list(self: Arc<Self>) {
        // The first iteration also removes the list left by an earlier process.
        let mut listed = None;
        let mut decision = self.is_decided.subscribe();
        loop {
            let is_decided = *decision.borrow_and_update();
            let rules = self.port.row_admission();
            let rules = rules.filter(|rules| rules.plaintext == Plaintext::Refuse);
            let keys = rules.and_then(|rules| rules.keys.current());
            let files = keys.map(|keys| keys.files().clone());
            if listed.replace(files.clone()).as_ref() != Some(&files) {
                let path = self.key_list.clone();
                let write = move || key_list::write(&path, files.as_ref());
                if let Ok(Err(error)) = spawn_blocking_work(write).await {
                    let (db, path) = (self.database.short(), self.key_list.display());
                    tracing::warn!(db, "{path}: cannot be written: {error}");
                }
            }
            if is_decided {
                ticks::pause(KEY_LIST_INTERVAL).await
            } else {
                drop(decision.changed().await)
            }
        }
    }

    async fn examine(
        self: &Arc<Self>,
        version: Version,
        without_keys: WithoutKeys,
    ) -> anyhow::Result<()> {
        if *self.is_decided.borrow() {
            return Ok(());
        }
        let (rows, span) = (
            Arc::clone(self),
            logging::of_database(self.database.short()),
        );
        spawn_blocking_work(move || span.in_scope(|| rows.examine_blocking(version, without_keys)))
            .await?
    }

    fn examine_blocking(&self, version: Version, without_keys: WithoutKeys) -> anyhow::Result<()> {
        let (name, port) = (self.database.database(), self.port.port());
        let rows = TlsConfig::read(self.database, version);
        let shared = self.context.remote_reconciler.remotes().keys();
        if self.has_own_keys {
            shared.restrict(rows.parameters());
        }
        let Some(plain_clients) = demand::of(rows.targets(), port) else {
            return Ok(());
        };
        let has_ssl_row = rows.has_ssl_row;
        let asks_for_tls_only = plain_clients != PlainClients::Everywhere;
        let plaintext = match self.authority {
            RowAuthority::Full if has_ssl_row && asks_for_tls_only => Plaintext::Refuse,
            RowAuthority::Full | RowAuthority::Keys if has_ssl_row => Plaintext::Allow,
            RowAuthority::Full
            | RowAuthority::Nothing {
                is_plaintext_set: false,
            } if asks_for_tls_only => {
                self.warning.call_once(|| tracing::warn!(
                    "{name}: the rows of Connection ask for TLS only, but port {port} accepts clients without TLS; \
                     to refuse them, set ENABLE_SSL=true with the keys, and OVN_IC_DB_PLAINTEXT=refuse"
                ));
                return Ok(());
            }
            _ => return Ok(()),
        };
        match rows.load_keys_for_start(self.authority, port) {
            Ok(tls) => {
                tracing::info!("TLS is on by the row SSL: {}", tls.current());
                shared.set(Some(tls));
            }
            Err(error)
                if plaintext == Plaintext::Refuse && plain_clients == PlainClients::Nowhere =>
            {
                let why = unusable_keys(name, port, &error);
                match without_keys {
                    WithoutKeys::Exit => bail!(why),
                    WithoutKeys::ClosePort => tracing::error!("port {port} stays closed: {why}"),
                }
            }
            // Clients without TLS can be served. The reconciler logs the error, and tries the keys again.
            Err(_) => {}
        }
        if plaintext == Plaintext::Refuse {
            tracing::info!(
                "{name}: port {port} refuses clients without TLS that no ptcp: row admits, as the rows SSL and \
                 Connection ask; OVN_IC_DB_PLAINTEXT=allow admits them"
            );
        }
        keys::share_for_port(port, shared.clone());
        let rules = RowAdmission {
            keys: shared.clone(),
            plaintext,
            member_address: self.member_address.clone(),
        };
        self.port.follow_rows(rules, &self.context.service);
        self.is_decided.send_replace(true);
        Ok(())
    }
}
