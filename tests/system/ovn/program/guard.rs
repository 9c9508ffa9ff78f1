//! Tests of the guard with OVN's tools over TLS, and with `ovsdb-server`.

use anyhow::{Result, ensure};
use test_harness::fixtures::guard::{add_zone, visible_routes, with_withheld_route};
use test_harness::keys::with_tls;
use test_harness::node::Node;
use test_harness::wait::wait_for;

/// Runs a tool of OVN over TLS, as the owner of a certificate. `db` is `nb` or `sb`.
fn ctl_as(program: &Node, name: &str, db: &str, line: &str) -> Result<(i32, String)> {
    let port = program.port(db)?;
    let keys = format!("-p keys/{name}.key -c keys/{name}.cert -C keys/cacert");
    // The tool gives up if its handshake takes more than a second. It names no reason then.
    wait_for("a handshake in time", || {
        let (status, said) = program.cli().shell(&format!(
            "ovn-ic-{db}ctl --timeout=120 --db=ssl:127.0.0.1:{port} {keys} {line}"
        ))?;
        Ok((!said.contains("connection failed ()")).then_some((status, said)))
    })
}

#[test]
fn zones_at_one_address_are_told_apart_by_their_certificates() -> Result<()> {
    let program = Node::new()?;
    let names = "--name=az1 --name=az2 --name=admin --name=other";
    let keys = program.path("keys");
    program.cli().expect(&format!("pki keys {names}"), 0, "")?;
    let mut program = with_tls(program, &keys);
    program.start()?;
    add_zone(&program, "az1", &["10.1.0.1/16"])?;
    add_zone(&program, "az2", &["10.2.0.1/16", "10.1.0.1/24"])?;
    for line in [
        "guard zone az1 --certificate az1 --prefixes 10.1.0.0/16",
        "guard zone az2 --certificate az2 --prefixes 10.2.0.0/16",
        "guard operator --certificate admin",
        "guard enforce",
    ] {
        program.cli().expect(line, 0, "")?;
    }
    // `None` if the connection is closed.
    let routes = |name| -> Result<Option<usize>> {
        let (status, said) = ctl_as(&program, name, "sb", "--columns=ip_prefix list Route")?;
        Ok((status == 0).then(|| said.matches("ip_prefix").count()))
    };
    for (name, seen) in [
        ("az1", Some(2)),
        ("az2", Some(3)),
        ("admin", Some(3)),
        ("other", None),
    ] {
        ensure!(routes(name)? == seen, "{name}");
    }
    ensure!(
        visible_routes(&program).is_err(),
        "a client without TLS is admitted"
    );

    for (name, db, line, refusal) in [
        (
            "az2",
            "sb",
            "set Availability_Zone az1 name=az9",
            "(zone az2) may not",
        ),
        (
            "az1",
            "nb",
            "ts-add extra",
            "(zone az1) may not insert Transit_Switch extra",
        ),
    ] {
        let (status, said) = ctl_as(&program, name, db, line)?;
        ensure!(status != 0 && said.contains(refusal), "{name}: {said}");
    }
    ensure!(ctl_as(&program, "admin", "nb", "ts-add extra")?.0 == 0);

    // A certificate that a rule names goes before the address. Any other one falls to the address.
    program
        .cli()
        .expect("guard operator --from 127.0.0.1", 0, "")?;
    ensure!(routes("az1")? == Some(2) && routes("other")? == Some(3));

    // The certificate of a broken rule does not.
    let broken = r#"external_ids:"guard.zone.az1"="certificate=az1 later=1""#;
    program.ctl("sb", &["set", "IC_SB_Global", ".", broken])?;
    ensure!(routes("az1")?.is_none());
    Ok(())
}

#[test]
fn commands_agree_that_an_ovsdb_server_publishes_withheld_routes() -> Result<()> {
    let program = with_withheld_route()?;
    test_harness::programs::require("ovsdb-server", "openvswitch-common")?;
    let line = "ovn-ic-db backup copy; export S=\"--timeout=120 --nb unix:$PWD/other --sb unix:$PWD/other\"
        ovsdb-server -vconsole:off --unixctl=$PWD/other.ctl --remote=punix:$PWD/other copy/*.db \
            --run='ovn-ic-db status --all $S; ovn-ic-db trace 10.2.0.2 10.1.0.2 $S; true'";
    let (_, said) = program.cli().shell(line)?;
    ensure!(
        said.contains("10.1.0.1/24") && !said.contains("withh"),
        "{said}"
    );
    ensure!(said.contains("10.1.0.0/24"), "{said}");
    Ok(())
}
