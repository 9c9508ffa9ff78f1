//! Follows the commits of a database.
//!
//! The database's history holds the recent commits and their clients. If it does not reach back to the last pass, all
//! changes since then are reported as one commit without a client, followed by the recent commits.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use ic_observer::reports::clients::ClientChange;
use ic_observer::reports::member::{Commit, Origin};
use ic_rows::reader::RowReader;
use ic_rows::row::{Row, RowChange, RowId};
use ic_schemas::IcDatabase;
use ic_view::view::Timestamp;
use ovsdb_engine::{Changes, PastCommit, Version};
use ovsdb_server::database::Database;
use ovsdb_server::service::Service;

use super::{client_changes, sessions};

/// Reads the commits of one database.
pub struct DatabaseFollower {
    service: Arc<Service>,
    database: IcDatabase,
    seen: Option<Seen>,
    /// Changes by clients other than `ovn-ic` that have not been taken yet.
    changes: Vec<ClientChange>,
    /// The sequence number of the last such change, so that a commit that is read again is not reported twice.
    described: u64,
}

/// The version seen in the last pass.
struct Seen {
    version: Version,
    reader: RowReader,
}

impl DatabaseFollower {
    /// Creates a follower that has read nothing yet.
    pub fn new(service: Arc<Service>, database: IcDatabase) -> DatabaseFollower {
        DatabaseFollower {
            service,
            database,
            seen: None,
            changes: Vec::new(),
            described: 0,
        }
    }

    /// Forgets what was read, so that the next commit has all rows.
    pub fn begin_again(&mut self) {
        self.seen = None;
    }

    /// Returns the changes by clients other than `ovn-ic` that were read since the last call.
    pub fn take_client_changes(&mut self) -> Vec<ClientChange> {
        std::mem::take(&mut self.changes)
    }

    /// Returns whether the server has the database's data.
    pub fn is_served(&self) -> bool {
        self.service.database(self.database.database()).is_some()
    }

    /// Returns the commits since the last call. If the contents were loaded or replaced, or the schema changed, returns
    /// all rows in one commit, which can be slow.
    pub fn next_commits(&mut self, now: Timestamp) -> Vec<Commit> {
        let Some(database) = self.service.database(self.database.database()) else {
            // A member that joins another cluster has no data for a while.
            let gone = self.seen.take().map(|seen| all_rows(&seen));
            let rows = gone.into_iter().flatten().map(|(id, _)| (id, None));
            return commit(now, None, rows.collect()).into_iter().collect();
        };
        let committed = database.committed();
        let version = &committed.version;
        self.described = self.described.min(version.sequence());
        let is_same = |seen: &Seen| {
            Arc::ptr_eq(seen.version.schema(), version.schema())
                && seen.version.sequence() <= version.sequence()
        };
        let (seen, commits) = match self.seen.take() {
            None => self.begin(&database, version, now),
            Some(old) if is_same(&old) => self.proceed(old, &database, version, now),
            Some(old) => replace(&old, version, now),
        };
        self.seen = Some(seen);
        commits
    }

    /// Returns the commits between two versions of the same contents.
    fn proceed(
        &mut self,
        old: Seen,
        database: &Database,
        version: &Version,
        now: Timestamp,
    ) -> (Seen, Vec<Commit>) {
        let (reader, old) = (old.reader, old.version);
        let commits = if old.sequence() == version.sequence() {
            Vec::new()
        } else {
            let (is_complete, mut recent): (bool, Vec<PastCommit>) =
                database.with_history(|history| match history.after_sequence(old.sequence()) {
                    Some(commits) => (true, commits.cloned().collect()),
                    None => (false, history.iter().cloned().collect()),
                });
            recent.retain(|past| past.sequence <= version.sequence());
            let mut commits = Vec::new();
            if !is_complete {
                // Jump straight to the latest rows. The recent commits are then replayed on top: they end in the
                // same state, and reveal which clients made them.
                let rows = changed_rows(&reader, &old.changes_to(version));
                commits.extend(commit(now, None, rows));
            }
            commits.extend(self.past_commits(&reader, &recent, now));
            commits
        };
        let version = version.clone();
        (Seen { version, reader }, commits)
    }

