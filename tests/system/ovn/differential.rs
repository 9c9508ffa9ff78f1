//! Sends the same random requests to ovn-ic-db and to Debian's `ovsdb-server`, and compares the replies.

use std::time::Duration;

use anyhow::Result;
use serde_json::json;
use test_harness::differential::shrink::shrink;
use test_harness::differential::{pipelined, run};
use test_harness::programs::Program;
use test_harness::server::{Options, Server, Source};

const SCHEMA: &str = r#"{"name":"d","version":"1.0.0","tables":{"t":{"columns":{"i":{"type":"integer"}},"isRoot":true}}}"#;

#[test]
fn restarted_server_keeps_rows() -> Result<()> {
    let options = Options {
        tcp: true,
        ..Options::default()
    };
    let mut server = Server::start(
        Program::OvsdbServer,
        &Source::SchemaText(SCHEMA.into()),
        &options,
    )?;
    let results = server.tcp_client()?.transact(
        "d",
        &[json!({"op": "insert", "table": "t", "row": {"i": 7}})],
    )?;
    assert!(results[0]["uuid"].is_array(), "{results:?}");
    assert!(server.control("version", &[])?.contains("ovsdb-server"));
    server.restart()?;
    let select = [json!({"op": "select", "table": "t", "where": [], "columns": ["i"]})];
    let results = server.client()?.transact("d", &select)?;
    assert_eq!(results, [json!({"rows": [{"i": 7}]})]);
    server.kill9();
    assert!(server.client().is_err());
    server.start_again()?;
    Ok(())
}

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name)
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(default)
}

/// `DIFFERENTIAL_AGAINST=reference` compares `ovsdb-server` with itself, which tests the comparison. The test runs
/// `DIFFERENTIAL_SCHEMAS` seeds, beginning with `DIFFERENTIAL_SEED`, and divides `DIFFERENTIAL_STEPS` among them. It
/// stops after `DIFFERENTIAL_DIFFERENCES` differences.
#[test]
fn servers_reply_alike() -> Result<()> {
    let second = match std::env::var("DIFFERENTIAL_AGAINST").as_deref() {
        Ok("reference") => Program::OvsdbServer,
        _ => Program::OvnIcDb,
    };
    let programs = [Program::OvsdbServer, second];
    let seed = setting("DIFFERENTIAL_SEED", 1);
    let schemas = setting("DIFFERENTIAL_SCHEMAS", 60).max(1);
    let steps = setting("DIFFERENTIAL_STEPS", 12_000).div_ceil(schemas) as usize;
    let max_differences = setting("DIFFERENTIAL_DIFFERENCES", 1);
    let mut differing_seeds = Vec::new();
    let mut ovsdb_server_exits = 0;
    for seed in seed..seed + schemas {
        println!(
            "DIFFERENTIAL_SEED={seed} DIFFERENTIAL_SCHEMAS=1 DIFFERENTIAL_STEPS={steps} \
             ovsdb-server against {second:?}"
        );
        let found = run(programs, seed, steps)?;
        if let Some(found) = found {
            if found.reference_ended {
                println!(
                    "ovsdb-server exited by itself after {} actions",
                    found.actions.len()
                );
                ovsdb_server_exits += 1;
                continue;
            }
            let found = shrink(programs, found, Duration::from_secs(20));
            println!("seed {seed}: {found}");
            differing_seeds.push(seed);
            if differing_seeds.len() as u64 >= max_differences {
                break;
            }
        }
    }
    assert!(
        differing_seeds.is_empty(),
        "seeds that show a difference: {differing_seeds:?}"
    );
    // A single exit of `ovsdb-server` is chance. Many exits mean that the requests are unsuitable.
    assert!(
        ovsdb_server_exits <= 1 + schemas / 20,
        "ovsdb-server exited {ovsdb_server_exits} times"
    );
    Ok(())
}

/// `ovsdb-server` runs too, which shows that the invariants are those of the protocol. `DIFFERENTIAL_ROUNDS` is the
/// number of rounds for ovn-ic-db.
#[test]
fn pipelined_clients_see_invariants_kept() -> Result<()> {
    let seed = setting("DIFFERENTIAL_SEED", 1);
    let rounds = setting("DIFFERENTIAL_ROUNDS", 300);
    pipelined::run(Program::OvsdbServer, seed, rounds.div_ceil(6))?;
    pipelined::run(Program::OvnIcDb, seed, rounds)
}
