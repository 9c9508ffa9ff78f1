//! Writes through an `ovsdb-server` that follows an ovn-ic-db leader. The leader encodes them again for its log, which
//! must never stop an `ovsdb-server`.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::STEADY_TIMER;
use test_harness::cluster::history::Rows;
use test_harness::cluster::rows::Tables;
use test_harness::cluster::status::error_in;
use test_harness::differential::operations::Maker;
use test_harness::differential::schema::Schema;
use test_harness::differential::symbols::Symbols;
use test_harness::differential::{known, value};
use test_harness::ports::free_port;
use test_harness::programs::{Program, executable, newer_ovsdb_server};
use test_harness::server::{Members, Options, Server, Source};
use test_harness::wait::eventually;

/// Number of schemas of a usual run.
pub const SCHEMAS: u64 = 2;
/// Number of random transactions with each schema.
const STEPS: usize = 200;

#[test]
fn ovsdb_server_3_1_reads_what_it_forwards() -> Result<()> {
    check_seeds(&executable(Program::OvsdbServer)?, None, 0..SCHEMAS)
}

#[test]
fn ovsdb_server_3_5_reads_what_it_forwards() -> Result<()> {
    check_seeds(&newer_ovsdb_server()?, None, SCHEMAS..2 * SCHEMAS)
}

/// This seed changes a set that has its default value of one element.
#[test]
fn ovsdb_server_3_1_reads_a_change_of_a_default_set() -> Result<()> {
    check_seeds(&executable(Program::OvsdbServer)?, None, 22..23)
}

/// Runs a cluster for each seed. Its third member is the ovn-ic-db in `third`, or else this version.
pub fn check_seeds(ovsdb_server: &Path, third: Option<&Path>, mut seeds: Range<u64>) -> Result<()> {
    let options = |program: Option<&Path>| Options {
        executable: program.map(PathBuf::from),
        ..Options::default()
    };
    let (old, third) = (options(Some(ovsdb_server)), options(third));
    seeds.try_for_each(|seed| check_seed(&old, &third, seed).context(format!("seed {seed}")))
}

fn check_seed(old: &Options, third: &Options, seed: u64) -> Result<()> {
    let mut random = Rng::with_seed(seed);
    let schema = Schema::random(&mut random);
    let mut text = schema.json();
    let weak = json!({"key": {"type": "uuid", "refTable": "weak", "refType": "weak"}, "min": 0});
    // In a schema without any root table, all tables are roots.
    let is_root = schema.tables.iter().any(|table| table.root);
    text["tables"]["weak"] = json!({"columns": {"other": {"type": weak}}, "isRoot": is_root});
    let mut members = Members::new(&text.to_string())?.with_election_timer(STEADY_TIMER);
    for (program, options) in [
        (Program::OvnIcDb, &Options::default()),
        (Program::OvsdbServer, old),
        (Program::OvnIcDb, third),
    ] {
        members.add(program, &format!("tcp:127.0.0.1:{}", free_port()?), options)?;
        members.wait_until_whole()?;
    }
    eventually(|| rows(&members[1]))?;
    let written = write(&mut members[1].client()?, &schema, &mut random);
    written.with_context(|| members[1].said())?;
    let expected = rows(&members[1])?;
    wait_for_rows(&members, &expected).context(text)?;
    let file = fs::read_to_string(members[0].database())?;
    ensure!(file.contains("[null,{}]"), "no entry is without changes");

    // A member that starts campaigns only after its election timer.
    members[0].control("cluster/change-election-timer", &["d", "1000"])?;
    eventually(|| {
        ensure!(members.status(1)?.election_timer == 1000);
        Ok(())
    })?;
    members.iter_mut().for_each(Server::kill9);
    let files = members
        .iter()
        .map(|it| Source::File(it.database().to_owned()));
    let restarted = files.map(|file| Server::start(Program::OvsdbServer, &file, old));
    wait_for_rows(&restarted.collect::<Result<Vec<_>>>()?, &expected)
}

/// Sends random transactions, and some that only the leader finds to change nothing.
fn write(client: &mut Client, schema: &Schema, random: &mut Rng) -> Result<()> {
    client.transact("d", &[json!({"op": "insert", "table": "weak", "row": {}})])?;
    let row = json!({"other": ["uuid", uuid::Uuid::max()]});
    let dangling = [json!({"op": "update", "table": "weak", "where": [], "row": row})];
    let (mut symbols, rows) = (Symbols::default(), &mut value::Rows::default());
    for step in 1..=STEPS {
        if step.is_multiple_of(50) {
            assert_eq!(client.transact("d", &dangling)?, [json!({"count": 1})]);
        }
        let params = Maker {
            random,
            schema,
            rows,
        }
        .transaction(false);
        if known::is_avoided("transact", &params) || known::forgets_weak_references(schema, &params)
        {
            continue;
        }
        let resolved: Value = serde_json::from_str(&symbols.resolve(&params.to_string()))?;
        let id = client.request("transact", resolved)?;
        let reply = client
            .reply(&id)
            .with_context(|| format!("{params} with {}", schema.json()))?;
        symbols.learn(step, &reply);
        let results = reply["result"]
            .as_array()
            .filter(|it| error_in(it).is_none());
        for (index, result) in results.into_iter().flatten().enumerate() {
            if let (Some(_), Some(table)) =
                (result.get("uuid"), params[index + 1]["table"].as_str())
            {
                rows.add(table, format!("<{step}.{index}>"));
            }
        }
    }
    Ok(())
}

fn rows(server: &Server) -> Result<Rows> {
    let mut client = server.client()?;
    Tables::ask(&mut client, "d")?.select(&mut client, "d")
}

fn wait_for_rows(servers: &[Server], expected: &Rows) -> Result<()> {
    servers.iter().try_for_each(|server| {
        let same = eventually(|| {
            let found = rows(server)?;
            for key in found.keys().chain(expected.keys()) {
                let [found, expected] = [&found, expected].map(|it| json!(it.get(key)));
                ensure!(found == expected, "{key:?}: {found} instead of {expected}");
            }
            Ok(())
        });
        same.with_context(|| server.said())
    })
}
