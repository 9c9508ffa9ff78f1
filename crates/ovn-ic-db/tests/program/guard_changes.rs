//! Tests of changes to the guard's rules: edits, rule files, renames, and the loss of a database.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::fixtures::guard::{stored, visible_routes, with_withheld_route};
use test_harness::fixtures::zones::SOUTHBOUND;
use test_harness::keys::with_tls;
use test_harness::node::Node;

fn tcp(program: &Node) -> Result<Client> {
    Ok(Client::tcp(([127, 0, 0, 1], program.port("sb")?).into())?)
}

#[test]
fn edit_keeps_the_rest_of_a_rule_and_dry_run_changes_nothing() -> Result<()> {
    let program = with_withheld_route()?;
    let before = stored(&program, "sb")?;
    for (line, status, text) in [
        (
            "zone az1 --from ::1 --prefixes 10.9.0.0/16 --dry-run",
            0,
            "withholds all routes of az1: 10.1.0.0/16",
        ),
        (
            "off --dry-run",
            0,
            "publishes 1 route of az2: 10.1.0.0/24, in a subnet of az1",
        ),
        (
            "zone az3 --from 192.0.2.2 --dry-run",
            0,
            "az2 and az3 share 192.0.2.2",
        ),
        (
            "zone az1 --remove-prefixes 10.1.0.0/16",
            1,
            "would free the zone",
        ),
        ("zone az1 --remove-from 127.0.0.1", 1, "would have no host"),
        (
            "zone az1 --from ::1 --add-from ::2",
            2,
            "cannot be used with",
        ),
        ("zone az7 --add-from ::2", 1, "az7 has no rule"),
    ] {
        program
            .cli()
            .expect(&format!("guard {line}"), status, text)?;
    }
    ensure!(stored(&program, "sb")? == before);
    let both = "-> from=127.0.0.1,::1 prefixes=10.1.0.0/16,10.9.0.0/16";
    program
        .cli()
        .expect(
            "guard zone az1 --add-from ::1 --add-prefixes 10.9.0.0/16",
            0,
            both,
        )
        .map(drop)
}

#[test]
fn restore_is_previewed() -> Result<()> {
    let program = with_withheld_route()?;
    program.cli().expect("guard off", 0, "")?;
    program.cli().expect("backup open", 0, "")?;
    program.cli().expect("guard enforce --force", 0, "")?;
    let published = "publishes 1 route of az2: 10.1.0.0/24";
    program
        .cli()
        .expect("restore open --with-rules --dry-run", 0, published)?;
    ensure!(visible_routes(&program)? == 2);
    Ok(())
}

#[test]
fn harm_is_confirmed_in_a_terminal() -> Result<()> {
    test_harness::programs::require("script", "bsdutils")?;
    let program = with_withheld_route()?;
    let answer = |word| {
        program.cli().shell(&format!(
            "echo {word} | script -qec 'ovn-ic-db guard off --timeout=120' /dev/null"
        ))
    };
    let (status, said) = answer("n")?;
    ensure!(
        status == 1 && said.contains("[y/N]") && visible_routes(&program)? == 2,
        "{said}"
    );
    ensure!(answer("y")?.0 == 0 && visible_routes(&program)? == 3);
    Ok(())
}

#[test]
fn parts_of_a_rule_that_the_flags_omit_keep_their_values() -> Result<()> {
    let program = Node::started()?;
    let zone = |flags: &str, status, text: &str| {
        let line = format!("guard zone az1 {flags}");
        program.cli().expect(&line, status, text)?;
        anyhow::Ok(stored(&program, "sb")?[0][1].clone())
    };
    zone("--prefixes 10.1.0.0/16", 1, "az1 has no rule")?;
    zone(
        "--from ::1 --prefixes 10.1.0.0/16 --max-prefixes 9 --switches a",
        0,
        "",
    )?;
    let rest = "prefixes=10.1.0.0/16 max-prefixes=9 switches=a";
    ensure!(zone("--from ::2", 0, "")? == format!("from=::2 {rest}"));
    let rule = zone(
        "--certificate az1",
        0,
        "also admits ::2 without a certificate",
    )?;
    ensure!(rule == format!("from=::2 certificate=az1 {rest}"), "{rule}");
    ensure!(zone("--from ::3", 0, "")? == format!("from=::3 certificate=az1 {rest}"));
    let rule = zone("--prefixes 10.2.0.0/16 --switches b", 0, "")?;
    ensure!(rule == "from=::3 certificate=az1 prefixes=10.2.0.0/16 max-prefixes=9 switches=b");

    // The repair of a broken rule drops no restriction either, not even an unreadable one.
    let broken = "from=x prefixes=10.1.0.0/16 max-prefixes=many";
    let row = json!({"external_ids": ["map", [["guard.zone.az1", broken]]]});
    let update = json!({"op": "update", "table": "IC_SB_Global", "where": [], "row": row});
    program.transact("sb", &[update])?;
    ensure!(zone("--from ::1", 1, "max-prefixes \"many\" is not a number")? == broken);
    let rule = zone("--from ::1 --max-prefixes 5", 0, "")?;
    ensure!(
        rule == "from=::1 prefixes=10.1.0.0/16 max-prefixes=5",
        "{rule}"
    );
    Ok(())
}

