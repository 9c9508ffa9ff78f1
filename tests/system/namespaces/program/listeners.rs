//! Tests of a node that listens on all addresses, as it does by default, or at host names.

use std::net::TcpListener;
use std::os::fd::OwnedFd;
use std::process::Stdio;

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::fixtures::tls_rows::{ctl_with_tls, serves_plain, with_tls_rows};
use test_harness::fixtures::zones::SOUTHBOUND;
use test_harness::keys::create_pki;
use test_harness::namespace::{Isolation, Namespace};
use test_harness::node::Node;
use test_harness::process::{Process, output_of};
use test_harness::programs::tool;
use test_harness::wait::eventually;

use super::cluster_names::Hosts;

/// Two addresses of [`network`] that are not loopback.
pub(super) const NAMED: &str = "192.0.2.1";
pub(super) const OTHER: &str = "192.0.2.2";

/// Returns a network namespace with a loopback device.
pub(super) fn network() -> Result<Namespace> {
    let network = Namespace::network()?;
    network.ip(&format!(
        "link set lo up\naddress add {NAMED}/32 dev lo\naddress add {OTHER}/32 dev lo\n"
    ))?;
    Ok(network)
}

/// Connects to a port in a namespace, through a shell that copies in both directions until one side closes.
pub(super) fn connect(network: &Namespace, host: &str, port: u16) -> Result<Client> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let client = Client::tcp(listener.local_addr()?)?;
    let socket = OwnedFd::from(listener.accept()?.0);
    let script = format!(
        "exec 3<>/dev/tcp/{host}/{port} || exit; cat <&0 >&3 & cat <&3 & wait -n; kill $(jobs -p)"
    );
    let mut shell = network.command("bash");
    shell
        .args(["--norc", "-c", &script])
        .stdin(socket.try_clone()?)
        .stdout(socket)
        .stderr(Stdio::null());
    let mut shell = Process::spawn(shell)?;
    std::thread::spawn(move || shell.child.wait());
    Ok(client)
}

#[test]
fn default_ports_are_open_on_all_addresses() -> Result<()> {
    let network = network()?;
    let mut program = Node::new()?
        .arguments(&["run"])
        .on_all_addresses(&network.enter());
    program.start()?;
    let mut hosts = vec!["127.0.0.1", "127.0.0.2"];
    // Some machines do not support IPv6.
    hosts.extend(TcpListener::bind("[::1]:0").is_ok().then_some("::1"));
    for (db, name, port) in [("nb", "OVN_IC_Northbound", 6645), ("sb", SOUTHBOUND, 6646)] {
        for host in &hosts {
            let names = connect(&network, host, port)?.call("list_dbs", json!([]))?;
            assert_eq!(names, json!([name, "_Server"]), "{host}");
        }
        let socket = format!("unix:{}", program.socket(db).display());
        assert_eq!(
            tool("ovsdb-client", ["list-dbs", &socket])?,
            format!("{name}\n_Server\n")
        );
        assert_eq!(program.ctl(db, &["show"])?, "");
    }
    Ok(())
}

#[test]
fn ipv4_is_accepted_despite_bindv6only() -> Result<()> {
    let network = network()?;
    let set = "echo 1 >/proc/sys/net/ipv6/bindv6only";
    output_of(network.command("sh").args(["-c", set]))?;
    let mut program = Node::new()?
        .on_all_addresses(&network.enter())
        .set("OVN_IC_DB_LISTEN", "::");
    program.start()?;
    let mut client = connect(&network, "127.0.0.1", program.port("sb")?)?;
    let names = client.call("list_dbs", json!([]))?;
    assert_eq!(names, json!([SOUTHBOUND, "_Server"]));
    Ok(())
}

/// Returns the rows of `Connection` as `ovn-ic-nbctl` prints them.
fn connection_rows(program: &Node) -> Result<String> {
    let columns = "--columns=target,is_connected,status";
    program.ctl("nb", &[columns, "list", "Connection"])
}

/// A configured remote with the default port only sets options of that port.
#[test]
fn options_for_the_default_port_are_applied() -> Result<()> {
    let network = network()?;
    let mut program = Node::new()?
        .on_all_addresses(&network.enter())
        .set("OVN_IC_DB_PROBE_INTERVAL", "3600");
    program.start()?;
    program.ctl("nb", &["init"])?;
    let port = program.port("nb")?;
    let connect = || connect(&network, "127.0.0.1", port);
    for target in [
        format!("ptcp:{port}"),
        format!("ptcp:{port}:[::]"),
        format!("ptcp:{port}:0.0.0.0"),
        format!("ptcp:{port}:127.0.0.1"),
    ] {
        let mut client = connect()?;
        client.call("list_dbs", json!([]))?;
        let set = ["--inactivity-probe=1000", "set-connection", &target];
        program.ctl("nb", &set)?;
        // The client is probed after one second instead of one hour.
        client.answer_echo = false;
        let probe = client.receive()?;
        ensure!(probe["method"] == "echo", "{probe}");
        client.answer_echo = true;
        program.wait("its status", |program| {
            // Requests keep the client connected, unless the test stalls for two probe intervals.
            if client.call("echo", json!([])).is_err() {
                client = connect()?;
            }
            let rows = connection_rows(program)?;
            let is_listening =
                rows.contains("true") && rows.contains(&format!("bound_port=\"{port}\""));
            Ok(is_listening.then_some(()))
        })?;
        program.ctl("nb", &["del-connection"])?;
    }
    let said = program.said();
    ensure!(!said.contains("listen failed"), "{said}");
    // The port cannot use TLS, as no TLS files are configured.
    program.ctl("nb", &["set-connection", &format!("pssl:{port}")])?;
    program.wait("the reason", |program| {
        Ok(program
            .said()
            .contains("until it has usable keys")
            .then_some(()))
    })?;
    ensure!(!serves_plain("nb", connect()));
    let rows = connection_rows(&program)?;
    ensure!(rows.contains("false"), "{rows}");
    program.stop()
}

