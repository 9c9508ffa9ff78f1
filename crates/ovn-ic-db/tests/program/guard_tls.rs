//! Tests of the guard's rules by certificate.

use std::process::Command;

use anyhow::{Result, ensure};

use crate::guard::{add_zone, expect, shell, visible_routes, wait_shown};
use crate::tls::with_tls;
use test_harness::node::Node;

/// Runs a tool of OVN over TLS, as the owner of a certificate. `db` is `nb` or `sb`.
fn ctl_as(program: &Node, name: &str, db: &str, line: &str) -> Result<(i32, String)> {
    let port = program.port(db)?;
    let keys = format!("-p keys/{name}.key -c keys/{name}.cert -C keys/cacert");
    shell(
        program,
        &format!("ovn-ic-{db}ctl --timeout=20 --db=ssl:127.0.0.1:{port} {keys} {line}"),
    )
}

#[test]
fn zones_at_one_address_are_told_apart_by_their_certificates() -> Result<()> {
    let program = Node::new()?;
    let names = "--name=az1 --name=az2 --name=admin --name=other";
    let keys = program.path("keys");
    let mut pki = Command::new(env!("CARGO_BIN_EXE_ovn-ic-db"));
    let made = pki.arg("pki").arg(&keys).args(names.split(' ')).output()?;
    ensure!(made.status.success(), "{made:?}");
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
        expect(&program, line, 0, "")?;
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
    expect(&program, "guard operator --from 127.0.0.1", 0, "")?;
    ensure!(routes("az1")? == Some(2) && routes("other")? == Some(3));

    // The certificate of a broken rule does not.
    let broken = r#"external_ids:"guard.zone.az1"="certificate=az1 later=1""#;
    program.ctl("sb", &["set", "IC_SB_Global", ".", broken])?;
    ensure!(routes("az1")?.is_none());
    Ok(())
}

#[test]
fn operator_is_known_by_its_certificate() -> Result<()> {
    let program = Node::new()?;
    let keys = program.path("keys");
    let mut pki = Command::new(env!("CARGO_BIN_EXE_ovn-ic-db"));
    ensure!(
        pki.arg("pki")
            .arg(&keys)
            .args(["--name=admin", "--name=other"])
            .output()?
            .status
            .success()
    );
    let mut program = with_tls(program, &keys);
    program.start()?;
    let flags = |name| format!("$SSL -p keys/{name}.key -c keys/{name}.cert -C keys/cacert");
    let (admin, other) = (flags("admin"), flags("other"));
    expect(
        &program,
        &format!("guard operator --certificate admin {admin}"),
        0,
        "",
    )?;
    expect(
        &program,
        &format!("guard enforce {other}"),
        1,
        "127.0.0.1 (certificate other)",
    )?;
    expect(&program, &format!("guard enforce {admin}"), 0, "")?;
    let refused = format!("guard {other} && exit; ovn-ic-db guard {admin}");
    wait_shown(&mut program, &refused, "certificate other: in no rule")
}
