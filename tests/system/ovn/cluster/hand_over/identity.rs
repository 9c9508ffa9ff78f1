//! The leader learns the identity of a handed-over client, and accepts such an identity only from a member.

use std::io::Write;
use std::net::IpAddr;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::cluster::stranger::Target;
use test_harness::cluster::{Cluster, Options, run};
use test_harness::keys::{Authority, Keys};
use test_harness::ovn_ic::monitor;
use test_harness::process::{self, Process};
use test_harness::programs::{Program, executable, require};
use test_harness::wait::wait_for;

use super::{address, at_leader, roles, sbctl, unix, zone};
use crate::ovn::cluster::enforcement::zones::{
    DATABASE, Routes, SIDE, commit, connect, connect_from, delete, host, register, route, set_rule,
};

#[test]
fn zone_has_exactly_its_own_rights_through_each_member() -> Result<()> {
    run(&Options::steady(), |cluster| {
        register(cluster)?;
        commit(
            &mut unix(cluster, 0)?,
            &[route(1, "10.1.0.0/24"), route(1, "0.0.0.0/1")],
        )?;
        set_rule(cluster, SIDE, "mode", "enforce")?;
        let mut refused = Vec::new();
        for member in 0..3 {
            let mut two = at_leader(connect(cluster, host(2), member)?)?;
            let caller = &two.call("ovn_ic_db.access", json!([]))?["caller"];
            assert_eq!(
                (&caller["address"], &caller["zones"]),
                (&json!(host(2)), &json!(["az2"]))
            );
            let mut routes = Routes::new();
            routes.resume(&mut two)?;
            ensure!(!routes.ever.contains(&"0.0.0.0/1".to_owned()), "{routes:?}");
            commit(&mut two, &[route(2, &format!("10.2.{member}.0/24"))])?;
            refused.push((
                two.request(
                    "transact",
                    json!([DATABASE, delete("Route", "10.1.0.0/24")]),
                )?,
                two,
            ));

            ensure!(at_leader(connect(cluster, host(9), member)?).is_err());
            let mut operator = at_leader(unix(cluster, member)?)?;
            let caller = &operator.call("ovn_ic_db.access", json!([]))?["caller"];
            assert_eq!(
                (&caller["address"], &caller["operator"]),
                (&Value::Null, &json!(true))
            );
            // A client on the network is none, even on the member's own host.
            let mut neighbor =
                at_leader(connect(cluster, cluster.network().address(member), member)?)?;
            assert_eq!(
                neighbor.call("ovn_ic_db.access", json!([]))?["caller"]["operator"],
                false
            );
        }
        for (id, mut client) in refused {
            assert_eq!(client.reply(&id)?["result"][1]["error"], "permission error");
        }
        Ok(())
    })
}

#[test]
fn view_names_the_client_and_the_member_in_between() -> Result<()> {
    run(&Options::steady(), |cluster| {
        let [_, follower, other] = roles(cluster)?;
        let mut client = at_leader(connect(cluster, host(1), follower)?)?;
        monitor(&mut client, SIDE)?;
        commit(
            &mut client,
            &[
                zone("az1"),
                json!({"op": "comment", "comment": "ovn-ic\nAZ az1"}),
            ],
        )?;
        let command = |words: &[&str]| {
            let mut command = Command::new(executable(Program::OvnIcDb)?);
            command
                .args(words)
                .env("OVN_RUNDIR", cluster.node(other).path("run"));
            anyhow::Ok(command.output()?)
        };
        let via = cluster.network().address(follower);
        let shown = format!("{} through {via}", host(1));
        wait_for(&shown, || {
            let output = command(&["zone", "show", "az1"])?;
            Ok(String::from_utf8_lossy(&output.stdout)
                .contains(&shown)
                .then_some(()))
        })?;
        let output = command(&["cluster", "remove", &via.to_string()])?;
        let warning = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.success() && warning.contains("az1"),
            "{output:?}"
        );
        Ok(())
    })
}

/// Returns the message by which a server hands over a client on its Unix socket.
fn voucher(target: &Target, from: &str) -> Vec<u8> {
    let client = json!({"address": null, "tls": false, "read_only": false});
    target.message(
        "ovn_ic_db",
        from,
        &json!({"kind": "hand-over", "data": client}),
    )
}

/// Returns whether a member confirms the first bytes of a connection. Otherwise it must close the connection.
fn is_confirmed(target: &Target, source: IpAddr, bytes: &[u8]) -> Result<bool> {
    let mut client = connect_from(source, target.address)?;
    client.send_bytes(bytes)?;
    while let Some(message) = client.receive_or_end()? {
        if message["accepted"] == true {
            return Ok(true);
        }
    }
    Ok(false)
}

