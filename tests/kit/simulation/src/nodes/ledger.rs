//! Records acknowledged rows, majorities and backups, and checks every file that a node discards against these records.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ovsdb::Uuid;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::TICK_INTERVAL;
use crate::trace::Trace;

/// How long the other cluster must have had the majority: 5 s by the rule, less the error of sampling.
const MIN_MAJORITY_TIME: Duration = Duration::from_millis(4_800);
/// How long ago the other cluster may have lost the majority. Its members report lost nodes as connected for a while,
/// and their reports can be late.
const MAX_MAJORITY_AGE: Duration = Duration::from_secs(30);
/// How long a member may take to notice that it is connected to the majority, or to stop.
const REACTION_TIME: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct Ledger {
    trace: Trace,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The acknowledged rows, with the clusters that acknowledged them.
    acknowledged: BTreeMap<i64, Uuid>,
    /// The rows that were on disks when these were lost.
    on_lost_disks: BTreeSet<i64>,
    /// The backups on each node's present disk, with their rows.
    backups: BTreeMap<(usize, PathBuf), BTreeSet<i64>>,
    /// When a cluster first and last ran on most nodes of a node's `NODE_IPS`.
    majorities: BTreeMap<(usize, Uuid), Period>,
    /// The last time without interruption in which a node's member was connected to most nodes of its `NODE_IPS`.
    connected: BTreeMap<usize, Period>,
    /// The nodes that an administrator has told to join the other cluster.
    told_to_join: BTreeSet<usize>,
    /// When another node with a member last had each node in its `NODE_IPS`.
    listed: BTreeMap<usize, Instant>,
    /// The cluster that `cluster recover` has made.
    recovered: Option<Uuid>,
}

#[derive(Debug, Clone, Copy)]
struct Period {
    first: Instant,
    last: Instant,
}

impl Period {
    fn now() -> Period {
        let now = Instant::now();
        Period {
            first: now,
            last: now,
        }
    }
}

impl Ledger {
    pub fn new(trace: Trace) -> Ledger {
        Ledger {
            trace,
            state: Mutex::default(),
        }
    }

    pub fn acknowledged(&self, row: i64, cluster: Uuid) {
        self.state.lock().acknowledged.insert(row, cluster);
    }

    /// A new process knows nothing of earlier majorities, so the time that it has to wait begins again.
    pub fn started(&self, node: usize) {
        let mut state = self.state.lock();
        let of_node = state.majorities.iter_mut().filter(|(of, _)| of.0 == node);
        of_node.for_each(|(_, period)| period.first = Instant::now());
    }

    pub fn has_majority(&self, node: usize, cluster: Uuid) {
        let mut state = self.state.lock();
        let period = state.majorities.entry((node, cluster));
        period.or_insert_with(Period::now).last = Instant::now();
    }

    pub fn is_connected_to_majority(&self, node: usize) {
        let mut state = self.state.lock();
        let period = state.connected.entry(node).or_insert_with(Period::now);
        if period.last.elapsed() > 2 * TICK_INTERVAL {
            *period = Period::now()
        } else {
            period.last = Instant::now()
        }
    }

    pub fn is_listed(&self, node: usize) {
        self.state.lock().listed.insert(node, Instant::now());
    }

    pub fn recovered(&self, cluster: Uuid) {
        self.state.lock().recovered = Some(cluster);
    }

    pub fn recovered_cluster(&self) -> Option<Uuid> {
        self.state.lock().recovered
    }

    pub fn told_to_join(&self, node: usize) {
        self.state.lock().told_to_join.insert(node);
    }

    /// Excuses the rows of a node's database file and of its backups.
    pub fn disk_lost(&self, node: usize, rows: BTreeSet<i64>) {
        let state = &mut *self.state.lock();
        let backups = state.backups.extract_if(.., |(of, _), _| *of == node);
        let backed_up = backups.flat_map(|(_, rows)| rows);
        state.on_lost_disks.extend(backed_up.chain(rows));
    }

