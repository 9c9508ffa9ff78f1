//! Parses and executes transactions, one after the other.

use ovsdb::json::Document;
use ovsdb_engine::{ExecutionContext, Outcome, Transaction, Version};

use crate::sample_database::{UuidSequence, check, role, text, unrestricted, version};

/// Maximum number of transactions of an input. Further ones are ignored.
const MAX_TRANSACTIONS: usize = 8;

/// Runs the transactions of an input. Bits of the first byte select the client: bit 0 for a read-only client, bit 1 for
/// a client with a role, bit 2 for a transaction that has been blocked before. Each line is the `params` of a
/// transaction.
pub fn run(data: &[u8]) {
    let Some((flags, lines)) = data.split_first() else {
        return;
    };
    let role = (flags & 2 != 0).then(role);
    let mut uuids = UuidSequence(1 << 32);
    let mut now = version();
    for line in lines.split(|byte| *byte == b'\n').take(MAX_TRANSACTIONS) {
        let Ok(document) = Document::parse(line) else {
            continue;
        };
        let transaction = Transaction::parse(document.root(), now.schema(), || uuids.next());
        let mut draw = || uuids.next();
        let mut context = ExecutionContext {
            read_only: flags & 1 != 0,
            role: role.as_ref(),
            elapsed: u64::from(flags & 4) * 1000,
            ..unrestricted(&mut draw)
        };
        let outcome = transaction.execute(&now, &mut context);
        if let Some(next) = check_outcome(&now, &transaction, outcome, document.root().len()) {
            assert!(
                flags & 1 == 0 || text(&next) == text(&now),
                "a read-only client changed data"
            );
            now = next;
        }
    }
}

/// Checks the outcome of a transaction. Returns the version after it, or `None` if the transaction is blocked.
fn check_outcome(
    before: &Version,
    transaction: &Transaction,
    outcome: Outcome,
    elements: usize,
) -> Option<Version> {
    let Outcome::Done {
        version,
        changes,
        reply,
        failure,
        ..
    } = outcome
    else {
        assert!(transaction.may_block());
        return None;
    };
    let reply = Document::parse(reply.finish()).expect("a reply is JSON");
    let operations = elements.saturating_sub(1);
    let results: Vec<_> = reply.root().elements().collect();
    let is_error = |result: &&ovsdb::json::Json<'_>| result.member("error").is_some();
    let errors = results.iter().filter(is_error).count();
    assert_eq!(errors, usize::from(failure.is_some()));
    if failure.is_some() {
        assert!(changes.is_empty());
        assert_eq!(version.sequence(), before.sequence());
        assert_eq!(
            text(&version),
            text(before),
            "a failed transaction changed data"
        );
        // An error of the final checks has a result of its own.
        assert!(results.len() == operations || results.len() == operations + 1);
    } else {
        assert_eq!(results.len(), operations);
        let increment = u64::from(!changes.is_empty());
        assert_eq!(version.sequence(), before.sequence() + increment);
        assert!(!transaction.is_read_only() || changes.is_empty());
        check(before, &version, &changes);
    }
    Some(version)
}
