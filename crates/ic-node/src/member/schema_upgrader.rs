//! Converts a cluster's database to the schema that the settings select.
//!
//! The schema is not converted while the cluster has an `ovsdb-server` member, so that the deployment can be rolled
//! back, or while the members' settings differ.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ic_files::conversion::{Conversion, selected_schema};
use ic_schemas::IcDatabase;
use ovsdb_engine::Version;
use ovsdb_server::clustered::ClusteredDatabase;
use ovsdb_util::ticks;

use crate::schemas::{Schemas, is_overtaken};

/// Interval between two checks whether the schema can be converted.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Number of consecutive checks that must find only ovn-ic-db members with the same settings. One check is not enough,
/// as a member that is being replaced may be missing for a moment.
const REQUIRED_CHECKS: u32 = 3;
/// Number of checks between a failed conversion and the next attempt. Clients may correct the rows that prevent it.
const RETRY_CHECKS: u32 = 60;
/// Subject of the issue that `status` reports after a failure.
const ISSUE_SUBJECT: &str = "schema";

/// Keeps the schema of a cluster up to date while the local member is the leader.
pub struct SchemaUpgrader<'a> {
    pub database: IcDatabase,
    pub path: &'a Path,
    pub member: &'a ClusteredDatabase,
    pub schemas: &'a Arc<Schemas>,
}

impl SchemaUpgrader<'_> {
    /// Runs indefinitely.
    ///
    /// # Errors
    /// If the schema of this program cannot be parsed.
    pub async fn run(&self) -> anyhow::Result<()> {
        let policy = self.schemas.policy();
        let schema = selected_schema(policy, self.database)?;
        let mut ticks = ticks::every(CHECK_INTERVAL);
        let (mut successes, mut checks_until_retry) = (0, 0);
        let mut is_repeated = false;
        loop {
            ticks.tick().await;
            let Some(version) = self.version() else {
                continue;
            };
            let is_leader = self.member.leadership().borrow().leading.is_some();
            let conversion = Conversion::of(policy, &version, &schema);
            let Some(conversion) = conversion.filter(|_| is_leader) else {
                self.clear_issue();
                (successes, checks_until_retry, is_repeated) = (0, 0, false);
                continue;
            };
            successes = if self.all_members_agree() {
                successes + 1
            } else {
                0
            };
            checks_until_retry = u32::saturating_sub(checks_until_retry, 1);
            if successes >= REQUIRED_CHECKS && checks_until_retry == 0 {
                let result = self.try_convert(version, conversion.clone()).await;
                if result
                    .as_ref()
                    .is_err_and(|error| is_overtaken(&conversion, error, self.version().as_ref()))
                {
                    // The next checks decide from the new schema.
                    let (db, name) = (self.database.short(), self.database.database());
                    let (_, new) = conversion.ids();
                    tracing::info!(
                        db,
                        "{name}: not converted to schema {new}: a client's conversion came first"
                    );
                    (successes, is_repeated) = (0, false);
                } else {
                    self.report(&conversion, result, is_repeated);
                    (checks_until_retry, is_repeated) = (RETRY_CHECKS, true);
                }
            }
        }
    }

    /// Returns whether all other members are connected, run ovn-ic-db, and have the schema settings of this one.
    fn all_members_agree(&self) -> bool {
        self.member.node().is_some_and(|node| {
            let members = node.members().into_keys();
            let mut announcements = members.filter_map(|id| node.announcement(id));
            self.member.all_members_have_extensions()
                && announcements.all(|other| self.schemas.agrees_with(&other))
        })
    }

    fn version(&self) -> Option<Version> {
        let database = self.member.database()?;
        Some(database.committed().version.clone())
    }

    fn clear_issue(&self) {
        self.schemas.clear_failure(self.database);
        if let Some(node) = self.member.node() {
            node.clear_issue(ISSUE_SUBJECT);
        }
    }

    fn report(&self, conversion: &Conversion, result: anyhow::Result<PathBuf>, is_repeated: bool) {
        let db = self.database.short();
        let (old, new) = conversion.ids();
        let name = self.database.database();
        match result {
            Ok(copy) => {
                tracing::info!(
                    db,
                    "{name}: converted from schema {old} to {new}, as all members run ovn-ic-db; the old data was saved as {}",
                    copy.display()
                );
                self.clear_issue();
            }
            // The database works as it is, so one warning is enough.
            Err(_) if conversion.is_optional && is_repeated => {}
            Err(error) if conversion.is_optional => tracing::warn!(
                db,
                "{name}: keeps schema {old}, as it cannot be converted to {new}: {error:#}"
            ),
            Err(error) => {
                let reason = format!("cannot be converted from schema {old} to {new}: {error:#}");
                tracing::error!(db, "{name}: {reason}");
                self.schemas
                    .set_failure(self.database, conversion, format!("{error:#}"));
                if let Some(node) = self.member.node() {
                    node.report_issue(ISSUE_SUBJECT, reason);
                }
            }
        }
    }

    /// Converts the database, and returns the path of its backup.
    async fn try_convert(
        &self,
        version: Version,
        conversion: Conversion,
    ) -> anyhow::Result<PathBuf> {
        let path = self.path.to_owned();
        let (trial, schemas, database) =
            (conversion.clone(), Arc::clone(self.schemas), self.database);
        let back_up = move || schemas.back_up(database, &path, &version, &trial);
        let copy = tokio::task::spawn_blocking(back_up).await??;
        // Clients may have written or converted since the trial run, so check the data that is actually converted.
        let schema = Arc::clone(&conversion.to);
        let check = move |rows: &Version| conversion.check(rows);
        self.member.convert_if(schema, check).await?;
        Ok(copy)
    }
}
