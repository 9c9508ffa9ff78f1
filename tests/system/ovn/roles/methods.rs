//! Requests and operations that `ovsdb-server` and ovn-ic-db must permit or reject alike.

use anyhow::Result;
use serde_json::{Value, json};
use test_harness::programs::Program;

use crate::ovn::roles::limited::{ClientKeys, Permissions, RestrictedServer};

const SCHEMA: &str = r#"{"name":"T","version":"1.0.0","tables":{
    "RBAC_Role":{"isRoot":true,"columns":{"name":{"type":"string"}}},
    "A":{"isRoot":true,"columns":{"n":{"type":"integer"}}}}}"#;

fn requests() -> Vec<(&'static str, Value)> {
    let transact = |operations: Value| {
        let mut params = vec![json!("T")];
        params.extend(operations.as_array().into_iter().flatten().cloned());
        ("transact", json!(params))
    };
    let wait = json!({"op": "wait", "table": "A", "where": [], "columns": ["n"], "until": "==",
        "rows": [], "timeout": 0});
    let schema: Value = serde_json::from_str(SCHEMA).unwrap_or_default();
    vec![
        ("echo", json!(["x"])),
        ("list_dbs", json!([])),
        ("lock", json!(["l"])),
        ("lock", json!([1])),
        ("lock", json!([])),
        ("steal", json!(["l"])),
        ("unlock", json!(["l"])),
        ("unlock", json!(["never"])),
        ("unlock", json!([])),
        ("set_db_change_aware", json!([true])),
        transact(json!([])),
        transact(
            json!([{"op": "select", "table": "A", "where": []}, {"op": "comment", "comment": "c"}]),
        ),
        transact(json!([wait, {"op": "assert", "lock": "l"}])),
        transact(json!([wait])),
        transact(json!([{"op": "abort"}])),
        transact(json!([{"op": "commit", "durable": false}])),
        transact(
            json!([{"op": "insert", "table": "A", "row": {}}, {"op": "select", "table": "A", "where": []}]),
        ),
        transact(json!([{"op": "insert", "table": "A", "row": {"x": 1}}])),
        transact(json!([{"op": "insert", "table": "X", "row": {}}])),
        transact(json!([{"op": "update", "table": "A", "where": [], "row": {"n": 1}}])),
        transact(
            json!([{"op": "mutate", "table": "A", "where": [], "mutations": [["n", "+=", 1]]}]),
        ),
        transact(json!([{"op": "delete", "table": "A", "where": []}])),
        (
            "transact",
            json!(["X", {"op": "insert", "table": "A", "row": {}}]),
        ),
        ("monitor", json!(["T", null, {"A": {}}])),
        (
            "monitor_cond_since",
            json!(["T", "m", {"A": [{}]}, "00000000-0000-0000-0000-000000000000"]),
        ),
        ("monitor_cancel", json!([null])),
        ("convert", json!(["T", schema])),
        ("convert", json!(["T", {"name": "X", "tables": {}}])),
        ("convert", json!(["T"])),
        ("convert", json!(["X", schema])),
        ("convert", json!([])),
    ]
}

/// Returns a server's replies, without null results, which `ovsdb-server` omits.
fn replies(
    program: Program,
    permissions: &Permissions,
    client_keys: &ClientKeys,
) -> Result<Vec<Value>> {
    let server = RestrictedServer::start(program, SCHEMA, client_keys, [permissions.clone()])?;
    let mut client = server.plain(permissions)?;
    let mut replies = Vec::new();
    // Debian's `ovsdb-server` lets read-only clients convert a schema. Newer versions do not.
    let converts = |method, params: &Value| method == "convert" && params[0] == "T";
    for (method, params) in requests() {
        if permissions.role.is_empty() && converts(method, &params) {
            continue;
        }
        let id = client.request(method, params.clone())?;
        let mut reply = client.reply(&id)?;
        if let Some(members) = reply.as_object_mut()
            && members.get("result") == Some(&Value::Null)
        {
            members.remove("result");
        }
        replies.push(json!([method, params, reply]));
    }
    Ok(replies)
}

fn compare(role: &str, read_only: bool) -> Result<()> {
    let permissions = Permissions {
        role: role.to_owned(),
        read_only,
    };
    let folder = tempfile::tempdir()?;
    let client_keys = ClientKeys::without_clients(folder.path())?;
    let expected = replies(Program::OvsdbServer, &permissions, &client_keys)?;
    let found = replies(Program::OvnIcDb, &permissions, &client_keys)?;
    for (expected, found) in expected.iter().zip(&found) {
        assert_eq!(expected, found);
    }
    Ok(())
}

#[test]
fn read_only_remote_permits_same_requests_as_ovsdb_server() -> Result<()> {
    compare("", true)
}

#[test]
fn role_permits_same_requests_as_ovsdb_server() -> Result<()> {
    compare("r", false)
}

#[test]
fn read_only_role_permits_same_requests_as_ovsdb_server() -> Result<()> {
    compare("r", true)
}
