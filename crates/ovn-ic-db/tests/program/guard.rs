//! Tests of `ovn-ic-db guard`, and of `backup` and `restore` with rules.

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::fixtures::guard::{add_zone, stored, visible_routes, with_withheld_route};
use test_harness::fixtures::zones::{client_from, ovn_ic_from, register, view_with_connected};
use test_harness::node::Node;
use test_harness::wait::eventually;

#[test]
fn rules_are_stored_in_both_databases_as_people_type_them() -> Result<()> {
    let program = Node::started()?;
    program.cli().wait_shown(
        "doctor",
        "the ports are open to all. See ovn-ic-db guard suggest\n",
    )?;
    let typed = r#"guard zone '"az1" ' --from '"10.0.1.7/24", [FD00::1]' --from ::ffff:10.0.2.1 \
        --prefixes '10.16.0.1/16 100.64.0.0/16' --max-prefixes ' 100' --switches 'ts-incus-*'"#;
    program
        .cli()
        .expect(typed, 0, "no zone az1 is registered yet")?;
    program.cli().expect(
        "guard operator --from 10.9.0.5,10.9.0.6 --certificate 'CN=night shift'",
        0,
        "",
    )?;
    program.cli().expect(
        "guard remove operator --from 10.9.0.6 --format json",
        0,
        r#""new": null"#,
    )?;
    let expected = json!([
        ["guard.operator.10.9.0.5", "from=10.9.0.5"],
        [
            "guard.operator.certificate.night shift",
            "certificate=night%20shift"
        ],
        [
            "guard.zone.az1",
            "from=10.0.1.0/24,10.0.2.1,fd00::1 prefixes=10.16.0.0/16,100.64.0.0/16 max-prefixes=100 \
            switches=ts-incus-*"
        ],
    ]);
    for (line, status, text) in [
        (
            "guard zone az2 --from 10.0.0/24",
            2,
            "\"10.0.0/24\" is not a network",
        ),
        (
            "guard zone az2 --from ::1 --prefixes 10.0.0.0/33",
            2,
            "10.0.0.0/33",
        ),
        ("guard zone az2", 2, "--from"),
        (
            "guard zone az2 --certificate /bin/sh",
            2,
            "--own-certificate",
        ),
        ("guard zone ' ' --from ::1", 1, "the name is empty"),
        ("guard zone AZ1 --from ::1", 1, "one is named az1"),
        (
            "guard zone az2 --from ::1 --prefixes 10.0.0.0/8",
            1,
            "10.16.0.0/16 of zone az1 overlaps 10.0.0.0/8",
        ),
        (
            "guard zone az2 --from ::1 --prefixes 10.16.1.0/24",
            1,
            "overlaps 10.16.0.0/16 of zone az1",
        ),
        ("guard remove az7", 1, "az7 has no rule"),
        ("guard remove az1 --from 10.9.0.5", 1, "remove operators"),
        (
            "guard remove 10.9.0.6",
            1,
            "no operator has the network 10.9.0.6",
        ),
        (
            "guard enforce $TCP",
            1,
            "comes from 127.0.0.1, which no operator rule covers",
        ),
    ] {
        program.cli_with_ports()?.expect(line, status, text)?;
    }
    for db in ["nb", "sb"] {
        ensure!(
            stored(&program, db)? == expected,
            "{}",
            stored(&program, db)?
        );
    }

    let add_ids = |db, table: &str, ids: &[(&str, &str)]| {
        let mutations = json!([["external_ids", "insert", ["map", ids]]]);
        program.transact(
            db,
            &[json!({"op": "mutate", "table": table, "where": [], "mutations": mutations})],
        )
    };
    add_ids("nb", "IC_NB_Global", &[("guard.mode", "enforce")])?;
    add_ids("sb", "IC_SB_Global", &[("guard.typo", "1"), ("other", "1")])?;
    program
        .cli()
        .wait_shown("doctor", "$ ovn-ic-db guard remove guard.typo")?;
    program.cli().expect(
        "guard remove guard.typo",
        0,
        "The northbound database had other rules",
    )?;
    ensure!(stored(&program, "nb")? == expected);
    program
        .cli()
        .expect("guard remove az1; ovn-ic-db guard remove operator", 0, "")?;
    ensure!(
        stored(&program, "sb")? == json!([["other", "1"], ["ovn-ic-db-rules-removed", "true"]])
    );
    Ok(())
}

