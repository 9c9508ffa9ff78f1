//! Selects the schemas of a node's databases, and records the outcome of conversions.
//!
//! A standalone database is converted at startup, a clustered one by its leader (`member/schema_upgrader.rs`).

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use anyhow::Context;
use ic_files::conversion::{Conversion, selected_schema};
use ic_observer::reports::member::{ConversionFailure, SchemaReport};
use ic_schemas::{Direction, IcDatabase, SchemaPolicy};
use ovsdb_engine::Version;
use ovsdb_raft::wire::Announcement;
use ovsdb_server::service::Service;
use parking_lot::Mutex;

/// Name of the fact in which a member announces its schema settings. A member with default settings omits it, so that
/// it agrees with earlier versions.
const SETTINGS_FACT: &str = "schema";

/// The state that both databases of a node share.
pub struct Schemas {
    setting: SchemaPolicy,
    /// Whether a standalone file contained Incus's rows at startup.
    had_incus: AtomicBool,
    /// The standalone files that could not drop their counters at startup, and why.
    kept_counters: Mutex<Vec<(IcDatabase, String)>>,
    /// The servers of both databases. The northbound rows also affect the choice of the southbound schema.
    services: OnceLock<Vec<Arc<Service>>>,
    /// Why the last conversion of each database has failed.
    failures: Mutex<Vec<ConversionFailure>>,
}

impl Schemas {
    pub fn new(setting: SchemaPolicy) -> Schemas {
        Schemas {
            setting,
            had_incus: AtomicBool::new(false),
            kept_counters: Mutex::default(),
            services: OnceLock::new(),
            failures: Mutex::default(),
        }
    }

    /// Sets the servers of both databases. Further calls have no effect.
    pub fn set_services(&self, services: Vec<Arc<Service>>) {
        self.services.get_or_init(|| services);
    }

    /// Inspects the rows of a standalone file. Both files must be added before either is converted.
    pub fn add_file(&self, database: IcDatabase, version: &Version) {
        self.had_incus
            .fetch_or(shows_incus(version), Ordering::Relaxed);
        if let Err(error) = self.try_dropping_counters(database, version) {
            self.kept_counters
                .lock()
                .push((database, format!("{error:#}")));
        }
    }

    /// Returns why a database must keep the `--wait=sb` counters, or `None` if it may drop them. They must be dropped
    /// from both databases or from neither: with counters in only one, `ovn-ic` from OVN 24.03 on can write in an
    /// endless loop. Blocks.
    pub fn reason_for_counters(&self, database: IcDatabase) -> Option<String> {
        let other = IcDatabase::BOTH.into_iter().find(|it| *it != database)?;
        match self.served(other) {
            Some(rows) => Some(format!(
                "{:#}",
                self.try_dropping_counters(other, &rows).err()?
            )),
            None => {
                let kept = self.kept_counters.lock();
                Some(kept.iter().find(|(it, _)| *it == other)?.1.clone())
            }
        }
    }

    /// Tries the conversion on a copy of the data, if the setting would drop its counters.
    fn try_dropping_counters(&self, database: IcDatabase, version: &Version) -> anyhow::Result<()> {
        let schema = selected_schema(self.setting, database)?;
        let conversion = Conversion::of(self.setting, version, &schema);
        if let Some(conversion) = conversion.filter(|it| it.drops_counters(version)) {
            let context = || {
                format!(
                    "{} would keep the counters of --wait=sb alone",
                    database.database()
                )
            };
            conversion.apply(version).with_context(context)?;
        }
        Ok(())
    }

    /// Returns the policy for files that are created or converted at startup.
    pub fn at_startup(&self) -> SchemaPolicy {
        self.setting
            .for_rows(self.had_incus.load(Ordering::Relaxed))
    }

    /// Returns the policy for a served database, or `None` while it depends on northbound rows that this node lacks.
    pub fn for_served(&self, version: &Version) -> Option<SchemaPolicy> {
        let in_northbound = match self.services.get() {
            Some(_) if self.setting == SchemaPolicy::Newest => {
                shows_incus(&self.served(IcDatabase::Northbound)?)
            }
            _ => false,
        };
        Some(self.setting.for_rows(in_northbound || shows_incus(version)))
    }

    /// Returns the rows of a database, or `None` if this node does not have them yet.
    fn served(&self, database: IcDatabase) -> Option<Version> {
        let mut services = self.services.get()?.iter();
        let served = services.find_map(|service| service.database(database.database()))?;
        Some(served.committed().version.clone())
    }

    /// Adds this node's settings to the announcement of a member.
    pub fn announce(&self, announcement: Announcement) -> Announcement {
        match self.setting.flags().as_str() {
            "" => announcement,
            flags => announcement.with_fact(SETTINGS_FACT, flags),
        }
    }

    /// Returns whether another member has announced the same settings. Leaders with different ones would convert the
    /// databases back and forth.
    pub fn agrees_with(&self, other: &Announcement) -> bool {
        self.announce(Announcement::new([])).fact(SETTINGS_FACT) == other.fact(SETTINGS_FACT)
    }

    /// Records why a conversion has failed, for `doctor`.
    pub fn set_failure(&self, database: IcDatabase, conversion: &Conversion, reason: String) {
        self.clear_failure(database);
        self.failures.lock().push(ConversionFailure {
            database: database.database().to_owned(),
            from: conversion.from.version.clone(),
            to: conversion.ids().1.to_string(),
            is_downwards: conversion.direction == Direction::Down,
            reason,
        });
    }

    pub fn clear_failure(&self, database: IcDatabase) {
        let mut failures = self.failures.lock();
        failures.retain(|failure| failure.database != database.database());
    }

    /// Returns what the view needs to know.
    pub fn report(&self) -> SchemaReport {
        let northbound = self.served(IcDatabase::Northbound);
        let incus_opens = northbound
            .filter(shows_incus)
            .and_then(|_| self.served(IcDatabase::Southbound))
            .map(|southbound| !has_index_that_incus_rejects(&southbound));
        SchemaReport {
            settings: self.setting.flags(),
            incus_opens,
            failures: self.failures.lock().clone(),
        }
    }
}

/// See [`ic_schemas::Release::Incus`].
fn has_index_that_incus_rejects(southbound: &Version) -> bool {
    let schema = southbound.schema();
    let datapaths = schema.find("Datapath_Binding");
    datapaths.map(|id| schema.table(id)).is_some_and(|table| {
        let column = table.find("nb_ic_uuid");
        column.is_some_and(|column| table.indexes.iter().any(|index| index.contains(&column)))
    })
}

/// Returns whether a database has a transit switch created by Incus, recognized by its mark or its default name.
fn shows_incus(version: &Version) -> bool {
    let any = |table: &str, column: &str, test: &dyn Fn(&ovsdb::Datum) -> bool| {
        let schema = version.schema();
        let table = schema.find(table)?;
        let column = schema.table(table).find(column)?;
        let mut rows = version.table(table).rows();
        rows.any(|row| test(row.get(column))).then_some(())
    };
    let is_marked = |ids: &ovsdb::Datum| ids.map_value("incus-managed").is_some();
    let has_name = |name: &ovsdb::Datum| {
        let mut names = name.keys().filter_map(ovsdb::Atom::as_str);
        names.any(|name| name.starts_with("ts-incus-"))
    };
    any("Transit_Switch", "external_ids", &is_marked)
        .or_else(|| any("Transit_Switch", "name", &has_name))
        .or_else(|| any("Datapath_Binding", "transit_switch", &has_name))
        .is_some()
}
