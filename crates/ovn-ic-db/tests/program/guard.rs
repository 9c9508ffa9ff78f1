//! Tests of `ovn-ic-db guard`, and of `backup` and `restore` with rules.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;

use test_harness::node::Node;

const SOUTHBOUND: &str = "OVN_IC_Southbound";

/// Runs a line of `sh` in the server's directory. `$TCP` has the flags for its ports, which it reaches as 127.0.0.1.
/// Returns the exit status and everything that it prints.
pub fn shell(program: &Node, line: &str) -> Result<(i32, String)> {
    let built = std::path::Path::new(env!("CARGO_BIN_EXE_ovn-ic-db"));
    let directory = built.parent().context("a directory")?.display();
    let (nb, sb) = (program.port("nb")?, program.port("sb")?);
    let output = Command::new("/bin/sh")
        .args(["-ec", &format!("exec 2>&1; {line}")])
        .env_clear()
        .env("PATH", format!("{directory}:{}", std::env::var("PATH")?))
        .env("OVN_RUNDIR", program.path("run"))
        .env(
            "TCP",
            format!("--nb tcp:127.0.0.1:{nb} --sb tcp:127.0.0.1:{sb}"),
        )
        .env(
            "SSL",
            format!("--nb ssl:127.0.0.1:{nb} --sb ssl:127.0.0.1:{sb}"),
        )
        .current_dir(program.path(""))
        .output()?;
    Ok((
        output.status.code().context("a signal")?,
        String::from_utf8(output.stdout)?,
    ))
}

/// Checks the exit status of `ovn-ic-db LINE`, and a text in its output. Returns the output.
pub fn expect(program: &Node, line: &str, status: i32, text: &str) -> Result<String> {
    let (found, said) = shell(program, &format!("ovn-ic-db {line}"))?;
    ensure!(
        found == status && said.contains(text),
        "{line}: {found}, not {status} and {text}:\n{said}"
    );
    Ok(said)
}

/// Waits until the output of `ovn-ic-db LINE` has a text, as the view follows a moment later.
pub fn wait_shown(program: &mut Node, line: &str, text: &str) -> Result<()> {
    program.wait(text, |program| {
        let (_, said) = shell(program, &format!("ovn-ic-db {line}"))?;
        Ok(said.contains(text).then_some(()))
    })
}

fn started() -> Result<Node> {
    let mut program = Node::new()?;
    program.start()?;
    Ok(program)
}

/// Returns the pairs of `external_ids` in the global row of a database.
pub fn stored(program: &Node, db: &str) -> Result<Value> {
    let (database, table) = match db {
        "nb" => ("OVN_IC_Northbound", "IC_NB_Global"),
        _ => (SOUTHBOUND, "IC_SB_Global"),
    };
    let select = json!({"op": "select", "table": table, "where": []});
    let results = program.client(db)?.transact(database, &[select])?;
    Ok(results[0]["rows"][0]["external_ids"][1].clone())
}

pub fn add_zone(program: &Node, name: &str, prefixes: &[&str]) -> Result<()> {
    let zone = json!({"op": "insert", "table": "Availability_Zone", "row": {"name": name}, "uuid-name": "z"});
    let routes = prefixes.iter().map(|prefix| {
        json!({"op": "insert", "table": "Route", "row": {"availability_zone": ["named-uuid", "z"],
            "transit_switch": "ts", "ip_prefix": prefix, "nexthop": "169.254.100.1", "origin": "static"}})
    });
    let operations: Vec<Value> = [zone].into_iter().chain(routes).collect();
    let results = program.client("sb")?.transact(SOUTHBOUND, &operations)?;
    ensure!(
        results.iter().all(|it| it["error"].is_null()),
        "{results:?}"
    );
    Ok(())
}

/// Returns the number of routes that a client at 127.0.0.1 sees.
pub fn visible_routes(program: &Node) -> Result<usize> {
    let mut client = Client::tcp(([127, 0, 0, 1], program.port("sb")?).into())?;
    let results = client.transact(
        SOUTHBOUND,
        &[json!({"op": "select", "table": "Route", "where": []})],
    )?;
    Ok(results[0]["rows"].as_array().context("no rows")?.len())
}

