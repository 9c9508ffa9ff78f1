//! Sends the same random requests to ovn-ic-db and to Debian's `ovsdb-server`, and compares the replies.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::json;
use test_harness::differential::shrink::shrink;
use test_harness::differential::{pipelined, run};
use test_harness::programs::Program;
use test_harness::server::{Options, Server, Source};

const SCHEMA: &str = r#"{"name":"d","version":"1.0.0","tables":{"t":{"columns":{"i":{"type":"integer"}},"isRoot":true}}}"#;

/// Number of schemas of a usual run.
pub const SCHEMAS: u64 = 24;
/// Number of actions with each schema.
pub const STEPS: u64 = 200;
/// Number of seeds that run at once. On a busy machine, each one mostly waits for its turn on a CPU.
const THREADS: usize = 4;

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

pub fn setting(name: &str, default: u64) -> u64 {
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
    let seed = setting("DIFFERENTIAL_SEED", 1);
    let schemas = setting("DIFFERENTIAL_SCHEMAS", SCHEMAS).max(1);
    let steps = setting("DIFFERENTIAL_STEPS", SCHEMAS * STEPS).div_ceil(schemas);
    compare_seeds(second, seed..seed + schemas, steps)
}

/// Compares a program with `ovsdb-server`, with this number of actions for each seed. Prints each difference.
pub fn compare_seeds(second: Program, seeds: Range<u64>, steps: u64) -> Result<()> {
    let programs = [Program::OvsdbServer, second];
    let max_differences = setting("DIFFERENTIAL_DIFFERENCES", 1);
    let (differences, exits) = (AtomicU64::new(0), AtomicU64::new(0));
    let compare_share = |thread: usize| -> Result<()> {
        for seed in seeds.clone().skip(thread).step_by(THREADS) {
            let name = format!(
                "DIFFERENTIAL_SEED={seed} DIFFERENTIAL_SCHEMAS=1 DIFFERENTIAL_STEPS={steps}"
            );
            match run(programs, seed, steps as usize).context(name.clone())? {
                None => println!("{name}: {second:?} replies alike"),
                Some(found) if found.reference_ended => {
                    let count = found.actions.len();
                    println!("{name}: ovsdb-server exited by itself after {count} actions");
                    exits.fetch_add(1, Ordering::Relaxed);
                }
                Some(found) => {
                    differences.fetch_add(1, Ordering::Relaxed);
                    let found = shrink(programs, found, Duration::from_secs(20));
                    println!("{name}: {found}");
                }
            }
            if differences.load(Ordering::Relaxed) >= max_differences {
                break;
            }
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let threads: [_; THREADS] =
            std::array::from_fn(|thread| scope.spawn(move || compare_share(thread)));
        threads
            .into_iter()
            .try_for_each(|thread| thread.join().expect("a thread that does not panic"))
    })?;
    assert_eq!(differences.into_inner(), 0, "seeds that show a difference");
    // A single exit of `ovsdb-server` is chance. Many exits mean that the requests are unsuitable.
    let exits = exits.into_inner();
    assert!(
        exits <= 1 + (seeds.end - seeds.start) / 20,
        "ovsdb-server exited {exits} times"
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
