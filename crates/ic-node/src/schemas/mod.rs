//! Selects the schemas of a node's databases, and records the outcome of conversions.
//!
//! A standalone database is converted by `standalone`, a clustered one by its leader (`member/schema_upgrader.rs`).

pub(crate) mod standalone;

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use anyhow::Context;
use ic_files::backup::before_conversion;
use ic_files::conversion::{Conversion, selected_schema};
use ic_observer::reports::member::{ConversionFailure, SchemaReport};
use ic_schemas::{Direction, IcDatabase, SchemaPolicy};
use ovsdb::{Error, Tag};
use ovsdb_engine::Version;
use ovsdb_raft::wire::Announcement;
use ovsdb_server::service::Service;
use parking_lot::Mutex;

/// Name of the fact in which a member announces its schema settings. A member with default settings omits it.
const SETTINGS_FACT: &str = "schema";

/// The state that both databases of a node share.
pub struct Schemas {
    setting: SchemaPolicy,
    /// The standalone files that could not drop their counters at startup, and why.
    kept_counters: Mutex<Vec<(IcDatabase, String)>>,
    /// The servers of both databases.
    services: OnceLock<Vec<Arc<Service>>>,
    /// Why the last conversion of each database has failed.
    failures: Mutex<Vec<ConversionFailure>>,
}

impl Schemas {
    pub fn new(setting: SchemaPolicy) -> Schemas {
        Schemas {
            setting,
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

    /// Saves the data of a served database before its conversion, and returns the path of the backup. Converts a copy in
    /// memory first, so that an impossible conversion leaves no backup behind. Blocks.
    pub(crate) fn back_up(
        &self,
        database: IcDatabase,
        path: &Path,
        version: &Version,
        conversion: &Conversion,
    ) -> anyhow::Result<PathBuf> {
        conversion.apply_unless(version, || self.reason_for_counters(database))?;
        before_conversion::keep_contents(path, version, "saved before the schema was converted")
            .context("cannot create the backup")
    }

    pub fn policy(&self) -> SchemaPolicy {
        self.setting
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
            to: match self.setting {
                SchemaPolicy::Newest => conversion.to.version.clone(),
                _ => conversion.ids().1.to_string(),
            },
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
        SchemaReport {
            settings: self.setting.flags(),
            failures: self.failures.lock().clone(),
        }
    }
}

/// Returns whether an attempt has failed because another conversion has ended or is in progress. Nothing is wrong then.
/// `present` is the data after the attempt.
pub(crate) fn is_overtaken(
    conversion: &Conversion,
    error: &anyhow::Error,
    present: Option<&Version>,
) -> bool {
    let tag = error.downcast_ref::<Error>().map(|it| it.tag);
    tag == Some(Tag::ResourcesExhausted) || present.is_some_and(|it| !conversion.starts_from(it))
}
