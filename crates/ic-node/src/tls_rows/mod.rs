//! Applies the `SSL` and `Connection` rows to a client port.
//!
//! `ovsdb-server` opens only the ports that it is told to, whereas this program always has a client port. If the rows
//! ask for TLS only, or for one address, a port that accepted any client would open the databases to all hosts.
//!
//! The rows are read from the file before the first client is accepted, again when a member has caught up with its
//! cluster, and from then on after each change. The port itself follows their addresses, and in the same step
//! refuses plaintext if they ask for that. `decision` says which policy then stays in force, and `check` reports any
//! difference that remains.

mod check;
mod decision;
mod known_clients;
mod leadership;
mod log;
mod mismatch;
mod shut_out;

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, bail};
use ic_schemas::IcDatabase;
use ic_settings::key_list;
use ovsdb_daemon::control::server_commands::ServerContext;
use ovsdb_daemon::logging;
use ovsdb_engine::Version;
use ovsdb_net::client::keys;
use ovsdb_net::tls::{SharedTls, Tls};
use ovsdb_raft::entry::Index;
use ovsdb_raft::file::{FileMembership, Replayed};
use ovsdb_server::admission::Plaintext;
use ovsdb_server::clustered::ClusteredDatabase;
use ovsdb_server::remotes::{RemoteManager, RowAdmission, ServedPort};
use ovsdb_util::blocking::{run_blocking, spawn_blocking_work};
use ovsdb_util::ticks;
use parking_lot::Mutex;
use tokio::sync::watch;
use tracing::Instrument as _;

pub use self::check::TlsCheck;
use self::decision::RowFacts;
use ic_files::local_file::LocalFile;
use ic_settings::Settings;
use ic_settings::directories::Directories;
use ic_settings::tls_rows::{TlsConfig, unusable_keys};

/// Interval at which the list of keys is compared with the keys in use.
const KEY_LIST_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which the progress of a member is checked while its port is paused.
const PAUSE_CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// Minimum time between two looks at the rows. Commits in between are covered by the next one.
const MIN_CHANGE_INTERVAL: Duration = Duration::from_millis(100);

/// One database's client port, and how far its rows may configure it.
pub(crate) struct TlsRows {
    database: IcDatabase,
    context: Arc<ServerContext>,
    port: Arc<ServedPort>,
    key_list: PathBuf,
    /// Whether the rows configure the port's TLS. Each change of its policy is sent.
    follows_rows: watch::Sender<bool>,
    /// Whether the rows in the node's file have limited the port's addresses.
    has_addresses_in_file: AtomicBool,
    /// Index of the entry that the member must apply before the port is released, unless it catches up first. `None` if
    /// the port is not paused.
    paused_until: Mutex<Option<Index>>,
}

