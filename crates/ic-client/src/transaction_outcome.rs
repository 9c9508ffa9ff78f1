//! The outcome of a transaction that begins with `wait` operations: it only succeeds if no other client has changed the
//! rows since they were fetched.

use serde_json::Value;

/// The outcome of the transaction.
#[derive(Debug, PartialEq, Eq)]
pub enum TransactionOutcome {
    /// The transaction was committed.
    Done,
    /// A row had changed since the data was fetched, so nothing was committed.
    Changed,
    /// The server rejected an operation for this reason, so nothing was committed.
    Rejected(String),
}

/// Reads the results of a transaction that begins with `waits` operations of type `wait`.
pub fn read_results(results: &[Value], waits: usize) -> TransactionOutcome {
    let failed = results
        .iter()
        .position(|result| result["error"].is_string());
    let Some(position) = failed else {
        return TransactionOutcome::Done;
    };
    let (tag, details) = (&results[position]["error"], &results[position]["details"]);
    if position < waits && tag == "timed out" {
        return TransactionOutcome::Changed;
    }
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    TransactionOutcome::Rejected(if details.is_string() {
        format!("{} ({})", text(details), text(tag))
    } else {
        text(tag)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_timed_out_wait_counts_as_a_concurrent_change() {
        let timed_out = json!({"error": "timed out", "details": "x"});
        for (results, expected) in [
            (json!([{}, {}, {"count": 1}]), TransactionOutcome::Done),
            (json!([{}, timed_out, null]), TransactionOutcome::Changed),
            (
                json!([{}, {}, timed_out]),
                TransactionOutcome::Rejected("x (timed out)".to_owned()),
            ),
            (
                json!([{}, {}, {}, {"error": "constraint violation"}]),
                TransactionOutcome::Rejected("constraint violation".to_owned()),
            ),
        ] {
            let results = results.as_array().expect("an array");
            assert_eq!(read_results(results, 2), expected);
        }
    }
}
