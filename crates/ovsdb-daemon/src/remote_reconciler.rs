//! Reconciles the remotes of a service with the configuration, and writes their status back (ovsdb-server(1),
//! `--remote`).
//!
//! The configuration lists remotes either by address, or as `db:DATABASE,TABLE,COLUMN`, which refers to remotes that
//! are stored in a database. The TLS keys can be stored in databases too.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_server::own_transaction;
use ovsdb_server::remotes::{
    ColumnPath, DefaultOptions, DesiredRemotes, RemoteManager, differences,
};
use ovsdb_server::service::{DatabaseLookup, Service};
use ovsdb_util::ticks;
use parking_lot::Mutex;
use tokio::task::JoinHandle;

use crate::tls_sources::{ResolvedTls, TlsSources};

/// Minimum time between two reconciliations. Changes in between are covered by the next one.
const MIN_RECONCILE_INTERVAL: Duration = Duration::from_millis(10);
/// Time until a remote or key that could not be opened is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Time between two updates of the status columns.
const STATUS_INTERVAL: Duration = Duration::from_millis(2500);

/// The reconciler of one service's remotes.
pub struct RemoteReconciler {
    service: Arc<Service>,
    remotes: Arc<RemoteManager>,
    tls: TlsSources,
    default_options: DefaultOptions,
    /// Whether a missing database is no error, as it may be added later.
    allow_missing_databases: bool,
    /// The remotes as they are configured, with those of the form `db:`.
    named: Mutex<DesiredRemotes>,
    /// Locked during a reconciliation, which may take long.
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The lookup errors that were logged last.
    logged_errors: Vec<String>,
    /// The TLS settings of the last attempt to load keys; `None` before the first.
    tls_settings: Option<ResolvedTls>,
    /// The task that reloads the key files in use when they change.
    tls_watcher: Option<JoinHandle<()>>,
    /// Why the keys could not be loaded. They are tried again until this is `None`.
    tls_error: Option<String>,
}

impl RemoteReconciler {
    /// Creates the reconciler of `remotes`, which must belong to `service`. If `tls` is empty, the keys stay as they
    /// are. `default_options` apply to remotes that set no others. With `allow_missing_databases` a missing database is
    /// no error, as it may be added later.
    pub fn new(
        service: Arc<Service>,
        remotes: Arc<RemoteManager>,
        tls: TlsSources,
        default_options: DefaultOptions,
        allow_missing_databases: bool,
    ) -> Arc<RemoteReconciler> {
        Arc::new(RemoteReconciler {
            service,
            remotes,
            tls,
            default_options,
            allow_missing_databases,
            named: Mutex::default(),
            state: Mutex::default(),
        })
    }

    /// Returns the manager of the open remotes.
    pub fn remotes(&self) -> &Arc<RemoteManager> {
        &self.remotes
    }

    /// Returns the remotes as they are configured, with those of the form `db:`.
    pub fn named(&self) -> DesiredRemotes {
        self.named.lock().clone()
    }

    /// Replaces the configured remotes. Takes effect with the next [`RemoteReconciler::reconcile`].
    pub fn set_named(&self, named: DesiredRemotes) {
        *self.named.lock() = named;
    }

    /// Adds a remote to the configuration, for `ovsdb-server/add-remote`.
    ///
    /// # Errors
    /// The messages of `ovsdb-server`.
    pub fn add(&self, name: &str) -> Result<(), String> {
        if name.starts_with("pfd:") {
            return Err("pfd: remotes can only be specified on the command line".to_owned());
        }
        if ColumnPath::is_column_path(name) {
            let column = ColumnPath::parse(name)?;
            column.check(&self.service.source(column.database()))?;
        }
        let mut named = self.named.lock();
        let options = || self.default_options.of(name);
        named.entry(name.to_owned()).or_insert_with(options);
        Ok(())
    }

    /// Removes a remote from the configuration, for `ovsdb-server/remove-remote`.
    ///
    /// # Errors
    /// The messages of `ovsdb-server`.
    pub fn remove(&self, name: &str) -> Result<(), String> {
        let removed = self.named.lock().remove(name);
        removed
            .map(|_| ())
            .ok_or_else(|| "no such remote".to_owned())
    }

    /// Opens and closes remotes and loads keys as the configuration says. Blocks. Must be called in a tokio runtime.
    ///
    /// Returns the result of [`reconcile`](Self::reconcile), and the host names whose first lookup has begun.
    fn reconcile_blocking(&self) -> (Result<(), String>, Vec<Host>) {
        let mut state = self.state.lock();
        let mut errors = Vec::new();
        let mut wanted = DesiredRemotes::new();
        for (name, options) in self.named() {
            if !ColumnPath::is_column_path(&name) {
                wanted.insert(name, options);
                continue;
            }
            let remotes = ColumnPath::parse(&name).and_then(|column| {
                column.remotes(&self.source(column.database()), self.default_options)
            });
            match remotes {
                // The options of a remote that is also configured by its address take precedence.
                Ok(remotes) => remotes.into_iter().for_each(|(name, options)| {
                    wanted.entry(name).or_insert(options);
                }),
                Err(error) => errors.push(error),
            }
        }
        self.load_keys(&mut state, &mut errors);
        let new_names = self.remotes.set(&wanted);
        if state.logged_errors != errors {
            for error in &errors {
                tracing::warn!("{error}");
            }
            state.logged_errors.clone_from(&errors);
        }
        if errors.is_empty() {
            (Ok(()), new_names)
        } else {
            (Err(errors.join("\n")), new_names)
        }
    }

