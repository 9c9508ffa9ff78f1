//! Transactions: the `transact` method (RFC 7047 section 4.1.3).

use std::sync::Arc;

use ovsdb::json::Json;
use ovsdb::names::SymbolTable;
use ovsdb::{Clause, ColumnId, Error, Schema, Tag, Uuid};

use crate::changes::Changes;
use crate::meter::{Meter, parsing_memory};
use crate::operation::{self, Operation};
use crate::query;
use crate::reply::Reply;
use crate::roles::RbacRole;
use crate::version::Version;

/// A parsed `transact` request. It can be executed on any version with the same schema, and repeatedly while a `wait`
/// blocks it.
#[derive(Debug, Clone)]
pub struct Transaction {
    pub(crate) schema: Arc<Schema>,
    /// The operations before the first invalid one.
    pub(crate) operations: Vec<Operation>,
    /// The error in the first invalid operation; `None` if all are valid.
    pub(crate) error: Option<Error>,
    /// Number of operations in the request, including invalid ones.
    pub(crate) count: usize,
    /// Length of the request's text in bytes.
    length: usize,
    /// Size of the operations in memory, in bytes.
    size: usize,
}

pub struct ExecutionContext<'a> {
    /// Whether only reads are allowed.
    pub read_only: bool,
    /// The client's role; `None` if the client may change everything.
    pub role: Option<&'a RbacRole>,
    /// Milliseconds since the arrival of the request, for timeouts of `wait`.
    pub elapsed: u64,
    /// Returns whether the client's session owns the lock with a name.
    pub owns_lock: &'a dyn Fn(&str) -> bool,
    /// Generates random UUIDs for the rows' `_version`.
    pub new_uuid: &'a mut dyn FnMut() -> Uuid,
}

impl<'a> ExecutionContext<'a> {
    /// Creates the context of a new request from a client that may change everything and owns no lock.
    pub fn new(new_uuid: &'a mut dyn FnMut() -> Uuid) -> Self {
        ExecutionContext {
            read_only: false,
            role: None,
            elapsed: 0,
            owns_lock: &|_| false,
            new_uuid,
        }
    }
}

/// The result of an execution.
#[derive(Debug)]
pub enum Outcome {
    /// The transaction is complete. If there are no changes, it only read data or failed, and need not be committed.
    Done {
        /// The new version; the old one if there are no changes.
        version: Version,
        /// The changes from the old version.
        changes: Changes,
        /// The results of the operations.
        reply: Reply,
        /// The kind of error if the transaction failed, which is also in `reply`; `None` on success.
        failure: Option<Tag>,
        /// Whether the reply must not be sent before the changes are on disk.
        durable: bool,
        /// The transaction's comments for the log record; `None` if there are none, or no changes.
        comment: Option<String>,
    },
    /// The condition of a `wait` is not true yet.
    Blocked {
        /// Timeout of that `wait` in milliseconds since the arrival of the request; `None` to wait indefinitely.
        timeout: Option<u64>,
    },
}

impl Transaction {
    /// Parses a request's `params`: the database's name, then the operations.
    pub fn parse(
        params: Json<'_>,
        schema: &Arc<Schema>,
        new_uuid: impl FnMut() -> Uuid,
    ) -> Transaction {
        Transaction::parse_within(params, schema, new_uuid, &mut Meter::unlimited())
    }

