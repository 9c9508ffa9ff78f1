//! Restores a backup to a running server, in one transaction.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, bail};
use ic_client::view_query::ViewQuery;
use ic_client::{
    Fetched, LeaderRequirement, ServerAddresses, ServerConnection, TransactionOutcome,
    fetch_for_update, read_results,
};
use ic_files::hold_mark;
use ic_schemas::IcDatabase;
use ovsdb_engine::Version;
use ovsdb_net::client::CallError;
use serde_json::{Value, json};

use super::backup_file::BackupFile;
use super::counters::{self, COUNTER};
use super::difference::Difference;
use super::live_rules::{self, RulesSource};
use super::live_values::NB_GLOBAL;
use super::lost_switches::LostSwitches;
use super::transaction::params;
use super::tunnel_keys::{self, KeyChange};
use super::{changed_zones, live_protection, live_values, size};
use crate::commands::preview::{Preview, awaited_switches, check_known};
use crate::progress::Progress;

/// Maximum number of attempts. An attempt fails if other clients write to the database between the fetch and the
/// transaction, or if the connection is lost.
const MAX_ATTEMPTS: usize = 20;
/// The hint for a transaction without a reply. It was applied completely or not at all.
const OUTCOME_UNKNOWN: &str = "outcome unknown: run --dry-run to see whether it was applied";
/// Pause between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// A backup, and the server whose data it replaces.
pub struct RestoreTarget {
    backup: BackupFile,
    rules: RulesSource,
    /// The value that replaces the live counters, or `None` if they are kept.
    counter: Option<i64>,
    leader: ServerConnection,
    present: Fetched,
    /// The data after the restore.
    wanted: Version,
    difference: Difference,
    /// The difference without the mark of a database that was created empty, which is not data. `None` if it has none.
    shown: Option<Difference>,
    key_changes: Vec<KeyChange>,
    /// The switches and routers that the same command deletes from the northbound database. Their keys do not matter.
    pub(super) lost: LostSwitches,
    hold_warnings: Vec<String>,
    /// The parameters of `transact`, and the number of `wait` operations at their beginning.
    transaction: (String, usize),
}

impl RestoreTarget {
    /// Finds the leader, fetches its data, and prepares the transaction. Changes nothing.
    ///
    /// # Errors
    /// If no leader replies, if the backup does not fit the server's schema or lacks a protected switch, or if the
    /// transaction is too long for the server.
    pub async fn prepare(
        backup: BackupFile,
        rules: RulesSource,
        remotes: &ServerAddresses,
        limit: Duration,
    ) -> anyhow::Result<RestoreTarget> {
        RestoreTarget::prepare_with(backup, rules, None, remotes, limit).await
    }

    /// Fetches the data and prepares the transaction again, with `counter` in place of the live counters.
    pub async fn refresh(
        &mut self,
        counter: Option<i64>,
        remotes: &ServerAddresses,
        limit: Duration,
    ) -> anyhow::Result<()> {
        let backup = self.backup.clone();
        let fresh =
            RestoreTarget::prepare_with(backup, self.rules, counter, remotes, limit).await?;
        let lost = std::mem::take(&mut self.lost);
        *self = RestoreTarget { lost, ..fresh };
        Ok(())
    }

