//! Tests of `--if-exists` and `--may-exist`, with which a script can run twice.

use std::fs;

use anyhow::{Result, ensure};
use test_harness::cli::Cli;
use test_harness::fixtures::guard::with_withheld_route;
use test_harness::node::Node;
use test_harness::wait::eventually;

use crate::cluster_commands::start_three;

/// Runs a line that must succeed. Returns whether it says that it had nothing to do.
fn is_unchanged(cli: &Cli, line: &str) -> Result<bool> {
    let outcome = cli.output(line, &[])?;
    ensure!(outcome.status == 0, "{line}: {outcome:?}");
    Ok(outcome.stdout.starts_with("unchanged: "))
}

fn check_changes_once(cli: &Cli, line: &str) -> Result<()> {
    let runs = [is_unchanged(cli, line)?, is_unchanged(cli, line)?];
    ensure!(runs == [false, true], "{line}: {runs:?}");
    Ok(())
}

#[test]
fn removals_and_a_rename_change_once() -> Result<()> {
    let program = with_withheld_route()?;
    let cli = program.cli();
    for line in [
        "guard zone az7 --from 192.0.2.7,192.0.2.8 --prefixes 10.7.0.0/24,10.8.0.0/24,10.9.0.0/24",
        "guard reader --from 192.0.2.9 --certificate old",
        "guard operator --from 192.0.2.9",
    ] {
        cli.expect(line, 0, "")?;
    }
    let shown = cli.wait_shown("doctor", "key: withheld")?;
    let key = shown
        .split_whitespace()
        .find(|it| it.starts_with("withheld-"));
    let key = key.unwrap_or_default();
    cli.expect(&format!("doctor accept {key}"), 0, "")?;
    for line in [
        &format!("doctor revoke {key}"),
        "guard zone az7 --remove-prefixes 10.8.0.0/24,10.99.0.0/24",
        "guard zone az7 --remove-prefixes 10.9.0.0/24 --add-prefixes 10.9.0.0/16",
        "guard zone az7 --remove-from 192.0.2.8",
        "guard rename az7 paris",
        "guard remove paris",
        "guard remove reader --from 192.0.2.9",
        "guard remove reader",
        "guard remove 192.0.2.9",
        "zone remove az2 --force",
    ] {
        check_changes_once(&cli, &format!("{line} --if-exists"))?;
        cli.expect(line, 1, "")?;
        let line = format!("{line} --if-exists --json");
        ensure!(cli.output(&line, &[])?.json()?.0 == 0, "{line}");
    }
    let of_no_rule = "guard zone paris --remove-from ::1 --if-exists";
    ensure!(is_unchanged(&cli, of_no_rule)?);
    Ok(())
}

#[test]
fn access_that_remains_is_not_reported_as_removed() -> Result<()> {
    let program = with_withheld_route()?;
    for (line, status, words) in [
        (
            "guard reader --from 192.0.2.0/24 --certificate 'a id:*'",
            0,
            "",
        ),
        (
            "guard remove reader --from 192.0.2.9 --if-exists",
            1,
            "192.0.2.0/24 still covers",
        ),
        (
            "guard remove reader --certificate 'a id:12' --if-exists",
            1,
            "still covers",
        ),
        (
            "guard zone az1 --remove-prefixes 10.1.2.0/24 --if-exists",
            1,
            "10.1.0.0/16 still covers",
        ),
        (
            "guard zone az2 --remove-prefixes 10.2.0.0/16 --if-exists",
            1,
            "without prefixes",
        ),
        (
            "guard zone az7 --add-from ::1 --if-exists",
            1,
            "az7 has no rule",
        ),
        ("guard rename az7 az8 --if-exists", 1, "neither az7 nor az8"),
        ("guard rename az2 paris", 0, ""),
        ("guard remove az2 --if-exists", 1, "paris still covers"),
        ("zone remove '\"az2\"' --if-exists", 1, "no such zone"),
    ] {
        program.cli().expect(line, status, words)?;
    }
    Ok(())
}

#[test]
fn only_a_leader_confirms_that_something_is_gone() -> Result<()> {
    let remove = "cluster remove @2 --if-exists";
    // A member that has stalled is removed without the wait, so the test then starts again.
    let mut cluster = eventually(|| {
        let cluster = start_three(Some(1_000))?;
        cluster.expect(
            0,
            remove,
            0,
            "s to see that the other members keep the quorum",
        )?;
        Ok(cluster)
    })?;
    for node in [1, 2] {
        cluster.wait(node, remove, 0, "unchanged: @2 is not a member")?;
    }
    cluster.expect(0, "cluster remove @1:6647 --if-exists", 1, "without a port")?;
    cluster.node_mut(1).kill9();
    for line in [
        "cluster remove @2",
        "zone remove az1",
        "guard remove az1",
        "doctor revoke gone-az1",
    ] {
        let line = format!("{line} --if-exists --timeout=1");
        // The leader answers until it notices that it has lost its quorum.
        let said = cluster.wait(0, &line, 1, "")?;
        ensure!(!said.contains("unchanged"), "{line}: {said}");
    }
    Ok(())
}

#[test]
fn pki_creates_only_the_missing_keys() -> Result<()> {
    let node = Node::new()?;
    let cli = node.cli();
    check_changes_once(&cli, "pki tls --may-exist --client az1")?;
    let first = fs::read(node.path("tls/az1.key"))?;
    let both = "pki tls --may-exist --client az1 --client az2";
    check_changes_once(&cli, both)?;
    ensure!(fs::read(node.path("tls/az1.key"))? == first);
    fs::remove_file(node.path("tls/cakey"))?;
    ensure!(is_unchanged(&cli, both)?);

    cli.expect(
        "pki tls --may-exist --name az1",
        1,
        "not valid for a server",
    )?;
    cli.expect("pki other --client az2", 0, "")?;
    fs::rename(node.path("other/az2.cert"), node.path("tls/az2.cert"))?;
    cli.expect(both, 1, "from another CA")?;
    fs::remove_file(node.path("tls/az2.cert"))?;
    cli.expect(both, 1, "only one of az2.key and az2.cert")?;
    Ok(())
}

#[test]
fn setting_is_removed_once() -> Result<()> {
    let node = Node::new()?;
    let unset = |names| format!("node-helper file unset --if-exists {names} </dev/null");
    ensure!(is_unchanged(&node.cli(), &unset("TS_NUM"))? && !node.path("file").exists());
    fs::write(node.path("file"), "TS_NUM=3\n")?;
    node.cli().expect(&unset("TS_NUM=3"), 1, "is not set")?;
    check_changes_once(&node.cli(), &unset("PROTOCOL TS_NUM"))
}