    /// Checks that a node may give up its member's file, which has these rows, and that it has kept the file.
    pub fn replaced(
        &self,
        node: usize,
        cluster: Uuid,
        rows: BTreeSet<i64>,
        backup: Option<PathBuf>,
    ) {
        let Some(backup) = backup else {
            let text = format!("node {node} replaces its file without a durable backup");
            return self.trace.fault(text);
        };
        let name = backup.display().to_string();
        self.trace
            .note(format_args!("node {node} renames its file to {name}"));
        let mut state = self.state.lock();
        let is_listed = state
            .listed
            .get(&node)
            .is_some_and(|at| at.elapsed() <= MAX_MAJORITY_AGE);
        let event = if name.contains(".left-") && !is_listed {
            Err("joins again after its removal, although no member lists it".to_owned())
        } else if name.contains(".left-") {
            Ok("files renamed to .left")
        } else if state.recovered == Some(cluster) {
            Err("leaves the recovered cluster".to_owned())
        } else if !name.contains(".gave-way-") {
            Err(format!("names its backup {name}"))
        } else if state.told_to_join.contains(&node) {
            Ok("files renamed to .gave-way by an administrator")
        } else {
            let allowed = state.may_give_way(node, cluster, &rows);
            allowed.map(|()| "files renamed to .gave-way")
        };
        match event {
            Ok(event) => self.trace.count(event),
            Err(fault) => self.trace.fault(format!("node {node} {fault}")),
        }
        state.backups.insert((node, backup), rows);
    }

    /// Does not excuse the backup's rows: those that were acknowledged must still end up in some file.
    pub fn forget_backup(&self, node: usize, path: PathBuf) {
        self.state.lock().backups.remove(&(node, path));
    }

    pub fn is_backup(&self, node: usize, path: &Path) -> bool {
        let state = self.state.lock();
        state.backups.contains_key(&(node, path.to_owned()))
    }

    /// Returns the rows that each backup had when it was made, by node and path.
    pub fn backups(&self) -> BTreeMap<(usize, PathBuf), BTreeSet<i64>> {
        self.state.lock().backups.clone()
    }

    pub fn acknowledged_by(&self, cluster: Uuid) -> BTreeSet<i64> {
        let state = self.state.lock();
        let rows = state.acknowledged.iter().filter(|(_, by)| **by == cluster);
        rows.map(|(row, _)| *row).collect()
    }

    /// Returns an acknowledged row that is neither in `present`, nor was on a disk that was lost.
    pub fn vanished_row(&self, present: &BTreeSet<i64>) -> Option<i64> {
        let state = self.state.lock();
        let mut rows = state.acknowledged.keys().copied();
        rows.find(|row| !present.contains(row) && !state.on_lost_disks.contains(row))
    }
}

impl State {
    /// The rule for a node that gives way by itself, in terms of what really happened rather than what it was told.
    fn may_give_way(&self, node: usize, own: Uuid, rows: &BTreeSet<i64>) -> Result<(), String> {
        if !rows.is_empty() {
            return Err(format!(
                "discards data without an administrator: rows {rows:?}"
            ));
        }
        let is_connected = self.connected.get(&node).is_some_and(|period| {
            period.last.elapsed() <= REACTION_TIME && period.last - period.first >= REACTION_TIME
        });
        if is_connected {
            return Err("leaves a cluster that has the majority of the nodes".to_owned());
        }
        let has_rival = self.majorities.iter().any(|((of, cluster), period)| {
            *of == node
                && *cluster != own
                && period.first.elapsed() >= MIN_MAJORITY_TIME
                && period.last.elapsed() <= MAX_MAJORITY_AGE
        });
        if has_rival {
            Ok(())
        } else {
            Err("gives way without having seen another majority for 5 s".to_owned())
        }
    }
}
