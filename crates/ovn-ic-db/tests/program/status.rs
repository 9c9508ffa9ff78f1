//! Tests of `ovn-ic-db status` and the method `ovn_ic_db.status`.

use std::io::Write;
use std::net::TcpListener;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use ovsdb_testkit::environment::must_skip_ipv6;
use rustix::process::Signal;
use serde_json::{Value, json};
use test_harness::cli::Cli;
use test_harness::node::Node;
use test_harness::text::{check_width, unwrapped};
use test_harness::wait::eventually;

fn report(program: &Node, db: &str, database: &str) -> Result<Value> {
    program
        .client(db)?
        .call("ovn_ic_db.status", json!([database]))
}

#[test]
fn report_contains_process_rows_file_and_sessions() -> Result<()> {
    // The end of the protection would be one more commit.
    let mut program = Node::new()?.set("OVN_IC_DB_PROTECT_ZONES", "false");
    program.start()?;
    program.add_switch("one")?;
    let mut watcher = program.client("nb")?;
    let requests = json!({"Transit_Switch": [{"columns": ["name"]}], "Connection": [{}]});
    for id in ["a", "b"] {
        watcher.call("monitor", json!(["OVN_IC_Northbound", id, requests]))?;
    }
    let said = report(&program, "nb", "OVN_IC_Northbound")?;
    assert_eq!(said["name"], "OVN_IC_Northbound");
    let process = &said["process"];
    assert_eq!(process["id"], json!(program.pid()));
    assert!(process["memory"].as_u64() > Some(1 << 20), "{process}");
    let program_name = process["program"].as_str().unwrap_or_default();
    assert!(program_name.starts_with("ovn-ic-db "), "{process}");
    let contents = &said["contents"];
    assert_eq!(contents["rows"]["Transit_Switch"], 1);
    assert_eq!(contents["rows"]["Connection"], 0);
    assert_eq!(contents["commits"], 1);
    assert_eq!(said["member"], Value::Null);
    let load = &said["load"];
    assert_eq!(load["changes"]["minute"], 1, "{load}");
    assert!(load["transactions"]["minute"].as_u64() > Some(0), "{load}");
    assert_eq!(said["problem"], Value::Null);
    let size = std::fs::metadata(program.database("nb")?)?.len();
    assert_eq!(said["file"]["size"], json!(size));
    assert_eq!(said["file"]["compacted"], Value::Null);
    let sessions = said["sessions"].as_array().context("sessions")?;
    let watching: Vec<&Value> = sessions.iter().filter(|s| s["monitors"] == 2).collect();
    assert_eq!(watching.len(), 1, "{said}");
    assert_eq!(
        watching[0]["tables"],
        json!(["Connection", "Transit_Switch"])
    );
    assert_eq!(watching[0]["backlog"], 0);

    program.control("nb", &["ovsdb-server/compact"])?;
    let said = report(&program, "nb", "OVN_IC_Northbound")?;
    assert!(said["file"]["compacted"].is_u64(), "{said}");
    // The built-in database `_Server` has no file. Each socket only knows its own databases.
    let own = report(&program, "sb", "_Server")?;
    assert_eq!(
        (&own["file"], &own["contents"]["rows"]),
        (&Value::Null, &json!({"Database": 2}))
    );
    for params in [json!([]), json!([7]), json!(["OVN_IC_Northbound"])] {
        let refused = program
            .client("sb")?
            .call("ovn_ic_db.status", params.clone());
        let refused = refused.expect_err("refused").to_string();
        let wanted = if params[0].is_string() {
            "unknown database"
        } else {
            "must begin with <db-name>"
        };
        assert!(refused.contains(wanted), "{refused}");
    }
    Ok(())
}

/// Each database reports only its own warnings.
#[test]
fn last_warning_is_reported() -> Result<()> {
    let start = Instant::now();
    let mut program = Node::started()?;
    let mut nonsense = std::os::unix::net::UnixStream::connect(program.socket("nb"))?;
    nonsense.write_all(b"GET / HTTP/1.1")?;
    let problem = program.wait("a problem", |program| {
        let said = report(program, "nb", "OVN_IC_Northbound")?;
        Ok((!said["problem"].is_null()).then(|| said["problem"].clone()))
    })?;
    assert_eq!(problem["level"], "warning");
    let message = problem["message"].as_str().unwrap_or_default();
    assert!(message.contains("connection dropped"), "{message}");
    assert!(
        u128::from(problem["age"].as_u64().context("an age")?) <= start.elapsed().as_millis(),
        "{problem}"
    );
    let other = report(&program, "sb", "OVN_IC_Southbound")?;
    assert_eq!(other["problem"], Value::Null);
    let shown = program.cli().output("status", &["--all"])?.stdout;
    let line = format!("last warning: {message} (unix:");
    assert_eq!(unwrapped(&shown).matches(&line).count(), 1, "{shown}");
    check_width(&shown)
}