#[test]
fn concurrent_commands_lose_no_rule() -> Result<()> {
    let program = Node::started()?;
    program.cli().shell(
        "for n in 1 2 3 4 5 6; do ovn-ic-db guard zone az$n --from 10.0.0.$n & done; wait",
    )?;
    let rules = stored(&program, "sb")?;
    ensure!(
        rules.as_array().map(Vec::len) == Some(6) && stored(&program, "nb")? == rules,
        "{rules}"
    );
    Ok(())
}

#[test]
fn names_stay_text_in_suggested_commands() -> Result<()> {
    let program = Node::started()?;
    let names = [
        "$(touch made)",
        "-x",
        "it's \"a\" b",
        "a\n'; touch made; '",
        "plain",
    ];
    for (number, name) in (1..).zip(names) {
        add_zone(
            &program,
            name,
            &[
                &format!("10.{number}.0.1/16"),
                &format!("100.64.0.{number}/16"),
            ],
        )?;
    }
    program
        .cli()
        .expect("guard enforce", 1, "zone plain has no rule")?;
    program.cli().expect("guard suggest | sh -e", 0, "")?;
    ensure!(
        stored(&program, "sb")?.is_null(),
        "the zones' hosts are not known"
    );

    // A person fills in the hosts of the visible names.
    let filled = r#"guard suggest | grep -v printf | sed -n 's/^# \(ovn-ic-db guard zone.*\)NETWORK/\1::2/p' | sh -e"#;
    program.cli().expect(filled, 0, "")?;
    let rules = stored(&program, "sb")?;
    let keys: Vec<&str> = (0..5)
        .filter_map(|index| rules[index][0].as_str())
        .collect();
    let expected = [0, 1, 2, 4].map(|index| format!("guard.zone.{}", names[index]));
    ensure!(keys == expected, "{rules}");
    ensure!(
        rules[3][1] == "from=::2 prefixes=10.5.0.0/16,100.64.0.0/16 max-prefixes=100",
        "{rules}"
    );

    // Now the suggestions are complete, and change nothing.
    let said = program.cli().expect("guard suggest | sh -e", 0, "")?;
    ensure!(said == "The rules are unchanged.\n".repeat(4), "{said}");
    ensure!(!program.path("made").exists());
    Ok(())
}

#[test]
fn withheld_routes_are_shown_until_report_publishes_them() -> Result<()> {
    let program = with_withheld_route()?;
    program.cli().wait_shown(
        "guard",
        "az2  10.1.0.0/24  not among its prefixes; az1 owns it",
    )?;
    program
        .cli()
        .wait_shown("doctor", "The guard withholds 1 route of az2")?;
    program.cli().wait_shown("events", "is enforcing")?;
    let (_, findings) = program.cli().shell("ovn-ic-db doctor --format json")?;
    ensure!(!findings.contains("subnet_overlap"), "{findings}");
    program
        .cli_with_ports()?
        .expect("guard zone az3 --from ::1 $TCP", 1, "permission error")?;
    program
        .cli()
        .wait_shown("doctor", "The guard refuses writes from 127.0.0.1")?;

    program
        .cli()
        .expect("guard report", 0, "publishes all withheld routes at once")?;
    ensure!(visible_routes(&program)? == 3);
    program
        .cli()
        .wait_shown("guard", "It would hold back 1 route.")?;
    // A command that cuts itself off still changes both databases.
    program.cli_with_ports()?.expect(
        "guard enforce --force $TCP",
        0,
        "warning: cut off: this command",
    )?;
    ensure!(stored(&program, "nb")? == stored(&program, "sb")? && visible_routes(&program)? == 2);
    program.cli().expect(
        "guard off --format json",
        0,
        "publishes all withheld routes at once",
    )?;
    ensure!(visible_routes(&program)? == 3);
    Ok(())
}

