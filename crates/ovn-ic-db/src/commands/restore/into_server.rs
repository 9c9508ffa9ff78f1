//! Restores a backup to a running server, in one transaction.

use std::time::Duration;

use anyhow::{Context, bail};
use ic_client::view_query::ViewQuery;
use ic_client::{
    EarlySearch, Export, Fetched, LeaderRequirement, Purpose, ServerConnection, TransactionOutcome,
    read_results, within,
};
use ic_files::hold_mark;
use ic_protocol::methods::AccessReport;
use ic_schemas::IcDatabase;
use ovsdb_engine::Version;
use ovsdb_net::client::CallError;
use serde_json::{Value, json};

use super::backup_file::BackupFile;
use super::counters::{self, COUNTER};
use super::difference::Difference;
use super::interruption::NoLeader;
use super::kept_bindings::{BoundPorts, PARENT, PORT_NAME};
use super::kept_switches::NewerSwitches;
use super::live_values::{NB_GLOBAL, PORTS};
use super::plan::{Plan, Policy};
use super::transaction::params;
use super::{changed_zones, live_remotes, live_rules, size, tunnel_keys};
use crate::commands::backup::download;
use crate::commands::preview::Preview;
use crate::progress::Progress;

/// Maximum number of attempts. An attempt fails if other clients write to the database between the fetch and the
/// transaction, or if the connection is lost.
const MAX_ATTEMPTS: usize = 20;
/// The hint for a transaction without a reply. It was applied completely or not at all.
const OUTCOME_UNKNOWN: &str = "outcome unknown: run --dry-run to see whether it was applied";
/// Pause between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum time to find the server of a database that is only read. A restore must also work while that one is down.
const OTHER_DATABASE_TIMEOUT: Duration = Duration::from_secs(10);

/// Finds the leader of a database, after a server has answered this command before.
pub async fn find_leader(
    query: &ViewQuery,
    database: IcDatabase,
) -> anyhow::Result<ServerConnection> {
    let leader = query.connect(database, LeaderRequirement::Leader).await;
    leader.context(NoLeader)
}

/// Begins to look for a server of the other database than `restored`.
pub fn search_other(query: &ViewQuery, restored: IcDatabase) -> EarlySearch {
    let other = match restored {
        IcDatabase::Northbound => IcDatabase::Southbound,
        IcDatabase::Southbound => IcDatabase::Northbound,
    };
    EarlySearch::start(&query.servers, other, query.limit)
}

/// Returns the rows of a database that is not restored, or `None` if it does not answer.
pub async fn other_rows(search: EarlySearch, limit: Duration) -> Option<Version> {
    let read = async |server| download(server, Purpose::Reading, limit).await;
    let search = search.with_cutoff(OTHER_DATABASE_TIMEOUT);
    let export = search.read(LeaderRequirement::Leader, read).await.ok()?;
    Some(export.ok()?.fetched.version)
}

async fn other_leader(query: &ViewQuery, database: IcDatabase) -> Option<ServerConnection> {
    let server = tokio::time::timeout(OTHER_DATABASE_TIMEOUT, find_leader(query, database));
    server.await.ok()?.ok()
}

/// Returns the ports that have a binding now, or `None` if the southbound database does not answer. Reads only their
/// names, so that the answer is still fresh when it arrives.
async fn present_ports(query: &ViewQuery) -> Option<BoundPorts> {
    let mut server = other_leader(query, IcDatabase::Southbound).await?;
    let select =
        json!({"op": "select", "table": PORTS, "where": [], "columns": [PARENT, PORT_NAME]});
    let results = server.transact(vec![select], query.limit).await.ok()?;
    let mut bound = BoundPorts::new();
    for row in results.first()?["rows"].as_array()? {
        let ports = bound.entry(row[PARENT].as_str()?.to_owned()).or_default();
        ports.insert(row[PORT_NAME].as_str()?.to_owned());
    }
    Some(bound)
}

/// A backup, and the server whose data it replaces.
pub struct RestoreTarget {
    backup: BackupFile,
    policy: Policy,
    /// Whether the other database has answered.
    knows_other: bool,
    leader: ServerConnection,
    /// What the guard makes of that connection. `None` if the server has no guard.
    access: Option<AccessReport>,
    present: Fetched,
    plan: Plan,
    /// The warning that the rows of the backup close the client port. Empty if they do not.
    closing_warning: String,
    difference: Difference,
    /// The difference without the keys of the hold, which are not data. `None` if the database has no mark.
    shown: Option<Difference>,
    /// What the same command does to the northbound database. The keys of the switches that it deletes do not matter.
    pub(super) northbound: NewerSwitches,
    /// The parameters of `transact`, and the number of `wait` operations at their beginning.
    transaction: (String, usize),
}

