//! Tests of environment variables with quotes, spaces and other artefacts of `docker --env-file`, YAML, Windows and
//! Kubernetes.

use std::fs;

use anyhow::{Result, ensure};
use test_harness::cli::Cli;
use test_harness::node::{Node, old_schema};
use test_harness::server::create_database;

#[test]
fn quotes_and_spaces_in_variables_are_removed() -> Result<()> {
    let mut program = Node::started()?;
    program.add_switch("kept")?;
    program.stop()?;
    let directory = |name: &str| program.path(name).display().to_string();
    let [db, run, log] = ["db", "run", "log"].map(directory);
    for dress in [
        |text: &str| format!("\"{text}\""),
        |text: &str| format!("'{text}'\r"),
        |text: &str| format!("\u{feff}{text} "),
    ] {
        program = program
            .set("OVN_DBDIR", &dress(&db))
            .set("OVN_RUNDIR", &dress(&run))
            .set("OVN_LOGDIR", &dress(&log))
            .set("TS_NAME", &dress("mine"))
            .set("TS_CIDR", &dress("10.1.0.0/16 , fd00:1::/64"))
            .set("ENABLE_SSL", &dress("No"))
            // Kubernetes sets these variables for a Service named `ovn-ic-db-nb`. The test sets its ports by flags.
            .set("OVN_IC_DB_NB_PORT", "tcp://10.96.3.4:6645")
            .set("OVN_IC_DB_NB_RAFT_PORT", "tcp://10.96.3.4:6645")
            .set("OVN_IC_DB_NB_SERVICE_HOST", "10.96.3.4");
        program.start()?;
        let shown = program.switches()?;
        ensure!(shown.contains("kept"), "{shown}");
        let ids = program.list("nb", "Transit_Switch", "name,external_ids")?;
        ensure!(
            ids.contains(r#"mine,["map",[["subnet","10.1.0.0/16,fd00:1::/64"]"#),
            "{ids}"
        );
        let said = program.startup_output()?;
        for name in [
            "OVN_DBDIR: ",
            "OVN_RUNDIR: ",
            "OVN_LOGDIR: ",
            "TS_NAME: ",
            "ENABLE_SSL: ",
        ] {
            ensure!(said.contains(&format!("|WARN|{name}")), "{name}: {said}");
        }
        ensure!(
            said.contains("OVN_IC_DB_NB_RAFT_PORT=tcp://10.96.3.4:6645: no effect"),
            "{said}"
        );
        ensure!(!said.contains("OVN_IC_DB_NB_SERVICE_HOST"), "{said}");
        // Other subcommands clean the variables in the same way.
        for command in ["health", "status", "compact"] {
            let visit = Cli::new()
                .set("OVN_RUNDIR", dress(&run))
                .output(command, &[])?;
            ensure!(
                visit.status == 0 && visit.stderr.contains("warning: OVN_RUNDIR: "),
                "{visit:?}"
            );
        }
        program.stop()?;
        let mut there: Vec<_> = fs::read_dir(program.path(""))?
            .flatten()
            .map(|entry| entry.file_name())
            .collect();
        there.sort();
        ensure!(there == ["db", "log", "output", "run"], "{there:?}");
    }
    Ok(())
}

#[test]
fn misspelled_variables_are_named_without_their_values() -> Result<()> {
    let mut program = Node::new()?
        .set("OVN_IC_DB_LOGLEVEL", "debug")
        .set("node_ips", "192.0.2.77");
    program.start()?;
    program.stop()?;
    let log = fs::read_to_string(program.path("log/ovsdb-server-ic-nb.log"))?;
    let nodes = "node_ips has no effect; the setting is named NODE_IPS";
    for said in [program.said(), log] {
        let level = "LOGLEVEL has no effect; the setting is named OVN_IC_DB_LOG_LEVEL";
        ensure!(said.contains(level) && said.contains(nodes), "{said}");
        ensure!(!said.contains("192.0.2.77"), "{said}");
    }
    let (status, said) = program.set("TS_NUM", "many").run_to_end()?;
    ensure!(status == 2 && said.contains(nodes), "{said}");
    Ok(())
}

#[test]
fn misspelled_tls_or_listen_variable_stops_the_server() -> Result<()> {
    for (name, intended) in [
        ("ENABLE_TLS", "ENABLE_SSL"),
        ("OVN_IC_DB_PLAINTXT", "OVN_IC_DB_PLAINTEXT"),
        ("ovn_ic_db_listen", "OVN_IC_DB_LISTEN"),
    ] {
        let mut program = Node::new()?.set(name, "secret");
        let words = format!("is named {intended}");
        program.container_cli().expect("config check", 2, &words)?;
        let (status, said) = program.run_to_end()?;
        ensure!(status == 2 && said.contains(&words), "{said}");
        ensure!(
            !said.contains("secret") && !program.path("db").exists(),
            "{said}"
        );
    }
    Ok(())
}

#[test]
fn invalid_variables_are_rejected_with_escapes() -> Result<()> {
    for (value, shown) in [
        ("\"/etc/ovn", "OVN_DBDIR=\"/etc/ovn: has a quotation mark"),
        ("/a\nb", "OVN_DBDIR=/a\\nb: contains invisible characters"),
        (
            "/a\u{202e}b",
            "OVN_DBDIR=/a\\u{202e}b: contains invisible characters",
        ),
    ] {
        let (status, said) = Node::new()?.set("OVN_DBDIR", value).run_to_end()?;
        ensure!(status == 2 && said.contains(shown), "{said}");
    }
    let mut program = Node::new()?.set("OVN_DBDIR", "databases # of the interconnection");
    let (status, said) = program.run_to_end()?;
    ensure!(status == 1 && said.contains("end with a comment"), "{said}");
    ensure!(!program.path("databases # of the interconnection").exists());
    Ok(())
}

/// The command `ovsdb-server` has its own variables.
#[test]
fn variables_of_ovsdb_server_are_cleaned() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let at = directory.path();
    create_database(&at.join("conf.db"), &old_schema("nb"))?;
    Cli::new()
        .at(at)
        .set("OVS_DBDIR", format!("\"{}\"", at.display()))
        .set("OVS_RUNDIR", format!("{}\r", at.display()))
        .expect(
            "ovsdb-server --run=true --remote=punix:x.sock",
            0,
            "OVS_DBDIR: quotation marks",
        )?;
    Ok(())
}
