//! What a restore to running servers decides from both databases, even if it changes only one.

use std::time::Duration;

use ic_client::LeaderRequirement;
use ic_client::view_query::ViewQuery;
use ic_files::hold_mark;
use ic_schemas::IcDatabase;
use ovsdb_engine::Version;

use super::counters::{self, Counters};
use super::into_server::RestoreTarget;
use super::unbound_ports;
use crate::commands::preview::present_rows;

/// Maximum time to find the server of a database that is not restored. A restore must also work while that one is down.
const OTHER_DATABASE_TIMEOUT: Duration = Duration::from_secs(3);

/// The databases that are restored, and the rows of the one that is not.
pub struct Databases {
    pub targets: Vec<RestoreTarget>,
    /// `None` if both databases are restored, or if the other one does not answer.
    other: Option<Version>,
}

impl Databases {
    /// Fetches the rows of the database that has no target, if there is one.
    pub async fn around(targets: Vec<RestoreTarget>, query: &ViewQuery) -> Databases {
        let mut databases = Databases {
            targets,
            other: None,
        };
        let mut both = IcDatabase::BOTH.into_iter();
        if let Some(other) = both.find(|it| databases.target(*it).is_none()) {
            databases.other = live_rows(query, other).await;
        }
        databases
    }

    pub fn target(&self, database: IcDatabase) -> Option<&RestoreTarget> {
        self.targets
            .iter()
            .find(|it| it.backup().database == database)
    }

    /// Returns the rows before the restore, or `None` if they are unknown.
    fn present(&self, database: IcDatabase) -> Option<&Version> {
        let of_target = self.target(database).map(RestoreTarget::present);
        of_target.or(self.other.as_ref())
    }

    /// Returns the rows that the restore leaves, apart from the live values, or `None` if they are unknown.
    fn restored(&self, database: IcDatabase) -> Option<&Version> {
        let of_target = self.target(database).map(|it| &it.backup().version);
        of_target.or(self.other.as_ref())
    }

    pub fn are_zones_held(&self) -> bool {
        let northbound = self.present(IcDatabase::Northbound);
        northbound.and_then(hold_mark::value).is_some()
    }

    /// Returns the value that replaces the live counters, or `None` if they are valid or cannot be compared.
    pub fn corrected_counter(&self) -> Option<i64> {
        if !self.targets.iter().all(|it| counters::are_in(it.present())) {
            return None;
        }
        let [northbound, southbound] = IcDatabase::BOTH.map(|it| self.present(it));
        let saved = self.target(IcDatabase::Northbound);
        let saved = saved.map(|it| counters::requested(&it.backup().version));
        Counters::read(northbound?, southbound?)?.correction(saved)
    }

    pub fn port_warning(&self) -> Option<String> {
        let southbound = self.restored(IcDatabase::Southbound);
        match self.restored(IcDatabase::Northbound) {
            Some(northbound) => unbound_ports::warning(northbound, southbound),
            None => unbound_ports::without_northbound(
                self.present(IcDatabase::Southbound)?,
                southbound?,
            ),
        }
    }
}

/// Returns the rows of a database that is not restored, or `None` if it does not answer.
pub async fn live_rows(query: &ViewQuery, database: IcDatabase) -> Option<Version> {
    let server = query.connect(database, LeaderRequirement::Leader);
    let server = tokio::time::timeout(OTHER_DATABASE_TIMEOUT, server).await;
    present_rows(query, &mut server.ok()?.ok()?).await.ok()
}
