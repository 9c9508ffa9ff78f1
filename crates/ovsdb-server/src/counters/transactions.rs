//! Counting the outcomes of transactions.

use ovsdb::Tag;
use ovsdb_util::counters::{CounterLabel, Histogram, LabeledCounters};

use super::ErrorKind;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionEnd {
    /// The transaction was committed, with or without changes.
    Committed,
    /// The transaction only had read operations and has succeeded.
    Read,
    /// The transaction has failed and changed nothing.
    Failed,
    /// The transaction was aborted by its own `abort` operation.
    Aborted,
    TimedOut,
    /// The client has canceled the transaction, or the schema has changed while it was blocked.
    Canceled,
    /// The session has ended before the reply. The transaction may be committed nevertheless.
    Unanswered,
}

impl TransactionEnd {
    /// Returns the outcome for the error among the results, if any.
    pub(crate) fn of(error: Option<ErrorKind>) -> TransactionEnd {
        match error {
            None => TransactionEnd::Committed,
            Some(ErrorKind::Ovsdb(Tag::Aborted)) => TransactionEnd::Aborted,
            Some(ErrorKind::Ovsdb(Tag::TimedOut)) => TransactionEnd::TimedOut,
            Some(_) => TransactionEnd::Failed,
        }
    }
}

impl CounterLabel for TransactionEnd {
    const ALL: &'static [TransactionEnd] = &[
        TransactionEnd::Committed,
        TransactionEnd::Read,
        TransactionEnd::Failed,
        TransactionEnd::Aborted,
        TransactionEnd::TimedOut,
        TransactionEnd::Canceled,
        TransactionEnd::Unanswered,
    ];

    fn index(self) -> usize {
        self as usize
    }

    fn name(self) -> &'static str {
        match self {
            TransactionEnd::Committed => "committed",
            TransactionEnd::Read => "read",
            TransactionEnd::Failed => "failed",
            TransactionEnd::Aborted => "aborted",
            TransactionEnd::TimedOut => "timed_out",
            TransactionEnd::Canceled => "canceled",
            TransactionEnd::Unanswered => "unanswered",
        }
    }
}

/// The server that has executed a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Executed {
    Here,
    /// The leader, to which this server has forwarded the transaction.
    ByLeader,
}

/// Counters of a database's transactions.
#[derive(Debug, Default)]
pub struct TransactionCounters {
    /// Transactions of this server's clients that it has executed itself.
    pub here: LabeledCounters<TransactionEnd>,
    /// Transactions of this server's clients that the leader has executed.
    pub by_leader: LabeledCounters<TransactionEnd>,
    /// Transactions that this server has executed, as the leader, for clients of other members.
    pub for_members: LabeledCounters<TransactionEnd>,
    /// Time from the arrival of a transaction until its reply is sent. Blocked transactions do not count.
    pub latency: Histogram,
}

impl TransactionCounters {
    pub(crate) fn count(&self, end: TransactionEnd, executed: Executed) {
        match executed {
            Executed::Here => self.here.count(end),
            Executed::ByLeader => self.by_leader.count(end),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcomes_are_ordered_by_index() {
        for (place, end) in TransactionEnd::ALL.iter().enumerate() {
            assert_eq!(end.index(), place);
        }
    }
}
