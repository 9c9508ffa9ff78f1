//! `ovsdb-server` members are replaced by ovn-ic-db one at a time, and back again, while clients write and monitor.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;

use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::cluster::{Cluster, Kind, Options, Plan, Wiring, Workload, run};
use test_harness::wait::wait_for;
use test_harness::world::interconnect::Side;

/// Replaces the program of every node, which keeps its files, and makes each node the leader once.
fn replace(cluster: &mut Cluster, workload: &Workload, by: Kind) -> Result<()> {
    for node in 0..cluster.size() {
        // Node 1 is the leader when it is replaced, and the others may be followers.
        if node == 1 {
            cluster.make_leader(node)?;
        }
        cluster.node_mut(node).stop()?;
        workload.wait_until_all_write(cluster, &[])?;
        cluster.start_as(node, by)?;
        cluster.wait_until_whole()?;
        cluster.make_leader(node)?;
        workload.wait_until_all_write(cluster, &[])?;
        // The replaced node also works as a follower.
        let other = (node + 1) % cluster.size();
        cluster.make_leader(other)?;
        workload.wait_until_all_write(cluster, &[])?;
    }
    Ok(())
}

#[test]
fn ovsdb_server_3_1_cluster_migrates_both_ways() -> Result<()> {
    migrate_both_ways(Kind::OvsdbServer)
}

#[test]
fn ovsdb_server_3_5_cluster_migrates_both_ways() -> Result<()> {
    migrate_both_ways(Kind::OvsdbServer35)
}

pub fn migrate_both_ways(old: Kind) -> Result<()> {
    let tested = Kind::under_test()?;
    run(&Options::three(old, Wiring::Loopback), |cluster| {
        let workload = Workload::start(cluster, &Plan::light())?;
        let ids = |cluster: &Cluster| -> Result<Vec<String>> {
            let all = (0..cluster.size()).map(|node| cluster.status(node, Side::Southbound));
            all.map(|status| Ok(status?.server_id)).collect()
        };
        let before = ids(cluster)?;
        replace(cluster, &workload, tested)?;
        assert_eq!(ids(cluster)?, before);
        replace(cluster, &workload, old)?;
        assert_eq!(ids(cluster)?, before);
        let report = workload.finish(cluster)?;
        println!("{report}");
        Ok(())
    })
}

/// Writes that ovn-ic-db has acknowledged are kept by `ovsdb-server`, and the other way round.
#[test]
fn killed_nodes_of_mixed_cluster_lose_no_data() -> Result<()> {
    let tested = Kind::under_test()?;
    let options = Options {
        kinds: vec![Kind::OvsdbServer35, tested, tested],
        ..Options::three(tested, Wiring::Loopback)
    };
    run(&options, |cluster| {
        let workload = Workload::start(cluster, &Plan::default())?;
        workload.wait_until_all_write(cluster, &[])?;
        for leader in 0..cluster.size() {
            cluster.make_leader(leader)?;
            cluster.node_mut(leader).kill9();
            workload.wait_until_all_write(cluster, &[])?;
            cluster.start(leader)?;
            cluster.wait_until_whole()?;
        }
        let report = workload.finish(cluster)?;
        println!("{report}");
        Ok(())
    })
}

/// A leader that runs `ovsdb-server` keeps the server of the lost disk as a member. The new server requests its
/// removal.
#[test]
fn node_without_disk_rejoins_under_legacy_leader() -> Result<()> {
    for kind in [Kind::OvsdbServer, Kind::OvsdbServer35] {
        run(&Options::three(kind, Wiring::Loopback), |cluster| {
            cluster.wait_until_whole()?;
            cluster.node_mut(2).kill9();
            cluster.node_mut(2).lose_disk()?;
            cluster.start_as(2, Kind::OvnIcDb)?;
            cluster.wait_until_whole()?;
            cluster.wait_for_servers(3)
        })?;
    }
    Ok(())
}

/// A node that has sent a pre-vote can return as an `ovsdb-server`, which does not reply to one.
#[test]
fn downgraded_node_votes_for_ovn_ic_db() -> Result<()> {
    let options = Options::three(Kind::OvnIcDb, Wiring::Loopback);
    run(&options, |cluster| {
        cluster.wait_until_whole()?;
        let side = Side::Southbound;
        let command = cluster.node(2);
        command.control(side, &["cluster/failure-test", "force-election"])?;
        cluster.wait_until_whole()?;
        cluster.node_mut(2).stop()?;
        cluster.start_as(2, Kind::OvsdbServer)?;
        cluster.wait_until_whole()?;
        // Node 2 lacks this write, so only the other node can be elected.
        cluster.node_mut(2).stop()?;
        cluster.insert_unique(side, "Availability_Zone", &[json!({"name": "late"})])?;
        let leader = cluster.wait_for_leader(side, |_| true)?;
        cluster.node_mut(leader).kill9();
        cluster.start(2)?;
        cluster.wait_for_leader(side, |next| next == 1 - leader)?;
        Ok(())
    })
}

