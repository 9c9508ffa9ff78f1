//! Upgrades the schema of a cluster that was taken over from `ovsdb-server`.
//!
//! The old schema stays while the cluster has an `ovsdb-server` member, so that the deployment can be rolled back. Then
//! the leader converts the database to the newest schema, unless the settings forbid it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use ovsdb::Schema;
use ovsdb_engine::Version;
use ovsdb_server::clustered::ClusteredDatabase;

use crate::backup::before_conversion;
use ic_schemas::{IcDatabase, SchemaPolicy};

/// Interval between two checks whether the schema can be converted.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Number of consecutive checks that must find only ovn-ic-db members. One check is not enough, as a member that is
/// being replaced may be missing for a moment.
const REQUIRED_CHECKS: u32 = 3;
/// Number of checks between a failed conversion and the next attempt. Clients may correct the rows that prevent it.
const RETRY_CHECKS: u32 = 60;
/// Subject of the issue that `status` reports after a failure.
const ISSUE_SUBJECT: &str = "schema";

/// Keeps the schema of a cluster up to date while the local member is the leader.
pub struct SchemaUpgrader<'a> {
    database: IcDatabase,
    path: &'a Path,
    member: &'a ClusteredDatabase,
    schemas: SchemaPolicy,
}

impl<'a> SchemaUpgrader<'a> {
    /// Creates the upgrader for the member whose file is at `path`.
    pub fn new(
        database: IcDatabase,
        path: &'a Path,
        member: &'a ClusteredDatabase,
        schemas: SchemaPolicy,
    ) -> SchemaUpgrader<'a> {
        SchemaUpgrader {
            database,
            path,
            member,
            schemas,
        }
    }

    /// Runs indefinitely.
    ///
    /// # Errors
    /// If the schema of this program cannot be parsed.
    pub async fn run(&self) -> anyhow::Result<()> {
        let newest = Schema::from_text(self.database.schema().as_bytes())
            .map(Arc::new)
            .with_context(|| format!("the schema of {}", self.database.database()))?;
        let mut ticks = tokio::time::interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let (mut successes, mut checks_until_retry) = (0, 0);
        loop {
            ticks.tick().await;
            let Some(version) = self.version() else {
                continue;
            };
            let is_leader = self.member.leadership().borrow().leading.is_some();
            let present = &version.schema().version;
            if !is_leader || !self.schemas.converts(present, &newest.version) {
                self.clear_issue();
                (successes, checks_until_retry) = (0, 0);
                continue;
            }
            successes = match self.member.all_members_have_extensions() {
                true => successes + 1,
                false => 0,
            };
            checks_until_retry = u32::saturating_sub(checks_until_retry, 1);
            if successes >= REQUIRED_CHECKS && checks_until_retry == 0 {
                checks_until_retry = RETRY_CHECKS;
                self.convert(version, newest.clone()).await;
            }
        }
    }

    fn version(&self) -> Option<Version> {
        let database = self.member.database()?;
        Some(database.committed().version.clone())
    }

    fn clear_issue(&self) {
        if let Some(node) = self.member.node() {
            node.clear_issue(ISSUE_SUBJECT);
        }
    }

    async fn convert(&self, version: Version, newest: Arc<Schema>) {
        let db = self.database.short();
        let (old, new) = (version.schema().version.clone(), newest.version.clone());
        let name = self.database.database();
        match self.try_convert(version, newest).await {
            Ok(copy) => {
                tracing::info!(
                    db,
                    "{name}: converted from schema {old} to {new}, as all members run ovn-ic-db; the old data was saved as {}",
                    copy.display()
                );
                self.clear_issue();
            }
            Err(error) => {
                let reason = format!("cannot be converted from schema {old} to {new}: {error:#}");
                tracing::error!(db, "{name}: {reason}");
                if let Some(node) = self.member.node() {
                    node.report_issue(ISSUE_SUBJECT, reason);
                }
            }
        }
    }

    /// Converts a copy in memory first, so that an impossible conversion leaves no backup behind.
    async fn try_convert(&self, version: Version, newest: Arc<Schema>) -> anyhow::Result<PathBuf> {
        let path = self.path.to_owned();
        let schema = newest.clone();
        let back_up = move || -> anyhow::Result<PathBuf> {
            ovsdb_engine::convert::convert(&version, schema, &mut ovsdb::Uuid::new_v4)?;
            before_conversion::keep_contents(
                &path,
                &version,
                "saved before the schema was converted",
            )
            .context("cannot create the backup")
        };
        let copy = tokio::task::spawn_blocking(back_up).await??;
        self.member.convert(newest).await?;
        Ok(copy)
    }
}
