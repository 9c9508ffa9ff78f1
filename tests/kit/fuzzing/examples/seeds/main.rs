//! Writes initial inputs for the fuzzers, from this repository's test data, to a directory:
//! `cargo run -p ovsdb-fuzzing --example seeds -- fuzz/corpus`.

mod certificates;
mod messages;

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ovsdb::{Schema, Uuid};
use ovsdb_engine::Version;
use ovsdb_file::testing::{SimulatedDisk, Writeback};
use ovsdb_file::{Lock, Magic, RecordBuffer};
use ovsdb_raft::file::{ClusterFile, Identity, NewClusterSpec, NewLogFile, Position};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const SCHEMA: &str = include_str!("../../src/schema.json");

/// Inputs by fuzzer.
#[derive(Default)]
struct Seeds(BTreeMap<&'static str, Vec<Vec<u8>>>);

impl Seeds {
    fn add(&mut self, target: &'static str, flags: Option<u8>, text: impl AsRef<[u8]>) {
        let mut input: Vec<u8> = flags.into_iter().collect();
        input.extend_from_slice(text.as_ref());
        self.0.entry(target).or_default().push(input);
    }
}

fn repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../..")
        .join(path)
}

/// Returns the texts of all files in a directory of the repository, sorted by name.
fn texts(directory: &str) -> Result<Vec<String>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(repository(directory))? {
        paths.push(entry?.path());
    }
    paths.retain(|path| path.is_file());
    paths.sort();
    paths
        .into_iter()
        .map(|path| Ok(fs::read_to_string(path)?))
        .collect()
}

/// Returns the commands of a test script of the engine, with the lines of their input.
fn commands(script: &str) -> Vec<(String, Vec<String>)> {
    let mut found = Vec::new();
    let mut lines = script.lines();
    while let Some(line) = lines.next() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let input = lines.by_ref().take_while(|line| *line != "----");
        let input = input.map(str::to_owned).collect();
        lines
            .by_ref()
            .take_while(|line| !line.is_empty())
            .for_each(drop);
        found.push((line.to_owned(), input));
    }
    found
}

fn add_engine_scripts(seeds: &mut Seeds) -> Result<()> {
    for script in texts("crates/ovsdb-engine/testdata")? {
        let mut transactions = Vec::new();
        for (command, input) in commands(&script) {
            match command.split(' ').next().unwrap_or_default() {
                "schema" | "convert" => seeds.add("schemas", None, input.concat()),
                "transact" => {
                    let params = format!("[\"D\",{}]", input.join(","));
                    transactions.push(params.clone());
                    let request =
                        format!("{{\"method\":\"transact\",\"params\":{params},\"id\":1}}");
                    seeds.add("frames", Some(7), request);
                }
                "monitor" => seeds.add("monitors", Some(1), input.concat()),
                _ => {}
            }
        }
        for chunk in transactions.chunks(4) {
            seeds.add("transactions", Some(0), chunk.join("\n"));
        }
    }
    Ok(())
}

fn add_conversations(seeds: &mut Seeds) -> Result<()> {
    for conversation in texts("crates/ovsdb-server/tests/testdata")? {
        let requests = conversation
            .lines()
            .filter_map(|line| line.get(1..)?.strip_prefix("> "));
        let requests: Vec<&str> = requests.collect();
        for chunk in requests.chunks(5) {
            seeds.add("sessions", Some(0), chunk.concat());
            seeds.add("frames", Some(3), chunk.concat());
        }
    }
    Ok(())
}

