//! Clients that never read, and clients that open thousands of connections. Other clients are still served, and memory
//! stays bounded.

mod connections;
pub mod honest;
mod memory;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::{Value, json};
use test_harness::client::{Client, Received};
use test_harness::programs::Program;
use test_harness::server::{Options, Server, Source};
use test_harness::wait::wait_for;
use test_harness::witness::{SCHEMA, Witness};

pub const MIB: u64 = 1 << 20;
const ROWS: i64 = 20;

pub fn start(options: &Options) -> Result<Server> {
    Server::start(
        Program::OvnIcDb,
        &Source::SchemaText(SCHEMA.into()),
        options,
    )
}

fn insert_rows(client: &mut Client) -> Result<()> {
    let inserts: Vec<Value> = (0..ROWS)
        .map(|i| json!({"op": "insert", "table": "t", "row": {"i": i}}))
        .collect();
    client.transact("d", &inserts)?;
    Ok(())
}

/// Updates the rows in turn, `count` times in all, with 20 kB each time.
fn update(client: &mut Client, count: usize, word: &str) -> Result<()> {
    for index in 0..count {
        let text = format!("{word} {index} {}", "x".repeat(20_000));
        let i = index as i64 % ROWS;
        let update =
            json!({"op": "update", "table": "t", "where": [["i", "==", i]], "row": {"s": text}});
        let results = client.transact("d", &[update])?;
        ensure!(results[0]["count"] == 1, "{results:?}");
    }
    Ok(())
}

/// Applies a notification to the rows, whose key is the monitor's ID and the row's UUID.
fn follow(rows: &mut BTreeMap<(String, String), Value>, notice: &Value) {
    let params = notice["params"].as_array().map_or(&[][..], Vec::as_slice);
    let (Some(id), Some(tables)) = (params.first(), params.last()) else {
        return;
    };
    for (uuid, change) in tables["t"].as_object().into_iter().flatten() {
        let key = (id.to_string(), uuid.clone());
        if change.get("delete").is_some() {
            rows.remove(&key);
            continue;
        }
        for kind in ["new", "insert", "modify"] {
            for (column, value) in change[kind].as_object().into_iter().flatten() {
                rows.entry(key.clone())
                    .or_insert_with(|| json!({"i": 0, "s": ""}))[column] = value.clone();
            }
        }
    }
}

/// All updates are acknowledged before the client reads anything. The number of its notifications shows that the server has
/// stopped encoding them once the connection was full.
#[test]
fn client_that_never_reads_does_not_slow_others() -> Result<()> {
    const UPDATES: usize = 4000;
    let server = start(&Options::default())?;
    let mut writer = server.client()?;
    insert_rows(&mut writer)?;
    // This fills the history, whose memory is not the reader's.
    update(&mut writer, UPDATES / 10, "alone")?;
    let mut reader = server.client()?;
    let mut rows = BTreeMap::new();
    let columns = json!({"t": [{"columns": ["i", "s"]}]});
    for (method, params) in [
        ("monitor", json!(["d", "one", columns])),
        ("monitor_cond", json!(["d", "two", columns])),
        (
            "monitor_cond_since",
            json!([
                "d",
                "three",
                columns,
                "00000000-0000-0000-0000-000000000000"
            ]),
        ),
    ] {
        let first = reader.call(method, params.clone())?;
        let tables = if method == "monitor_cond_since" {
            &first[2]
        } else {
            &first
        };
        let mut text = tables.to_string();
        text = text.replace("\"initial\":", "\"insert\":");
        let tables: Value = serde_json::from_str(&text)?;
        follow(&mut rows, &json!({"params": [params[1], tables]}));
    }
    let mut witness = Witness::start(&server)?;
    let before = server.resident_bytes()?;
    let mut peak = before;
    for part in 0..10 {
        update(&mut writer, UPDATES / 10, &format!("beside {part}"))?;
        witness.check()?;
        peak = peak.max(server.resident_bytes()?);
    }
    let grown = peak - before;
    // 4000 times 20 kB for 3 monitors are 240 MB. Memory freed within the last 0.1 s counts too.
    assert!(grown < 100 * MIB, "memory grew by {} MiB", grown / MIB);

    let select = json!({"op": "select", "table": "t", "where": [["i", ">=", 0]], "columns": ["_uuid", "i", "s"]});
    let results = writer.transact("d", &[select])?;
    let mut wanted = BTreeMap::new();
    for row in results[0]["rows"].as_array().context("rows")? {
        let uuid = row["_uuid"][1].as_str().unwrap_or_default().to_owned();
        for id in ["\"one\"", "\"two\"", "\"three\""] {
            wanted.insert(
                (id.to_owned(), uuid.clone()),
                json!({"i": row["i"], "s": row["s"]}),
            );
        }
    }
    let mut count = 0;
    while !wanted.iter().all(|(key, row)| rows.get(key) == Some(row)) {
        match reader.receive_within(reader.deadline)? {
            Received::Message(notice) => follow(&mut rows, &notice),
            other => anyhow::bail!(
                "{other:?} after {count} notifications, before the client has all rows"
            ),
        }
        count += 1;
    }
    println!("the client had all rows after {count} notifications");
    assert!(
        count < UPDATES / 10,
        "{count} notifications: too few were merged"
    );
    witness.check()?;
    Ok(())
}