/// Returns an enforcing server at which 127.0.0.1 is az1, and a route of az2 is withheld.
pub fn with_withheld_route() -> Result<Node> {
    let program = started()?;
    add_zone(&program, "az1", &["10.1.0.1/16"])?;
    add_zone(&program, "az2", &["10.2.0.1/16", "10.1.0.1/24"])?;
    expect(
        &program,
        "guard zone az1 --from 127.0.0.1 --prefixes 10.1.0.0/16",
        0,
        "",
    )?;
    expect(&program, "guard zone az2 --from 192.0.2.2", 0, "")?;
    expect(&program, "guard enforce", 0, "")?;
    ensure!(visible_routes(&program)? == 2);
    Ok(program)
}

#[test]
fn rules_are_stored_in_both_databases_as_people_type_them() -> Result<()> {
    let mut program = started()?;
    wait_shown(
        &mut program,
        "doctor",
        "the ports are open to all. See ovn-ic-db guard suggest\n",
    )?;
    let typed = r#"guard zone '"az1" ' --from '"10.0.1.7/24", [FD00::1]' --from ::ffff:10.0.2.1 \
        --prefixes '10.16.0.1/16 100.64.0.0/16' --max-prefixes ' 100' --switches 'ts-incus-*'"#;
    expect(&program, typed, 0, "no zone az1 is registered yet")?;
    expect(
        &program,
        "guard operator --from 10.9.0.5,10.9.0.6 --certificate 'CN=night shift'",
        0,
        "",
    )?;
    expect(
        &program,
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
            "comes from 127.0.0.1, which no rule makes an operator",
        ),
    ] {
        expect(&program, line, status, text)?;
    }
    for db in ["nb", "sb"] {
        ensure!(
            stored(&program, db)? == expected,
            "{}",
            stored(&program, db)?
        );
    }

    program.ctl(
        "nb",
        &[
            "set",
            "IC_NB_Global",
            ".",
            "external_ids:guard.mode=enforce",
        ],
    )?;
    program.ctl(
        "sb",
        &[
            "set",
            "IC_SB_Global",
            ".",
            "external_ids:guard.typo=1",
            "external_ids:other=1",
        ],
    )?;
    wait_shown(
        &mut program,
        "doctor",
        "$ ovn-ic-db guard remove guard.typo",
    )?;
    expect(
        &program,
        "guard remove guard.typo",
        0,
        "The northbound database had other rules",
    )?;
    ensure!(stored(&program, "nb")? == expected);
    expect(
        &program,
        "guard remove az1; ovn-ic-db guard remove operator",
        0,
        "",
    )?;
    ensure!(
        stored(&program, "sb")? == json!([["other", "1"], ["ovn-ic-db-rules-removed", "true"]])
    );
    Ok(())
}

