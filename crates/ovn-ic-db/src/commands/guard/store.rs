//! Reads and writes the two copies of the rules. The southbound one leads, and the northbound one is made equal to it.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, bail};
use ic_guard::mark::EMPTIED_KEY;
use ic_guard::rules::Rules;
use ic_node::guard::AccessReport;
use ic_schemas::IcDatabase;
use ic_view::guard::{GuardClient, rule_changes};
use ovsdb_net::client::CallError;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::client::view_query::ViewQuery;
use crate::client::{
    LeaderRequirement, ServerConnection, TransactionOutcome, forwarding_operation, read_results,
};

/// Maximum number of attempts. One fails if another client writes the row at the same time, or the connection is lost.
const MAX_ATTEMPTS: u32 = 30;
/// Pause after a failed attempt.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The stored keys and values of the rules.
pub type StoredRules = BTreeMap<String, String>;

/// One database's copy of the rules, with the connection that it was read on.
pub struct RulesCopy {
    database: IcDatabase,
    limit: Duration,
    pub server: ServerConnection,
    pub access: AccessReport,
    pub rules: Rules,
    /// The registered zones. Empty for the northbound database.
    pub zones: Vec<String>,
    /// The global row with its `external_ids`, in a list that is empty if there is no row.
    rows: Value,
    /// The old and the new name of a row of `Availability_Zone` that is renamed together with the next write.
    pub renamed_row: Option<(String, String)>,
}

impl RulesCopy {
    /// Reads the rules from a server that has a leader.
    pub async fn read(query: &ViewQuery, database: IcDatabase) -> anyhow::Result<RulesCopy> {
        let (servers, name, limit) = (query.servers.of(database), database.database(), query.limit);
        let mut server =
            ServerConnection::find(servers, name, LeaderRequirement::Leader, limit).await?;
        let access = server.guard_access(limit).await?;
        let access = access.with_context(|| format!("{}: {}", server.remote, super::NO_GUARD))?;
        let mut copy = RulesCopy {
            database,
            limit,
            server,
            access,
            rules: Rules::default(),
            zones: Vec::new(),
            rows: Value::Null,
            renamed_row: None,
        };
        copy.refresh().await?;
        Ok(copy)
    }

    /// Reads the southbound and the northbound copy. A southbound database that has never had rules is lost or new, and
    /// gets the northbound ones first, so that no command replaces the only copy.
    pub async fn read_both(query: &ViewQuery) -> anyhow::Result<(RulesCopy, RulesCopy)> {
        let mut southbound = RulesCopy::read(query, IcDatabase::Southbound).await?;
        let northbound = RulesCopy::read(query, IcDatabase::Northbound).await?;
        if southbound.has_never_had_rules() && !northbound.rules.stored().is_empty() {
            southbound.write(&northbound.rules).await?;
            southbound.refresh().await?;
        }
        Ok((southbound, northbound))
    }

    fn has_never_had_rules(&self) -> bool {
        let mut pairs = self.rows[0]["external_ids"][1]
            .as_array()
            .into_iter()
            .flatten();
        self.rules.stored().is_empty() && !pairs.any(|pair| pair[0] == EMPTIED_KEY)
    }

    /// Returns this command as the rules see it.
    pub fn caller(&self) -> GuardClient {
        let caller = &self.access.caller;
        GuardClient {
            host: caller.address.map(|it| it.to_string()).unwrap_or_default(),
            certificate: caller.certificate.clone(),
        }
    }