#[test]
fn rule_that_loses_its_prefixes_or_limit_is_confirmed_only_in_a_terminal() -> Result<()> {
    test_harness::programs::require("script", "bsdutils")?;
    let program = Node::started()?;
    let cli = program.cli();
    let whole = "guard zone az1 --from ::1 --prefixes 10.1.0.0/16 --max-prefixes 9";
    let (prefixes, limit) = ("all prefixes of az1", "limit (max-prefixes) of az1");
    let line = "apply rules";
    for (rule, words) in [
        ("max-prefixes=9", prefixes),
        ("prefixes=10.1.0.0/16", limit),
    ] {
        std::fs::write(program.path("rules"), format!("zone az1 from=::1 {rule}"))?;
        cli.expect(whole, 0, "")?;
        let before = stored(&program, "sb")?;
        let (status, said) = cli.shell(&format!(
            "echo n | script -qec 'ovn-ic-db guard {line} --timeout=120' /dev/null"
        ))?;
        ensure!(
            status == 1 && said.contains(words) && said.contains("[y/N]"),
            "{said}"
        );
        ensure!(stored(&program, "sb")? == before);
        cli.expect(&format!("guard {line}"), 0, words)?;
        ensure!(stored(&program, "sb")? != before);
    }
    Ok(())
}

#[test]
fn ping_names_the_server_that_refuses_it_and_the_way_in() -> Result<()> {
    let program = with_withheld_route()?;
    let (local, gateway) = (program.cli(), program.cli_with_ports()?);
    local.expect(
        "guard zone az1 --add-from ::1 --remove-from 127.0.0.1",
        0,
        "",
    )?;
    let ping = "ping nowhere $TCP --timeout=120";
    let said = gateway.wait(ping, 2, "No answer from 127.0.0.1 (")?;
    ensure!(said.contains("ovn-ic-db doctor"), "{said}");
    local.wait_shown("doctor", "refuses connections from 127.0.0.1")?;
    local.expect("guard zone az1 --add-from 127.0.0.1", 0, "")?;
    // The command has read the rows, as the message is about them.
    gateway.wait(ping, 2, "No zone has a gateway")?;
    let stopped = "ping --nb unix:/ --sb unix:/ --timeout=120";
    local
        .expect(stopped, 2, "No answer from this machine (")
        .map(drop)
}

#[test]
fn applied_file_replaces_all_rules_or_none() -> Result<()> {
    let program = with_withheld_route()?;
    program.cli().expect(
        "guard export | ovn-ic-db guard apply -",
        0,
        "The rules are unchanged",
    )?;
    let file = "\u{feff}# swapped\r\nzone az1 from=127.0.0.1 prefixes=10.2.0.0/16\r\n\r\nreader from=::1\r\n";
    std::fs::write(program.path("rules"), format!("{file}zone az2 from=x\r\n"))?;
    program
        .cli()
        .expect("guard apply rules", 1, "rules: line 5:")?;
    std::fs::write(program.path("rules"), file)?;
    program
        .cli()
        .expect("guard apply rules", 0, "- guard.zone.az2")?;
    ensure!(stored(&program, "nb")? == stored(&program, "sb")?);
    program
        .cli()
        .expect("guard export", 0, "mode enforce\nreader from=::1\nzone az1")
        .map(drop)
}

