//! Reads and writes the two copies of the rules. The southbound copy is authoritative, and the northbound copy is
//! updated to match it.

use std::collections::BTreeMap;

use anyhow::{Context, bail};
use ic_client::view_query::ViewQuery;
use ic_client::{GlobalExternalIds, REUSE_TIMEOUT};
use ic_guard::mark::EMPTIED_KEY;
use ic_guard::rules::Rules;
use ic_observer::guard::rule_changes;
use ic_observer::reports::guard::GuardClient;
use ic_protocol::methods::AccessReport;
use ic_schemas::IcDatabase;
use serde_json::{Value, json};
use tokio::time::timeout;

const ZONES: &str = "Availability_Zone";

/// The stored keys and values of the rules.
pub type StoredRules = BTreeMap<String, String>;

/// One database's copy of the rules, with the connection that it was read on.
pub struct RulesCopy {
    pub ids: GlobalExternalIds,
    pub access: AccessReport,
    pub rules: Rules,
    /// The registered zones. Empty for the northbound database.
    pub zones: Vec<String>,
    /// The old and the new name of a row of `Availability_Zone` that is renamed together with the next write.
    pub renamed_row: Option<(String, String)>,
}

impl RulesCopy {
    /// Reads the rules from a server that has a leader.
    pub async fn read(query: &ViewQuery, database: IcDatabase) -> anyhow::Result<RulesCopy> {
        RulesCopy::read_like(query, database, &Rules::default()).await
    }

    /// Reads the rules like [`RulesCopy::read`], and parses only those that differ from `known`.
    pub async fn read_like(
        query: &ViewQuery,
        database: IcDatabase,
        known: &Rules,
    ) -> anyhow::Result<RulesCopy> {
        Ok(RulesCopy::read_unparsed(query, database)
            .await?
            .parsed_like(known))
    }

    fn parsed_like(mut self, known: &Rules) -> RulesCopy {
        self.rules = known.reparse(self.ids.pairs());
        self
    }

    async fn read_unparsed(query: &ViewQuery, database: IcDatabase) -> anyhow::Result<RulesCopy> {
        let mut ids =
            GlobalExternalIds::read(query.servers.of(database), database, query.limit).await?;
        let server = &mut ids.server;
        let access = server.guard_access(query.limit).await?;
        let access = access.with_context(|| format!("{}: {}", server.remote, super::NO_GUARD))?;
        let mut zones = Vec::new();
        if database == IcDatabase::Southbound {
            let select = json!({"op": "select", "table": ZONES, "where": [], "columns": ["name"]});
            let results = server.transact(vec![select], query.limit).await;
            let results = Value::Array(results.with_context(|| server.remote.to_string())?);
            let rows = results[0]["rows"].as_array().into_iter().flatten();
            zones.extend(rows.filter_map(|zone| Some(zone["name"].as_str()?.to_owned())));
            zones.sort();
        }
        Ok(RulesCopy {
            rules: Rules::default(),
            ids,
            access,
            zones,
            renamed_row: None,
        })
    }

    /// Reads the southbound and the northbound copy. A southbound database that has never had rules is lost or new, and
    /// gets the northbound ones first, so that no command replaces the only copy.
    pub async fn read_both(query: &ViewQuery) -> anyhow::Result<(RulesCopy, RulesCopy)> {
        // If both fail, the error is that of the authoritative copy.
        let (mut southbound, northbound) =
            tokio::try_join!(RulesCopy::read(query, IcDatabase::Southbound), async {
                Ok(RulesCopy::read_unparsed(query, IcDatabase::Northbound).await)
            })?;
        let northbound = northbound?.parsed_like(&southbound.rules);
        let was_emptied = southbound.ids.get(EMPTIED_KEY).is_some();
        if southbound.rules.stored().is_empty()
            && !was_emptied
            && !northbound.rules.stored().is_empty()
        {
            southbound.write(&northbound.rules).await?;
            southbound.refresh().await?;
            // The write can have been lost, or overtaken by one that did not bring the rules.
            if southbound.rules.stored().is_empty() {
                bail!("not changed: the southbound rules were not restored; repeat the command");
            }
        }
        Ok((southbound, northbound))
    }

    /// Returns this command as the rules see it.
    pub fn caller(&self) -> GuardClient {
        let caller = &self.access.caller;
        GuardClient {
            host: caller.address.map(|it| it.to_string()).unwrap_or_default(),
            certificate: caller.certificate.clone(),
        }
    }

    async fn refresh(&mut self) -> anyhow::Result<()> {
        self.ids.refresh().await?;
        self.rules = self.rules.reparse(self.ids.pairs());
        Ok(())
    }

    /// Stores rules, unless the row has changed since it was read. Returns whether they were stored.
    async fn write(&mut self, wanted: &Rules) -> anyhow::Result<bool> {
        let changes = rule_changes(&self.rules, wanted).into_iter();
        let changes = changes.map(|it| (it.key.to_owned(), it.new.map(str::to_owned)));
        let rename = self.renamed_row.as_ref().map(|(old, new)| {
            json!({"op": "update", "table": ZONES, "where": [["name", "==", old]], "row": {"name": new}})
        });
        self.ids
            .try_write("ovn-ic-db guard", &changes.collect(), rename)
            .await
    }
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
    northbound: RulesCopy,
    mut edit: impl FnMut(&RulesCopy) -> anyhow::Result<StoredRules>,
) -> anyhow::Result<StoredChange> {
    for _ in 0..GlobalExternalIds::MAX_ATTEMPTS {
        let old = southbound.rules.clone();
        let new = old.reparse(edit(southbound).context("not changed")?);
        if southbound.write(&new).await? {
            let copied = copy_to_northbound(query, southbound, northbound, &new).await;
            let former = copied.context(
                "the southbound database has the change, but the northbound one may not; repeat the command",
            )?;
            return Ok(StoredChange {
                old,
                new,
                northbound: former,
            });
        }
        let again = RulesCopy::read(query, IcDatabase::Southbound).await;
        *southbound = RulesCopy {
            renamed_row: southbound.renamed_row.take(),
            ..again.context("not changed")?
        };
    }
    bail!("not changed: concurrent writes on every attempt")
}

/// Makes the northbound rules equal to the southbound ones. Returns what they were.
async fn copy_to_northbound(
    query: &ViewQuery,
    southbound: &mut RulesCopy,
    mut northbound: RulesCopy,
    written: &Rules,
) -> anyhow::Result<Rules> {
    for _ in 0..GlobalExternalIds::MAX_ATTEMPTS {
        // The server may have failed since the first reading, or closed the connection while a question was open.
        if !matches!(
            timeout(REUSE_TIMEOUT, northbound.refresh()).await,
            Ok(Ok(()))
        ) {
            northbound = RulesCopy::read_like(query, IcDatabase::Northbound, written).await?;
        }
        // Read in this order, the rules of a concurrent command are either copied here or make this write fail. The
        // southbound connection is closed if the change has cut off this command.
        let wanted = match southbound.refresh().await {
            Ok(()) => &southbound.rules,
            Err(_) => written,
        };
        if northbound.write(wanted).await? {
            return Ok(northbound.rules);
        }
    }
    bail!("concurrent writes on every attempt")
}