    /// Like [`Transaction::parse`]. If the meter refuses the memory, the transaction fails at its first operation.
    pub fn parse_within(
        params: Json<'_>,
        schema: &Arc<Schema>,
        mut new_uuid: impl FnMut() -> Uuid,
        meter: &mut Meter<'_>,
    ) -> Transaction {
        let count = params.len().saturating_sub(1);
        let mut names = SymbolTable::new(&mut new_uuid);
        let mut transaction = Transaction {
            schema: schema.clone(),
            operations: Vec::with_capacity(count.min(1024)),
            error: None,
            count,
            length: params.source().len(),
            size: 0,
        };
        for (index, json) in params.elements().skip(1).enumerate() {
            let parsed = transaction.size + names.size();
            if let Err(error) = meter.require_data(parsed + parsing_memory(json)) {
                transaction.refuse(error);
                break;
            }
            match operation::parse(json, index + 1, count, schema, &mut names) {
                Ok(operation) => {
                    transaction.size += operation.size();
                    transaction.operations.push(operation);
                }
                Err(error) => {
                    transaction.error = Some(error);
                    break;
                }
            }
        }
        transaction
    }

    /// Drops the operations, so that the transaction fails with `error` at the first one.
    pub fn refuse(&mut self, error: Error) {
        (self.operations, self.size) = (Vec::new(), 0);
        self.error = Some(error);
    }

    /// Returns the approximate size in memory in bytes.
    pub fn size(&self) -> usize {
        self.size
    }

    /// Returns the schema that was used for parsing.
    pub fn schema(&self) -> &Arc<Schema> {
        &self.schema
    }

    /// Returns the length of the request's text in bytes.
    pub fn length(&self) -> usize {
        self.length
    }

    /// Returns whether no operation can write or wait, so that the transaction can be executed on any committed
    /// version.
    pub fn is_read_only(&self) -> bool {
        self.operations.iter().all(|operation| {
            matches!(
                operation,
                Operation::Select { .. } | Operation::Comment(_) | Operation::Abort
            )
        })
    }

    /// Returns whether an operation is invalid, so that the transaction fails whatever the data.
    pub fn has_invalid_operation(&self) -> bool {
        let fails = |operation: &Operation| matches!(operation, Operation::Insert { values, .. } if values.is_err());
        self.error.is_some() || self.operations.iter().any(fails)
    }

    /// Returns whether an operation is not allowed on a read-only database.
    pub fn has_writes(&self) -> bool {
        let mut operations = self.operations.iter();
        operations.any(|operation| operation.write_name().is_some())
    }

    /// Returns the approximate number of rows that must be compared with conditions. Operations that find their rows by
    /// UUID or by a unique index count as 0.
    pub fn rows_scanned(&self, version: &Version) -> usize {
        self.operations
            .iter()
            .filter_map(|operation| {
                let (table, condition) = operation.condition()?;
                let schema = version.schema().table(table);
                (!query::is_indexed(schema, condition)).then(|| version.table(table).len())
            })
            .sum()
    }

    /// Returns whether the transaction can block in a `wait`.
    pub fn may_block(&self) -> bool {
        let waits = |operation: &Operation| match operation {
            Operation::Wait { timeout, .. } => *timeout != Some(0),
            _ => false,
        };
        self.operations.iter().any(waits)
    }

    /// Returns whether an operation compares or asks for the column `_version`. A `select` of all columns does not count.
    pub fn uses_row_versions(&self) -> bool {
        let is_on_version = |clause: &Clause| matches!(clause, Clause::Compare { column, .. } if *column == ColumnId::VERSION);
        self.operations.iter().any(|operation| {
            let Some((table, condition)) = operation.condition() else {
                return false;
            };
            let columns: &[ColumnId] = match operation {
                Operation::Wait { columns, rows, .. } if !rows.is_empty() => columns,
                Operation::Select { columns, .. }
                    if columns.len() < self.schema.table(table).all_columns().count() =>
                {
                    columns
                }
                _ => &[],
            };
            columns.contains(&ColumnId::VERSION) || condition.clauses.iter().any(is_on_version)
        })
    }

    /// Returns the names of the locks that the session must own.
    pub fn asserted_locks(&self) -> impl Iterator<Item = &str> {
        self.operations
            .iter()
            .filter_map(|operation| match operation {
                Operation::Assert { lock } => Some(&**lock),
                _ => None,
            })
    }
}