#[test]
fn renamed_rule_covers_both_names_until_the_old_one_is_gone() -> Result<()> {
    let mut program = with_withheld_route()?;
    program
        .cli()
        .expect("guard rename az1 paris", 0, "formerly=az1")?;
    ensure!(visible_routes(&program)? == 2);
    let rename = json!({"op": "update", "table": "Availability_Zone", "where": [["name", "==", "az1"]], "row": {"name": "paris"}});
    let results = tcp(&program)?.transact(SOUTHBOUND, &[rename])?;
    ensure!(results == [json!({"count": 1})], "{results:?}");
    program.wait("the former name to go", |program| {
        let both = json!([stored(program, "nb")?, stored(program, "sb")?]);
        Ok((!both.to_string().contains("formerly")).then_some(()))
    })
}

#[test]
fn rename_repeats_what_the_guard_has_refused_the_zone() -> Result<()> {
    let program = with_withheld_route()?;
    let insert = json!({"op": "insert", "table": "Availability_Zone", "row": {"name": "paris"}});
    tcp(&program)?.transact(SOUTHBOUND, &[insert])?;
    program
        .cli()
        .wait_shown("doctor", "$ ovn-ic-db guard rename az1 paris")?;
    program.cli().expect("guard rename az1 paris", 0, "")?;
    let select =
        json!({"op": "select", "table": "Availability_Zone", "where": [], "columns": ["name"]});
    let names = json!(program.client("sb")?.transact(SOUTHBOUND, &[select])?).to_string();
    ensure!(names.contains("paris") && !names.contains("az1"), "{names}");
    Ok(())
}

#[test]
fn reader_takes_backups_and_changes_nothing() -> Result<()> {
    let program = with_withheld_route()?;
    program
        .cli()
        .expect("guard zone az1 --from ::1 --prefixes 10.1.0.0/16", 0, "")?;
    program
        .cli_with_ports()?
        .wait_shown("status $TCP", "--from")?;
    program
        .cli()
        .expect("guard reader --from 127.0.0.1", 0, "")?;
    program
        .cli_with_ports()?
        .expect("backup saved $TCP", 0, "")?;
    program
        .cli_with_ports()?
        .expect("guard $TCP", 0, "reader")?;
    ensure!(visible_routes(&program)? == 3);
    program
        .cli_with_ports()?
        .expect("guard off $TCP", 1, "(a reader) may not")
        .map(drop)
}

#[test]
fn refused_host_passes_the_lock_on() -> Result<()> {
    let program = with_withheld_route()?;
    // `ovn-ic` has one connection for the lock, and one for its own rows.
    let (mut owner, mut next) = (tcp(&program)?, program.client("sb")?);
    for (client, is_locked) in [(&mut owner, true), (&mut next, false)] {
        client.request("lock", json!(["ovn_ic_sb"]))?;
        ensure!(client.receive_or_end()?.context("no reply")?["result"]["locked"] == is_locked);
    }
    let delete = json!({"op": "delete", "table": "Route", "where": []});
    tcp(&program)?.transact(SOUTHBOUND, &[delete])?;
    for (client, method) in [(&mut owner, "stolen"), (&mut next, "locked")] {
        ensure!(client.receive_or_end()?.context("no notification")?["method"] == method);
    }
    Ok(())
}

#[test]
fn operator_is_known_by_its_certificate() -> Result<()> {
    let program = Node::new()?;
    let keys = program.path("keys");
    program
        .cli()
        .expect("pki keys --name=admin --name=other", 0, "")?;
    let mut program = with_tls(program, &keys);
    program.start()?;
    let flags = |name| format!("$SSL -p keys/{name}.key -c keys/{name}.cert -C keys/cacert");
    let (admin, other) = (flags("admin"), flags("other"));
    program.cli_with_ports()?.expect(
        &format!("guard operator --certificate admin {admin}"),
        0,
        "",
    )?;
    program.cli_with_ports()?.expect(
        &format!("guard enforce {other}"),
        1,
        "127.0.0.1 (certificate other)",
    )?;
    program
        .cli_with_ports()?
        .expect(&format!("guard enforce {admin}"), 0, "")?;
    let refused = format!("guard {other} && exit; ovn-ic-db guard {admin}");
    program
        .cli_with_ports()?
        .wait_shown(&refused, "certificate other: in no rule")
        .map(drop)
}

#[test]
fn reader_is_added_while_a_member_has_been_down_since_the_start() -> Result<()> {
    let mut cluster = crate::cluster_commands::start_three(None)?;
    (0..3).for_each(|node| cluster.node_mut(node).kill9());
    for node in [0, 1] {
        cluster.node_mut(node).launch()?;
    }
    cluster.wait(0, "guard reader --from 192.0.2.51", 0, "")?;
    cluster.wait(1, "guard export", 0, "reader from=192.0.2.51")?;
    Ok(())
}