/// Adds operations, monitors and sessions for the schema of the fuzzers.
fn add_operations(seeds: &mut Seeds) {
    let operations = [
        r#"{"op":"insert","table":"A","uuid-name":"x","row":{"s":"new","i":7,"few":["set",[3]],"reals":["set",[1.5,2]]}}"#,
        r#"{"op":"insert","table":"B","uuid-name":"y","row":{"n":2,"next":["named-uuid","z"]}},{"op":"insert","table":"B","uuid-name":"z","row":{}},{"op":"insert","table":"C","row":{"strong":["named-uuid","y"]}}"#,
        r#"{"op":"update","table":"A","where":[["i","<",2]],"row":{"s":"x","r":2.5,"scratch":"s"}}"#,
        r#"{"op":"mutate","table":"A","where":[["tags","includes",["map",[["k","v"]]]]],"mutations":[["i","+=",1],["r","*=",2],["few","insert",["set",[9]]],["tags","delete",["set",["k"]]]]}"#,
        r#"{"op":"delete","table":"A","where":[["s","==","one"]]}"#,
        r#"{"op":"delete","table":"C","where":[]}"#,
        r#"{"op":"select","table":"A","where":[["b","!=",true]],"columns":["s","i"],"sort":["r"]}"#,
        r#"{"op":"wait","table":"A","where":[],"columns":["i"],"until":"!=","rows":[{"i":1}],"timeout":5}"#,
        r#"{"op":"assert","lock":"mine"},{"op":"comment","comment":"c"},{"op":"commit","durable":true}"#,
        r#"{"op":"abort"}"#,
        r#"{"op":"mutate","table":"C","where":[],"mutations":[["both","delete",["set",[["uuid","00000000-0000-4000-8000-00000000000a"]]]]]}"#,
        r#"{"op":"update","table":"RBAC_Role","where":[],"row":{"permissions":["map",[]]}}"#,
    ];
    for (index, operation) in operations.iter().enumerate() {
        let next = operations[(index + 5) % operations.len()];
        for flags in 0..4 {
            let text = format!("[\"D\",{operation}]\n[\"D\",{next},{operation}]");
            seeds.add("transactions", Some(flags), text);
        }
        let monitors = [
            r#"{"A":{}}"#,
            r#"{"A":[{"columns":["i","tags"],"where":[["i",">",1],["b","==",true]],"select":{"initial":false}}],"C":{}}"#,
            r#"{"A":[{"columns":["s"]},{"columns":["few"],"select":{"delete":false}}],"B":[{"where":[false]}]}"#,
        ];
        let monitor = monitors[index % 3];
        let text = format!(
            "{monitor}\n{{\"A\":[{{\"where\":[[\"s\",\"!=\",\"one\"]]}}]}}\n[\"D\",{operation}]\n[\"D\",{next}]"
        );
        seeds.add("monitors", Some(u8::try_from(index).unwrap_or(0)), text);
        let requests = format!(
            r#"{{"method":"monitor_cond_since","params":["D","m",{monitor},"00000000-0000-0000-0000-000000000000"],"id":1}}{{"method":"transact","params":["D",{operation}],"id":2}}{{"method":"monitor_cond_change","params":["m","n",{{"A":[{{"where":[]}}]}}],"id":3}}{{"method":"convert","params":["D",{SCHEMA}],"id":4}}{{"method":"cancel","params":[2],"id":null}}{{"method":"echo","params":[{{}}],"id":"e"}}"#
        );
        seeds.add(
            "sessions",
            Some(u8::try_from(index % 4).unwrap_or(0)),
            requests,
        );
    }
    for configuration in CONFIGURATIONS {
        seeds.add("config_files", None, configuration);
    }
    seeds.add("schemas", None, SCHEMA);
    seeds.add(
        "schemas",
        None,
        SCHEMA
            .replace("\"maxRows\":6,", "")
            .replace("real", "integer"),
    );
    for (method, params) in [
        ("list-commands", r#"[]"#),
        ("version", r#"[]"#),
        ("vlog/set", r#"["console:off","jsonrpc:file:dbg"]"#),
        ("vlog/set", r#"["pattern:console:%m","ANY:syslog:err"]"#),
        ("vlog/list", r#"[]"#),
        ("vlog/list-pattern", r#"[]"#),
        ("vlog/reopen", r#"[]"#),
        ("cluster/status", r#"["D"]"#),
        ("cluster/kick", r#"["D","tcp:[::1]:6647"]"#),
        ("cluster/change-election-timer", r#"["D","1000"]"#),
        ("cluster/set-backlog-threshold", r#"["D","1","2"]"#),
        (
            "cluster/failure-test",
            r#"["crash-before-sending-append-request"]"#,
        ),
        (
            "remotes",
            r#"["ptcp:6641:[::]","pssl:","punix:a","tcp:[fe80::1%2]:1","ssl:host:2"]"#,
        ),
        ("none", r#"[1]"#),
    ] {
        let text = format!(r#"{{"method":"{method}","params":{params},"id":7}}"#);
        seeds.add("control_requests", None, text);
    }
}

const CONFIGURATIONS: [&str; 5] = [
    r#"{"remotes":{"punix:a":null,"pssl:6640:[::]":{"inactivity-probe":0,"max-backoff":2000,"dscp":7,"read-only":true,"role":"r"},"db:D,T,c":{}}}"#,
    r#"{"databases":{"a.db":null,"b.db":{"service-model":"standalone"},"c.db":{"service-model":"clustered"}}}"#,
    r#"{"databases":{"R":{"service-model":"relay","source":{"tcp:[::1]:1,unix:b":{"inactivity-probe":-1}}}}}"#,
    r#"{"databases":{"d":{"service-model":"active-backup","backup":true,"exclude-tables":["T","U"],"source":{"unix:x":null}}}}"#,
    r#"{"sync_from":"unix:x","sync_exclude":"T,U","is_backup":true,"remotes":{"ptcp:1":{"x":1}},"databases":{"d":{"service-model":"active-backup","backup":false}}}"#,
];

const RECORDS: &str = r#"{"_date":1,"_comment":"c","_is_diff":true,"A":{"00000000-0000-4000-8000-00000000000a":{"s":"one","i":1,"few":["set",[1,2]]}}}
{"_date":2,"_is_diff":true,"A":{"00000000-0000-4000-8000-00000000000a":{"few":["set",[2,3]]},"00000000-0000-4000-8000-00000000000b":{"s":"two"}}}
{"A":{"00000000-0000-4000-8000-00000000000a":null,"00000000-0000-4000-8000-00000000000b":{"s":"2","tags":["map",[["a","b"]]]}}}"#;

fn add_files(seeds: &mut Seeds) -> Result<()> {
    let one_line = SCHEMA.replace('\n', "");
    let lines = format!("{one_line}\n{RECORDS}");
    for flags in [1, 3] {
        seeds.add("standalone_files", Some(flags), &lines);
        seeds.add("standalone_files", Some(flags), &one_line);
    }
    let mut records = RecordBuffer::new(Magic::Json);
    for line in lines.lines() {
        records.record(|out| out.extend_from_slice(line.as_bytes()));
    }
    seeds.add("standalone_files", Some(0), records.as_bytes());
    let version = Version::empty(Arc::new(Schema::from_text(SCHEMA.as_bytes())?));
    let id = Uuid::from_u128;
    let spec = NewClusterSpec {
        start_after: Position::default(),
        server_id: id(1),
        cluster_id: id(2),
        eid: id(3),
        local_address: "tcp:127.0.0.1:6647".to_owned(),
        election_timer: Some(1000),
        date: 0,
        comment: None,
    };
    let identity = Identity {
        server_id: id(1),
        cluster_id: None,
        name: "D".to_owned(),
        local_address: "ssl:[::1]:6647".to_owned(),
    };
    let remotes = vec!["tcp:127.0.0.1:6648".to_owned()];
    for new_file in [
        NewLogFile::new_cluster(spec, &version)?,
        NewLogFile::joining(identity, remotes)?,
    ] {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("db");
        let disk = SimulatedDisk::new(0, Writeback::InOrder);
        let file = ClusterFile::create(disk.mount(), Lock::acquire(&path)?, &new_file)?;
        drop(file);
        let bytes = disk.read(&path).unwrap_or_default();
        seeds.add("clustered_files", Some(0), &bytes);
        let text = String::from_utf8(bytes)?;
        let texts = text.lines().filter(|line| !line.starts_with("OVSDB "));
        let mut lines: Vec<&str> = texts.collect();
        let more = [
            r#"{"term":2}"#.to_owned(),
            format!(r#"{{"term":2,"vote":"{}"}}"#, id(1)),
            format!(r#"{{"term":2,"leader":"{}","comment":"c"}}"#, id(1)),
            format!(
                r#"{{"term":2,"index":3,"eid":"{}","data":[null,{}]}}"#,
                id(4),
                RECORDS.lines().next().unwrap_or_default()
            ),
            format!(
                r#"{{"term":2,"index":4,"eid":"{}","data":[{one_line},null]}}"#,
                id(5)
            ),
            r#"{"term":2,"index":5,"election_timer":2000}"#.to_owned(),
            format!(
                r#"{{"term":2,"index":6,"servers":{{"{}":"tcp:127.0.0.1:6647","{}":"tcp:127.0.0.1:6648"}}}}"#,
                id(1),
                id(6)
            ),
            r#"{"commit_index":6}"#.to_owned(),
            r#"{"note":"left"}"#.to_owned(),
        ];
        for count in [0, 4, more.len()] {
            let from = lines.len();
            lines.extend(more[..count].iter().map(String::as_str));
            seeds.add("clustered_files", Some(1), lines.join("\n"));
            lines.truncate(from);
        }
    }
    Ok(())
}

fn main() -> Result<()> {
    let directory = std::env::args()
        .nth(1)
        .ok_or("missing argument: the directory for the inputs")?;
    let mut seeds = Seeds::default();
    add_engine_scripts(&mut seeds)?;
    add_conversations(&mut seeds)?;
    add_operations(&mut seeds);
    add_files(&mut seeds)?;
    certificates::add(&mut seeds)?;
    messages::updates(&mut seeds)?;
    messages::upstream(&mut seeds)?;
    messages::passed_on(&mut seeds)?;
    for line in fs::read_to_string(repository(
        "crates/ovsdb-raft/tests/raft/wire/captured.jsonl",
    ))?
    .lines()
    {
        seeds.add("raft_messages", None, line);
    }
    for schema in texts("schemas")? {
        seeds.add("schemas", None, schema);
    }
    for (target, inputs) in seeds.0 {
        let directory = Path::new(&directory).join(target);
        fs::create_dir_all(&directory)?;
        for (index, input) in inputs.iter().enumerate() {
            fs::write(directory.join(format!("seed-{index}")), input)?;
        }
    }
    Ok(())
}
