//! A service: the databases that one set of remotes offers, with `_Server`, locks and sessions.

mod clients;
mod first_reply;
mod policy;
mod sessions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering as AtomicOrdering};
use std::sync::{Arc, OnceLock};

use ovsdb::{Error, Schema, Uuid};
use ovsdb_engine::Version;
use ovsdb_util::{LogRateLimiter, ThreadLimit};
use parking_lot::{Mutex, RwLock};
use rustc_hash::FxHashMap;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, watch};
use tracing::Span;

use crate::abandonment::AbandonmentCheck;
use crate::commit_log::{CommitLog, InMemoryLog};
use crate::counters::ServiceCounters;
use crate::database::Database;
use crate::hand_over::HandOver;
use crate::locks::{LockTable, SessionId};
use crate::mailbox::{CONVERSION, Mailbox, SessionEvent};
use crate::memory::{Account, ClientMemory, Reservation};
use crate::monitors::MonitorRegistry;
use crate::per_host_log_limit::PerHostLogLimit;
use crate::policy::Policy;
use crate::program_methods::{MethodHandler, ProgramMethods};
use crate::rejected_clients::Attempts;
use crate::report::{ContextProvider, Rate, SessionRegistry};
use crate::resume_check::ResumeCheck;
use crate::server_database::{self, Model, Rows, Status};
use sessions::{MAX_LONG_READS, SessionHandle};

pub use clients::ClientSession;
pub(crate) use first_reply::LEADER_TIMEOUT;

/// Updates a row of `_Server`.
pub(crate) type Refresher = Arc<dyn Fn() + Send + Sync>;

/// A database that clients can access.
pub(crate) struct ServedDatabase {
    pub(crate) database: Arc<Database>,
    pub(crate) monitors: Arc<MonitorRegistry>,
    /// Whether this is `_Server`, which clients may only read.
    pub(crate) reserved: bool,
    /// Whether the database was removed from the service, or withdrawn from its clients.
    pub(crate) removed: AtomicBool,
    /// Rate of the clients' transactions.
    pub(crate) transactions: Rate,
}

impl ServedDatabase {
    pub(crate) fn is_offered(&self) -> bool {
        !self.removed.load(AtomicOrdering::Acquire)
    }
}

/// The result of looking up a database.
#[derive(Clone)]
pub enum DatabaseLookup {
    /// There is no database with that name.
    Unknown,
    /// The database exists, but its schema is not known yet.
    Pending,
    /// The data of the database.
    Available(Version),
}

/// Databases that are served together, with their sessions and locks.
pub struct Service {
    /// Random server ID, new at each start.
    pub(crate) id: Uuid,
    databases: RwLock<BTreeMap<String, Arc<ServedDatabase>>>,
    /// Names of databases that will be added as soon as they have data.
    announced: RwLock<BTreeSet<String>>,
    server: Arc<Database>,
    rows: Rows,
    /// Functions that update frequently changing rows of `_Server`, by database name.
    refreshers: Mutex<BTreeMap<String, Refresher>>,
    pub(crate) locks: Mutex<LockTable>,
    sessions: Mutex<FxHashMap<SessionId, SessionHandle>>,
    next_session: AtomicU64,
    emptied: Notify,
    /// Databases without a known leader.
    leaderless: watch::Sender<BTreeSet<String>>,
    /// Whether new clients must wait because a member is still starting.
    is_starting: watch::Sender<bool>,
    /// The member that hands sessions over to its leader, if any.
    pub(crate) hand_over: Mutex<Option<Arc<HandOver>>>,
    pub(crate) memory: Arc<ClientMemory>,
    /// Account for the memory that sessions share.
    shared_account: Arc<Account>,
    /// Rate limit for log lines about dropped connections.
    pub(crate) drop_log_limit: LogRateLimiter,
    /// Rate limit per host for log lines about new connections.
    pub(crate) connect_log_limit: PerHostLogLimit,
    pub(crate) session_registry: Arc<SessionRegistry>,
    pub(crate) counters: Arc<ServiceCounters>,
    pub(crate) rejections: Mutex<Attempts>,
    /// Span of the log lines about clients.
    pub span: Span,
    pub(crate) context_provider: OnceLock<ContextProvider>,
    pub(crate) program_methods: ProgramMethods,
    policy: OnceLock<Arc<dyn Policy>>,
    pub(crate) resume_check: OnceLock<ResumeCheck>,
    move_check: OnceLock<clients::MoveCheck>,
    /// See [`Service::first_replica`].
    first_replica: OnceLock<String>,
    /// Whether clients may use conditional monitoring.
    conditional_monitoring: AtomicBool,
    /// Runtime for the sessions above [`MAX_LOCAL_SESSIONS`](sessions::MAX_LOCAL_SESSIONS), if set.
    overflow_runtime: OnceLock<Handle>,
    network_threads: ThreadLimit,
    local_threads: ThreadLimit,
    /// Turns for read-only transactions that scan many rows.
    pub(crate) long_reads: Arc<Semaphore>,
    /// Notified when a database is added, removed or changed.
    database_changes: Arc<Notify>,
}

