//! Compares relays and standbys with those of `ovsdb-server`, and combines the two.
//!
//! A [`LocalServer`](local_server::LocalServer) runs this workspace's code in the test process. An
//! [`OvsdbProcess`](ovsdb_daemon::OvsdbProcess) runs `ovsdb-server` from `PATH`, or the program that
//! `OVSDB_SERVER_BIN` names.

mod client;
mod local_server;
mod lost_source;
mod ovsdb_process;
mod relay_chain;
mod role_change;
mod schema_change;
mod standby;
mod stopped_relay;
mod unresponsive_source;

/// A schema with an index and references.
const SCHEMA: &str = r#"{"name":"D","version":"1.0.0","tables":{
    "T":{"isRoot":true,"indexes":[["n"]],"columns":{
        "n":{"type":"integer"},
        "set":{"type":{"key":"string","min":0,"max":"unlimited"}},
        "map":{"type":{"key":"string","value":"real","min":0,"max":"unlimited"}},
        "weak":{"type":{"key":{"type":"uuid","refTable":"U","refType":"weak"},"min":0,"max":"unlimited"}}}},
    "U":{"isRoot":true,"columns":{"name":{"type":"string"}}}}}"#;

/// Returns [`SCHEMA`] as version 2.0.0, with another column.
fn newer_schema() -> String {
    let column = r#""name":{"type":"string"},"more":{"type":"integer"}"#;
    SCHEMA
        .replace("1.0.0", "2.0.0")
        .replace(r#""name":{"type":"string"}"#, column)
}
