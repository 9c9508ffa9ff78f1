//! What a restore to running servers decides from both databases, even if it changes only one.

use ic_files::hold_mark;
use ic_guard::judge::{has_never_had_rules, registered_zones};
use ic_node::hold::keeping::{MissingEvidence, RestoreFacts};
use ic_schemas::IcDatabase::{self, Northbound, Southbound};
use ovsdb_engine::Version;

use super::changed_zones;
use super::counters::{self, Counters};
use super::live_rules::RulesSource;
use super::live_values::global_row;

/// The rows of one database before the restore.
#[derive(Clone, Copy)]
pub struct Rows<'a> {
    /// `None` if the database does not answer.
    pub live: Option<&'a Version>,
    /// `None` if the database is not restored.
    pub saved: Option<&'a Version>,
}

impl Rows<'_> {
    /// Returns whether the backup was taken of this very database, whose global row keeps its UUID. `None` if it is not
    /// restored.
    fn is_origin_of_backup(self) -> Option<bool> {
        let [live, saved] =
            [self.live?, self.saved?].map(|it| global_row(it).map(|row| row.uuid()));
        Some(live.is_some() && live == saved)
    }
}

/// The rows of both databases before the restore.
pub struct Situation<'a> {
    pub northbound: Rows<'a>,
    pub southbound: Rows<'a>,
    /// The southbound rows of the backup, if they exist but are not restored.
    pub unrestored_southbound: Option<&'a Version>,
}

impl<'a> Situation<'a> {
    fn of(&self, database: IcDatabase) -> Rows<'a> {
        match database {
            Northbound => self.northbound,
            Southbound => self.southbound,
        }
    }

    pub fn are_zones_held(&self) -> bool {
        self.northbound.live.and_then(hold_mark::value).is_some()
    }

    /// Returns whose rules the databases get. Rules that were never there are not a choice that a restore must respect.
    pub fn rules(&self, requested: RulesSource) -> RulesSource {
        match requested {
            RulesSource::Live if self.has_never_had_rules() => RulesSource::Backup,
            _ => requested,
        }
    }

    pub fn has_never_had_rules(&self) -> bool {
        let both = [self.northbound.live, self.southbound.live];
        both.into_iter().flatten().all(has_never_had_rules)
    }

    /// Returns the value that replaces the live counters, or `None` if they are valid or cannot be compared. See
    /// [`Counters::correction`] for the flag.
    pub fn counter(&self, awaits_zones: bool) -> Option<i64> {
        let saved = self.northbound.saved.map(counters::requested);
        Counters::read(self.northbound.live?, self.southbound.live?)?
            .correction(saved, awaits_zones)
    }

    /// Returns whether a database has started empty in place of that of the backup. The mark alone does not tell, as a
    /// first installation has it too, and can keep it for long.
    pub fn has_started_empty(&self, database: IcDatabase) -> bool {
        let is_new = self
            .northbound
            .live
            .is_some_and(|live| hold_mark::was_created_empty(live) || global_row(live).is_none());
        let has_northbound_survived = self.northbound.is_origin_of_backup() == Some(true);
        self.of(database).is_origin_of_backup() == Some(false)
            && (is_new || has_northbound_survived)
    }

    /// Returns why the bindings may not show all ports that the zones have, or `None` if they do.
    pub fn missing_evidence(&self) -> Option<MissingEvidence> {
        let saved = self.southbound.saved.or(self.unrestored_southbound);
        let both = self.southbound.live.zip(saved);
        let has_forgotten_zone = both.is_some_and(|(live, saved)| {
            changed_zones::is_replaced(live, saved)
                && !registered_zones(saved).is_subset(&registered_zones(live))
        });
        let facts = RestoreFacts {
            is_marked: self.are_zones_held(),
            has_forgotten_zone,
        };
        facts.missing_evidence()
    }
}
