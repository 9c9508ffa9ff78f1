//! Keeps the guard's rules of a running database, the marks on its routes, and the nodes that `cluster add` has added.
//!
//! Old rules would cut off the zones that have joined since the backup, and a backup without rules would publish all
//! withheld routes. Like the members, the added nodes are part of the cluster's state: an old list would let a removed
//! node join again.

use std::collections::BTreeMap;

use ic_files::json_record;
use ic_guard::mark::{EMPTIED_KEY, MARK_KEY};
use ic_guard::rules::{KEY_PREFIX, Mode, Rules};
use ic_observer::guard::rule_changes;
use ic_protocol::added_nodes;
use ovsdb::Uuid;
use ovsdb_engine::Version;
use serde_json::json;

use super::live_values::{ROUTES, global_row};
use crate::commands::named_rows::{NamedRow, rows};

const EXTERNAL_IDS: &str = "external_ids";

/// Whose rules a database has after a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RulesSource {
    Live,
    Backup,
    /// Those of the backup, unless that would weaken the guard.
    Stricter,
    /// None yet. The server copies those that the other database gets from its backup.
    OtherDatabase,
}

impl RulesSource {
    fn is_backup(self, live: &Rules, backup: &Rules) -> bool {
        match self {
            RulesSource::Live | RulesSource::OtherDatabase => false,
            RulesSource::Backup => true,
            RulesSource::Stricter => !backup.stored().is_empty() && backup.mode() >= live.mode(),
        }
    }
}

type Pairs = BTreeMap<String, String>;

/// Returns the rules in a database.
pub fn rules_of(version: &Version) -> Rules {
    Rules::parse(
        global_row(version)
            .map(|row| row.pairs(EXTERNAL_IDS))
            .unwrap_or_default(),
    )
}

/// Returns the data of a backup with the rules of `source`. Both versions must have the same schema.
///
/// The server corrects the marks in the transaction. Live ones are kept here only so that they do not count as changes.
pub fn keep(live: &Version, backup: Version, source: RulesSource) -> anyhow::Result<Version> {
    let (of_live, of_backup) = (rules_of(live), rules_of(&backup));
    let had_rules = !of_live.stored().is_empty();
    let rules = if source.is_backup(&of_live, &of_backup) {
        of_backup
    } else {
        of_live
    };
    let is_node = |key: &String| key.starts_with(added_nodes::KEY_PREFIX);
    let mut kept = global_row(live)
        .map(|row| row.pairs(EXTERNAL_IDS))
        .unwrap_or_default();
    kept.retain(|key, _| is_node(key) || key == EMPTIED_KEY && rules.stored().is_empty());
    // Without it, the server would take the database for a lost one, and copy the rules of the other one back.
    if had_rules && rules.stored().is_empty() {
        kept.insert(EMPTIED_KEY.to_owned(), "true".to_owned());
    }
    kept.extend(rules.stored().clone());
    let mut record = json!({});
    let mut set = |row: NamedRow<'_>, pairs: &Pairs| {
        let pairs = json!(["map", Vec::from_iter(pairs)]);
        record[row.table_name()][row.uuid().to_string()] = json!({ EXTERNAL_IDS: pairs });
    };
    match (global_row(&backup), global_row(live)) {
        (Some(row), _) => {
            let mut pairs = row.pairs(EXTERNAL_IDS);
            pairs.retain(|key, _| {
                !key.starts_with(KEY_PREFIX) && !is_node(key) && key != EMPTIED_KEY
            });
            pairs.extend(kept);
            set(row, &pairs);
        }
        (None, Some(row)) if !kept.is_empty() => set(row, &kept),
        (None, _) => {}
    }
    let live_routes = rows(live, ROUTES).map(|route| (route.uuid(), route));
    let live_routes: BTreeMap<Uuid, NamedRow<'_>> = live_routes.collect();
    for route in rows(&backup, ROUTES) {
        let saved = route.pairs(EXTERNAL_IDS);
        // A route that returns keeps its mark, so that it does not take another one's place at the limit.
        let mark = match (rules.mode(), live_routes.get(&route.uuid())) {
            (Mode::Enforce, Some(live)) => live.pairs(EXTERNAL_IDS).remove_entry(MARK_KEY),
            (Mode::Enforce, None) => continue,
            _ => None,
        };
        let mut pairs = saved.clone();
        pairs.remove(MARK_KEY);
        pairs.extend(mark);
        if pairs != saved {
            set(route, &pairs);
        }
    }
    json_record::apply(backup, &record)
}

/// Returns a text that shows how the backup's rules differ from the live ones. Empty if they do not.
pub fn describe(live: &Version, backup: &Version, source: RulesSource, done: bool) -> String {
    let (live, backup) = (rules_of(live), rules_of(backup));
    let changes = rule_changes(&live, &backup);
    if changes.is_empty() || source == RulesSource::OtherDatabase {
        return String::new();
    }
    let is_backup = source.is_backup(&live, &backup);
    if source == RulesSource::Stricter && !is_backup {
        return "  The guard keeps the rules of the other cluster.\n".to_owned();
    }
    let mut text = String::from(match (is_backup, done) {
        (false, _) => {
            "  The guard keeps its rules. --with-rules would restore those of the backup:\n"
        }
        (true, false) => "  The guard would get the rules of the backup:\n",
        (true, true) => "  The guard has the rules of the backup:\n",
    });
    text.extend(changes.iter().map(|change| format!("    {change}\n")));
    if live.mode() == Mode::Enforce && backup.mode() != Mode::Enforce {
        text += "    These rules are not enforced: with them, all withheld routes are published at once.\n";
    }
    text
}