    async fn prepare_with(
        backup: BackupFile,
        rules: RulesSource,
        counter: Option<i64>,
        remotes: &ServerAddresses,
        limit: Duration,
    ) -> anyhow::Result<RestoreTarget> {
        let name = backup.database.database();
        let servers: ServerAddresses = remotes.clone();
        let remotes = remotes.of(backup.database);
        let mut leader =
            ServerConnection::find(remotes, name, LeaderRequirement::Leader, limit).await?;
        let progress = Progress::stream(name);
        let shown = progress.clone();
        let present = fetch_for_update(&mut leader, move |bytes| shown.set_bytes(bytes as u64));
        let present = tokio::time::timeout(limit, present).await;
        progress.clear();
        let present = present.with_context(|| {
            format!("{}: no answer within {} s", leader.remote, limit.as_secs())
        })??;
        let unchanged = || format!("{}: nothing was changed", backup.path.display());
        // The transaction fails if a live value changes meanwhile, and all of this is done again.
        let (wanted, key_changes) = live_values::keep(&present.version, &backup.version, counter)
            .with_context(unchanged)?;
        let wanted = live_protection::keep(&present.version, wanted, &leader.remote)
            .with_context(unchanged)?;
        let wanted = live_rules::keep(&present.version, wanted, rules)?;
        let mut wanted = hold_mark::removed_from(&wanted)?;
        let shown = match hold_mark::value(&present.version) {
            Some(_) => Some(Difference::between(
                &hold_mark::removed_from(&present.version)?,
                &wanted,
            )),
            None => None,
        };
        let mut hold_warnings: Vec<String> = Vec::new();
        if let Some(mark) = hold_mark::value(&present.version) {
            hold_warnings = reasons_to_hold(&wanted, &ViewQuery { servers, limit }).await;
            if !hold_warnings.is_empty() {
                wanted = hold_mark::added_to(&wanted, mark)?;
            }
        }
        let difference = Difference::between(&present.version, &wanted);
        let transaction = params(&present, &difference);
        if !difference.is_empty() {
            let fits = size::check(&mut leader, &transaction.0, limit).await;
            fits.with_context(unchanged)?;
        }
        Ok(RestoreTarget {
            backup,
            rules,
            counter,
            leader,
            present,
            wanted,
            difference,
            shown,
            key_changes,
            lost: LostSwitches::default(),
            hold_warnings,
            transaction,
        })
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

    /// Returns a text with the changes. `done` says whether they have been made.
    pub fn describe(&self, done: bool) -> String {
        let shown = self.shown.as_ref().unwrap_or(&self.difference);
        let rows = shown.describe(&self.present.version, done);
        let rules = live_rules::describe(
            &self.present.version,
            &self.backup.version,
            self.rules,
            done,
        );
        let mut key_changes = self.key_changes.clone();
        key_changes.retain(|it| !self.lost.explains(it));
        rows + &tunnel_keys::describe(&key_changes, done) + &rules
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
        let versions = (&self.present.version, &self.wanted);
        let (old, new) = (
            live_rules::rules_of(versions.0),
            live_rules::rules_of(versions.1),
        );
        if let Some(access) = self.leader.guard_access(query.limit).await? {
            check_known(&access, &old, &new)?;
        }
        if self.backup.database != IcDatabase::Southbound || self.difference.is_empty() {
            return Ok(None);
        }
        let preview = Preview::of_rows(query, &mut self.leader, versions, None).await;
        let mut preview =
            preview.unwrap_or_else(|error| Preview::of_rules(&old, &new).or_unknown(&error));
        // Only the first warnings are listed. The zones follow those about the rules, and precede the many lost routes.
        let position = Preview::of_rules(&old, &new).effects.harms.len();
        let harms = &mut preview.effects.harms;
        let position = position.min(harms.len());
        harms.splice(
            position..position,
            changed_zones::warnings(versions.0, &self.backup.version, are_zones_held),
        );
        preview.add_backup(&self.backup.version, versions);
        Ok(Some(preview))
    }

    /// Returns why the restore does not end the hold. Empty if it does, or if there is none.
    pub fn hold_warnings(&self) -> Vec<String> {
        self.hold_warnings.clone()
    }

    /// Returns the connection to the server.
    pub fn server(&mut self) -> &mut ServerConnection {
        &mut self.leader
    }

    /// Gives the northbound counter its corrected value ahead of the other rows. Returns false if it needs none.
    pub async fn raise_counter(
        &mut self,
        remotes: &ServerAddresses,
        limit: Duration,
    ) -> anyhow::Result<bool> {
        let Some(value) = self
            .counter
            .filter(|it| *it > counters::requested(self.present()))
        else {
            return Ok(false);
        };
        // The server may have closed the connection while a person was reading the warnings.
        let name = self.database_name();
        let servers = remotes.of(self.backup.database);
        self.leader =
            ServerConnection::find(servers, name, LeaderRequirement::Leader, limit).await?;
        let raise = json!([name, {"op": "update", "table": NB_GLOBAL, "where": [[COUNTER, "<", value]],
            "row": {COUNTER: value}}]);
        if let TransactionOutcome::Rejected(why) =
            send(&mut self.leader, &raise.to_string(), 0, limit).await?
        {
            bail!("{}: {why}", self.leader.remote);
        }
        Ok(true)
    }

    /// Sends the transaction and waits for its results.
    async fn send(&mut self, limit: Duration) -> Result<TransactionOutcome, CallError> {
        let (params, waits) = &self.transaction;
        let size = ic_view::format::size(u64::try_from(params.len()).unwrap_or(u64::MAX));
        let progress = Progress::wait(format!("{}: sending {size}", self.database_name()));
        let outcome = send(&mut self.leader, params, *waits, limit).await;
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
    let reply = tokio::time::timeout(limit, server.client.call("transact", params)).await;
    let late = |_| CallError::Protocol(format!("no answer within {} s", limit.as_secs()));
    let reply = reply.map_err(late)??;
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
    remotes: &ServerAddresses,
    limit: Duration,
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
        match target.send(limit).await {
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
        let refreshed = target.refresh(target.counter, remotes, limit).await;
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

/// Returns the reasons for which held zones could lose ports with the switches of `wanted`. The newest backup may be
/// older than a switch, or one of the empty server.
async fn reasons_to_hold(wanted: &Version, query: &ViewQuery) -> Vec<String> {
    const RELEASE: &str = "or run `ovn-ic-db zone release`";
    let Ok(reply) = query.view(None).await else {
        return vec![format!(
            "the server does not say which transit switches the zones need: they stay held back until it knows, {RELEASE}"
        )];
    };
    let names: BTreeSet<String> = live_values::switch_names(wanted);
    let missing = awaited_switches(&reply.view).into_iter();
    missing.filter(|name| !names.contains(*name))
        .map(|name| format!("the backup lacks transit switch {name}: the zones stay held back until you add it, {RELEASE}"))
        .collect()
}
