//! Two availability zones run their real programs on a cluster while its nodes fail.

use std::cell::RefCell;
use std::path::PathBuf;

use anyhow::Result;
use test_harness::cluster::{Cluster, Kind, Options, Wiring, run};
use test_harness::world::interconnect::Side;
use test_harness::world::{self, Fault, Interconnect};

/// The cluster, shared with the faults.
#[derive(Clone, Copy)]
struct Shared<'a>(&'a RefCell<&'a mut Cluster>);

impl Shared<'_> {
    /// Applies a fault to every node, then starts all nodes again.
    fn to_all(self, fault: impl Fn(&mut Cluster, usize) -> Result<()>) -> Result<()> {
        let cluster = &mut *self.0.borrow_mut();
        for node in 0..cluster.size() {
            fault(cluster, node)?;
        }
        for node in 0..cluster.size() {
            cluster.start(node)?;
        }
        wait_until_whole(cluster)
    }

    /// Applies a fault to the leader of the southbound database, and repairs the node when both databases have another
    /// leader.
    fn to_leader(
        self,
        fault: impl Fn(&mut Cluster, usize) -> Result<()>,
        repair: impl Fn(&mut Cluster, usize) -> Result<()>,
    ) -> Result<()> {
        let cluster = &mut *self.0.borrow_mut();
        let leader = cluster.wait_for_leader(Side::Southbound, |_| true)?;
        fault(cluster, leader)?;
        for side in Side::BOTH {
            cluster.wait_for_leader(side, |new| new != leader)?;
        }
        repair(cluster, leader)?;
        wait_until_whole(cluster)
    }
}

fn wait_until_whole(cluster: &mut Cluster) -> Result<()> {
    cluster.wait_until_whole()?;
    cluster.wait_until_even()
}

impl Interconnect for Shared<'_> {
    fn remotes(&self, side: Side) -> String {
        self.0.borrow().remotes(side)
    }

    fn socket(&self, side: Side) -> PathBuf {
        self.0.borrow().node(0).socket(side)
    }

    fn restart(&mut self) -> Result<()> {
        self.to_all(|cluster, node| cluster.node_mut(node).stop())
    }

    fn crash(&mut self) -> Result<()> {
        self.to_all(|cluster, node| {
            cluster.node_mut(node).kill9();
            Ok(())
        })
    }
}

#[test]
fn zones_converge_after_cluster_faults() -> Result<()> {
    let options = Options::three(Kind::under_test()?, Wiring::Loopback);
    run(&options, |cluster| {
        let cell = RefCell::new(cluster);
        let shared = Shared(&cell);
        let mut faults = [
            Fault {
                name: "kill -9 of the leader",
                inflict: Box::new(|_| {
                    shared.to_leader(
                        |cluster, node| {
                            cluster.node_mut(node).kill9();
                            Ok(())
                        },
                        Cluster::start,
                    )
                }),
            },
            Fault {
                name: "graceful stop of the leader",
                inflict: Box::new(|_| {
                    shared.to_leader(
                        |cluster, node| cluster.node_mut(node).stop(),
                        Cluster::start,
                    )
                }),
            },
            Fault {
                name: "frozen leader",
                inflict: Box::new(|_| {
                    shared.to_leader(
                        |cluster, node| cluster.node_mut(node).freeze(),
                        |cluster, node| cluster.node_mut(node).thaw(),
                    )
                }),
            },
            Fault {
                name: "kill -9 of all",
                inflict: Box::new(|server| server.crash()),
            },
        ];
        let mut interconnect = shared;
        let report = world::run_faults(&mut interconnect, &mut faults)?;
        for (name, time) in &report.times {
            println!("{name:<62} {:>9.1} ms", time.as_secs_f64() * 1e3);
        }
        println!("median {:?}", report.median());
        Ok(())
    })
}

/// Replaces the program of one node after the other, and goes back. Each replacement is a fault for the zones.
pub fn zones_stay_current_in_an_upgrade_from(old: Kind) -> Result<()> {
    run(&Options::three(old, Wiring::Loopback), |cluster| {
        let cell = RefCell::new(cluster);
        let mut shared = Shared(&cell);
        let steps = [Kind::OvnIcDb, old]
            .into_iter()
            .flat_map(|kind| [0, 1, 2].map(|node| (node, kind)));
        let replace = |(node, kind)| Fault {
            name: "another program on a node",
            inflict: Box::new(move |_| {
                let cluster = &mut *shared.0.borrow_mut();
                cluster.node_mut(node).stop()?;
                cluster.start_as(node, kind)?;
                wait_until_whole(cluster)
            }),
        };
        let mut faults: Vec<_> = steps.map(replace).collect();
        world::run_faults(&mut shared, &mut faults).map(drop)
    })
}