impl Service {
    /// Creates a service that only has `_Server`. Must be called inside a tokio runtime. Its log lines are in
    /// the current [`Span`].
    pub fn new() -> Result<Arc<Service>, Error> {
        Service::with_memory(Arc::default())
    }

    /// Creates a service like [`Service::new`], whose clients share `memory` with those of other services.
    pub fn with_memory(memory: Arc<ClientMemory>) -> Result<Arc<Service>, Error> {
        let shared_account = memory.shared_account(&Span::current());
        let database_changes = Arc::new(Notify::new());
        let server = serve(
            server_database::empty()?,
            Box::new(InMemoryLog),
            true,
            &database_changes,
            &shared_account,
        );
        let service = Service {
            id: Uuid::new_v4(),
            server: server.database.clone(),
            databases: RwLock::default(),
            announced: RwLock::default(),
            rows: Rows::default(),
            refreshers: Mutex::default(),
            locks: Mutex::default(),
            sessions: Mutex::default(),
            next_session: AtomicU64::new(0),
            emptied: Notify::new(),
            leaderless: watch::Sender::default(),
            is_starting: watch::Sender::default(),
            hand_over: Mutex::default(),
            memory,
            shared_account,
            drop_log_limit: LogRateLimiter::new(),
            connect_log_limit: PerHostLogLimit::default(),
            session_registry: Arc::default(),
            counters: Arc::default(),
            rejections: Mutex::default(),
            span: Span::current(),
            context_provider: OnceLock::new(),
            program_methods: ProgramMethods::default(),
            policy: OnceLock::new(),
            resume_check: OnceLock::new(),
            move_check: OnceLock::new(),
            first_replica: OnceLock::new(),
            conditional_monitoring: AtomicBool::new(true),
            overflow_runtime: OnceLock::new(),
            network_threads: sessions::thread_limit(),
            local_threads: sessions::thread_limit(),
            long_reads: Arc::new(Semaphore::new(MAX_LONG_READS)),
            database_changes,
        };
        let name = server_database::NAME;
        let status = Status::standalone(server.database.committed().version.schema().clone());
        service
            .databases
            .write()
            .insert(name.to_owned(), Arc::new(server));
        service.set_status(name, &status)?;
        Ok(Arc::new(service))
    }

    /// Adds a standalone database and its row in `_Server`. Returns `None` if a database of that name exists.
    pub fn add(
        self: &Arc<Self>,
        version: Version,
        commit_log: Box<dyn CommitLog>,
    ) -> Option<Arc<Database>> {
        let status = Status::standalone(version.schema().clone());
        self.add_with(version, commit_log, &status)
    }

    /// Adds a database with this row in `_Server`. Returns `None` if a database of that name exists.
    pub fn add_with(
        self: &Arc<Self>,
        version: Version,
        commit_log: Box<dyn CommitLog>,
        status: &Status,
    ) -> Option<Arc<Database>> {
        let schema = version.schema().clone();
        let mut databases = self.databases.write();
        if databases.contains_key(&*schema.name) {
            return None;
        }
        let served = serve(
            version,
            commit_log,
            false,
            &self.database_changes,
            &self.shared_account,
        );
        let database = served.database.clone();
        if let Some(policy) = self.policy().filter(|it| it.database() == &*schema.name) {
            database.set_policy(Arc::clone(policy));
        }
        databases.insert(schema.name.to_string(), Arc::new(served));
        self.announced.write().remove(&*schema.name);
        drop(databases);
        self.database_changes.notify_waiters();
        // Clients that are not change-aware must reconnect, as they may have requested the database before.
        self.raise(CONVERSION);
        let name = schema.name.clone();
        if let Err(error) = self.set_status(&name, status) {
            tracing::error!(parent: &self.span, "{name}: cannot update its row in _Server: {error}");
        }
        Some(database)
    }