#[test]
fn client_that_does_not_read_has_a_backlog() -> Result<()> {
    let mut program = Node::started()?;
    let mut silent = program.client("nb")?;
    // More data than the socket buffers hold.
    silent.request("echo", json!(["x".repeat(8 << 20)]))?;
    program.wait("a backlog", |program| {
        let said = report(program, "nb", "OVN_IC_Northbound")?;
        let sessions = said["sessions"].as_array().context("sessions")?;
        let mut backlogs = sessions
            .iter()
            .filter_map(|session| session["backlog"].as_u64());
        Ok(backlogs.any(|backlog| backlog > 1 << 20).then_some(()))
    })
}

#[test]
fn status_of_an_ovn_ic_db_server() -> Result<()> {
    let second = if must_skip_ipv6() {
        "127.0.0.2"
    } else {
        "[::1]"
    };
    let mut program = Node::new()?.on_addresses(&format!("127.0.0.1,{second}"))?;
    program.start()?;
    program.add_switch("one")?;

    let shown = program.cli().output("status", &["--all"])?;
    let lines = shown.stdout;
    assert_eq!(shown.status, 0, "{lines}");
    assert!(lines.starts_with("OVN_IC_Northbound  schema "), "{lines}");
    assert!(lines.contains("Transit_Switch 1\n"), "{lines}");
    assert!(!lines.contains('\u{1b}'), "{lines}");
    assert!(lines.contains("  load: "), "{lines}");
    assert!(!lines.contains("COMPACTED"), "{lines}");
    program.control("nb", &["ovsdb-server/compact"])?;
    let compacted = program.cli().output("status", &["--all"])?.stdout;
    assert!(compacted.contains("  COMPACTED"), "{compacted}");
    check_width(&compacted)?;
    let [nb, sb] = ["nb", "sb"].map(|db| program.port(db));
    let [nb, sb] = [
        format!("tcp:localhost:{}", nb?),
        format!("tcp:127.0.0.1:{}", sb?),
    ];
    let shown = Cli::new().output("status", &["--nb", &nb, "--sb", &sb, "--format=json"])?;
    let (code, value) = shown.json()?;
    assert_eq!(code, 0);
    assert_eq!(value[0]["answers"][0]["remote"], json!(nb));
    // A server with several addresses is queried at each of them, but shown once.
    let by_ip = nb.replace("localhost", "127.0.0.1");
    let by_second = nb.replace("localhost", second);
    let names = format!("{nb},{by_ip},{by_second},{nb}");
    let shown = Cli::new().output("status", &["--nb", &names, "--sb", &sb, "--format=json"])?;
    let (code, twice) = shown.json()?;
    assert_eq!(code, 0, "{twice}");
    assert_eq!(twice[0]["answers"].as_array().map(Vec::len), Some(3));
    let shown = Cli::new()
        .output("status", &["--all", "--nb", &names, "--sb", &sb])?
        .stdout;
    assert!(
        shown.contains(&format!("  {nb}, {by_ip}, {by_second}")),
        "{shown}"
    );
    assert_eq!(
        value[0]["answers"][0]["report"]["contents"]["rows"]["Transit_Switch"],
        1
    );
    assert_eq!(value[1]["database"], "OVN_IC_Southbound");
    program.signal(Signal::KILL)?;
    program.end()?;
    let shown = program.cli().output("status", &["--all"])?;
    assert_eq!(shown.status, 1);
    assert_eq!(
        shown.stdout.matches("! no server responds\n").count(),
        2,
        "{}",
        shown.stdout
    );
    Ok(())
}

#[test]
fn silent_server_delays_status_only_until_the_timeout() -> Result<()> {
    let program = Node::started()?;
    let silent = TcpListener::bind("127.0.0.1:0")?;
    let silent = format!("tcp:{}", silent.local_addr()?);
    let [nb, sb] = ["nb", "sb"].map(|db| {
        format!(
            "{silent},unix:{},unix:/nowhere/x",
            program.socket(db).display()
        )
    });
    // The silent server never replies, so only the timeout ends the command. On a busy machine, the real one can miss it too.
    eventually(|| {
        let lines = Cli::new().expect(
            &format!("status --all --nb {nb} --sb {sb} --timeout=1"),
            0,
            "",
        )?;
        ensure!(
            lines.matches("no answer within 1 s").count() == 2,
            "{lines}"
        );
        ensure!(lines.matches("No such file").count() == 2, "{lines}");
        Ok(())
    })
}

#[test]
fn invalid_flags_exit_with_status_2() -> Result<()> {
    for (arguments, words) in [
        (
            &["--host=10.0.0.1:6645"][..],
            "--host=10.0.0.1:6645: must be a name or an IP address",
        ),
        (
            &[
                "--nb=tcp:a:1",
                "--sb=ssl:a:2",
                "--ca-cert=/nowhere/ca",
                "-p/nowhere/key",
            ],
            "TLS: /nowhere/key: the private key cannot be read",
        ),
        (&["--nb=tcp:a:1"], "--sb"),
        (&["--timeout=0"], "--timeout"),
    ] {
        let output = Cli::new().output("status", arguments)?;
        let said = output.stderr;
        assert_eq!(output.status, 2, "{said}");
        assert!(said.contains(words), "{said}");
    }
    Ok(())
}
