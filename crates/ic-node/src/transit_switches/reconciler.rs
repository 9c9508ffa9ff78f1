//! Runs the transactions that create, change and delete transit switches to match the settings.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ic_schemas::IcDatabase;
use ic_settings::switches::DesiredSwitches;
use ovsdb_engine::Version;
use ovsdb_server::clustered::ClusteredDatabase;
use ovsdb_server::database::Database;
use ovsdb_server::own_transaction;

use crate::transit_switches::agreement::{self, SharedBlockedDeletion};
use crate::transit_switches::plan::{SwitchPlan, TransitSwitch, plan, plan_marks};

/// Maximum number of plans per round. A plan fails if a client changes its rows at the same time.
const MAX_ATTEMPTS: u32 = 5;
/// Maximum time that clients wait for the first round. A transaction that was submitted continues after it.
const FIRST_ROUND_TIMEOUT: Duration = Duration::from_secs(2);

/// Maintains the transit switches of the northbound database.
pub struct SwitchReconciler {
    database: Arc<Database>,
    wanted: DesiredSwitches,
    interval: Duration,
    /// Whether the switches created by earlier Kube-OVN versions have been marked since startup.
    marked: bool,
    /// The number of switches that other members want to keep.
    kept: u32,
    /// See [`SwitchPlan::kept_for_others`]. Empty if the last round has failed.
    kept_for_others: Vec<(u32, String)>,
    /// Why the last plan kept switches beyond `TS_NUM`. Each reason is logged only once.
    reasons_to_keep: BTreeSet<String>,
    /// The error of the last round, which is logged only once, or `None` after a success.
    last_error: Option<String>,
}

impl SwitchReconciler {
    /// Creates a reconciler. `interval` is the time between two rounds.
    pub fn new(
        database: Arc<Database>,
        wanted: DesiredSwitches,
        interval: Duration,
    ) -> SwitchReconciler {
        SwitchReconciler {
            database,
            wanted,
            interval,
            marked: false,
            kept: 0,
            kept_for_others: Vec::new(),
            reasons_to_keep: BTreeSet::new(),
            last_error: None,
        }
    }

    /// Runs the first round, before clients are accepted. Returns after `FIRST_ROUND_TIMEOUT` at the latest.
    pub async fn start(&mut self) {
        if tokio::time::timeout(FIRST_ROUND_TIMEOUT, self.reconcile_and_log())
            .await
            .is_err()
        {
            tracing::warn!(
                db = IcDatabase::Northbound.short(),
                "transit switches not created within {} s, continuing in background",
                FIRST_ROUND_TIMEOUT.as_secs()
            );
        }
    }

    /// Finishes the first round, and runs further ones indefinitely if `TS_NUM` sets the number of switches.
    pub async fn run(mut self) {
        // On a slow disk, the first round can time out before it has submitted the switches.
        if !self.marked {
            self.reconcile_and_log().await;
        }
        if !matches!(self.wanted, DesiredSwitches::Number { .. }) {
            return;
        }
        loop {
            tokio::time::sleep(self.interval).await;
            self.reconcile_and_log().await;
        }
    }

    /// Runs all rounds for a member of a cluster, but only while it is the leader.
    pub async fn run_while_leader(
        mut self,
        member: &ClusteredDatabase,
        blocked: &SharedBlockedDeletion,
    ) {
        let mut leadership = member.leadership();
        while leadership.wait_for(|it| it.leading.is_some()).await.is_ok() {
            let others = member.node().map(|node| agreement::other_members(node));
            self.kept = others.as_deref().map_or(u32::MAX, agreement::kept_by_any);
            self.reconcile_and_log().await;
            let DesiredSwitches::Number { count, .. } = self.wanted else {
                return;
            };
            *blocked.lock() = others
                .and_then(|it| agreement::blocked_deletion(count, &self.kept_for_others, &it));
            tokio::time::sleep(self.interval).await;
        }
    }

    async fn reconcile_and_log(&mut self) {
        let db = IcDatabase::Northbound.short();
        match self.reconcile().await {
            Ok(log_lines) => {
                for line in log_lines {
                    tracing::info!(db, "{line}");
                }
                self.last_error = None;
            }
            Err(error) => {
                if self.last_error.as_ref() != Some(&error) {
                    tracing::warn!(db, "transit switches: {error}");
                }
                self.last_error = Some(error);
            }
        }
    }

    /// Runs one round and returns a log line for each change. The first round also marks the switches of earlier
    /// versions.
    async fn reconcile(&mut self) -> Result<Vec<String>, String> {
        let mut log_lines = Vec::new();
        self.kept_for_others.clear();
        if !self.marked {
            log_lines = self.execute(plan_marks).await?.log_lines;
            self.marked = true;
        }
        let kept = self.kept;
        let done = self
            .execute(|wanted, present| plan(wanted, present, kept))
            .await?;
        log_lines.extend(done.log_lines);
        log_lines.extend(&done.reasons_to_keep - &self.reasons_to_keep);
        self.reasons_to_keep = done.reasons_to_keep;
        self.kept_for_others = done.kept_for_others;
        Ok(log_lines)
    }