#[test]
fn only_a_members_host_can_vouch_and_only_to_the_leader() -> Result<()> {
    run(&Options::steady(), |cluster| {
        let [leader, follower, other] = roles(cluster)?;
        let [target, of_follower, of_other] =
            [leader, follower, other].map(|it| Target::of(cluster, it, SIDE));
        let (target, member, of_other) = (target?, of_follower?.server, of_other?);
        let (own, valid) = (
            cluster.network().address(follower),
            voucher(&target, &member),
        );
        assert!(is_confirmed(&target, own, &valid)?);

        let unknown = "12345678-1234-4234-8234-123456789abc";
        let other_cluster = Target {
            cluster: unknown.to_owned(),
            ..target.clone()
        };
        let describing = |client| {
            target.message(
                "ovn_ic_db",
                &member,
                &json!({"kind": "hand-over", "data": client}),
            )
        };
        let hello = target.hello(&member, &format!("tcp:{own}:{}", target.address.port()));
        for (source, bytes) in [
            (host(1), valid.clone()),
            (cluster.network().address(other), valid.clone()),
            (own, voucher(&target, unknown)),
            (own, voucher(&other_cluster, &member)),
            (own, voucher(&of_other, &member)),
            (own, describing(json!({"tls": false, "read_only": false}))),
            (own, describing(json!([]))),
            (own, [valid.clone(), valid.clone()].concat()),
            (own, [hello, valid.clone()].concat()),
        ] {
            let text = String::from_utf8_lossy(&bytes);
            ensure!(!is_confirmed(&target, source, &bytes)?, "{source}: {text}");
        }
        // An opening may be repeated, so it can carry the request for the role, but none that has an effect.
        for (method, params, is_taken) in [
            (
                "monitor",
                json!(["_Server", ["monid", "_Server"], {}]),
                true,
            ),
            ("lock", json!(["ovn_ic_sb"]), false),
            ("transact", json!([DATABASE, zone("az1")]), false),
        ] {
            let client = json!({"address": null, "tls": false, "read_only": false});
            let request = json!({"id": 1, "method": method, "params": params});
            let opening = json!({"kind": "hand-over-with-role", "data": [client, request]});
            let bytes = target.message("ovn_ic_db", &member, &opening);
            assert_eq!(is_confirmed(&target, own, &bytes)?, is_taken, "{method}");
        }
        assert!(!is_confirmed(&of_other, own, &voucher(&of_other, &member))?);
        Ok(())
    })
}

/// Returns what the leader answers on a TLS connection from a follower's host, until its confirmation or the end.
fn answer_to_tls(cluster: &Cluster, [leader, follower]: [usize; 2], keys: &Keys) -> Result<String> {
    let raft = cluster.raft_port(SIDE);
    let [target, of_follower] = [leader, follower].map(|it| Target::of(cluster, it, SIDE));
    let mut command = process::command(&[], require("openssl", "openssl")?);
    command
        .args([
            "s_client",
            "-quiet",
            "-connect",
            &format!("{}:{raft}", cluster.network().address(leader)),
        ])
        .args([
            "-bind",
            &format!("{}:0", cluster.network().address(follower)),
        ])
        .arg("-key")
        .arg(&keys.key)
        .arg("-cert")
        .arg(&keys.certificate)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut openssl = Process::spawn(command)?;
    let mut input = openssl.child.stdin.take().context("a pipe")?;
    input.write_all(&voucher(&target?, &of_follower?.server))?;
    let mut answer = [0; 64];
    let count = std::io::Read::read(
        openssl.child.stdout.as_mut().context("a pipe")?,
        &mut answer,
    )?;
    Ok(String::from_utf8_lossy(&answer[..count]).into_owned())
}

#[test]
fn certificate_of_a_client_reaches_the_leader_but_cannot_vouch() -> Result<()> {
    run(
        &Options {
            tls: true,
            ..Options::steady()
        },
        |cluster| {
            let [leader, follower, _] = roles(cluster)?;
            let directory = cluster.keys().context("keys")?.to_owned();
            let authority = Authority::at(&directory);
            let of_zone = authority.issue_exactly("az1")?;
            set_rule(cluster, SIDE, "zone.az1", "certificate=az1")?;
            set_rule(cluster, SIDE, "mode", "enforce")?;
            let remote = format!("ssl:{}", address(cluster, follower));
            let add = |name: &str| {
                let words =
                    ["create", "Availability_Zone", &format!("name={name}")].map(str::to_owned);
                // The tool gives up if its handshake takes more than a second.
                wait_for("a connection", || {
                    let errors = sbctl(&remote, &[&of_zone.options()[..], &words].concat())?;
                    Ok(Some(errors).filter(|it| !it.contains("database connection failed")))
                })
            };
            assert_eq!(add("az1")?, "");
            let refusal = add("az2")?;
            ensure!(refusal.contains("(zone az1) may not"), "{refusal}");

            // The leader lists the certificate of a client that stays connected to the follower.
            let mut waiting = process::command(&[], require("ovn-ic-sbctl", "ovn-common")?);
            waiting
                .arg(format!("--db={remote},{remote}"))
                .args(of_zone.options());
            waiting.args(["wait-until", "Availability_Zone", "never"]);
            let _waiting = Process::spawn(waiting)?;
            cluster.wait_shown(leader, "status --all", "CN=az1")?;

            assert_eq!(answer_to_tls(cluster, [leader, follower], &of_zone)?, "");
            let of_members = authority.keys("node");
            ensure!(answer_to_tls(cluster, [leader, follower], &of_members)?.contains("accepted"));

            // A renewed certificate has another name, which the leader learns without a restart.
            let renewed = authority.issue("renewed")?;
            renewed.put(&directory)?;
            wait_for("the renewed certificate to vouch", || {
                let answer = answer_to_tls(cluster, [leader, follower], &renewed)?;
                Ok(answer.contains("accepted").then_some(()))
            })?;
            at_leader(unix(cluster, follower)?).map(drop)
        },
    )
}
