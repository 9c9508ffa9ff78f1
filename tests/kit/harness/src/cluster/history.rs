//! The history of a workload: the requests of the clients, their times, and their outcomes.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Map, Value};

/// The change that a transaction makes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Inserts the row with this name, which no other transaction inserts.
    Insert(String),
    /// Adds one to this counter, whatever its value is. This shows whether a transaction is executed twice.
    Add(String),
    /// Changes this counter from `from` to the next value, and fails if it has another value. This shows lost updates
    /// and updates in the wrong order.
    Step {
        /// The name of the counter.
        counter: String,
        /// The value that the counter must have before.
        from: i64,
    },
}

/// The outcome, as far as the client knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The transaction was acknowledged.
    Done,
    /// The transaction was rejected, so it must not have an effect.
    Refused(String),
    /// The transaction may have taken effect or not.
    Unknown(String),
}

/// One transaction of one client.
#[derive(Clone, Debug)]
pub struct Operation {
    /// The client's name.
    pub client: String,
    /// The change that it makes.
    pub action: Action,
    /// Time of sending, since the start of the workload.
    pub sent: Duration,
    /// Time at which the outcome became known.
    pub known: Duration,
    /// The outcome.
    pub outcome: Outcome,
}

impl Operation {
    /// Returns whether the operation was acknowledged.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.outcome == Outcome::Done
    }
}

/// All rows of a database by table and UUID. A row has only columns without their default value. Sets and maps are
/// sorted.
pub type Rows = BTreeMap<(String, String), Map<String, Value>>;

/// The data of a database that the checker needs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// Number of rows with each name.
    pub names: BTreeMap<String, usize>,
    /// Value of each counter.
    pub counters: BTreeMap<String, i64>,
}

/// Returns the longest time between two times without an acknowledgement of any of `operations`, and the start of that
/// gap.
#[must_use]
pub fn longest_gap<'a>(
    operations: impl Iterator<Item = &'a Operation>,
    from: Duration,
    to: Duration,
) -> (Duration, Duration) {
    let mut times: Vec<Duration> = operations
        .filter(|operation| operation.is_done())
        .map(|operation| operation.known)
        .collect();
    times.sort();
    // The end of the period counts as an acknowledgement, so that a gap which reaches it is measured too.
    let inside = times.iter().filter(|time| (from..to).contains(*time));
    let mut last = times
        .iter()
        .rfind(|time| **time < from)
        .copied()
        .unwrap_or(from);
    let mut longest = (Duration::ZERO, from);
    for time in inside.copied().chain([to]) {
        longest = longest.max((time - last, last));
        last = time;
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gap_at_an_end_of_the_period_counts() {
        let at = Duration::from_millis;
        let operation = |known, outcome| Operation {
            client: "c".into(),
            action: Action::Add("a".into()),
            sent: Duration::ZERO,
            known: at(known),
            outcome,
        };
        let done = |known| operation(known, Outcome::Done);
        let unknown = operation(70, Outcome::Unknown("lost".into()));
        let list = [done(90), done(10), done(20), done(50), unknown];
        let gap = |from, to| longest_gap(list.iter(), at(from), at(to));
        assert_eq!(gap(0, 100), (at(40), at(50)));
        assert_eq!(gap(30, 60), (at(30), at(20)));
        assert_eq!(gap(80, 200), (at(110), at(90)));
        assert_eq!(longest_gap([].iter(), at(5), at(9)), (at(4), at(5)));
    }
}
