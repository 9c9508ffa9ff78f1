//! Execution of a transaction on a version.

mod rows;

use std::sync::Arc;

use ovsdb::json::write;
use ovsdb::{Error, Tag};

use crate::changes::Changes;
use crate::commit::commit_reviewed;
use crate::draft::Draft;
use crate::meter::{Demand, Meter};
use crate::operation::Operation;
use crate::record;
use crate::reply::Reply;
use crate::supervision::{RowFilter, Supervision, review_draft};
use crate::transaction::{ExecutionContext, Outcome, Transaction};
use crate::version::Version;

/// The reason why an operation ends a transaction.
enum AbortReason {
    Failed(Error),
    /// A `wait` with this timeout blocks.
    Blocked(Option<u64>),
}

impl From<Error> for AbortReason {
    fn from(error: Error) -> Self {
        AbortReason::Failed(error)
    }
}

/// The state of a transaction during its execution.
struct Execution<'a, 'b, 'c> {
    draft: Draft,
    context: &'a mut ExecutionContext<'b>,
    meter: &'a mut Meter<'c>,
    filter: Option<&'a RowFilter>,
    /// Size of the parsed transaction in bytes.
    request_size: usize,
    reply: Reply,
    durable: bool,
}

impl Transaction {
    /// Executes the transaction on a version, which must have the schema that was used for parsing.
    pub fn execute(&self, version: &Version, context: &mut ExecutionContext<'_>) -> Outcome {
        self.execute_within(version, context, &mut Meter::unlimited())
    }

    /// Like [`Transaction::execute`]. If the meter refuses the memory, the transaction fails at its first operation:
    /// the results of the operations before the refusal are what has taken the memory.
    pub fn execute_within(
        &self,
        version: &Version,
        context: &mut ExecutionContext<'_>,
        meter: &mut Meter<'_>,
    ) -> Outcome {
        self.execute_supervised(version, context, meter, Supervision::default())
    }

    /// Like [`Transaction::execute_within`]. The error of a review is reported as that of the commit.
    pub fn execute_supervised(
        &self,
        version: &Version,
        context: &mut ExecutionContext<'_>,
        meter: &mut Meter<'_>,
        supervision: Supervision<'_>,
    ) -> Outcome {
        debug_assert!(Arc::ptr_eq(version.schema(), &self.schema));
        let mut execution = Execution {
            draft: Draft::new(version.clone()),
            context,
            meter,
            filter: supervision.filter,
            request_size: self.size(),
            reply: Reply::new(),
            durable: false,
        };
        let mut failed = None;
        for operation in &self.operations {
            let mark = execution.reply.mark();
            match execution.operation(operation) {
                Ok(()) => {}
                Err(AbortReason::Blocked(timeout)) => return Outcome::Blocked { timeout },
                Err(AbortReason::Failed(error)) => {
                    execution.reply.truncate(mark);
                    failed = Some(error);
                    break;
                }
            }
        }
        if failed.is_none() && self.error.is_none() {
            failed = execution.require_record(self.comments()).err();
        }
        let Execution {
            mut draft,
            context,
            mut reply,
            durable,
            ..
        } = execution;
        let unchanged = |reply: Reply, error: &Error| Outcome::Done {
            version: version.clone(),
            changes: Changes::none(self.schema.clone()),
            reply,
            failure: Some(error.tag),
            durable: false,
            comment: None,
        };
        if let Some(error) = failed.as_ref().or(self.error.as_ref()) {
            if error.tag == Tag::ResourcesExhausted {
                reply = Reply::new();
            }
            reply.error(error);
            reply.fill(self.count);
            return unchanged(reply, error);
        }
        if let Some(placeholder) = supervision.placeholder {
            placeholder.replace_in(&mut draft);
        }
        let review = |draft: &mut Draft| match supervision.review {
            Some(review) => review_draft(review, self, version, draft),
            None => Ok(()),
        };
        match commit_reviewed(draft, context.new_uuid, &review) {
            Ok((version, changes)) => Outcome::Done {
                comment: (!changes.is_empty()).then(|| self.comment()).flatten(),
                version,
                changes,
                reply,
                failure: None,
                durable,
            },
            Err(error) => {
                reply.error(&error);
                unchanged(reply, &error)
            }
        }
    }

    /// Returns the texts of the `comment` operations.
    pub fn comments(&self) -> impl Iterator<Item = &str> {
        self.operations
            .iter()
            .filter_map(|operation| match operation {
                Operation::Comment(text) => Some(&**text),
                _ => None,
            })
    }

