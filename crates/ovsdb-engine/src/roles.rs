//! Role-based access control (ovsdb-server(7), "Transact"), which the database's own tables configure.
//!
//! `RBAC_Role` has a row for each role. It contains the role's `name`, and `permissions`, a map from the names of
//! tables to rows of another table. Such a row has these columns:
//!
//! - `authorization`: the columns that contain the name of the client that may change a row,
//! - `insert_delete`: whether the client may insert and delete rows,
//! - `update`: the names of the columns that the client may update.
//!
//! Everything else is denied. All clients can read all data. Without the table `RBAC_Role`, there are no restrictions.

use ovsdb::{AtomicType, ColumnId, ColumnType, Datum, Error, TableId, TableSchema, Tag};

use crate::draft::Draft;
use crate::row::Row;

const ROLE_TABLE: &str = "RBAC_Role";

/// A client's role, on which its permissions depend.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RbacRole {
    name: String,
    /// The client's authenticated name; `None` if it has none.
    client: Option<String>,
}

/// An action on existing rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RowAction {
    Update,
    Mutate,
    Delete,
}

impl RbacRole {
    /// Creates the role of a client. Returns `None` if the role's name is empty, as there are no restrictions then.
    ///
    /// `client` is the client's authenticated name, for example from its certificate. Without it, the client may change
    /// nothing.
    pub fn new(name: &str, client: Option<&str>) -> Option<RbacRole> {
        (!name.is_empty()).then(|| RbacRole {
            name: name.to_owned(),
            client: client.map(str::to_owned),
        })
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the client's authenticated name, if it has one.
    pub fn client(&self) -> Option<&str> {
        self.client.as_deref()
    }

    /// Returns the error for a conversion of a database, which no client with a role may request.
    pub fn conversion_error(&self, database: &str) -> Error {
        self.error(&format!(
            "\"convert\" of database {database} (only the root role may convert databases)"
        ))
    }

    /// Checks whether the client may insert a row.
    pub(crate) fn check_insert(
        &self,
        draft: &Draft,
        table: TableId,
        row: &Row,
    ) -> Result<(), Error> {
        let allowed = match self.access(draft, table) {
            Access::Unrestricted => true,
            Access::Denied => false,
            Access::Limited(permissions) => {
                permissions.may_insert_and_delete() && permissions.are_authorized([row])
            }
        };
        self.require(allowed, || {
            let table = &draft.version.schema().table(table).name;
            format!("row insertion into table \"{table}\".")
        })
    }

    /// Checks whether the client may perform an action on rows and on these columns.
    pub(crate) fn check_rows<'r>(
        &self,
        draft: &Draft,
        action: RowAction,
        table: TableId,
        rows: impl IntoIterator<Item = &'r Row>,
        mut columns: impl Iterator<Item = ColumnId>,
    ) -> Result<(), Error> {
        let allowed = match self.access(draft, table) {
            Access::Unrestricted => true,
            Access::Denied => false,
            Access::Limited(permissions) => {
                let mut rows = rows.into_iter().peekable();
                let no_rows = rows.peek().is_none();
                match action {
                    RowAction::Delete => {
                        no_rows
                            || permissions.may_insert_and_delete()
                                && permissions.are_authorized(rows)
                    }
                    RowAction::Update | RowAction::Mutate => {
                        permissions.updatable().is_some_and(|updatable| {
                            no_rows
                                || columns
                                    .all(|column| permissions.contains_column(updatable, column))
                                    && permissions.are_authorized(rows)
                        })
                    }
                }
            }
        };
        self.require(allowed, || {
            let table = &draft.version.schema().table(table).name;
            match action {
                RowAction::Update => format!("modification of table \"{table}\"."),
                RowAction::Mutate => format!("mutate operation on table \"{table}\"."),
                RowAction::Delete => format!("row deletion from table \"{table}\"."),
            }
        })
    }

    fn require(&self, allowed: bool, what: impl FnOnce() -> String) -> Result<(), Error> {
        if allowed {
            Ok(())
        } else {
            Err(self.error(&what()))
        }
    }

    fn error(&self, what: &str) -> Error {
        // `ovsdb-server` prints a missing name in this way.
        let client = self.client().unwrap_or("(null)");
        let role = &self.name;
        let details = format!("RBAC rules for client \"{client}\" role \"{role}\" prohibit {what}");
        Error::new(Tag::PermissionError, details)
    }

    /// Returns the client's access to a table. Changes of the current transaction to the permissions apply immediately.
    fn access<'a>(&'a self, draft: &'a Draft, table: TableId) -> Access<'a> {
        let Some(roles) = draft.version.schema().find(ROLE_TABLE) else {
            return Access::Unrestricted;
        };
        self.permissions(draft, roles, table)
            .map_or(Access::Denied, Access::Limited)
    }

    /// Returns the role's permissions for a table, or `None` if there are none.
    fn permissions<'a>(
        &'a self,
        draft: &'a Draft,
        roles: TableId,
        table: TableId,
    ) -> Option<Permissions<'a>> {
        let client = self.client()?;
        let schema = draft.version.schema();
        let role_schema = schema.table(roles);
        let name = role_schema.find("name")?;
        let role = draft.version.table(roles).row_named(name, &self.name)?;
        let column = role_schema.find("permissions")?;
        let value_type = role_schema.column(column).column_type.value.as_ref()?;
        let (permissions_table, _) = value_type.reference()?;
        let target = schema.table(table);
        let uuid = map_value(role.get(column), &target.name)?.as_uuid()?;
        Some(Permissions {
            client,
            row: draft.row(permissions_table, &uuid)?,
            schema: schema.table(permissions_table),
            target,
        })
    }
}