    fn source(&self, name: &str) -> DatabaseLookup {
        match self.service.source(name) {
            DatabaseLookup::Unknown if self.allow_missing_databases => DatabaseLookup::Pending,
            source => source,
        }
    }

    /// Loads the TLS keys if their settings have changed or the last attempt has failed.
    fn load_keys(&self, state: &mut State, errors: &mut Vec<String>) {
        if self.tls.is_empty() {
            return;
        }
        let settings = self.tls.resolve(&|name| self.source(name), errors);
        let unchanged = state.tls_settings.as_ref() == Some(&settings);
        if unchanged && state.tls_error.is_none() {
            return;
        }
        let parameters = settings.parameters();
        for warning in parameters.warnings.iter().filter(|_| !unchanged) {
            tracing::warn!("{warning}");
        }
        if self.tls.only_restricts {
            // The restriction that the server has started with stays until its database has data.
            if self.service.has_databases() {
                self.remotes.keys().restrict(parameters);
                state.tls_settings = Some(settings);
            }
            return;
        }
        match self.tls.load(&settings) {
            Ok(Some(tls)) => {
                state.tls_error = None;
                self.remotes.keys().set(Some(Arc::clone(&tls)));
                let watcher = tokio::spawn(tls.watch());
                if let Some(previous) = state.tls_watcher.replace(watcher) {
                    previous.abort();
                }
            }
            // Keys that are not configured any more stay in use, as in `ovsdb-server`.
            Ok(None) => state.tls_error = None,
            Err(error) => {
                if state.tls_error.as_ref() != Some(&error) {
                    tracing::error!("TLS: {error}");
                }
                state.tls_error = Some(error);
            }
        }
        if let Some(port) = self.remotes.served_port() {
            port.set_key_error(state.tls_error.clone());
        }
        state.tls_settings = Some(settings);
    }

    fn has_failed(&self) -> bool {
        self.remotes.has_failed() || ovsdb_util::blocking::lock(&self.state).tls_error.is_some()
    }

    /// Reconciles whenever a database has changed, until it is cancelled.
    pub async fn run(self: Arc<Self>) {
        loop {
            let change = self.service.database_changes().notified();
            tokio::pin!(change);
            // Before the reconciliation, so that no change during it is missed.
            change.as_mut().enable();
            // The errors are in the log.
            let _ = self.reconcile().await;
            if self.has_failed() {
                drop(tokio::time::timeout(RETRY_INTERVAL, change).await)
            } else {
                change.await
            }
            tokio::time::sleep(MIN_RECONCILE_INTERVAL).await;
        }
    }

    /// Opens and closes remotes and loads keys as the configuration says, on a blocking thread.
    ///
    /// # Errors
    /// The lookups in databases that failed. All other remotes are reconciled nevertheless.
    pub async fn reconcile(self: &Arc<Self>) -> Result<(), String> {
        let (result, new_names) = self.reconcile_once().await;
        if new_names.is_empty() {
            return result;
        }
        // The other remotes are open by now. Most names resolve at once, and should not have to wait for a retry.
        names::resolve_all(new_names.iter().collect(), names::FIRST_LOOKUP_WAIT).await;
        self.reconcile_once().await.0
    }

    async fn reconcile_once(self: &Arc<Self>) -> (Result<(), String>, Vec<Host>) {
        let reconciler = Arc::clone(self);
        let result = tokio::task::spawn_blocking(move || reconciler.reconcile_blocking()).await;
        result.unwrap_or_else(|error| {
            tracing::error!("maintenance task for remotes failed: {error}");
            (Err(error.to_string()), Vec::new())
        })
    }

    /// Updates the status columns of the rows that list remotes, until it is cancelled. As `ovsdb-server`, it writes to
    /// no replicated and no read-only database.
    pub async fn update_status(self: Arc<Self>) {
        let mut ticks = ticks::every(STATUS_INTERVAL);
        let mut logged_error = None;
        loop {
            ticks.tick().await;
            let result = self.update_status_once().await;
            if let Err(error) = &result
                && logged_error.as_ref() != Some(error)
            {
                tracing::error!("Failed to update remote status: {error}");
            }
            logged_error = result.err();
        }
    }

    async fn update_status_once(&self) -> Result<(), String> {
        let mut by_database: BTreeMap<String, Vec<ColumnPath>> = BTreeMap::new();
        for name in self.named().into_keys() {
            if ColumnPath::is_column_path(&name)
                && let Ok(column) = ColumnPath::parse(&name)
            {
                let columns = by_database.entry(column.database().to_owned());
                columns.or_default().push(column);
            }
        }
        for (name, columns) in by_database {
            let Some(database) = self.service.database(&name) else {
                continue;
            };
            if database.is_replicated() || database.is_read_only() {
                continue;
            }
            let version = database.committed().version.clone();
            let columns: Vec<&ColumnPath> = columns.iter().collect();
            let status = |name: &str| self.remotes.status(name);
            let Some(params) = differences(&version, &columns, &status) else {
                continue;
            };
            let results = own_transaction::execute(&database, &version, params).await?;
            if let Some(error) = own_transaction::first_error(&results)? {
                return Err(error);
            }
        }
        Ok(())
    }
}