#[test]
fn port_is_served_as_its_rows_ask() -> Result<()> {
    let (program, nb, sb) = with_tls_rows(r#"{"target":"pssl:PORT:192.0.2.1"}"#)?;
    let network = network()?;
    let mut program = program.on_all_addresses(&network.enter());
    let keys = program.path("keys");
    create_pki(&keys)?;
    program.start()?;
    program.wait_for_output("OVN_IC_DB_PLAINTEXT=allow admits them")?;
    // The tool gives up if its handshake takes more than a second.
    eventually(|| ctl_with_tls(&network.enter(), &keys, NAMED, nb, "ts-add kept"))?;
    eventually(|| ctl_with_tls(&network.enter(), &keys, "127.0.0.1", nb, "ts-list"))?;
    ensure!(ctl_with_tls(&network.enter(), &keys, OTHER, nb, "ts-list").is_err());
    ensure!(
        !serves_plain("nb", connect(&network, "127.0.0.1", nb))
            && !serves_plain("nb", connect(&network, NAMED, nb))
    );
    let remotes = program.control("nb", &["ovsdb-server/list-remotes"])?;
    ensure!(remotes.contains("pssl:") && !remotes.contains("ptcp:"));

    // The other database has no rows.
    ensure!(serves_plain("sb", connect(&network, "127.0.0.1", sb)));
    let hint = "a TLS hello, but this port is served without TLS";
    program.wait(hint, |program| {
        ensure!(ctl_with_tls(&network.enter(), &keys, "127.0.0.1", sb, "ts-list").is_err());
        Ok(program.said().contains(hint).then_some(()))
    })?;

    let (tls, plain) = (format!("pssl:{nb}"), format!("ptcp:{nb}:127.0.0.2"));
    program.ctl("nb", &["set-connection", &tls, &plain])?;
    program.wait("the new row", |_| {
        Ok(serves_plain("nb", connect(&network, "127.0.0.2", nb)).then_some(()))
    })?;
    ensure!(!serves_plain("nb", connect(&network, "127.0.0.1", nb)));
    program.stop()?;

    let mut program = program.set("OVN_IC_DB_PLAINTEXT", "allow");
    program.start()?;
    ensure!(serves_plain("nb", connect(&network, "127.0.0.1", nb)));
    ensure!(
        eventually(|| ctl_with_tls(&network.enter(), &keys, "127.0.0.1", nb, "ts-list"))?
            .contains("kept")
    );
    program.stop()
}

/// Waits until the northbound port serves plaintext at exactly these of the namespace's addresses.
fn wait_until_plain_at(network: &Namespace, port: u16, expected: &[&str]) -> Result<()> {
    eventually(|| {
        let mut open = vec![NAMED, OTHER, "127.0.0.1"];
        open.retain(|host| serves_plain("nb", connect(network, host, port)));
        ensure!(open == expected, "plaintext at {open:?}");
        Ok(())
    })
}

#[test]
fn tls_rows_close_a_running_port_and_serve_it_once_their_keys_load() -> Result<()> {
    let (network, all) = (network()?, [NAMED, OTHER, "127.0.0.1"]);
    let mut program = Node::new()?.on_all_addresses(&network.enter());
    program.start()?;
    let (keys, port) = (program.path("keys"), program.port("nb")?);
    let mut session = connect(&network, NAMED, port)?;
    let at = keys.display();
    let line = format!("set-ssl {at}/key {at}/cert {at}/cacert -- set-connection pssl:{port}");
    program.ctl("nb", &Vec::from_iter(line.split(' ')))?;
    program
        .cli()
        .wait("doctor --format json", 1, "port_closed")?;
    wait_until_plain_at(&network, port, &[])?;
    ensure!(session.call("list_dbs", json!([])).is_err());

    create_pki(&keys)?;
    // The tool gives up if its handshake takes more than a second.
    eventually(|| ctl_with_tls(&network.enter(), &keys, NAMED, port, "ts-list"))?;

    program.ctl("nb", &["del-connection"])?;
    program
        .cli()
        .wait_shown("doctor --format json", "tls-ending-northbound")?;
    wait_until_plain_at(&network, port, &[])?;
    program.ctl("nb", &["set-connection", &format!("ptcp:{port}")])?;
    wait_until_plain_at(&network, port, &all)?;
    program.stop()
}

#[test]
fn rows_with_addresses_limit_a_port_unless_the_setting_selects_them() -> Result<()> {
    let (network, all) = (network()?, [NAMED, OTHER, "127.0.0.1"]);
    let mut program = Node::new()?
        .arguments(&["run"])
        .on_all_addresses(&network.enter());
    program.start()?;
    let mut sessions = [
        connect(&network, NAMED, 6645)?,
        connect(&network, OTHER, 6645)?,
    ];
    for session in &mut sessions {
        session.call("list_dbs", json!([]))?;
    }
    program.ctl("nb", &["set-connection", &format!("ptcp:6645:{NAMED}")])?;
    wait_until_plain_at(&network, 6645, &[NAMED, "127.0.0.1"])?;
    let are_open = sessions.map(|mut it| it.call("list_dbs", json!([])).is_ok());
    ensure!(are_open == [true, false] && serves_plain("sb", connect(&network, OTHER, 6646)));
    program.ctl("nb", &["del-connection"])?;
    wait_until_plain_at(&network, 6645, &all)?;

    // The server starts without the row's address, and serves it as soon as the host has it.
    program.ctl("nb", &["set-connection", "ptcp:6645:192.0.2.3"])?;
    program.stop()?;
    program.start()?;
    ensure!(!serves_plain("nb", connect(&network, NAMED, 6645)));
    program
        .cli()
        .wait("doctor --format json", 1, "no-address-")?;
    network.ip("address add 192.0.2.3/32 dev lo\n")?;
    ensure!(serves_plain("nb", connect(&network, "192.0.2.3", 6645)));
    program.cli().wait("doctor", 0, "")?;
    program.stop()?;

    let mut program = program.set("OVN_IC_DB_LISTEN", "::");
    program.start()?;
    wait_until_plain_at(&network, 6645, &all)?;
    program.stop()
}

#[test]
fn member_keeps_its_own_address_beside_those_of_the_rows() -> Result<()> {
    let network = network()?;
    let mut program = Node::new()?
        .arguments(&["run"])
        .on_all_addresses(&network.enter())
        .set("NODE_IPS", NAMED)
        .set("LOCAL_IP", NAMED);
    program.start()?;
    let rows = ["set-connection", "ptcp:6645:192.0.2.3"];
    program.wait("a leader", |it| Ok(it.ctl("nb", &rows).ok()))?;
    wait_until_plain_at(&network, 6645, &[NAMED, "127.0.0.1"])?;
    program.stop()?;
    // The row is only in the log, and not in the snapshot from which the member starts.
    program.start()?;
    ensure!(!serves_plain("nb", connect(&network, OTHER, 6645)));
    wait_until_plain_at(&network, 6645, &[NAMED, "127.0.0.1"])?;
    program.stop()
}

#[test]
fn names_are_served_once_they_resolve_and_delay_nothing_else() -> Result<()> {
    let hosts = Hosts::isolated(&[Isolation::Mounts, Isolation::Network])?;
    let network = &hosts.mounts;
    network.ip("link set lo up\n")?;
    hosts.write("127.0.0.2 early.test;0.0.0.0 late.test")?;
    let (program, nb, sb) = with_tls_rows(r#"{"target":"pssl:PORT:late.test"}"#)?;
    // Entering a mount namespace resets the working directory, to which the row's paths are relative.
    let mut within = network.enter();
    within.extend(["env".into(), "-C".into(), program.path(".").into()]);
    let mut program = program
        .on_all_addresses(&within)
        .set("OVN_IC_DB_LISTEN", "late.test, Early.test");
    let keys = program.path("keys");
    create_pki(&keys)?;
    program.start()?;
    let with_tls = |host| ctl_with_tls(&network.enter(), &keys, host, nb, "ts-list");
    let is_plain = |db, host, port| serves_plain(db, connect(network, host, port));
    let wait_for_southbound = |host, port| {
        eventually(|| {
            ensure!(is_plain("sb", host, port), "{host}:{port} is closed");
            Ok(())
        })
    };
    program.wait_for_output("OVN_IC_DB_LISTEN: the name late.test does not resolve")?;
    program.ctl(
        "sb",
        &[
            "set-connection",
            "ptcp:7001:early.test",
            "ptcp:7002:late.test",
        ],
    )?;
    wait_for_southbound("127.0.0.2", sb)?;
    wait_for_southbound("127.0.0.2", 7001)?;
    ensure!(!is_plain("nb", "127.0.0.2", nb) && with_tls("127.0.0.2").is_err());

    hosts.write("127.0.0.3 late.test")?;
    wait_for_southbound("127.0.0.3", sb)?;
    wait_for_southbound("127.0.0.3", 7002)?;
    eventually(|| with_tls("127.0.0.3"))?;
    ensure!(!is_plain("nb", "127.0.0.3", nb) && with_tls("127.0.0.2").is_err());
    for port in [sb, 7001, 7002] {
        ensure!(!is_plain("sb", "127.0.0.1", port), "{port}");
    }
    program.stop()
}
