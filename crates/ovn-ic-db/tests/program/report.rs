//! Tests of `ovn-ic-db report`. The test with a cluster is in `cluster_add.rs`.

use std::fs;
use std::io::Write;
use std::os::unix::fs::MetadataExt;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::json;
use test_harness::fixtures::zones::SOUTHBOUND;
use test_harness::keys::{holds_nothing_of, pem_body};
use test_harness::node::Node;
use test_harness::text::unwrapped;

const LOG: &str = "log/ovsdb-server-ic-nb.log";

/// Returns the report on the standard output. The command has a setting that the server has not.
fn report(program: &Node, flags: &str) -> Result<String> {
    let cli = program.cli().set("TS_NUM", "77").set("PIN", "hunter2");
    let output = cli.output(&format!("report {flags}"), &[])?;
    let (text, notice) = (output.stdout, output.stderr);
    ensure!(output.status == 0, "{text}");
    for said in [&text, &notice] {
        ensure!(said.contains("contains addresses and names"), "{said}");
    }
    ensure!(!text.contains("hunter2"), "{text}");
    ensure!(
        !text.contains(|c: char| c.is_control() && c != '\n'),
        "{text:?}"
    );
    Ok(text)
}

/// Checks that sections of a report have some words.
fn check(report: &str, expected: &[(&str, &str)]) -> Result<()> {
    for (heading, words) in expected {
        let mut sections = report.split("\n== ");
        let section = sections.find(|it| it.starts_with(heading));
        let section = unwrapped(section.context(heading.to_string())?);
        ensure!(section.contains(words), "{heading}: {words}:\n{report}");
    }
    Ok(())
}

#[test]
fn report_has_the_settings_of_the_running_server() -> Result<()> {
    let mut program = Node::new()?
        .set("OVN_IC_DB_PROBE_INTERVAL", "47")
        .set("OVN_IC_DB_NB_PORT", "1")
        .set("OVN_IC_DB_LOGLEVEL", "hunter2");
    program.start()?;
    program.wait_for_log("nb", "starts as process")?;
    let record = json!(["something happened"]);
    program.client("sb")?.call("ovn_ic_db.record", record)?;
    let text = report(&program, "")?;
    let settings = [
        ("Settings", "OVN_IC_DB_PROBE_INTERVAL variable 47"),
        ("Settings", "OVN_IC_DB_NB_PORT --nb-port 0"),
        ("Settings", "TS_NUM default unset"),
        ("Settings", "the setting is named OVN_IC_DB_LOG_LEVEL"),
    ];
    check(&text, &settings)?;
    let others = [
        ("Versions", env!("CARGO_PKG_VERSION")),
        ("Versions", "OVN_IC_Northbound schema 1."),
        ("Findings", "ok "),
        ("Members", "Standalone"),
        ("Events", "something happened"),
        ("Logs", "starts as process"),
    ];
    check(&text, &others)?;
    ensure!(!text.contains("Missing:"), "{text}");

    let (nb, sb) = (program.port("nb")?, program.port("sb")?);
    let flags = format!("--nb tcp:127.0.0.1:{nb} --sb tcp:127.0.0.1:{sb}");
    let remote = report(&program, &flags)?;
    check(&remote, &settings)?;
    check(&remote, &[("Logs", "Missing: Servers do not send")])
}

#[test]
fn report_says_why_a_hung_or_dead_server_has_not_answered() -> Result<()> {
    let mut program = Node::new()?.set("OVN_IC_DB_PROBE_INTERVAL", "47");
    program.start()?;
    program.wait_for_log("nb", "starts as process")?;

    for (signal, timeout, why) in [
        (Signal::STOP, 1, "timed out after 1 s"),
        (Signal::KILL, 120, "refused"),
    ] {
        if signal == Signal::KILL {
            program.signal(signal)?;
            program.end()?;
        } else {
            program.freeze()?;
        }
        let text = report(&program, &format!("--timeout {timeout} --log-dir log"))?;
        check(
            &text,
            &["Settings", "Findings", "Members", "Events"].map(|it| (it, why)),
        )?;
        let found = [
            ("Settings", "OVN_IC_DB_PROBE_INTERVAL=47"),
            ("Settings", "may differ from the server's"),
            ("Settings", "TS_NUM variable 77"),
            ("Logs", "starts as process"),
        ];
        check(&text, &found)?;
    }
    let text = report(&program, "--log-dir /nowhere")?;
    check(&text, &[("Logs", "Missing: No such file")])
}

#[test]
fn report_is_bounded_and_has_no_key() -> Result<()> {
    let key = rcgen::KeyPair::generate()?.serialize_pem();
    // The server does not read this variable outside a pod.
    let mut program = Node::new()?.set("KUBERNETES_SERVICE_HOST", &key);
    program.start()?;
    for name in [&key, "a\u{1b}[2J\u{9b}"] {
        let insert = json!({"op": "insert", "table": "Availability_Zone", "row": {"name": name}});
        program.client("sb")?.transact(SOUTHBOUND, &[insert])?;
    }
    let mut log = fs::File::options().append(true).open(program.path(LOG))?;
    let (old, long) = ("an old line\n".repeat(500_000), "x".repeat(100_000));
    let (_, rest) = key.split_at(100);
    log.write_all(format!("{old}{long}\n{rest}{key}\u{1b}]0;title\u{7}\nthe end\n").as_bytes())?;
    let text = program.wait("the zones", |program| {
        Ok(Some(report(program, "")?).filter(|it| it.contains("a\\u{1b}[2J")))
    })?;
    let found = [
        ("Settings", "KUBERNETES_SERVICE_HOST variable (PEM text)"),
        ("Logs", "\\u{1b}]0;title"),
    ];
    check(&text, &found)?;
    ensure!(text.len() < 50_000, "{}", text.len());
    holds_nothing_of(&text, &pem_body(&key))
}

#[test]
fn file_is_private_and_replaces_only_a_report() -> Result<()> {
    let program = Node::started()?;
    let file = program.path("report.txt");
    fs::write(&file, "")?;
    for _ in 0..2 {
        let (status, said) = program.cli().run(&format!("report {}", file.display()))?;
        ensure!(status == 0 && said.contains("report.txt"), "{said}");
        ensure!(fs::metadata(&file)?.mode() & 0o777 == 0o600);
        check(&fs::read_to_string(&file)?, &[("Members", "Standalone")])?;
    }
    let database = program.database("nb")?;
    let (status, said) = program
        .cli()
        .run(&format!("report {}", database.display()))?;
    ensure!(status == 1 && said.contains("is not a report"), "{said}");
    ensure!(fs::read(database)?.starts_with(b"OVSDB JSON"));
    Ok(())
}
