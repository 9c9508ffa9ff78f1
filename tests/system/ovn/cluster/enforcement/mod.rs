//! Tests the guard in a cluster with raw clients: which peers may connect, write, see rows and join the cluster.

mod any_transaction;
pub mod zones;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::status::error_in;
use test_harness::cluster::{Cluster, Kind, Options, run};
use test_harness::wait::{wait_for, wait_until};
use test_harness::world::interconnect::Side;

use self::zones::{
    DATABASE, Routes, SIDE, commit, connect, delete, host, register, route, set_rule, wait_for_row,
};

fn follower(cluster: &Cluster) -> Result<usize> {
    Ok((cluster.wait_for_leader(SIDE, |_| true)? + 1) % 3)
}

pub fn wait_until_closed(client: &mut Client) -> Result<()> {
    // An inactivity probe is answered, so it does not end the session.
    while client.receive_or_end()?.is_some() {}
    Ok(())
}

/// Waits until a member has the announcements of all others but `count`.
fn wait_for_unguarded(client: &mut Client, count: usize) -> Result<Value> {
    wait_for("the members' announcements", || {
        let access = client.call("ovn_ic_db.access", json!([]))?;
        let unguarded = access["members_without_guard"].as_array().map(Vec::len);
        Ok((unguarded == Some(count)).then_some(access))
    })
}

fn error_of(client: &mut Client, method: &str, params: Value) -> String {
    client
        .call(method, params)
        .map_or_else(|error| error.to_string(), |_| "no error".to_owned())
}

#[test]
fn zones_keep_their_sessions_and_see_what_is_theirs() -> Result<()> {
    run(&Options::steady(), |cluster| {
        register(cluster)?;
        let member = follower(cluster)?;
        let (mut one, mut two) = (
            connect(cluster, host(1), member)?,
            connect(cluster, host(2), member)?,
        );
        let mut stranger = connect(cluster, host(9), member)?;
        let (mut of_one, mut of_two) = (Routes::new(), Routes::new());
        commit(&mut one, &[route(1, "10.1.0.0/24")])?;
        commit(&mut two, &[route(2, "10.2.0.0/24"), route(2, "0.0.0.0/1")])?;
        of_one.resume(&mut one)?;
        of_two.resume(&mut two)?;
        let all = ["0.0.0.0/1", "10.1.0.0/24", "10.2.0.0/24"];

        set_rule(cluster, SIDE, "mode", "report")?;
        commit(&mut stranger, &[route(1, "10.9.0.0/24")])?;
        commit(&mut stranger, &[delete("Route", "10.9.0.0/24")])?;
        assert_eq!(of_one.current(&mut one)?, all);
        let mut unfiltered = of_one.clone();

        set_rule(cluster, SIDE, "mode", "enforce")?;
        wait_until_closed(&mut stranger)?;
        wait_until_closed(&mut connect(cluster, host(9), member)?)?;
        assert_eq!(of_one.current(&mut one)?, all[1..]);
        assert_eq!(of_two.current(&mut two)?, all);

        // A change of conditions reveals nothing.
        for condition in [json!([false]), json!([true])] {
            one.call(
                "monitor_cond_change",
                json!(["routes", "routes", {"Route": [{"where": condition}]}]),
            )?;
        }
        assert_eq!(of_one.current(&mut one)?, all[1..]);

        // A client resumes on any member, but only with the sight that it had.
        let other = (member + 1) % 3;
        for (zone, mut routes, is_found, expected) in [
            (1, of_one.clone(), true, &all[1..]),
            (2, of_one.clone(), false, &all[..]),
            (1, of_two.clone(), false, &all[1..]),
        ] {
            let mut client = connect(cluster, host(zone), other)?;
            assert_eq!(routes.resume(&mut client)?, is_found);
            assert_eq!(routes.current(&mut client)?, expected);
        }
        let mut client = connect(cluster, host(1), other)?;
        assert!(!unfiltered.resume(&mut client)?);

        check_refusals(cluster, &mut two, member)?;

        // The session of a client that becomes another one ends. The others see the routes again after `off`.
        let mut moved = connect(cluster, host(2), member)?;
        moved.call("echo", json!([]))?;
        set_rule(cluster, SIDE, "zone.az3", &format!("from={}", host(2)))?;
        wait_until_closed(&mut moved)?;
        set_rule(cluster, SIDE, "mode", "off")?;
        assert_eq!(of_one.current(&mut one)?, all);
        Ok(())
    })
}