#[test]
fn restore_keeps_the_live_rules_unless_told() -> Result<()> {
    let program = with_withheld_route()?;
    program.cli_with_ports()?.expect(
        "backup filtered $TCP",
        1,
        "the guard hides withheld routes",
    )?;
    ensure!(!program.path("filtered/ovn_ic_nb_db.db").exists());
    program.cli().expect("backup strict", 0, "")?;
    program
        .cli_with_ports()?
        .expect("restore --dry-run strict $TCP", 1, "not an operator")?;

    program.cli().expect(
        "guard zone az2 --from 192.0.2.2 --prefixes 10.0.0.0/8 --force",
        0,
        "",
    )?;
    let wide = stored(&program, "sb")?;
    let change = "~ guard.zone.az2  from=192.0.2.2 prefixes=10.0.0.0/8 -> from=192.0.2.2";
    program.cli().expect("restore strict", 0, change)?;
    ensure!(stored(&program, "sb")? == wide && stored(&program, "nb")? == wide);
    ensure!(visible_routes(&program)? == 3, "the backup's mark is back");
    program
        .cli()
        .expect("restore --with-rules strict", 0, change)?;
    ensure!(stored(&program, "nb")? != wide && visible_routes(&program)? == 2);

    // A backup of before the guard has no global row, and its routes have no marks.
    let earlier = Node::started()?;
    add_zone(&earlier, "az2", &["10.2.0.0/24", "10.1.5.0/24"])?;
    let backup = earlier.path("plain").display().to_string();
    earlier.cli().expect(&format!("backup {backup}"), 0, "")?;
    program
        .cli()
        .expect(&format!("restore {backup}"), 0, "- guard.mode  enforce")?;
    ensure!(visible_routes(&program)? == 1);
    program.cli().expect(
        &format!("restore --dry-run --only sb {backup}"),
        0,
        "already identical",
    )?;
    program.cli().expect(
        &format!("restore --with-rules {backup}"),
        0,
        "published at once",
    )?;
    ensure!(visible_routes(&program)? == 2);
    Ok(())
}

#[test]
fn change_of_a_rule_says_which_routes_it_withholds_or_publishes() -> Result<()> {
    let program = with_withheld_route()?;
    let mistyped = "guard zone az1 --from 127.0.0.1 --prefixes 10.11.0.0/16";
    let said = program
        .cli()
        .expect(mistyped, 0, "warning: this withholds all routes of az1")?;
    ensure!(
        said.contains("warning: this publishes 1 route of az2"),
        "{said}"
    );
    Ok(())
}

#[test]
fn previews_name_a_publisher_that_the_rules_shut_out_and_suggest_admits_it() -> Result<()> {
    let mut program = Node::started()?;
    let mut ovn_ic = ovn_ic_from("127.0.0.2", &program)?;
    register(&mut ovn_ic, 2)?;
    view_with_connected(&mut program, "az2")?;
    let cli = program.cli();
    cli.expect("guard zone az2 --from 127.0.0.2", 0, "")?;
    let mut publisher = client_from("127.0.0.9", program.port("sb")?)?;
    let mut publish = || {
        let publication = json!([{"zone": "az2", "gateway": "gw2"}]);
        publisher.call("ovn_ic_db.publish", publication)
    };
    let named = "the publisher of zone az2 at 127.0.0.9";
    for (line, words) in [
        ("guard enforce --dry-run", named),
        ("guard report", named),
        ("guard suggest", "127.0.0.9 runs a publisher"),
        ("guard suggest | sh -e", "from=127.0.0.2,127.0.0.9"),
    ] {
        eventually(|| {
            publish()?;
            cli.expect(line, 0, words)
        })?;
    }
    let said = cli.expect("guard enforce", 0, "")?;
    ensure!(!said.contains("publisher"), "{said}");
    publish().map(drop)
}