impl RestoreTarget {
    /// Prepares the transaction. Changes nothing. See [`Plan::new`] for `other`.
    ///
    /// # Errors
    /// As [`Plan::new`], and if the transaction is too long for the server.
    pub(super) async fn prepare(
        backup: BackupFile,
        live: Export,
        other: Option<&Version>,
        policy: Policy,
        limit: Duration,
    ) -> anyhow::Result<RestoreTarget> {
        let (mut leader, present, access) = (live.server, live.fetched, live.access);
        let unchanged = || format!("{}: nothing was changed", backup.path.display());
        // The transaction fails if a live value changes meanwhile, and all of this is done again.
        let live = &present.version;
        let plan =
            Plan::new(&backup, (live, &leader.remote), other, policy).with_context(unchanged)?;
        let shown = match hold_mark::value(live) {
            Some(_) => Some(Difference::between(
                &hold_mark::removed_from(live)?,
                &hold_mark::removed_from(&plan.wanted)?,
            )),
            None => None,
        };
        let difference = Difference::between(live, &plan.wanted);
        let transaction = params(&present, &difference);
        if !difference.is_empty() {
            let fits = size::check(&mut leader, &transaction.0, limit).await;
            fits.with_context(unchanged)?;
        }
        let mut closing_warning = String::new();
        if plan.takes_remotes {
            closing_warning = live_remotes::closing_warning(&backup, &leader.remote, limit).await;
        }
        Ok(RestoreTarget {
            closing_warning,
            backup,
            policy,
            knows_other: other.is_some(),
            leader,
            access,
            present,
            plan,
            difference,
            shown,
            northbound: NewerSwitches::default(),
            transaction,
        })
    }

    /// Fetches the data and prepares the transaction again.
    async fn refresh(&mut self, query: &ViewQuery) -> anyhow::Result<()> {
        let backup = self.backup.clone();
        let other = if self.knows_other {
            other_rows(search_other(query, backup.database), query.limit).await
        } else {
            None
        };
        let leader = find_leader(query, backup.database).await?;
        let live = download(leader, Purpose::Update, query.limit).await?;
        let fresh =
            RestoreTarget::prepare(backup, live, other.as_ref(), self.policy, query.limit).await?;
        let northbound = std::mem::take(&mut self.northbound);
        *self = RestoreTarget {
            northbound,
            ..fresh
        };
        Ok(())
    }

    /// Returns the database's name.
    pub fn database_name(&self) -> &'static str {
        self.backup.database.database()
    }

    pub fn backup(&self) -> &BackupFile {
        &self.backup
    }

    /// Returns the server's data before the restore.
    pub fn present(&self) -> &Version {
        &self.present.version
    }

    pub(super) fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Returns a text with the changes. `done` says whether they have been made.
    pub fn describe(&self, done: bool) -> String {
        let (live, saved, plan) = (self.present(), &self.backup.version, &self.plan);
        let mut key_changes = plan.key_changes.clone();
        key_changes.retain(|it| !self.northbound.explains(it));
        [
            self.shown
                .as_ref()
                .unwrap_or(&self.difference)
                .describe(live, done),
            plan.newer_switches.describe(),
            plan.kept_bindings.clone(),
            tunnel_keys::describe(&key_changes, done),
            live_rules::describe(live, saved, self.policy.rules, done),
            if plan.takes_remotes {
                live_remotes::describe_taken(&self.backup, done)
            } else {
                live_remotes::describe_kept(live, saved)
            },
            self.closing_warning.clone(),
        ]
        .concat()
    }

    /// Returns what the restore does to the zones. `None` for the northbound database.
    ///
    /// # Errors
    /// If not all members can read the rules that it would store.
    pub async fn preview(
        &mut self,
        query: &ViewQuery,
        are_zones_held: bool,
    ) -> anyhow::Result<Option<Preview>> {
        let versions = (&self.present.version, &self.plan.wanted);
        if self.backup.database != IcDatabase::Southbound || self.difference.is_empty() {
            return Ok(None);
        }
        let [old, new] = [versions.0, versions.1].map(live_rules::rules_of);
        let access = self.access.clone();
        let preview = Preview::with_access(query, &mut self.leader, access, versions, None).await;
        let mut preview =
            preview.unwrap_or_else(|error| Preview::of_rules(&old, &new).or_unknown(&error));
        // Only the first warnings are listed. The zones follow those about the rules, and precede the many lost routes.
        let position = Preview::of_rules(&old, &new).effects.harms.len();
        let harms = &mut preview.effects.harms;
        let position = position.min(harms.len());
        let is_lost = changed_zones::is_lost(versions.0, &self.backup.version, are_zones_held);
        harms.splice(
            position..position,
            changed_zones::warnings(versions.0, versions.1, is_lost),
        );
        preview.add_backup(&self.backup.version, versions);
        Ok(Some(preview))
    }

    /// Returns the connection to the server.
    pub fn server(&mut self) -> &mut ServerConnection {
        &mut self.leader
    }

    /// Gives the northbound counter its corrected value ahead of the other rows. Returns false if it needs none.
    pub(super) async fn raise_counter(&mut self, query: &ViewQuery) -> anyhow::Result<bool> {
        let Some(value) = self
            .policy
            .counter
            .filter(|it| *it > counters::requested(self.present()))
        else {
            return Ok(false);
        };
        // The server may have closed the connection while a person was reading the warnings.
        let name = self.database_name();
        self.leader = find_leader(query, self.backup.database).await?;
        let raise = json!([name, {"op": "update", "table": NB_GLOBAL, "where": [[COUNTER, "<", value]],
            "row": {COUNTER: value}}]);
        if let TransactionOutcome::Rejected(why) =
            send(&mut self.leader, &raise.to_string(), 0, query.limit).await?
        {
            bail!("{}: {why}", self.leader.remote);
        }
        Ok(true)
    }

    /// Sends the transaction and waits for its results, unless a zone has begun to use a row that it deletes.
    async fn send(&mut self, query: &ViewQuery) -> Result<TransactionOutcome, CallError> {
        // The transaction cannot wait for rows of the other database, so they are read as late as possible.
        let newer = &self.plan.newer_switches;
        if newer.has_deleted()
            && present_ports(query)
                .await
                .is_none_or(|it| newer.is_outdated_by(&it))
        {
            return Ok(TransactionOutcome::Changed);
        }
        let (params, waits) = &self.transaction;
        let size = ic_view::format::size(u64::try_from(params.len()).unwrap_or(u64::MAX));
        let progress = Progress::wait(format!("{}: sending {size}", self.database_name()));
        let outcome = send(&mut self.leader, params, *waits, query.limit).await;
        progress.clear();
        outcome
    }
}