/// Checks what zone 2 and a client on a member's host may not do.
fn check_refusals(cluster: &Cluster, two: &mut Client, member: usize) -> Result<()> {
    let sent = Instant::now();
    let refused = two.request(
        "transact",
        json!([DATABASE, delete("Route", "10.1.0.0/24")]),
    )?;
    let echo = two.request("echo", json!([]))?;
    assert_eq!(two.receive()?["id"], echo);
    let error = &two.reply(&refused)?["result"][1];
    assert!(sent.elapsed() >= Duration::from_secs(2));
    assert_eq!(error["error"], "permission error");
    let details =
        "guard: host 127.0.0.12 (zone az2) may not delete Route 10.1.0.0/24 of zone az1; ";
    assert!(
        error["details"]
            .as_str()
            .is_some_and(|it| it.starts_with(details)),
        "{error}"
    );

    let schema = two.call("get_schema", json!([DATABASE]))?;
    assert!(error_of(two, "convert", json!([DATABASE, schema])).contains("may not convert"));
    assert!(error_of(two, "steal", json!(["ovn_ic_sb"])).contains("may not steal"));
    assert_eq!(two.call("lock", json!(["ovn_ic_sb"]))?["locked"], true);
    assert!(error_of(two, "ovn_ic_db.interconnection", json!([])).contains("not allowed"));
    let caller = &two.call("ovn_ic_db.access", json!([]))?["caller"];
    assert_eq!(
        (&caller["zones"], &caller["filtered"]),
        (&json!(["az2"]), &json!(true))
    );

    let mut neighbor = connect(cluster, cluster.network().address((member + 1) % 3), member)?;
    neighbor.call("ovn_ic_db.report", json!([]))?;
    let access = wait_for_unguarded(&mut neighbor, 0)?;
    assert_eq!(access["unlisted_member_sources"], json!([]));
    assert!(error_of(&mut neighbor, "lock", json!(["ovn_ic_sb"])).contains("may not take a lock"));
    let results = neighbor.transact(DATABASE, &[route(1, "10.1.9.0/24")])?;
    assert_eq!(error_in(&results), Some("permission error"));
    Ok(())
}

#[test]
fn node_on_an_unlisted_host_joins_only_as_an_operator() -> Result<()> {
    let options = Options {
        spare: 1,
        ..Options::steady()
    };
    run(&options, |cluster| {
        for side in Side::BOTH {
            set_rule(cluster, side, "mode", "enforce")?;
        }
        // Members still find each other.
        cluster.node_mut(1).stop()?;
        cluster.start(1)?;
        cluster.wait_until_whole()?;
        let raft = SocketAddr::new(cluster.network().address(0), cluster.raft_port(SIDE));
        wait_until_closed(&mut zones::connect_from(host(9), raft)?)?;

        let fourth = cluster.add_node()?;
        let address = cluster.network().address(fourth);
        cluster.start_as(fourth, Kind::OvnIcDb)?;
        let line = format!("host {address} may not connect to the Raft port");
        for member in 0..3 {
            wait_until(&line, || cluster.logs(member).contains(&line));
        }
        for side in Side::BOTH {
            let servers = cluster.status(0, side)?.servers;
            ensure!(servers.len() == 3, "{servers:?}");
        }
        cluster.node_mut(fourth).stop()?;
        for side in Side::BOTH {
            set_rule(cluster, side, "operator.fourth", &format!("from={address}"))?;
        }
        cluster.start(fourth)?;
        cluster.wait_until_whole()
    })
}

/// Node 0 leads, and has no guard.
#[test]
fn followers_judge_for_an_ovsdb_server() -> Result<()> {
    let options = Options {
        kinds: vec![Kind::OvsdbServer, Kind::OvnIcDb, Kind::OvnIcDb],
        ..Options::steady()
    };
    run(&options, |cluster| {
        register(cluster)?;
        commit(
            &mut connect(cluster, host(1), 1)?,
            &[route(1, "10.1.0.0/24")],
        )?;
        set_rule(cluster, SIDE, "mode", "enforce")?;
        let (mut one, mut two) = (connect(cluster, host(1), 1)?, connect(cluster, host(2), 1)?);
        wait_for_unguarded(&mut two, 1)?;
        let results = two.transact(DATABASE, &[delete("Route", "10.1.0.0/24")])?;
        assert_eq!(error_in(&results), Some("permission error"));
        commit(&mut two, &[route(2, "0.0.0.0/1")])?;
        let mut routes = Routes::new();
        routes.resume(&mut one)?;
        assert_eq!(routes.current(&mut one)?, ["10.1.0.0/24"]);

        // A route that a client of that member has leaked is withheld by the next leader.
        commit(
            &mut connect(cluster, host(2), 0)?,
            &[route(2, "128.0.0.0/1")],
        )?;
        wait_for_row(
            cluster,
            SIDE,
            "Route",
            json!([["ip_prefix", "==", "128.0.0.0/1"]]),
        )?;
        cluster.node_mut(0).stop()?;
        wait_for("the leaked route to be withheld", || {
            let mut routes = Routes::new();
            let mut client = connect(cluster, host(1), 1)?;
            routes.resume(&mut client)?;
            Ok((routes.ever == ["10.1.0.0/24"]).then_some(()))
        })
    })
}