    /// Makes a plan and executes it, retrying if the rows change meanwhile. Returns the plan that succeeded.
    async fn execute(
        &self,
        planned: impl Fn(&DesiredSwitches, &[TransitSwitch]) -> SwitchPlan,
    ) -> Result<SwitchPlan, String> {
        for _ in 0..MAX_ATTEMPTS {
            let version = self.database.committed().version.clone();
            let present = read_switches(&version)?;
            let plan = planned(&self.wanted, &present);
            if plan.operations.is_empty() {
                return Ok(plan);
            }
            let results = own_transaction::execute(&self.database, &version, plan.params()).await?;
            match own_transaction::first_error(&results)? {
                None => return Ok(plan),
                // A `wait` operation failed, as the rows have changed since the plan was made.
                Some(error) if error == "timed out" => {}
                Some(error) => return Err(error),
            }
        }
        Err(format!(
            "not updated: concurrent changes on each of {MAX_ATTEMPTS} attempts"
        ))
    }
}

/// Returns the rows of `Transit_Switch`.
///
/// # Errors
/// If the schema does not have the table or its columns.
pub(crate) fn read_switches(version: &Version) -> Result<Vec<TransitSwitch>, String> {
    let schema = version.schema();
    let found = schema.find("Transit_Switch").and_then(|id| {
        let table = schema.table(id);
        Some((id, table.find("name")?, table.find("external_ids")?))
    });
    let Some((table, name, external_ids)) = found else {
        return Err(format!("schema {} has no such table", schema.version));
    };
    let rows = version.table(table).rows();
    Ok(rows
        .map(|row| TransitSwitch {
            uuid: row.uuid().to_string(),
            name: row
                .get(name)
                .atoms()
                .first()
                .and_then(|atom| atom.as_str())
                .unwrap_or_default()
                .to_owned(),
            external_ids: row
                .get(external_ids)
                .pairs()
                .iter()
                .filter_map(|(key, value)| Some((key.as_str()?.into(), value.as_str()?.into())))
                .collect(),
        })
        .collect())
}

#[cfg(test)]
mod tests {
    use ovsdb::Schema;
    use ovsdb_server::commit_log::InMemoryLog;

    use super::*;

    fn names(database: &Database) -> Vec<String> {
        let rows = read_switches(&database.committed().version).expect("the table");
        let mut names: Vec<_> = rows.into_iter().map(|row| row.name).collect();
        names.sort();
        names
    }

    #[tokio::test]
    async fn switch_has_the_uuid_of_its_name_unless_a_renamed_one_has_it() {
        let schema =
            Schema::from_text(IcDatabase::Northbound.schema().as_bytes()).expect("a schema");
        let version = Version::empty(Arc::new(schema));
        let database = Database::new(version, Box::new(InMemoryLog), Box::new(|| {}));
        let wanted = DesiredSwitches::Number {
            count: 1,
            families: ic_settings::switches::Families::V4,
        };
        let mut reconciler = SwitchReconciler::new(database.clone(), wanted, Duration::ZERO);
        reconciler.start().await;
        let version = database.committed().version.clone();
        let rows = read_switches(&version).expect("the table");
        assert_eq!(rows[0].uuid, "ac13af14-af0e-5d4a-9086-2660ee7ad015");

        let rename = r#"["OVN_IC_Northbound",{"op":"update","table":"Transit_Switch","where":[],"row":{"name":"old"}}]"#;
        let renamed = own_transaction::execute(&database, &version, rename.to_owned()).await;
        renamed.expect("results");
        reconciler.start().await;
        assert_eq!(names(&database), ["old", "ts"]);
    }

    #[tokio::test]
    async fn number_of_switches_follows_settings() {
        let schema =
            Schema::from_text(IcDatabase::Northbound.schema().as_bytes()).expect("a schema");
        let version = Version::empty(Arc::new(schema));
        let database = Database::new(version, Box::new(InMemoryLog), Box::new(|| {}));
        for (count, expected) in [(3, &["ts", "ts1", "ts2"][..]), (1, &["ts"]), (0, &[])] {
            let wanted = DesiredSwitches::Number {
                count,
                families: ic_settings::switches::Families::V4,
            };
            let mut reconciler = SwitchReconciler::new(database.clone(), wanted, Duration::ZERO);
            reconciler.start().await;
            assert_eq!(reconciler.last_error, None);
            assert_eq!(names(&database), expected);
            assert_eq!(
                reconciler.reconcile().await,
                Ok(Vec::new()),
                "a second round changes nothing"
            );
        }
    }
}