#[test]
fn unread_replies_use_bounded_memory() -> Result<()> {
    let server = start(&Options::default())?;
    let mut writer = server.client()?;
    insert_rows(&mut writer)?;
    update(&mut writer, ROWS as usize, "large")?;
    let mut witness = Witness::start(&server)?;
    let before = server.resident_bytes()?;
    // Each reply has 400 kB, which is 400 MB in all.
    let select = json!({"method": "transact", "id": 1,
        "params": ["d", {"op": "select", "table": "t", "where": []}]});
    let text = select.to_string().repeat(1000);
    let mut reader = server.client()?;
    reader.send_bytes(text.as_bytes())?;
    let mut peak = before;
    for _ in 0..20 {
        witness.check()?;
        peak = peak.max(server.resident_bytes()?);
        std::thread::sleep(Duration::from_millis(10));
    }
    let grown = peak - before;
    println!("memory grew by {} MiB", grown / MIB);
    assert!(grown < 64 * MIB, "memory grew by {} MiB", grown / MIB);
    // The client receives all replies when it reads.
    for _ in 0..1000 {
        let reply = reader.receive()?;
        assert!(
            reply["result"][0]["rows"]
                .as_array()
                .is_some_and(|rows| rows.len() >= ROWS as usize)
        );
    }
    witness.check()?;
    Ok(())
}

/// Raises the limit of open files for this process and its children to `count`.
fn allow_files(count: u64) -> Result<()> {
    let limit = getrlimit(Resource::Nofile);
    if limit.current.is_some_and(|current| current < count) {
        ensure!(
            limit.maximum.is_none_or(|maximum| maximum >= count),
            "{count} open files are not allowed here: {limit:?}"
        );
        setrlimit(
            Resource::Nofile,
            Rlimit {
                current: Some(count),
                maximum: limit.maximum,
            },
        )?;
    }
    Ok(())
}

/// Neither the changes of the last transaction nor the allocator keep the memory of deleted rows.
#[test]
fn memory_of_deleted_rows_is_freed() -> Result<()> {
    const BATCH: usize = 1000;
    let server = start(&Options::default())?;
    let mut client = server.client()?;
    let before = server.resident_bytes()?;
    // All transactions share one text, because building it takes longer than inserting the rows.
    let row = json!({"i": 1, "s": "x".repeat(200)});
    let mut params = vec![json!({"op": "insert", "table": "t", "row": row}); BATCH];
    params.insert(0, json!("d"));
    let request = json!({"method": "transact", "params": params, "id": "rows"}).to_string();
    for _ in 0..100_000 / BATCH {
        client.send_bytes(request.as_bytes())?;
        client.reply(&json!("rows"))?;
    }
    let full = server.resident_bytes()?.saturating_sub(before);
    ensure!(full > 40 * MIB, "100,000 rows take {full} bytes");
    client.transact("d", &[json!({"op": "delete", "table": "t", "where": []})])?;
    server.control("ovsdb-server/compact", &[])?;
    let mut left = full;
    let freed = wait_for("freed memory", || {
        left = server.resident_bytes()?.saturating_sub(before);
        Ok((left < 24 * MIB).then_some(()))
    });
    freed.with_context(|| format!("{left} of {full} bytes are still in use"))
}