    /// Announces a database that will be added as soon as it has data. Until then, clients get the error that
    /// it is not yet available. Returns false if the database exists or was announced already.
    pub fn announce(&self, name: &str) -> bool {
        let databases = self.databases.read();
        !databases.contains_key(name) && self.announced.write().insert(name.to_owned())
    }

    pub(crate) fn is_announced(&self, name: &str) -> bool {
        self.announced.read().contains(name)
    }

    /// Removes a database and its row in `_Server`. Change-aware clients lose their monitors and blocked
    /// transactions of it. All others are disconnected so that they reconnect.
    pub fn remove(&self, name: &str) {
        let served = self.databases.write().remove(name);
        self.end_access(name, served);
    }

    /// Like [`Service::remove`], but only for clients. The program can still read the database, so the access rules and
    /// TLS settings in it stay in force.
    pub(crate) fn withdraw(&self, name: &str) {
        self.end_access(name, self.served(name));
    }

    fn end_access(&self, name: &str, served: Option<Arc<ServedDatabase>>) {
        self.announced.write().remove(name);
        self.refreshers.lock().remove(name);
        if let Some(served) = served {
            served.removed.store(true, AtomicOrdering::Release);
        }
        if let Err(error) = self.rows.set(&self.server, name, None) {
            tracing::error!(parent: &self.span, "{name}: cannot remove its row from _Server: {error}");
        }
        self.database_changes.notify_waiters();
        self.raise(CONVERSION);
    }