#[test]
fn concurrent_commands_lose_no_rule() -> Result<()> {
    let program = started()?;
    shell(
        &program,
        "for n in 1 2 3 4 5 6; do ovn-ic-db guard zone az$n --from 10.0.0.$n --timeout 60 & done; wait",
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
    let program = started()?;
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
    expect(&program, "guard enforce", 1, "zone plain has no rule")?;
    expect(&program, "guard suggest | sh -e", 0, "")?;
    ensure!(
        stored(&program, "sb")?.is_null(),
        "the zones' hosts are not known"
    );

    // A person fills in the hosts of the visible names.
    let filled = r#"guard suggest | grep -vF "\$'" | sed -n 's/^# \(ovn-ic-db guard zone.*\)NETWORK/\1::2/p' | sh -e"#;
    expect(&program, filled, 0, "")?;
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
    let said = expect(&program, "guard suggest | sh -e", 0, "")?;
    ensure!(said == "The rules are unchanged.\n".repeat(4), "{said}");
    ensure!(!program.path("made").exists());
    Ok(())
}

#[test]
fn withheld_routes_are_shown_until_report_publishes_them() -> Result<()> {
    let mut program = with_withheld_route()?;
    wait_shown(
        &mut program,
        "guard",
        "az2  10.1.0.0/24  not among its prefixes; az1 has it",
    )?;
    wait_shown(&mut program, "doctor", "The guard withholds 1 route of az2")?;
    wait_shown(&mut program, "events", "is enforcing")?;
    let (_, findings) = shell(&program, "ovn-ic-db doctor --format json")?;
    ensure!(!findings.contains("subnet_overlap"), "{findings}");
    expect(
        &program,
        "guard zone az3 --from ::1 $TCP",
        1,
        "permission error",
    )?;
    wait_shown(
        &mut program,
        "doctor",
        "The guard refuses writes from 127.0.0.1",
    )?;

    expect(
        &program,
        "guard report",
        0,
        "publishes all withheld routes at once",
    )?;
    ensure!(visible_routes(&program)? == 3);
    wait_shown(&mut program, "guard", "It would hold back 1 route.")?;
    // A command that cuts itself off still changes both databases.
    expect(
        &program,
        "guard enforce --force $TCP",
        0,
        "warning: cut off: this command",
    )?;
    ensure!(stored(&program, "nb")? == stored(&program, "sb")? && visible_routes(&program)? == 2);
    expect(
        &program,
        "guard off --format json",
        0,
        "publishes all withheld routes at once",
    )?;
    ensure!(visible_routes(&program)? == 3);
    Ok(())
}

#[test]
fn commands_agree_that_an_ovsdb_server_publishes_withheld_routes() -> Result<()> {
    let program = with_withheld_route()?;
    test_harness::programs::require("ovsdb-server", "openvswitch-common")?;
    let line = "ovn-ic-db backup copy; export S=\"--nb unix:$PWD/other --sb unix:$PWD/other\"
        ovsdb-server -vconsole:off --unixctl=$PWD/other.ctl --remote=punix:$PWD/other copy/*.db \
            --run='ovn-ic-db status --all $S; ovn-ic-db trace 10.2.0.2 10.1.0.2 $S; true'";
    let (_, said) = shell(&program, line)?;
    ensure!(
        said.contains("10.1.0.1/24") && !said.contains("withh"),
        "{said}"
    );
    ensure!(said.contains("10.1.0.0/24"), "{said}");
    Ok(())
}

#[test]
fn restore_keeps_the_live_rules_unless_told() -> Result<()> {
    let program = with_withheld_route()?;
    expect(
        &program,
        "backup filtered $TCP",
        1,
        "the guard hides withheld routes",
    )?;
    ensure!(!program.path("filtered/ovn_ic_nb_db.db").exists());
    expect(&program, "backup strict", 0, "")?;
    expect(
        &program,
        "restore --dry-run strict $TCP",
        1,
        "not an operator",
    )?;

    expect(
        &program,
        "guard zone az2 --from 192.0.2.2 --prefixes 10.0.0.0/8 --force",
        0,
        "",
    )?;
    let wide = stored(&program, "sb")?;
    let change = "~ guard.zone.az2  from=192.0.2.2 prefixes=10.0.0.0/8 -> from=192.0.2.2";
    expect(&program, "restore strict", 0, change)?;
    ensure!(stored(&program, "sb")? == wide && stored(&program, "nb")? == wide);
    ensure!(visible_routes(&program)? == 3, "the backup's mark is back");
    expect(&program, "restore --with-rules strict", 0, change)?;
    ensure!(stored(&program, "nb")? != wide && visible_routes(&program)? == 2);

    // A backup of before the guard has no global row, and its routes have no marks.
    let earlier = started()?;
    add_zone(&earlier, "az2", &["10.2.0.0/24", "10.1.5.0/24"])?;
    let backup = earlier.path("plain").display().to_string();
    expect(&earlier, &format!("backup {backup}"), 0, "")?;
    expect(
        &program,
        &format!("restore {backup}"),
        0,
        "- guard.mode  enforce",
    )?;
    ensure!(visible_routes(&program)? == 1);
    expect(
        &program,
        &format!("restore --dry-run --only sb {backup}"),
        0,
        "already identical",
    )?;
    expect(
        &program,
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
    let said = expect(
        &program,
        mistyped,
        0,
        "warning: this withholds all routes of az1",
    )?;
    ensure!(
        said.contains("warning: this publishes 1 route of az2"),
        "{said}"
    );
    Ok(())
}