    /// Returns all rows as they were before the commits in the history, followed by those commits. This identifies the
    /// clients that wrote between startup and the first pass.
    fn begin(
        &mut self,
        database: &Database,
        version: &Version,
        now: Timestamp,
    ) -> (Seen, Vec<Commit>) {
        let seen = Seen::new(version);
        let recent: Vec<PastCommit> = database.with_history(|history| {
            let commits = history.iter().filter(|past| {
                past.sequence > database.first_sequence()
                    && past.sequence <= version.sequence()
                    && Arc::ptr_eq(&past.changes.schema, version.schema())
            });
            commits.cloned().collect()
        });
        let mut changed: HashMap<RowId, Option<Row>> = HashMap::new();
        for table in recent.iter().flat_map(|past| &past.changes.tables) {
            for change in table.rows.iter().filter(|_| seen.reader.reads(table.table)) {
                let old = || seen.reader.read(table.table, change.old.as_deref()?);
                changed.entry(change.uuid.as_u128()).or_insert_with(old);
            }
        }
        let mut rows = all_rows(&seen);
        rows.retain(|(id, _)| !changed.contains_key(id));
        rows.extend(changed.into_iter().filter(|(_, row)| row.is_some()));
        let mut commits: Vec<Commit> = commit(now, None, rows).into_iter().collect();
        commits.extend(self.past_commits(&seen.reader, &recent, now));
        (seen, commits)
    }

    fn past_commits(
        &mut self,
        reader: &RowReader,
        past: &[PastCommit],
        now: Timestamp,
    ) -> Vec<Commit> {
        let commits = past.iter().filter_map(|past| {
            let session = past.session.and_then(|id| self.service.client_session(id));
            if let Some(session) = &session
                && past.sequence > self.described
                && !sessions::is_ovn_ic(self.database, &session.behavior)
            {
                self.described = past.sequence;
                self.changes
                    .push(client_changes::describe(now, session, past));
            }
            let origin = session.map(|session| Origin {
                session: session_number(self.database, session.id),
                host: session.host,
            });
            commit(now, origin, changed_rows(reader, &past.changes))
        });
        commits.collect()
    }
}

impl Seen {
    fn new(version: &Version) -> Seen {
        Seen {
            version: version.clone(),
            reader: RowReader::new(version.schema()),
        }
    }
}

/// Returns a commit that replaces all earlier rows by those of `version`.
fn replace(old: &Seen, version: &Version, now: Timestamp) -> (Seen, Vec<Commit>) {
    let seen = Seen::new(version);
    let new = all_rows(&seen);
    let kept: HashSet<RowId> = new.iter().map(|(id, _)| *id).collect();
    let deleted = all_rows(old).into_iter().map(|(id, _)| (id, None));
    let mut rows: Vec<RowChange> = deleted.filter(|(id, _)| !kept.contains(id)).collect();
    rows.extend(new);
    (seen, commit(now, None, rows).into_iter().collect())
}

/// Maps a session ID to a number that is unique across both databases.
pub fn session_number(database: IcDatabase, session: u64) -> u64 {
    let offset = match database {
        IcDatabase::Northbound => 0,
        IcDatabase::Southbound => 1,
    };
    session.wrapping_mul(2).wrapping_add(offset)
}

/// Returns a commit, or `None` if it has no rows that matter.
fn commit(time: Timestamp, origin: Option<Origin>, rows: Vec<RowChange>) -> Option<Commit> {
    (!rows.is_empty()).then_some(Commit { time, origin, rows })
}

fn all_rows(seen: &Seen) -> Vec<RowChange> {
    let tables = seen.version.tables();
    let rows = tables
        .filter(|(table, _)| seen.reader.reads(*table))
        .flat_map(|(table, rows)| rows.rows().map(move |row| (table, row)));
    rows.map(|(table, row)| (row.uuid().as_u128(), seen.reader.read(table, row)))
        .collect()
}