    /// Registers additional JSON-RPC methods and their handler. Only the first call has an effect.
    pub fn set_program_methods(&self, names: &'static [&'static str], handler: MethodHandler) {
        self.program_methods.register(names, handler);
    }

    /// Lets a handler try one of those methods on the session's own thread first. It must return
    /// [`WOULD_BLOCK`](crate::program_methods::WOULD_BLOCK) rather than wait, and its answers must be short.
    pub fn set_quick_method(&self, name: &'static str, handler: MethodHandler) {
        let _ = self.program_methods.quick.set((name, handler));
    }

    /// Returns the notifier for added, removed and changed databases. Every commit triggers it, so waiting tasks should
    /// pause after each wakeup.
    pub fn database_changes(&self) -> &Notify {
        &self.database_changes
    }

    /// Looks up a database's committed data, distinguishing an unknown database from one that has no data yet.
    pub fn source(&self, name: &str) -> DatabaseLookup {
        match self.database(name) {
            Some(database) => DatabaseLookup::Available(database.committed().version.clone()),
            None if self.rows.has(name) => DatabaseLookup::Pending,
            None => DatabaseLookup::Unknown,
        }
    }

    /// Sets a database's row in `_Server`.
    pub fn set_status(&self, name: &str, status: &Status) -> Result<(), Error> {
        self.rows.set(&self.server, name, Some(status))
    }

    /// Sets the index in a database's row. Idle sessions send it after the next [`set_status`](Self::set_status).
    pub(crate) fn set_index(&self, name: &str, index: i64) -> Result<(), Error> {
        self.rows.set_index(&self.server, name, index)
    }

    pub fn database(&self, name: &str) -> Option<Arc<Database>> {
        Some(self.served(name)?.database.clone())
    }

    /// Returns all databases, including `_Server`.
    pub(crate) fn all_served(&self) -> Vec<Arc<ServedDatabase>> {
        self.databases.read().values().cloned().collect()
    }

    /// Returns the schemas that clients can see, including `_Server`, sorted by database name.
    pub(crate) fn schemas(&self) -> Vec<Arc<Schema>> {
        let databases = self.databases.read();
        let offered = databases.values().filter(|it| it.is_offered());
        let versions = offered.map(|it| it.database.committed());
        versions.map(|it| it.version.schema().clone()).collect()
    }

    pub(crate) fn served(&self, name: &str) -> Option<Arc<ServedDatabase>> {
        self.databases.read().get(name).cloned()
    }

    /// Returns whether any database other than `_Server` is served.
    pub fn has_databases(&self) -> bool {
        self.databases.read().len() > 1
    }

    /// Returns the sorted names of all databases, including `_Server` and those without data yet.
    pub fn names(&self) -> Vec<String> {
        self.rows.names()
    }

    /// Returns whether a database with this name exists or is announced.
    pub fn knows(&self, name: &str) -> bool {
        self.served(name).is_some() || self.rows.has(name) || self.is_announced(name)
    }

    /// Returns whether a database has a row in `_Server`, but no data yet.
    pub(crate) fn is_awaited(&self, name: &str) -> bool {
        self.rows.has(name) && self.served(name).is_none()
    }

    /// Returns the sorted names of the standalone databases, without `_Server`.
    pub fn standalone_names(&self) -> Vec<String> {
        let mut names = self.rows.names_of(Model::Standalone);
        names.retain(|name| name != server_database::NAME);
        names.sort_unstable();
        names
    }

    pub fn memory(&self) -> &Arc<ClientMemory> {
        &self.memory
    }

    /// Returns the server ID (`get_server_id`), which is new at each start.
    pub fn id(&self) -> Uuid {
        self.id
    }

    /// Returns the names of all databases, including announced ones.
    pub fn known_names(&self) -> BTreeSet<String> {
        let mut names: BTreeSet<String> = self.names().into_iter().collect();
        names.extend(self.announced.read().iter().cloned());
        names
    }

    /// Converts a database, and then sends the session an event with the request's `number`. `memory` is held until
    /// then.
    pub(crate) fn convert(
        self: &Arc<Self>,
        served: &ServedDatabase,
        schema: Arc<Schema>,
        mailbox: Arc<Mailbox>,
        number: u64,
        memory: Reservation,
        abandonment: Option<AbandonmentCheck>,
    ) {
        let service = self.clone();
        let converted = schema.clone();
        // For a replicated database, its own module has reported the new schema already.
        let is_announced_elsewhere = served.database.is_replicated();
        let done = Box::new(move |result: Result<(), Error>| {
            drop(memory);
            let succeeded = result.is_ok();
            mailbox.push(SessionEvent::Converted { number, result });
            if succeeded && !is_announced_elsewhere {
                service.schema_changed(converted);
            }
        });
        served.database.have_converted(schema, abandonment, done);
    }

    /// Updates a converted database's row in `_Server` and notifies sessions.
    pub fn schema_changed(&self, schema: Arc<Schema>) {
        let (name, version) = (schema.name.clone(), schema.version.clone());
        if let Err(error) = self.rows.set_schema(&self.server, &name, schema) {
            tracing::error!(parent: &self.span, "{name}: cannot update its schema in _Server: {error}");
        }
        tracing::info!(parent: &self.span, "{name}: converted to schema {version}");
        self.raise(CONVERSION);
    }

    /// Disables conditional monitoring and disconnects all clients so that they detect it.
    pub fn disable_conditions(&self) {
        self.conditional_monitoring
            .store(false, AtomicOrdering::Relaxed);
        self.disconnect_all();
    }

    pub(crate) fn has_conditions(&self) -> bool {
        self.conditional_monitoring.load(AtomicOrdering::Relaxed)
    }
}

/// Creates a served database and the task that updates its monitors.
fn serve(
    version: Version,
    commit_log: Box<dyn CommitLog>,
    reserved: bool,
    database_changes: &Arc<Notify>,
    shared_account: &Arc<Account>,
) -> ServedDatabase {
    let monitors = MonitorRegistry::new(shared_account.clone());
    let (notified, database_changes) = (monitors.clone(), Arc::clone(database_changes));
    let watcher = Box::new(move || {
        notified.notify();
        database_changes.notify_waiters();
    });
    let database = Database::new(version, commit_log, watcher);
    database.count_versions_in(shared_account.clone());
    tokio::spawn(monitors.clone().run(Arc::downgrade(&database)));
    ServedDatabase {
        database,
        monitors,
        reserved,
        removed: AtomicBool::new(false),
        transactions: Rate::new(),
    }
}
