//! Converts the data of a database to another schema, and finds the data that an older schema cannot store.

use std::sync::Arc;

use anyhow::Context;
use ic_schemas::{Direction, IcDatabase, SchemaId, SchemaPolicy};
use ovsdb::{Error, Schema, Tag, Uuid};
use ovsdb_engine::Version;
use ovsdb_engine::convert::convert;

/// The columns that `--wait=sb` counts in. Nothing depends on their values while all of them begin at 0 together.
const COUNTERS: [&str; 2] = ["nb_ic_cfg", "sb_ic_cfg"];

/// Returns the schema that a policy selects for a database.
///
/// # Errors
/// If the schema that is compiled in cannot be parsed.
pub fn selected_schema(policy: SchemaPolicy, database: IcDatabase) -> anyhow::Result<Arc<Schema>> {
    Schema::from_text(policy.of_new_database(database).as_bytes())
        .map(Arc::new)
        .with_context(|| format!("the schema of {}", database.database()))
}

/// A conversion that a policy asks for.
#[derive(Debug, Clone)]
pub struct Conversion {
    /// The present schema.
    pub from: Arc<Schema>,
    pub to: Arc<Schema>,
    pub direction: Direction,
    /// Whether a failure is only logged: no setting asks for the conversion, and the present schema has all columns.
    pub is_optional: bool,
}

impl Conversion {
    /// Returns the conversion of `version` to `schema`, which `policy` selects, or `None` if its schema stays.
    pub fn of(policy: SchemaPolicy, version: &Version, schema: &Arc<Schema>) -> Option<Conversion> {
        let from = version.schema();
        let direction = policy.conversion(id(from), id(schema))?;
        Some(Conversion {
            direction,
            is_optional: policy == SchemaPolicy::Newest && direction == Direction::Sideways,
            from: Arc::clone(from),
            to: Arc::clone(schema),
        })
    }

    /// Returns the present schema and the new one, as messages name them.
    pub fn ids(&self) -> (SchemaId<'_>, SchemaId<'_>) {
        (id(&self.from), id(&self.to))
    }

    /// Returns whether the data has the schema for which the conversion was chosen. From any other schema, an upgrade
    /// could be a downgrade.
    pub fn starts_from(&self, version: &Version) -> bool {
        *version.schema() == self.from
    }

    /// Checks that the data still has the old schema, and that a conversion downwards loses nothing but counters.
    ///
    /// # Errors
    /// Names the other schema, or what would be lost.
    pub fn check(&self, version: &Version) -> Result<(), Error> {
        if !self.starts_from(version) {
            let details = format!("it has schema {} by now", id(version.schema()));
            return Err(Error::new(Tag::ConstraintViolation, details));
        }
        let lost = match self.direction {
            Direction::Up | Direction::Sideways => return Ok(()),
            Direction::Down => data_without_room(version, &self.to),
        };
        if lost.is_empty() {
            return Ok(());
        }
        let details = format!("it would lose {}", lost.join(", "));
        Err(Error::new(Tag::ConstraintViolation, details))
    }

    /// Returns whether the counters of `--wait=sb` are removed from this data.
    pub fn drops_counters(&self, version: &Version) -> bool {
        has_counters(version.schema()) && !has_counters(&self.to)
    }

    /// Like [`Conversion::apply`], but fails if it drops the counters and there is a reason to keep them.
    ///
    /// # Errors
    /// That reason, or the error of the conversion.
    pub fn apply_unless(
        &self,
        version: &Version,
        reason: impl FnOnce() -> Option<String>,
    ) -> anyhow::Result<Version> {
        let converted = self.apply(version)?;
        match self.drops_counters(version).then(reason).flatten() {
            Some(reason) => Err(anyhow::Error::msg(reason)),
            None => Ok(converted),
        }
    }

    /// Returns the converted data.
    ///
    /// # Errors
    /// If [`Conversion::check`] fails, or a row violates the new schema.
    pub fn apply(&self, version: &Version) -> Result<Version, Error> {
        self.check(version)?;
        convert(version, Arc::clone(&self.to), &mut Uuid::new_v4)
    }
}

fn id(schema: &Schema) -> SchemaId<'_> {
    SchemaId {
        version: &schema.version,
        cksum: &schema.cksum,
    }
}

fn has_counters(schema: &Schema) -> bool {
    schema
        .all_tables()
        .any(|(_, table)| table.find(COUNTERS[0]).is_some())
}

/// Returns the tables and columns that contain data but do not exist in `schema`, with their numbers of rows. Counters
/// are not data.
pub fn data_without_room(version: &Version, schema: &Schema) -> Vec<String> {
    let mut missing = Vec::new();
    for (id, table) in version.schema().all_tables() {
        let rows = version.table(id);
        let Some(target) = schema.find(&table.name) else {
            if !rows.is_empty() {
                missing.push(format!("{} rows of {}", rows.len(), table.name));
            }
            continue;
        };
        let target = schema.table(target);
        for (id, column) in table.own_columns() {
            if target.find(&column.name).is_some() || COUNTERS.contains(&&*column.name) {
                continue;
            }
            let default = column.column_type.default_datum();
            let with_value = rows.rows().filter(|row| *row.get(id) != default);
            let count = with_value.count();
            if count > 0 {
                missing.push(format!("{}.{} of {count} rows", table.name, column.name));
            }
        }
    }
    missing
}
