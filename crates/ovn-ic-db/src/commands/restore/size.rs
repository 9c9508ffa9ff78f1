//! Checks whether a transaction fits within a server's message size limit.

use std::time::Duration;

use anyhow::bail;
use ic_client::ServerConnection;
use ovsdb::json::Scanner;
use ovsdb::jsonrpc::limits::MAX_CLIENT_MESSAGE;
use ovsdb_net::client::{CallError, quoted};
use ovsdb_server::memory::MIN_LIMIT;
use ovsdb_server::report::{self, DatabaseStatus};

/// A limit that no server goes below, in bytes.
const LOWEST_MESSAGE_LIMIT: usize = MIN_LIMIT / 4;
/// Upper bound of the memory that a message and its JSON index need, as a multiple of the message's length.
const MAX_INDEX_FACTOR: usize = 32;
/// Upper bound of the bytes that a request adds to its parameters.
const MAX_REQUEST_OVERHEAD: usize = 1024;

/// Checks the length before the transaction is sent, as the server would close the connection in the middle.
///
/// # Errors
/// If the transaction is too long for an ovn-ic-db server. Other servers have no limit.
pub async fn check(
    leader: &mut ServerConnection,
    params: &str,
    limit: Duration,
) -> anyhow::Result<()> {
    if fits(params, LOWEST_MESSAGE_LIMIT) {
        return Ok(());
    }
    // Only ovn-ic-db servers know this method.
    let report_params = format!("[{}]", quoted(&leader.schema.name));
    let report = leader.client.call(report::METHOD, &report_params);
    let reported = match tokio::time::timeout(limit, report).await {
        Ok(Err(CallError::UnknownMethod)) => return Ok(()),
        Ok(Ok(reply)) => serde_json::from_slice::<DatabaseStatus>(&reply).ok(),
        _ => None,
    };
    let reported = reported.and_then(|report| usize::try_from(report.message_limit?).ok());
    if fits(params, reported.unwrap_or(MAX_CLIENT_MESSAGE)) {
        return Ok(());
    }
    bail!(
        "{}: the transaction of {} MiB exceeds the server's limit; raise its --client-memory, or stop the servers and restore to new files with \"restore --to\", which has no limit",
        leader.remote,
        params.len() >> 20
    )
}

/// Whether a request with these parameters needs at most `max_memory` bytes.
fn fits(params: &str, max_memory: usize) -> bool {
    if params.len() <= max_memory / MAX_INDEX_FACTOR {
        return true;
    }
    let mut scanner = Scanner::new();
    let scanned = scanner.scan(params.as_bytes());
    scanned.is_ok() && params.len() + scanner.memory() + MAX_REQUEST_OVERHEAD <= max_memory
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_includes_json_index() {
        let limit = 1 << 20;
        assert!(fits(&format!("[\"{}\"]", "x".repeat(limit / 2)), limit));
        assert!(!fits(&format!("[\"{}\"]", "x".repeat(limit)), limit));
        // Short values need more memory for the index than for the text.
        assert!(!fits(&format!("[{}0]", "0,".repeat(limit / 4)), limit));
        // Texts that `fits` accepts without scanning fit even with the shortest values.
        let short = format!("[{}0]", "0,".repeat(limit / 2 / MAX_INDEX_FACTOR - 2));
        let mut scanner = Scanner::new();
        assert!(scanner.scan(short.as_bytes()).is_ok());
        assert!(short.len() + scanner.memory() + MAX_REQUEST_OVERHEAD < limit);
        assert!(fits(&short, limit));
    }
}