/// Sends a transaction that begins with `waits` operations of type `wait`, and waits for its results.
async fn send(
    server: &mut ServerConnection,
    params: &str,
    waits: usize,
    limit: Duration,
) -> Result<TransactionOutcome, CallError> {
    let reply = within(limit, server.client.call("transact", params)).await??;
    let results: Vec<Value> =
        serde_json::from_slice(&reply).map_err(|error| CallError::Protocol(error.to_string()))?;
    Ok(read_results(&results, waits))
}

/// Restores one database. Returns a text with the changes. Calls `before` before each attempt, with the data that the
/// attempt replaces.
///
/// # Errors
/// If the server rejects the transaction, or if other clients write to the database during every attempt. Nothing was
/// changed then, unless the error says that the outcome is unknown.
pub async fn restore_one(
    target: &mut RestoreTarget,
    query: &ViewQuery,
    mut before: impl FnMut(&Version) -> anyhow::Result<()>,
) -> anyhow::Result<String> {
    // The changes of the last transaction whose connection was lost before the reply.
    let mut unconfirmed: Option<String> = None;
    let mut lost_connections = 0;
    for attempt in 0.. {
        if target.difference.is_empty() {
            return Ok(unconfirmed.unwrap_or_else(|| target.describe(true)));
        }
        if attempt == MAX_ATTEMPTS {
            break;
        }
        before(&target.present.version)?;
        let changes = target.describe(true);
        match target.send(query).await {
            Ok(TransactionOutcome::Done) => return Ok(changes),
            Ok(TransactionOutcome::Changed) => {}
            Ok(TransactionOutcome::Rejected(why)) => {
                bail!("not restored: {}: {why}", target.leader.remote)
            }
            Err(CallError::Io(_) | CallError::Closed) => {
                lost_connections += 1;
                unconfirmed = Some(changes);
            }
            Err(error) => bail!("{OUTCOME_UNKNOWN}: {}: {error}", target.leader.remote),
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
        let refreshed = target.refresh(query).await;
        refreshed.context(match unconfirmed {
            Some(_) => format!("connection lost before the reply: {OUTCOME_UNKNOWN}"),
            None => "not restored".to_owned(),
        })?;
    }
    match lost_connections {
        0 => bail!(
            "not restored: concurrent writes on every attempt; run `ovn-ic-db doctor` to see whether a zone writes in a \
             loop, correct that or stop its ovn-ic, and restore again"
        ),
        lost => bail!(
            "{}: connection lost before the reply in {lost} of {MAX_ATTEMPTS} attempts: {OUTCOME_UNKNOWN}",
            target.leader.remote
        ),
    }
}