/// Maximum number of requests of one client in flight.
const WINDOW: u64 = 20;

/// A client that writes increasing numbers to one row, and checks the previous number each time.
struct CountingClient {
    replies: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
    thread: JoinHandle<Result<()>>,
}

impl CountingClient {
    fn start(socket: &Path, row: &str) -> Result<CountingClient> {
        let mut client = Client::unix(socket)?;
        client.call("set_db_change_aware", json!([true]))?;
        let insert = json!({"op": "insert", "table": "Availability_Zone", "row": {"name": row}});
        let results = client.transact("OVN_IC_Southbound", &[insert])?;
        let uuid = results[0]["uuid"].clone();
        let (replies, stop) = (
            Arc::new(AtomicU64::new(0)),
            Arc::new(AtomicBool::new(false)),
        );
        let (counter, stopped, row) = (replies.clone(), stop.clone(), row.to_owned());
        let thread = std::thread::spawn(move || {
            let name = |number: u64| match number {
                0 => row.clone(),
                number => format!("{row}-{number}"),
            };
            let mut ids: Vec<Value> = Vec::new();
            loop {
                let done = counter.load(Ordering::Relaxed);
                let sent = ids.len() as u64;
                if sent - done < WINDOW && !stopped.load(Ordering::Relaxed) {
                    let condition = json!([["_uuid", "==", uuid]]);
                    let select = json!({"op": "select", "table": "Availability_Zone", "where": condition,
                        "columns": ["name"]});
                    let update = json!({"op": "update", "table": "Availability_Zone", "where": condition,
                        "row": {"name": name(sent + 1)}});
                    let params = json!(["OVN_IC_Southbound", select, update]);
                    ids.push(client.request("transact", params)?);
                } else if done < sent {
                    let position = usize::try_from(done)?;
                    let reply = client.reply(&ids[position])?;
                    let found = &reply["result"][0]["rows"][0]["name"];
                    ensure!(*found == json!(name(done)), "request {done}: {reply}");
                    counter.fetch_add(1, Ordering::Relaxed);
                } else {
                    return Ok(());
                }
            }
        });
        Ok(CountingClient {
            replies,
            stop,
            thread,
        })
    }

    /// Waits for `more` further replies, or until the client has found an error.
    fn wait_for(&self, more: u64) -> Result<()> {
        let enough = self.replies.load(Ordering::Relaxed) + more;
        wait_for("more replies", || {
            let has_enough = self.replies.load(Ordering::Relaxed) >= enough;
            Ok((has_enough || self.thread.is_finished()).then_some(()))
        })
    }

    fn finish(self) -> Result<u64> {
        self.stop.store(true, Ordering::Relaxed);
        let Ok(result) = self.thread.join() else {
            bail!("the client has panicked");
        };
        result.map(|()| self.replies.load(Ordering::Relaxed))
    }
}

/// An `ovsdb-server` leader fails while it has requests in flight, and an ovn-ic-db member becomes the leader. Each
/// request of a client is still executed once, and in order.
#[test]
fn requests_keep_order_when_legacy_leader_fails() -> Result<()> {
    let tested = Kind::under_test()?;
    let options = Options {
        kinds: vec![Kind::OvsdbServer, tested, tested],
        ..Options::three(tested, Wiring::Loopback)
    };
    run(&options, |cluster| {
        for round in 0..3 {
            cluster.make_leader(0)?;
            let sockets = cluster.sockets(Side::Southbound);
            let clients = [1, 2].map(|node| {
                let row = format!("round {round} node {node}");
                CountingClient::start(&sockets[node], &row)
            });
            for client in &clients {
                let client = client
                    .as_ref()
                    .map_err(|error| anyhow::anyhow!("{error:#}"))?;
                client.wait_for(50)?;
            }
            cluster.node_mut(0).kill9();
            for client in clients {
                let client = client?;
                client.wait_for(100)?;
                let count = client.finish()?;
                println!("round {round}: {count} replies, all in order");
            }
            cluster.start(0)?;
            cluster.wait_until_whole()?;
        }
        Ok(())
    })
}