    fn table(&self) -> &'static str {
        match self.database {
            IcDatabase::Northbound => "IC_NB_Global",
            IcDatabase::Southbound => "IC_SB_Global",
        }
    }

    async fn refresh(&mut self) -> anyhow::Result<()> {
        let select = |table, column| json!({"op": "select", "table": table, "where": [], "columns": [column]});
        let mut operations = vec![
            select(self.table(), "external_ids"),
            forwarding_operation(&self.server.schema),
        ];
        if self.database == IcDatabase::Southbound {
            operations.push(select("Availability_Zone", "name"));
        }
        let results = self.server.transact(operations, self.limit).await;
        let results = results.with_context(|| self.server.remote.to_string())?;
        if let TransactionOutcome::Rejected(why) = read_results(&results, 0) {
            bail!("{}: {why}", self.server.remote);
        }
        let results = Value::Array(results);
        self.rows = results[0]["rows"].clone();
        let pairs = self.rows[0]["external_ids"][1]
            .as_array()
            .into_iter()
            .flatten();
        self.rules = Rules::parse(pairs.filter_map(|pair| pair[0].as_str().zip(pair[1].as_str())));
        let zones = results[2]["rows"].as_array().into_iter().flatten();
        let zones = zones.filter_map(|zone| zone["name"].as_str());
        self.zones = zones.map(str::to_owned).collect();
        self.zones.sort();
        Ok(())
    }

    /// Stores rules, unless the row has changed since it was read.
    async fn write(&mut self, wanted: &Rules) -> anyhow::Result<Attempt> {
        let (table, changes) = (self.table(), rule_changes(&self.rules, wanted));
        if changes.is_empty() && self.renamed_row.is_none() {
            return Ok(Attempt::Done);
        }
        let keys: Vec<&str> = changes.iter().map(|change| change.key).collect();
        let pairs: Vec<_> = (changes.iter().filter_map(|it| Some((it.key, it.new?)))).collect();
        let write = match self.rows[0].is_null() {
            true => {
                json!({"op": "insert", "table": table, "row": {"external_ids": ["map", pairs]}})
            }
            false => json!({"op": "mutate", "table": table, "where": [], "mutations": [
                ["external_ids", "delete", ["set", keys]], ["external_ids", "insert", ["map", pairs]]]}),
        };
        let mut operations = vec![
            json!({"op": "wait", "table": table, "where": [], "columns": ["external_ids"], "until": "==",
                "rows": self.rows, "timeout": 0}),
            write,
            json!({"op": "comment", "comment": "ovn-ic-db guard"}),
            json!({"op": "commit", "durable": true}),
        ];
        operations.extend(self.renamed_row.iter().map(|(old, new)| {
            json!({"op": "update", "table": "Availability_Zone", "where": [["name", "==", old]], "row": {"name": new}})
        }));
        let results = self.server.transact(operations, self.limit).await;
        let remote = &self.server.remote;
        match results.map(|results| read_results(&results, 1)) {
            Ok(TransactionOutcome::Done) => Ok(Attempt::Done),
            Ok(TransactionOutcome::Changed) => Ok(Attempt::Overtaken),
            Ok(TransactionOutcome::Rejected(why)) => bail!("not changed: {remote}: {why}"),
            Err(CallError::Io(_) | CallError::Closed) => Ok(Attempt::Unconfirmed),
            Err(error) => bail!("{OUTCOME_UNKNOWN}: {remote}: {error}"),
        }
    }
}

const OUTCOME_UNKNOWN: &str = "outcome unknown: run ovn-ic-db guard to see it";

/// The outcome of one write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Attempt {
    Done,
    /// Another client has changed the row, so nothing was written.
    Overtaken,
    /// The connection was lost before the reply.
    Unconfirmed,
}

/// A change of the rules that both databases have.
pub struct StoredChange {
    pub old: Rules,
    pub new: Rules,
    /// The northbound copy before the change.
    pub northbound: Rules,
}

/// Changes the rules in both databases. Calls `edit` again if another client changes them at the same time.
pub async fn change(
    query: &ViewQuery,
    southbound: &mut RulesCopy,
    mut edit: impl FnMut(&RulesCopy) -> anyhow::Result<StoredRules>,
) -> anyhow::Result<StoredChange> {
    for _ in 0..MAX_ATTEMPTS {
        let old = southbound.rules.clone();
        let new = Rules::parse(edit(southbound).context("not changed")?);
        let is_done = match southbound.write(&new).await? {
            Attempt::Done => true,
            Attempt::Overtaken => {
                sleep(RETRY_INTERVAL).await;
                southbound.refresh().await.context("not changed")?;
                false
            }
            Attempt::Unconfirmed => {
                let again = RulesCopy::read(query, IcDatabase::Southbound).await;
                *southbound = again.context(OUTCOME_UNKNOWN)?;
                southbound.rules == new
            }
        };
        if is_done {
            let copied = copy_to_northbound(query, southbound, &new).await;
            let former = copied.context(
                "the southbound database has the change, but the northbound one may not; repeat the command",
            )?;
            return Ok(StoredChange {
                old,
                new,
                northbound: former,
            });
        }
    }
    bail!("not changed: concurrent writes on every attempt")
}

/// Makes the northbound rules equal to the southbound ones. Returns what they were.
async fn copy_to_northbound(
    query: &ViewQuery,
    southbound: &mut RulesCopy,
    written: &Rules,
) -> anyhow::Result<Rules> {
    for _ in 0..MAX_ATTEMPTS {
        let mut northbound = RulesCopy::read(query, IcDatabase::Northbound).await?;
        // Read in this order, the rules of a concurrent command are either copied here or make this write fail. The
        // southbound connection is closed if the change has cut off this command.
        let wanted = match southbound.refresh().await {
            Ok(()) => &southbound.rules,
            Err(_) => written,
        };
        if northbound.write(wanted).await? == Attempt::Done {
            return Ok(northbound.rules);
        }
        sleep(RETRY_INTERVAL).await;
    }
    bail!("concurrent writes on every attempt")
}