/// A client's access to a table.
enum Access<'a> {
    /// The database has no roles, so there are no restrictions.
    Unrestricted,
    Denied,
    Limited(Permissions<'a>),
}

/// The permissions of a role for a table.
struct Permissions<'a> {
    client: &'a str,
    row: &'a Row,
    /// The schema of `row`.
    schema: &'a TableSchema,
    /// The schema of the table to which the permissions apply.
    target: &'a TableSchema,
}

/// An element of `authorization`: the location of the authorized client's name in a row.
enum Owner<'a> {
    /// No location: every client is authorized.
    Any,
    /// A column of strings.
    Column(ColumnId),
    /// The value of a key in a map of strings.
    Key(ColumnId, &'a str),
}

impl<'a> Permissions<'a> {
    fn may_insert_and_delete(&self) -> bool {
        let value = scalar(self.row, self.schema, "insert_delete", AtomicType::Boolean);
        value == Some(&ovsdb::Atom::Boolean(true))
    }

    /// Returns the names of the columns that the client may update, or `None` if the column `update` is missing.
    fn updatable(&self) -> Option<&'a Datum> {
        strings(self.row, self.schema, "update")
    }

    fn contains_column(&self, updatable: &Datum, column: ColumnId) -> bool {
        let name = &*self.target.column(column).name;
        updatable
            .atoms()
            .binary_search_by(|atom| atom.as_str().cmp(&Some(name)))
            .is_ok()
    }

    /// Returns whether the client is authorized to change all of these rows.
    fn are_authorized<'r>(&self, rows: impl IntoIterator<Item = &'r Row>) -> bool {
        let owners = self.owners();
        rows.into_iter()
            .all(|row| owners.iter().any(|owner| owner.matches(self.client, row)))
    }

    fn owners(&self) -> Vec<Owner<'a>> {
        strings(self.row, self.schema, "authorization")
            .map_or(&[][..], Datum::atoms)
            .iter()
            .filter_map(|atom| self.owner(atom.as_str()?))
            .collect()
    }

    fn owner(&self, text: &'a str) -> Option<Owner<'a>> {
        if text.is_empty() {
            return Some(Owner::Any);
        }
        let find = |name, is_valid: fn(&ColumnType) -> bool| {
            let column = self.target.find(name)?;
            is_valid(&self.target.column(column).column_type).then_some(column)
        };
        if !text.contains(':') {
            return find(text, is_string).map(Owner::Column);
        }
        let mut words = text.split(':').filter(|word| !word.is_empty());
        let (name, key) = (words.next()?, words.next()?);
        find(name, is_map_of_strings).map(|column| Owner::Key(column, key))
    }
}

impl Owner<'_> {
    /// Returns whether the row contains the client's name in this location.
    fn matches(&self, client: &str, row: &Row) -> bool {
        let name = match self {
            Owner::Any => return true,
            Owner::Column(column) => row.get(*column).atoms().first(),
            Owner::Key(column, key) => map_value(row.get(*column), key),
        };
        name.and_then(|atom| atom.as_str()) == Some(client)
    }
}

/// Returns the value of a key in a map with strings as keys.
fn map_value<'a>(map: &'a Datum, key: &str) -> Option<&'a ovsdb::Atom> {
    let pairs = map.pairs();
    let index = pairs
        .binary_search_by(|(other, _)| other.as_str().cmp(&Some(key)))
        .ok()?;
    Some(&pairs[index].1)
}

/// Returns the value of a column, or `None` if it is empty or no such column with at most one atom of this type exists.
fn scalar<'a>(
    row: &'a Row,
    schema: &TableSchema,
    name: &str,
    atomic: AtomicType,
) -> Option<&'a ovsdb::Atom> {
    let column = schema.find(name)?;
    is_one(&schema.column(column).column_type, atomic)
        .then(|| row.get(column).atoms().first())
        .flatten()
}

/// Returns the value of a column, or `None` if no such column with an unlimited number of strings exists.
fn strings<'a>(row: &'a Row, schema: &TableSchema, name: &str) -> Option<&'a Datum> {
    let column = schema.find(name)?;
    let column_type = &schema.column(column).column_type;
    let is_valid = column_type.key.atomic == AtomicType::String
        && column_type.value.is_none()
        && column_type.max == u32::MAX;
    is_valid.then(|| row.get(column))
}

fn is_one(column_type: &ColumnType, atomic: AtomicType) -> bool {
    column_type.key.atomic == atomic && column_type.value.is_none() && column_type.max == 1
}

fn is_string(column_type: &ColumnType) -> bool {
    is_one(column_type, AtomicType::String)
}

fn is_map_of_strings(column_type: &ColumnType) -> bool {
    let is_string = |base: &ovsdb::BaseType| base.atomic == AtomicType::String;
    is_string(&column_type.key)
        && column_type.value.as_ref().is_some_and(is_string)
        && column_type.max == u32::MAX
}
