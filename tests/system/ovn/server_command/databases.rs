//! Databases are added and removed while clients are connected.

use anyhow::{Context, Result};
use serde_json::{Value, json};
use test_harness::client::{Client, Received};
use test_harness::programs::Program;
use test_harness::server::Server;
use test_harness::wait::DEADLINE;

use crate::ovn::server_command::{create, reply, schema, start};

/// Returns the replies to commands that add, remove and list databases.
fn command_replies(server: &Server) -> Result<Vec<String>> {
    let folder = server.folder();
    create(folder, "A")?;
    let mut replies = Vec::new();
    let mut record = |command: &str, arguments: &[&str]| {
        let text = reply(server, command, arguments);
        replies.push(format!("{command} {arguments:?}: {text}"));
    };
    record("ovsdb-server/list-dbs", &[]);
    record("ovsdb-server/add-db", &["A.db"]);
    record("ovsdb-server/list-dbs", &[]);
    record("ovsdb-server/add-db", &["A.db"]);
    record("ovsdb-server/add-db", &[]);
    record("ovsdb-server/get-db-storage-status", &["A"]);
    record("ovsdb-server/remove-db", &["A"]);
    record("ovsdb-server/remove-db", &["A"]);
    record("ovsdb-server/remove-db", &["_Server"]);
    record("ovsdb-server/list-dbs", &[]);
    record("ovsdb-server/add-db", &["A.db"]);
    record("ovsdb-server/list-dbs", &[]);
    record("ovsdb-server/list-remotes", &[]);
    record("ovsdb-server/reload", &[]);
    record("ovsdb-server/sync-status", &[]);
    record("ovsdb-server/get-active-ovsdb-server", &[]);
    record("ovsdb-server/set-active-ovsdb-server", &["tcp:127.0.0.1:9"]);
    record("ovsdb-server/get-active-ovsdb-server", &[]);
    let path = folder.display().to_string();
    let mut replies: Vec<_> = replies
        .into_iter()
        .map(|t| t.replace(&path, "FOLDER"))
        .collect();
    // Debian's `ovsdb-server` is older than this command.
    replies.retain(|line| !line.starts_with("ovsdb-server/reload"));
    Ok(replies)
}

#[test]
fn database_commands_reply_as_ovsdb_server() -> Result<()> {
    let replies = [Program::OvsdbServer, Program::OvnIcDb]
        .map(|program| command_replies(&start(program, &schema("B"), &[])?));
    let [ovsdb_server, ovn_ic_db] = replies;
    assert_eq!(ovn_ic_db?, ovsdb_server?);
    Ok(())
}

/// Returns the messages that a change-aware client receives when its database is removed, and whether the server closes
/// the session of another client.
fn removal_messages(program: Program) -> Result<(Vec<Value>, bool)> {
    let server = start(program, &schema("B"), &[])?;
    let file = create(server.folder(), "A")?;
    let file = file.display().to_string();
    server.control("ovsdb-server/add-db", &[&file])?;
    let mut aware = server.client()?;
    aware.call("set_db_change_aware", json!([true]))?;
    aware.call("monitor_cond", json!(["A", "m", {"T": [{}]}]))?;
    // This transaction stays blocked until the database is removed.
    let wait = json!({"op": "wait", "table": "T", "where": [], "columns": ["n"],
        "until": "==", "rows": [{"n": 7}]});
    aware.send(&json!({"id": "w", "method": "transact", "params": ["A", wait]}))?;
    aware.call("list_dbs", json!([]))?;
    let mut other = server.client()?;
    other.call("list_dbs", json!([]))?;
    server.control("ovsdb-server/remove-db", &["A"])?;
    let mut messages = Vec::new();
    while messages.len() < 2 {
        match aware.receive_within(DEADLINE)? {
            Received::Message(message) => messages.push(message),
            other => anyhow::bail!("{other:?} after {messages:?}"),
        }
    }
    messages.sort_by_key(Value::to_string);
    // ovn-ic-db and newer versions of `ovsdb-server` send a null result with an error.
    for message in messages
        .iter_mut()
        .filter(|message| message["error"].is_string())
    {
        let message = message.as_object_mut().context("an object")?;
        message.remove("result");
    }
    aware.call("list_dbs", json!([]))?;
    let closed = is_closed(&mut other)?;
    Ok((messages, closed))
}

fn is_closed(client: &mut Client) -> Result<bool> {
    let received = client.receive_within(DEADLINE)?;
    Ok(matches!(received, Received::Closed))
}

#[test]
fn clients_are_notified_of_removed_database() -> Result<()> {
    let ovsdb_server = removal_messages(Program::OvsdbServer).context("ovsdb-server")?;
    assert_eq!(ovsdb_server.0.len(), 2);
    assert!(ovsdb_server.1);
    assert_eq!(
        removal_messages(Program::OvnIcDb).context("ovn-ic-db")?,
        ovsdb_server
    );
    Ok(())
}