fn changed_rows(reader: &RowReader, changes: &Changes) -> Vec<RowChange> {
    let mut rows = Vec::new();
    for table in &changes.tables {
        if reader.reads(table.table) {
            rows.extend(table.rows.iter().map(|change| {
                let new = change.new.as_deref();
                let new = new.and_then(|row| reader.read(table.table, row));
                (change.uuid.as_u128(), new)
            }));
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use ic_rows::testing::databases::version;
    use ic_schemas::SchemaPolicy;
    use ovsdb_server::commit_log::InMemoryLog;
    use ovsdb_server::own_transaction;

    use super::*;

    async fn transact(database: &Database, operations: &str) {
        let version = database.committed().version.clone();
        let params = format!("[\"{}\",{operations}]", version.schema().name);
        let results = own_transaction::execute(database, &version, params).await;
        let results = results.expect("results");
        assert_eq!(own_transaction::first_error(&results), Ok(None));
    }

    /// Returns the names of the zones in each commit, with `-` for a deleted row.
    fn zones(follower: &mut DatabaseFollower) -> Vec<Vec<String>> {
        let name = |row: &RowChange| match &row.1 {
            Some(Row::Zone { name }) => name.clone(),
            Some(other) => panic!("{other:?}"),
            None => "-".to_owned(),
        };
        let commits = follower.next_commits(7);
        let rows = commits.iter().map(|commit| &commit.rows);
        let mut all: Vec<Vec<String>> = rows
            .map(|rows| rows.iter().map(name).collect::<Vec<_>>())
            .collect();
        all.iter_mut().for_each(|names| names.sort());
        all
    }

    fn insert(name: &str) -> String {
        format!(r#"{{"op":"insert","table":"Availability_Zone","row":{{"name":"{name}"}}}}"#)
    }

    #[tokio::test]
    async fn commits_are_read_once_and_in_order() {
        let service = Service::new().expect("a service");
        let kind = IcDatabase::Southbound;
        let mut follower = DatabaseFollower::new(Arc::clone(&service), kind);
        assert!(zones(&mut follower).is_empty());
        let add = |policy| service.add(version(kind, policy), Box::new(InMemoryLog));
        let database = add(SchemaPolicy::Unconverted).expect("added");
        transact(&database, &insert("a")).await;
        transact(&database, &insert("x")).await;
        let delete = r#"{"op":"delete","table":"Availability_Zone","where":[["name","==","x"]]}"#;
        transact(&database, delete).await;
        assert_eq!(zones(&mut follower), [["a"], ["x"], ["-"]]);
        transact(&database, &insert("b")).await;
        transact(
            &database,
            r#"{"op":"insert","table":"Connection","row":{"target":"ptcp:1"}}"#,
        )
        .await;
        transact(&database, &insert("c")).await;
        assert_eq!(zones(&mut follower), [["b"], ["c"]]);
        assert!(zones(&mut follower).is_empty());

        // More commits than the history has.
        for number in 0..200 {
            transact(&database, &insert(&format!("n{number:03}"))).await;
        }
        let all = zones(&mut follower);
        assert_eq!((all.len(), all[0].len()), (101, 200));
        assert_eq!(all[100], ["n199"]);

        let delete = r#"{"op":"delete","table":"Availability_Zone","where":[["name","!=","a"]]}"#;
        transact(&database, delete).await;
        assert_eq!(zones(&mut follower), [vec!["-"; 202]]);

        // Another database under the same name.
        service.remove(kind.database());
        let database = add(SchemaPolicy::Newest).expect("added");
        transact(&database, &insert("d")).await;
        assert_eq!(zones(&mut follower), [["-", "d"]]);
        service.remove(kind.database());
        assert_eq!(zones(&mut follower), [["-"]]);
        assert!(zones(&mut follower).is_empty());
    }
}
