//! The contents of both databases. The northbound rows are real, as the hold reads its mark from them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use ic_files::backup::restored;
use ic_files::hold_mark;
use ic_rows::row::{Row, RowChange, RowId};
use ic_schemas::IcDatabase;
use ic_view::view::{Platform, Timestamp};
use ovsdb::json::Document;
use ovsdb::{Schema, Uuid};
use ovsdb_engine::record::{Strictness, replay};
use ovsdb_engine::{Commit, History, Version};
use serde_json::{Value, json};

use crate::transit_switches::plan::generated_uuid;

/// Transit switches, by their numbers.
pub(super) type Switches = BTreeSet<usize>;
/// The switch that each new database gets.
pub(super) const GENERATED: usize = 0;

static SCHEMA: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    let text = IcDatabase::Northbound.schema();
    Arc::new(Schema::from_text(text.as_bytes()).expect("a schema"))
});

pub(super) fn switch_name(switch: usize) -> String {
    format!("ts{switch}")
}

/// A commit, as the zones see it.
#[derive(Clone, Copy)]
pub(super) struct Transaction {
    pub(super) id: Uuid,
    /// Whether it changes a column that `ovn-ic` monitors.
    pub(super) is_monitored: bool,
}

#[derive(Clone)]
pub(super) struct Northbound {
    pub(super) version: Version,
    pub(super) history: History,
    pub(super) switches: Switches,
    /// All commits since the file was created, oldest first.
    pub(super) log: Vec<Transaction>,
    /// The Raft index before the first of them.
    first_index: u64,
}

impl Northbound {
    /// Returns a database that was created empty. `mark` adds its mark.
    pub(super) fn created(id: Uuid, mark: fn(&Version) -> anyhow::Result<Version>) -> Northbound {
        let marked = mark(&Version::empty(SCHEMA.clone())).expect("a mark");
        let version = with_switch(marked, GENERATED, true).with_id(id);
        Northbound {
            version,
            history: History::beginning_after(id),
            switches: [GENERATED].into(),
            log: vec![Transaction {
                id,
                is_monitored: true,
            }],
            first_index: 0,
        }
    }

    /// Moves the rows to a new file, which has none of the earlier IDs. Its index follows the clock.
    pub(super) fn rewrite(&mut self, now: Timestamp, id: Uuid, version: Version) {
        self.version = version.with_id(id);
        self.history = History::beginning_after(id);
        self.log = vec![Transaction {
            id,
            is_monitored: true,
        }];
        self.first_index = now;
    }

    /// Drops the earlier commits, as a compaction of a cluster's file does.
    pub(super) fn compact(&mut self) {
        let dropped = self.log.len() - 1;
        self.log.drain(..dropped);
        self.first_index += dropped as u64;
        self.history = History::beginning_after(self.version.id());
    }

    pub(super) fn index(&self) -> u64 {
        self.first_index + self.log.len() as u64
    }

    pub(super) fn is_marked(&self) -> bool {
        hold_mark::value(&self.version).is_some()
    }

    pub(super) fn commit(&mut self, id: Uuid, version: Version) {
        let version = version
            .with_id(id)
            .with_sequence(self.version.sequence() + 1);
        let changes = Arc::new(self.version.changes_to(&version));
        self.version = version.clone();
        self.history.push(&Commit { version, changes }, None);
        self.log.push(Transaction {
            id,
            is_monitored: true,
        });
    }

    pub(super) fn set_switch(&mut self, id: Uuid, switch: usize, is_present: bool) {
        self.commit(id, with_switch(self.version.clone(), switch, is_present));
        if is_present {
            self.switches.insert(switch);
        } else {
            self.switches.remove(&switch);
        }
    }

    /// Adds commits that change no switch.
    pub(super) fn append(&mut self, transactions: Vec<Transaction>) {
        let Some(last) = transactions.last() else {
            return;
        };
        let sequence = self.version.sequence() + transactions.len() as u64;
        self.version = self
            .version
            .clone()
            .with_id(last.id)
            .with_sequence(sequence);
        self.history = History::beginning_after(last.id);
        self.log.extend(transactions);
    }

    /// Returns the rows of this backup with further switches, under the given mark.
    pub(super) fn restored(&self, kept: &Switches, mark: Option<&str>) -> Version {
        let mut version = hold_mark::removed_from(&self.version).expect("rows");
        for switch in kept {
            version = with_switch(version, *switch, true);
        }
        match mark {
            Some(mark) => self.with_own_id(hold_mark::added_to(&version, mark).expect("a mark")),
            None => version,
        }
    }