    /// Returns all comments as lines of one text, or `None` if there are none.
    fn comment(&self) -> Option<String> {
        let mut all: Option<String> = None;
        for text in self.comments() {
            let all = all.get_or_insert_default();
            if !all.is_empty() {
                all.push('\n');
            }
            all.push_str(text);
        }
        all
    }
}

impl Execution<'_, '_, '_> {
    fn operation(&mut self, operation: &Operation) -> Result<(), AbortReason> {
        match operation {
            Operation::Insert {
                table,
                uuid,
                duplicate_error,
                values,
            } => self.insert(*table, *uuid, duplicate_error.as_deref(), values)?,
            Operation::Select {
                table,
                condition,
                columns,
                sort,
            } => self.select(*table, condition, columns, sort)?,
            Operation::Update {
                table,
                condition,
                values,
            } => self.update(*table, condition, values)?,
            Operation::Mutate {
                table,
                condition,
                mutations,
            } => self.mutate(*table, condition, mutations)?,
            Operation::Delete { table, condition } => self.delete(*table, condition)?,
            Operation::Wait {
                table,
                condition,
                columns,
                until_equal,
                rows,
                timeout,
            } => {
                let equal = self.rows_equal(*table, condition, columns, rows)?;
                if equal != *until_equal {
                    return Err(self.wait_failed(*timeout));
                }
                self.empty_result();
            }
            Operation::Commit { durable } => {
                self.durable |= durable;
                self.empty_result();
            }
            Operation::Abort => {
                return Err(Error::new(Tag::Aborted, "aborted by request").into());
            }
            Operation::Comment(_) => self.empty_result(),
            Operation::Assert { lock } => {
                if !(self.context.owns_lock)(lock) {
                    let details = format!("Asserted lock {lock} not held.");
                    return Err(Error::new(Tag::NotOwner, details).into());
                }
                self.empty_result();
            }
        }
        self.check_writable(operation)?;
        Ok(self.require(0)?)
    }

    /// Returns the memory of the changes and results so far.
    fn demand(&self) -> Demand {
        Demand {
            data: self.draft.memory(self.request_size),
            results: self.reply.length(),
            ..Demand::default()
        }
    }

    /// Requires the memory used so far, and `temporary` bytes more.
    fn require(&mut self, temporary: usize) -> Result<(), Error> {
        let mut demand = self.demand();
        demand.data += temporary;
        self.meter.require(demand)
    }

    /// Requires the memory for the record. It can be far larger than the changes, whose rows share their values.
    fn require_record<'a>(&mut self, comments: impl Iterator<Item = &'a str>) -> Result<(), Error> {
        if self.draft.touched.is_empty() || !self.meter.is_limited() {
            return Ok(());
        }
        let mut demand = self.demand();
        demand.record = comments.map(write::string_length).sum();
        for ((table, _), change) in &self.draft.touched {
            let schema = self.draft.version.schema().table(*table);
            demand.record += record::change_size(change, schema);
            self.meter.require(demand)?;
        }
        Ok(())
    }

    /// Returns an error if the operation writes to a read-only or reserved database.
    fn check_writable(&self, operation: &Operation) -> Result<(), Error> {
        let Some(name) = operation.write_name() else {
            return Ok(());
        };
        if self.context.read_only {
            return Err(Error::new(
                Tag::NotAllowed,
                format!("{name} operation not allowed when database server is in read only mode"),
            ));
        }
        let database = &self.draft.version.schema().name;
        if database.starts_with('_') {
            return Err(Error::new(
                Tag::NotAllowed,
                format!("{name} operation not allowed on table in reserved database {database}"),
            ));
        }
        Ok(())
    }

    fn empty_result(&mut self) {
        self.reply.begin_result().extend_from_slice(b"{}");
    }

    /// Returns the consequence of a `wait` whose condition is not true.
    fn wait_failed(&self, timeout: Option<u64>) -> AbortReason {
        let elapsed = self.context.elapsed;
        match timeout {
            Some(timeout) if elapsed >= timeout => {
                // Time in a queue or on the way to the leader must not change the error of a mere test.
                let details = if timeout > 0 {
                    format!("\"wait\" timed out after {elapsed} ms")
                } else {
                    "\"where\" clause test failed".to_owned()
                };
                AbortReason::Failed(Error::new(Tag::TimedOut, details))
            }
            _ => AbortReason::Blocked(timeout),
        }
    }
}
