//! Followers hand the sessions of OVSDB's client libraries over to the leader.

mod authors;
pub mod endings;
mod identity;
mod libraries;
pub mod moves;

use std::net::SocketAddr;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::status::announced;
use test_harness::cluster::{Cluster, Kind, Options, Variables, run};
use test_harness::programs::require;
use test_harness::wait::DEADLINE;

use crate::ovn::cluster::enforcement::zones::{DATABASE, SIDE};

const LOCK: &str = "ovn_ic_sb";

/// Returns the leader and the followers.
pub fn roles(cluster: &Cluster) -> Result<[usize; 3]> {
    let leader = cluster.wait_for_leader(SIDE, |_| true)?;
    Ok([0, 1, 2].map(|step| (leader + step) % 3))
}

fn address(cluster: &Cluster, member: usize) -> SocketAddr {
    let network = cluster.network();
    SocketAddr::new(network.address(member), network.ports().southbound)
}

pub fn unix(cluster: &Cluster, member: usize) -> Result<Client> {
    Ok(Client::unix(&cluster.node(member).socket(SIDE))?)
}

/// Sends the monitor of `_Server` under an ID, and returns the database's row.
fn monitor_server(client: &mut Client, id: Value) -> Result<Value> {
    let tables = json!({"Database": [{"columns": ["name", "leader", "connected", "sid"]}]});
    let reply = client.call("monitor", json!(["_Server", id, tables]))?;
    let rows = reply["Database"].as_object().into_iter().flatten();
    let mut rows = rows.map(|(_, row)| &row["new"]);
    let row = rows.find(|row| row["name"] == DATABASE);
    row.cloned().context("no row for the database")
}

/// Opens a session as the library does, and returns the database's row in `_Server`.
pub fn open(client: &mut Client) -> Result<Value> {
    client.call("get_schema", json!(["_Server"]))?;
    monitor_server(client, json!(["monid", "_Server"]))
}

/// Opens a session as the library does, and checks that the leader serves it.
pub fn at_leader(mut client: Client) -> Result<Client> {
    let row = open(&mut client)?;
    ensure!(row["leader"] == true, "{row}");
    Ok(client)
}

pub fn zone(name: &str) -> Value {
    json!({"op": "insert", "table": "Availability_Zone", "row": {"name": name}})
}

pub fn zone_names(client: &mut Client) -> Result<Value> {
    let select =
        json!({"op": "select", "table": "Availability_Zone", "where": [], "columns": ["name"]});
    Ok(client.transact(DATABASE, &[select])?[0]["rows"].take())
}

/// Runs `ovn-ic-sbctl`, and returns its error output. That is empty if it has succeeded without a warning.
fn sbctl(remote: &str, arguments: &[String]) -> Result<String> {
    let output = Command::new(require("ovn-ic-sbctl", "ovn-common")?)
        .arg(format!("--timeout={}", DEADLINE.as_secs()))
        .args(["--db", remote])
        .args(arguments)
        .output()?;
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.success() || !errors.is_empty(), "{output:?}");
    Ok(errors)
}

#[test]
fn library_reaches_the_leader_through_each_member_and_others_see_the_member() -> Result<()> {
    run(&Options::steady(), |cluster| {
        let mut leaders = 0;
        for member in 0..3 {
            let socket = cluster.node(member).socket(SIDE);
            for remote in [
                format!("tcp:{}", address(cluster, member)),
                format!("unix:{}", socket.display()),
            ] {
                assert_eq!(sbctl(&remote, &["show".to_owned()])?, "", "{remote}");
            }
            // This is the query of Kube-OVN's leader checker.
            let is_leader = announced(&socket, SIDE)?.leader;
            leaders += usize::from(is_leader);
            let mut other = unix(cluster, member)?;
            other.call("get_schema", json!(["_Server"]))?;
            assert_eq!(
                monitor_server(&mut other, json!("other"))?["leader"],
                is_leader
            );
        }
        assert_eq!(leaders, 1);
        Ok(())
    })
}

#[test]
fn lock_has_one_owner_across_members() -> Result<()> {
    run(&Options::steady(), |cluster| {
        let [leader, one, other] = roles(cluster)?;
        let mut clients = Vec::new();
        for member in [one, other, leader] {
            // The library asks for its lock before it knows the member's role.
            let mut client = Client::tcp(address(cluster, member))?;
            let schema = client.request("get_schema", json!(["_Server"]))?;
            let lock = client.request("lock", json!([LOCK]))?;
            client.reply(&schema)?;
            let monitor = json!(["_Server", ["monid", "_Server"], {}]);
            client.request("monitor_cond", monitor)?;
            assert_eq!(client.reply(&lock)?["result"]["locked"], member == one);
            clients.push(client);
        }
        // Each client's end reaches the leader, which passes the lock on.
        while clients.len() > 1 {
            clients.remove(0);
            while clients[0].receive()?["method"] != "locked" {}
        }
        // Another client that waits for the reply gets the member's own lock.
        let mut client = unix(cluster, one)?;
        client.call("get_schema", json!(["_Server"]))?;
        assert_eq!(client.call("lock", json!([LOCK]))?["locked"], true);
        Ok(())
    })
}

/// Checks that followers answer for themselves, as soon as node 0 leads, and hand sessions over to the next leader.
fn followers_answer_for_themselves(options: &Options) -> Result<()> {
    run(options, |cluster| {
        assert_eq!(cluster.wait_for_leader(SIDE, |_| true)?, 0);
        let row = open(&mut unix(cluster, 1)?)?;
        ensure!(row["leader"] == false && row["connected"] == true, "{row}");
        assert_eq!(sbctl(&cluster.remotes(SIDE), &["show".to_owned()])?, "");
        cluster.node_mut(0).stop()?;
        cluster.wait_for_leader(SIDE, |leader| leader != 0)?;
        cluster.start(0)?;
        cluster.wait_until_whole()?;
        assert_eq!(open(&mut unix(cluster, 0)?)?["leader"], false);
        [1, 2]
            .into_iter()
            .try_for_each(|it| at_leader(unix(cluster, it)?).map(drop))
    })
}

pub fn led_by(kind: Kind) -> Options {
    Options {
        kinds: vec![kind, Kind::OvnIcDb, Kind::OvnIcDb],
        ..Options::steady()
    }
}

#[test]
fn nothing_is_handed_over_to_an_ovsdb_server() -> Result<()> {
    followers_answer_for_themselves(&led_by(Kind::OvsdbServer))
}

#[test]
fn member_with_the_setting_off_neither_takes_nor_hands_over() -> Result<()> {
    let variables = Variables::new(|node, _| {
        let is_on = node.number() != 0;
        vec![("OVN_IC_DB_HAND_OVER".to_owned(), is_on.to_string())]
    });
    followers_answer_for_themselves(&Options {
        variables,
        ..Options::steady()
    })
}