    /// Returns the rows of a server that starts from this backup.
    pub(super) fn copied(&self) -> Version {
        let rows = self.restored(&Switches::new(), None);
        self.with_own_id(hold_mark::renewed(&rows).expect("a mark"))
    }

    fn with_own_id(&self, marked: Version) -> Version {
        restored::with_transaction(marked, Some(self.version.id())).expect("a key")
    }
}

fn with_switch(version: Version, switch: usize, is_present: bool) -> Version {
    let name = switch_name(switch);
    let uuid = match switch {
        GENERATED => generated_uuid(&name),
        _ => Uuid::from_u128(switch as u128),
    };
    let row = if is_present {
        json!({"name": name})
    } else {
        Value::Null
    };
    let record = json!({"Transit_Switch": {uuid.to_string(): row}});
    let record = Document::parse(record.to_string()).expect("JSON");
    let replayed = replay(version, record.root(), Strictness::Exact, &mut Uuid::new_v4);
    replayed.expect("a record").0
}

/// A zone's port on a switch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Port {
    pub(super) zone: usize,
    pub(super) switch: usize,
}

#[derive(Clone, Default, PartialEq)]
pub(super) struct Southbound {
    pub(super) zones: BTreeSet<usize>,
    pub(super) datapaths: Switches,
    /// The bindings, and when each was written.
    pub(super) ports: BTreeMap<Port, Timestamp>,
    pub(super) index: u64,
    /// Stands for the UUID of the global row, which a restore takes from the backup.
    pub(super) identity: Uuid,
}

impl Southbound {
    pub(super) fn is_bound(&self, switch: usize) -> bool {
        self.ports.keys().any(|it| it.switch == switch)
    }
}

#[derive(Clone)]
pub(super) struct Data {
    pub(super) northbound: Northbound,
    pub(super) southbound: Southbound,
}

/// What the observer reads of a row.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RowKey {
    Switch(usize),
    Zone(usize),
    Datapath(usize),
    Port(Port),
}

impl Data {
    pub(super) fn rows(&self) -> BTreeSet<RowKey> {
        let (northbound, southbound) = (&self.northbound, &self.southbound);
        let mut rows = BTreeSet::from_iter(northbound.switches.iter().copied().map(RowKey::Switch));
        rows.extend(southbound.zones.iter().copied().map(RowKey::Zone));
        rows.extend(southbound.datapaths.iter().copied().map(RowKey::Datapath));
        rows.extend(southbound.ports.keys().copied().map(RowKey::Port));
        rows
    }
}

/// Returns the changes that turn one set of rows into another.
pub(super) fn changes(old: &BTreeSet<RowKey>, new: &BTreeSet<RowKey>) -> Vec<RowChange> {
    let deleted = old.difference(new).map(|it| (it.id(), None));
    let added = new.difference(old).map(|it| (it.id(), Some(it.row())));
    deleted.chain(added).collect()
}

impl RowKey {
    fn id(self) -> RowId {
        let number = match self {
            RowKey::Switch(switch) => 1_000 + switch,
            RowKey::Zone(zone) => 2_000 + zone,
            RowKey::Datapath(switch) => 3_000 + switch,
            RowKey::Port(port) => 4_000 + 100 * port.zone + port.switch,
        };
        (number as RowId) << 96
    }

    fn row(self) -> Row {
        match self {
            RowKey::Switch(switch) => Row::Switch {
                name: switch_name(switch),
                is_router: false,
                subnets: String::new(),
                platform: Platform::Unknown,
                is_protected: false,
            },
            RowKey::Zone(zone) => Row::Zone {
                name: format!("az{zone}"),
            },
            RowKey::Datapath(switch) => Row::Datapath {
                switch: switch_name(switch),
                key: 1 + switch as i64,
                is_router: false,
                owner: None,
            },
            RowKey::Port(Port { zone, switch }) => Row::Port {
                zone: Some(RowKey::Zone(zone).id()),
                name: format!("port{switch}-az{zone}"),
                switch: switch_name(switch),
                kind: None,
                gateway: None,
                address: String::new(),
                key: 1 + zone as i64,
                router: String::new(),
            },
        }
    }
}
