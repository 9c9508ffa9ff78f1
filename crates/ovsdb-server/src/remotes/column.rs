//! `db:DATABASE,TABLE,COLUMN`: a column that contains remotes or the path of a TLS file (ovsdb-server(1),
//! `--remote` and "Public Key Infrastructure Options").

use ovsdb::{AtomicType, Column as ColumnSchema, ColumnId, TableId};
use ovsdb_engine::{Row, Version};

use crate::remotes::{DefaultOptions, DesiredRemotes};
use crate::service::DatabaseLookup;

/// The path of a column. It keeps the original text for messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ColumnPath {
    text: String,
    database: String,
    table: String,
    column: String,
}

/// The value of a column, or `None` if the database has no data yet.
pub type Lookup<T> = Result<Option<T>, String>;

/// The index of a column and its table.
struct ColumnRef {
    table: TableId,
    column: ColumnId,
}

impl ColumnPath {
    /// Returns whether a remote is the path of a column.
    pub fn is_column_path(name: &str) -> bool {
        name.starts_with("db:")
    }

    /// Parses the path of a column.
    ///
    /// # Errors
    /// If the syntax is invalid. The texts of all errors here are those of `ovsdb-server`.
    pub fn parse(text: &str) -> Result<ColumnPath, String> {
        let mut parts = text
            .strip_prefix("db:")
            .unwrap_or_default()
            .split(',')
            .filter(|part| !part.is_empty());
        match (parts.next(), parts.next(), parts.next()) {
            (Some(database), Some(table), Some(column)) => Ok(ColumnPath {
                text: text.to_owned(),
                database: database.to_owned(),
                table: table.to_owned(),
                column: column.to_owned(),
            }),
            _ => Err(format!("\"{text}\": invalid syntax")),
        }
    }

    pub fn database(&self) -> &str {
        &self.database
    }

    fn resolve(&self, version: &Version) -> Result<ColumnRef, String> {
        let (text, schema) = (&self.text, version.schema());
        let table = schema
            .find(&self.table)
            .ok_or_else(|| format!("\"{text}\": no table named {}", self.table))?;
        let column = schema.table(table).find(&self.column).ok_or_else(|| {
            let (table, column) = (&self.table, &self.column);
            format!("\"{text}\": table \"{table}\" has no column \"{column}\"")
        })?;
        Ok(ColumnRef { table, column })
    }

    fn lookup(&self, source: &DatabaseLookup) -> Lookup<ColumnRef> {
        match source {
            DatabaseLookup::Unknown => Err(format!(
                "\"{}\": no database named {}",
                self.text, self.database
            )),
            DatabaseLookup::Pending => Ok(None),
            DatabaseLookup::Available(version) => self.resolve(version).map(Some),
        }
    }

    /// Checks that the column exists.
    ///
    /// # Errors
    /// If the database, the table or the column does not exist.
    pub fn check(&self, source: &DatabaseLookup) -> Result<(), String> {
        self.lookup(source).map(|_| ())
    }

    /// Returns the first string in the column that is not empty.
    ///
    /// # Errors
    /// If the column does not exist or has another type.
    pub fn string(&self, source: &DatabaseLookup) -> Lookup<String> {
        let (Some(column), DatabaseLookup::Available(version)) = (self.lookup(source)?, source)
        else {
            return Ok(None);
        };
        let schema = version.schema().table(column.table).column(column.column);
        if !holds_strings(schema) {
            return Err(format!(
                "\"{}\": table \"{}\" column \"{}\" is not string or set of strings",
                self.text, self.table, self.column
            ));
        }
        let rows = version.table(column.table).rows();
        let mut strings = rows.flat_map(|row| {
            let atoms = row.get(column.column).atoms();
            atoms.iter().filter_map(|atom| atom.as_str())
        });
        Ok(strings.find(|text| !text.is_empty()).map(str::to_owned))
    }

    /// Returns the remotes in the column: strings, or rows of a table like `Manager` and `Connection`. `defaults`
    /// has the options that a row does not set.
    ///
    /// # Errors
    /// If the column does not exist.
    pub fn remotes(
        &self,
        source: &DatabaseLookup,
        defaults: DefaultOptions,
    ) -> Result<DesiredRemotes, String> {
        let mut desired = DesiredRemotes::new();
        let (Some(column), DatabaseLookup::Available(version)) = (self.lookup(source)?, source)
        else {
            return Ok(desired);
        };
        let schema = version.schema().table(column.table).column(column.column);
        if holds_strings(schema) {
            for row in version.table(column.table).rows() {
                let atoms = row.get(column.column).atoms();
                for target in atoms.iter().filter_map(|atom| atom.as_str()) {
                    add_target(&mut desired, defaults, target);
                }
            }
        }
        for (table, row) in self.rows(version, &column) {
            add_row(&mut desired, defaults, version, table, row);
        }
        Ok(desired)
    }

