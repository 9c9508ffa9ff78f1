//! Tests of the control sockets, compared with those of `ovsdb-server`.

use std::path::Path;

use anyhow::Result;
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::node::{Node, OLD_SCHEMAS};
use test_harness::programs::Program;
use test_harness::server::{Options, Server, Source};

/// Runs a command. Returns the members `result` and `error` of the reply, one of which is null.
pub fn ask(socket: &Path, command: &str, arguments: &[&str]) -> Result<[Value; 2]> {
    let mut client = Client::unix(socket)?;
    client.send(&json!({"id": 0, "method": command, "params": arguments}))?;
    let answer = client.receive()?;
    // `ovsdb-server` omits a result that is null.
    Ok(["result", "error"].map(|member| answer[member].clone()))
}

#[test]
fn commands_match_ovsdb_server() -> Result<()> {
    let program = Node::started()?;
    let schema = Source::Schema(format!("{OLD_SCHEMAS}/ovn-ic-nb.ovsschema").into());
    let debian_server = Server::start(Program::OvsdbServer, &schema, &Options::default())?;
    for (command, arguments) in [
        ("ovsdb-server/list-dbs", &[][..]),
        ("ovsdb-server/compact", &[]),
        ("ovsdb-server/compact", &["OVN_IC_Northbound"]),
        ("ovsdb-server/compact", &["none"]),
        ("ovsdb-server/compact", &["_Server"]),
        ("ovsdb-server/compact", &["a", "b"]),
        ("ovsdb-server/get-db-storage-status", &["OVN_IC_Northbound"]),
        ("ovsdb-server/get-db-storage-status", &["_Server"]),
        ("ovsdb-server/get-db-storage-status", &["none"]),
        ("ovsdb-server/get-db-storage-status", &[]),
        ("ovsdb-server/reconnect", &[]),
        ("vlog/set", &["console:off"]),
        ("vlog/set", &["nothing"]),
        ("vlog/set", &["file:console"]),
        ("vlog/reopen", &[]),
        ("vlog/close", &[]),
        ("cluster/status", &["OVN_IC_Northbound"]),
        ("cluster/failure-test", &["clear"]),
        ("exit", &["now"]),
        ("bogus", &[]),
    ] {
        let found = ask(&program.control_socket("nb"), command, arguments)?;
        let expected = ask(&debian_server.control_socket(), command, arguments)?;
        assert_eq!(found, expected, "{command} {arguments:?}");
    }
    Ok(())
}