impl TlsRows {
    /// Examines the rows in the node's file at startup, without changing the file.
    ///
    /// # Errors
    /// If they ask for TLS only, and name keys that cannot be used. A node that `is_member` of a cluster starts with
    /// its port closed instead, because its exit could break the quorum.
    pub async fn at_startup(
        database: IcDatabase,
        settings: &Settings,
        directories: &Directories,
        context: Arc<ServerContext>,
        file: &LocalFile,
        is_member: bool,
    ) -> anyhow::Result<Arc<TlsRows>> {
        let port = context.remote_reconciler.remotes().served_port().cloned();
        let port = port.context("no client port is open")?;
        let own = settings.cluster.as_ref().map(|it| it.nodes.own.clone());
        port.set_member_host(file.host().or(own));
        let version = match file {
            LocalFile::Standalone(file) => Some(file.version().clone()),
            LocalFile::Clustered(file) => {
                run_blocking(|| log::version_with_rows(file.replayed(), port.port()))
            }
            LocalFile::Missing(_) | LocalFile::Removed(_) | LocalFile::Damaged(_) => None,
        };
        let rows = Arc::new(TlsRows {
            database,
            port,
            context,
            key_list: directories.run.join(Directories::key_list_name(database)),
            follows_rows: watch::Sender::new(false),
            has_addresses_in_file: AtomicBool::new(false),
            paused_until: Mutex::default(),
        });
        if let Some(version) = version {
            rows.examine_file(version, !is_member).await?;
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
        let is_restricted = || {
            self.has_addresses_in_file.load(Ordering::Relaxed)
                || self.port.is_opened_by_rows()
                || self.port.plan().plaintext.is_none() && *self.follows_rows.borrow()
        };
        // A repair may have changed the file since startup.
        if (!is_restricted() || self.port.is_opened_by_rows())
            && let Some(version) = run_blocking(|| log::version_with_rows(file, self.port.port()))
        {
            self.examine_file(version, false).await?;
        }
        let paused_until = match file.membership() {
            // Whatever the settings are, the first snapshot may be older than the guard's rules.
            FileMembership::Joining | FileMembership::NotAMember => Some(Index::MAX),
            FileMembership::Member if is_restricted() => {
                Some(run_blocking(|| log::last_change_of_rows(file)))
            }
            FileMembership::Member | FileMembership::Left => None,
        };
        *self.paused_until.lock() = paused_until;
        self.remotes().set_paused(paused_until.is_some());
        Ok(())
    }

    /// Resumes the port once the member has applied the rows in its file. Then waits until the member has caught up
    /// with its cluster, and follows the rows until it is cancelled. If they close the port, keeps the member from being
    /// the leader.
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
            self.remotes().set_paused(false);
        }
        // The member owns the sender, so waiting cannot fail.
        drop(leadership.wait_for(|it| it.connected && has_data()).await);
        self.examine_member(member).await?;
        tokio::join!(
            self.avoid_leadership_while_closed(member),
            self.follow_changes()
        );
        Ok(())
    }

    async fn avoid_leadership_while_closed(&self, member: &ClusteredDatabase) {
        // `self` owns the sender, so waiting cannot fail.
        drop(self.follows_rows.subscribe().wait_for(|it| *it).await);
        leadership::avoid_while_closed(self.database, member, &self.port).await;
    }

    /// Applies each change of the rows to the running port, until it is cancelled. The rows must be up to date: those
    /// that a member passes while it catches up may have been removed since.
    pub async fn follow_changes(self: &Arc<Self>) {
        let service = &self.context.service;
        loop {
            let mut change = pin!(service.database_changes().notified());
            // Before the rows are read, so that no change is missed.
            change.as_mut().enable();
            // Only a blocking task that panics or is cancelled fails.
            drop(self.apply_change().await);
            change.await;
            tokio::time::sleep(MIN_CHANGE_INTERVAL).await;
        }
    }

    /// Applies the current rows to the running port.
    async fn apply_change(self: &Arc<Self>) -> anyhow::Result<()> {
        let Some(database) = self.context.service.database(self.database.database()) else {
            return Ok(());
        };
        let (this, version) = (Arc::clone(self), database.committed().version.clone());
        let changed = spawn_blocking_work(move || {
            let rows = TlsConfig::read(this.database, version);
            this.wanted(&rows).map(|_| rows)
        });
        match changed.await? {
            Some(rows) => self.apply(rows).await,
            None => Ok(()),
        }
    }

    /// Examines the member's current rows, and applies them to the port.
    async fn examine_member(self: &Arc<Self>, member: &ClusteredDatabase) -> anyhow::Result<()> {
        let Some(database) = member.database() else {
            return Ok(());
        };
        let version = database.committed().version.clone();
        let rows = run_blocking(|| TlsConfig::read(self.database, version));
        self.apply(rows).await
    }

    async fn apply(self: &Arc<Self>, rows: TlsConfig) -> anyhow::Result<()> {
        // The port must know the `ptcp:` rows first, or it would disconnect their clients too.
        self.reconcile().await;
        self.examine(rows, false).await
    }

    async fn reconcile(&self) {
        let span = logging::of_database(self.database.short());
        let reconciling = self.context.remote_reconciler.reconcile();
        // The reconciler logs its own errors.
        let _ = reconciling.instrument(span).await;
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
        let mut decision = self.follows_rows.subscribe();
        loop {
            // Commands find the keys of the settings by themselves.
            let has_row_keys = *decision.borrow_and_update() && !self.port.plan().has_own_keys;
            let rules = self.port.row_admission();
            let rules = rules.filter(|rules| has_row_keys && rules.plaintext == Plaintext::Refuse);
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
            if has_row_keys {
                ticks::pause(KEY_LIST_INTERVAL).await
            } else {
                drop(decision.changed().await)
            }
        }
    }

    /// Applies the rows of a file, which the reconciler has not seen. If `may_exit`, fails for lack of
    /// [needed keys](decision::needs_keys_to_start).
    async fn examine_file(
        self: &Arc<Self>,
        version: Version,
        may_exit: bool,
    ) -> anyhow::Result<()> {
        let rows = run_blocking(|| TlsConfig::read(self.database, version));
        if self.port.plan().has_own_keys {
            let _span = logging::of_database(self.database.short()).entered();
            self.keys().restrict(rows.parameters());
        }
        if self.facts(&rows).plan.limiting_rows().is_some() {
            self.has_addresses_in_file.store(true, Ordering::Relaxed);
        }
        self.examine(rows, may_exit).await
    }

    async fn examine(self: &Arc<Self>, rows: TlsConfig, may_exit: bool) -> anyhow::Result<()> {
        let (this, span) = (
            Arc::clone(self),
            logging::of_database(self.database.short()),
        );
        spawn_blocking_work(move || span.in_scope(|| this.examine_blocking(&rows, may_exit)))
            .await?
    }

    fn examine_blocking(&self, rows: &TlsConfig, may_exit: bool) -> anyhow::Result<()> {
        let (name, port) = (self.database.database(), self.port.port());
        let Some(plaintext) = self.wanted(rows) else {
            return Ok(());
        };
        let loaded = self.load_keys(rows);
        if let Err(error) = &loaded {
            if may_exit && decision::needs_keys_to_start(&self.facts(rows)) {
                bail!(unusable_keys(name, port, error));
            }
            // The reconciler tries the keys again.
            if plaintext == Plaintext::Refuse {
                let why = unusable_keys(name, port, error);
                tracing::error!("port {port} stays closed until it has usable keys: {why}");
            }
        }
        let keys = self.keys().clone();
        if let Ok(Some(tls)) = loaded {
            if !*self.follows_rows.borrow() {
                tracing::info!("TLS is on by the row SSL: {}", tls.current());
            }
            // Keys of the reconciler must stay, as only those are reloaded when their files change.
            if keys.current().is_none() {
                keys.set(Some(tls));
            }
        }
        if plaintext == Plaintext::Refuse {
            tracing::info!(
                "{name}: port {port} refuses clients without TLS that no ptcp: row admits, as the rows SSL and \
                 Connection ask; OVN_IC_DB_PLAINTEXT=allow admits them"
            );
        }
        keys::share_for_port(port, keys.clone());
        let rules = RowAdmission { keys, plaintext };
        self.port.follow_rows(rules, &self.context.service);
        self.follows_rows.send_replace(true);
        Ok(())
    }

    fn remotes(&self) -> &RemoteManager {
        self.context.remote_reconciler.remotes()
    }

    fn keys(&self) -> &SharedTls {
        self.remotes().keys()
    }

    /// Loads the keys of the row `SSL`. Returns `None` if the settings supply keys, and those are valid. Blocks.
    fn load_keys(&self, rows: &TlsConfig) -> Result<Option<Arc<Tls>>, String> {
        if self.port.plan().has_own_keys {
            return own_key_error(self.keys()).map_or(Ok(None), Err);
        }
        rows.load_keys_for_start(&self.facts(rows).plan).map(Some)
    }

    /// Returns the policy that the rows ask for, or `None` if the port needs no change.
    fn wanted(&self, rows: &TlsConfig) -> Option<Plaintext> {
        decision::wanted(&self.facts(rows))
    }

    fn facts(&self, rows: &TlsConfig) -> RowFacts {
        RowFacts::new(&self.port, rows, self.keys().current().is_some())
    }
}

/// Returns why no handshake can succeed with the keys of the settings, or `None` if one can.
fn own_key_error(keys: &SharedTls) -> Option<String> {
    Some(keys.current()?.date_error()?.to_string())
}
