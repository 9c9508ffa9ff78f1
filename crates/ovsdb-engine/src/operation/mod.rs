//! Parsed operations of a transaction (RFC 7047 section 5.2).

mod parse;

use ovsdb::{ColumnId, Condition, Datum, Error, Mutation, TableId, Uuid};

pub(crate) use parse::parse;

/// Values for some columns of a row.
pub(crate) type Values = Vec<(ColumnId, Datum)>;

/// An operation that is valid according to the schema. Checks that depend on the data take place at execution.
#[derive(Debug, Clone)]
pub(crate) enum Operation {
    Insert {
        table: TableId,
        uuid: Uuid,
        /// The error to report if the UUID is already in use; `None` if the request does not specify the UUID.
        duplicate_error: Option<Box<Error>>,
        /// The row's values, or an error, which is reported unless the UUID is already in use.
        values: Result<Values, Box<Error>>,
    },
    Select {
        table: TableId,
        condition: Condition,
        columns: Vec<ColumnId>,
        sort: Vec<ColumnId>,
    },
    Update {
        table: TableId,
        condition: Condition,
        values: Values,
    },
    Mutate {
        table: TableId,
        condition: Condition,
        mutations: Vec<Mutation>,
    },
    Delete {
        table: TableId,
        condition: Condition,
    },
    Wait {
        table: TableId,
        condition: Condition,
        columns: Vec<ColumnId>,
        /// Whether to wait until the rows are equal (`==`), not until they differ (`!=`).
        until_equal: bool,
        rows: Vec<Values>,
        /// The timeout in milliseconds; `None` to wait indefinitely.
        timeout: Option<u64>,
    },
    Commit {
        durable: bool,
    },
    Abort,
    Comment(String),
    Assert {
        lock: String,
    },
}

fn values_size(values: &Values) -> usize {
    let heap = values.iter().map(|(_, value)| value.heap_size());
    size_of_val(&values[..]) + heap.sum::<usize>()
}

fn error_size(error: &Error) -> usize {
    let texts = [&error.details, &error.syntax].into_iter().flatten();
    size_of::<Error>() + texts.map(String::len).sum::<usize>()
}

impl Operation {
    /// Returns the approximate size in memory in bytes.
    pub(crate) fn size(&self) -> usize {
        let heap = match self {
            Operation::Insert {
                duplicate_error,
                values,
                ..
            } => {
                let values = values
                    .as_ref()
                    .map_or_else(|it| error_size(it), values_size);
                values + duplicate_error.as_deref().map_or(0, error_size)
            }
            Operation::Select { columns, sort, .. } => {
                size_of_val(&columns[..]) + size_of_val(&sort[..])
            }
            Operation::Update { values, .. } => values_size(values),
            Operation::Mutate { mutations, .. } => mutations.iter().map(Mutation::size).sum(),
            Operation::Wait { columns, rows, .. } => {
                let values = rows.iter().map(values_size).sum::<usize>();
                size_of_val(&columns[..]) + size_of_val(&rows[..]) + values
            }
            Operation::Comment(text) | Operation::Assert { lock: text } => text.len(),
            Operation::Delete { .. } | Operation::Commit { .. } | Operation::Abort => 0,
        };
        let condition = self.condition().map_or(0, |(_, it)| it.heap_size());
        size_of::<Operation>() + heap + condition
    }

    /// Returns the operation's name if it is not allowed on a read-only database, or `None` if it is.
    pub(crate) fn write_name(&self) -> Option<&'static str> {
        match self {
            Operation::Insert { .. } => Some("insert"),
            Operation::Update { .. } => Some("update"),
            Operation::Mutate { .. } => Some("mutate"),
            Operation::Delete { .. } => Some("delete"),
            Operation::Commit { .. } => Some("commit"),
            _ => None,
        }
    }

    /// Returns the table and the `where` condition, or `None` for operations without `where`.
    pub(crate) fn condition(&self) -> Option<(TableId, &Condition)> {
        match self {
            Operation::Select {
                table, condition, ..
            }
            | Operation::Update {
                table, condition, ..
            }
            | Operation::Mutate {
                table, condition, ..
            }
            | Operation::Delete { table, condition }
            | Operation::Wait {
                table, condition, ..
            } => Some((*table, condition)),
            _ => None,
        }
    }
}
