//! Tests the largest legitimate workload that the memory limit must allow.

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::server::Options;

use crate::ovn::greedy_clients::honest::{receive, send};
use crate::ovn::greedy_clients::{MIB, start};

/// The replies exceed the limit for results beside small databases, which is 320 MiB.
#[test]
#[ignore = "takes minutes on a busy machine: make soak"]
fn database_of_a_million_rows_can_be_read() -> Result<()> {
    const BATCH: usize = 10_000;
    let server = start(&Options::default())?;
    let insert = json!({"op": "insert", "table": "t", "row": {"s": "x".repeat(240)}});
    let inserts = format!(",{insert}").repeat(BATCH);
    let request = format!(r#"{{"id":0,"method":"transact","params":["d"{inserts}]}}"#);
    for _ in 0..1_000_000 / BATCH {
        receive(send(&server, &[request.as_bytes()])?)?;
    }
    for (method, params) in [
        (
            "transact",
            json!(["d", {"op": "select", "table": "t", "where": []}]),
        ),
        ("monitor", json!(["d", 0, {"t": {}}])),
    ] {
        let request = json!({"id": 0, "method": method, "params": params}).to_string();
        let (length, _) = receive(send(&server, &[request.as_bytes()])?)?;
        ensure!(length > 320 * MIB, "{method}: {length} bytes");
    }
    Ok(())
}