    /// Returns the rows that describe remotes.
    pub(crate) fn remote_rows<'a>(&self, version: &'a Version) -> Vec<(TableId, &'a Row)> {
        match self.resolve(version) {
            Ok(column) => self.rows(version, &column),
            Err(_) => Vec::new(),
        }
    }

    fn rows<'a>(&self, version: &'a Version, column: &ColumnRef) -> Vec<(TableId, &'a Row)> {
        let schema = version.schema().table(column.table).column(column.column);
        let Some((table, _)) = schema.column_type.key.reference() else {
            return Vec::new();
        };
        if schema.column_type.is_map() {
            return Vec::new();
        }
        let mut rows = Vec::new();
        for row in version.table(column.table).rows() {
            let uuids = row.get(column.column).atoms().iter();
            for uuid in uuids.filter_map(|atom| atom.as_uuid()) {
                if let Some(row) = version.row(table, &uuid) {
                    rows.push((table, &**row));
                }
            }
        }
        rows
    }
}

fn holds_strings(column: &ColumnSchema) -> bool {
    column.column_type.key.atomic == AtomicType::String && !column.column_type.is_map()
}

/// Returns whether a target is rejected: file descriptors are only allowed on the command line.
fn is_rejected(target: &str) -> bool {
    let rejected = target.starts_with("pfd:");
    if rejected {
        tracing::warn!(
            "pfd: remotes can only be specified on the command line; ignoring \"{target}\" from database"
        );
    }
    rejected
}

fn add_target(desired: &mut DesiredRemotes, defaults: DefaultOptions, target: &str) {
    if !is_rejected(target) {
        let options = || defaults.of(target);
        desired.entry(target.to_owned()).or_insert_with(options);
    }
}

/// Access to the columns of a row by name. Columns of another type count as missing.
pub(crate) struct Cells<'a> {
    pub(crate) version: &'a Version,
    pub(crate) table: TableId,
    pub(crate) row: &'a Row,
}

impl<'a> Cells<'a> {
    fn column(&self, name: &str, atomic: AtomicType) -> Option<(ColumnId, &'a ColumnSchema)> {
        let table = self.version.schema().table(self.table);
        let id = table.find(name)?;
        let column = table.column(id);
        (column.column_type.key.atomic == atomic).then_some((id, column))
    }

    fn atom(&self, name: &str, atomic: AtomicType) -> Option<&'a ovsdb::Atom> {
        let (id, column) = self.column(name, atomic)?;
        if column.column_type.is_map() {
            return None;
        }
        self.row.get(id).atoms().first()
    }

    pub(crate) fn string(&self, name: &str) -> Option<&'a str> {
        self.atom(name, AtomicType::String)?.as_str()
    }

    fn integer(&self, name: &str) -> Option<i64> {
        match self.atom(name, AtomicType::Integer)? {
            ovsdb::Atom::Integer(value) => Some(*value),
            _ => None,
        }
    }

    /// Returns whether a Boolean column with this name exists and differs from `value`.
    pub(crate) fn is_not(&self, name: &str, value: bool) -> bool {
        let column = self.column(name, AtomicType::Boolean);
        column.is_some_and(|(_, column)| !column.column_type.is_map())
            && self.boolean(name) != Some(value)
    }

    pub(crate) fn boolean(&self, name: &str) -> Option<bool> {
        match self.atom(name, AtomicType::Boolean)? {
            ovsdb::Atom::Boolean(value) => Some(*value),
            _ => None,
        }
    }

    /// Returns the value of a column that maps strings to strings.
    pub(crate) fn map(&self, name: &str) -> Option<&'a ovsdb::Datum> {
        let (id, column) = self.column(name, AtomicType::String)?;
        let value = column.column_type.value.as_ref()?;
        (value.atomic == AtomicType::String).then(|| self.row.get(id))
    }
}

fn add_row(
    desired: &mut DesiredRemotes,
    defaults: DefaultOptions,
    version: &Version,
    table: TableId,
    row: &Row,
) {
    let cells = Cells {
        version,
        table,
        row,
    };
    let Some(target) = cells.string("target") else {
        let table = &version.schema().table(table).name;
        tracing::info!("Table `{table}' has missing or invalid `target' column");
        return;
    };
    if is_rejected(target) {
        return;
    }
    let mut options = defaults.of(target);
    if let Some(milliseconds) = cells.integer("max_backoff") {
        options.set_max_backoff(milliseconds);
    }
    if let Some(milliseconds) = cells.integer("inactivity_probe") {
        options.set_inactivity_probe(milliseconds);
    }
    options.read_only = cells.boolean("read_only").unwrap_or(false);
    let role = cells.string("role").filter(|role| !role.is_empty());
    options.role = role.map(str::to_owned);
    let dscp = cells
        .map("other_config")
        .and_then(|map| map.map_value("dscp"));
    if let Some(dscp) = dscp.and_then(|text| text.parse().ok())
        && dscp <= 63
    {
        options.dscp = dscp;
    }
    desired.insert(target.to_owned(), options);
}

#[cfg(test)]
mod tests;
