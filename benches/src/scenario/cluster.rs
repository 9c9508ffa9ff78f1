//! Small updates in a cluster of three, through the leader and through a follower.
//!
//! Both clusters run at the same time, and the load alternates between them. For a single client the turns are short
//! and many: other work on the machine changes its rate more than the programs differ.

use std::time::Duration;

use anyhow::Result;

use super::Run;
use super::update::SHAPES;
use crate::closed_loop::{self, Load, Shape, Span, Tally};
use crate::cluster::{Cluster, DATABASE, switch_name};
use crate::contender::Role;
use crate::dataset;
use crate::reply::Expect;
use crate::swarm::Swarm;

const UNIT: &str = "txn/s";

/// Duration of a single client's turn.
const TURN: Span = Span {
    warm_up: Duration::from_millis(15),
    counted: Duration::from_millis(150),
};

/// The cluster of one program, and its results under the current load.
struct ClusterRun {
    role: Role,
    cluster: Cluster,
    tally: Tally,
    /// The last value that was written.
    last: u64,
}

/// Runs the scenario. A reply means that a majority has the transaction on disk: a cluster has no weaker setting.
pub fn run(run: &mut Run<'_>) -> Result<()> {
    let mut sides = Vec::new();
    for role in [Role::OvsdbServer, Role::OvnIcDb] {
        let rows = run.sizes.updates;
        sides.push(ClusterRun {
            role,
            cluster: Cluster::start(run.programs, role, &run.dir, 3, rows, run.unix)?,
            tally: Tally::none()?,
            last: dataset::FIRST_SEQ,
        });
    }
    for target in [TargetMember::Leader, TargetMember::Follower] {
        for shape in SHAPES {
            let name = format!("cluster of 3, update at {} {shape}", target.name());
            let is_alone = shape.connections * shape.depth == 1;
            let span = if is_alone { TURN } else { run.span };
            let turns = run.span.counted.div_duration_f64(span.counted).ceil() as u32;
            // An even number of turns lets each program be first equally often.
            let turns = if is_alone {
                turns.next_multiple_of(2)
            } else {
                1
            };
            for turn in 0..turns {
                // The order alternates, as the first program may leave work that slows the second.
                let ours_first = (run.round + turn).is_multiple_of(2);
                sides.sort_by_key(|side| (side.role == Role::OvnIcDb) != ours_first);
                let mut rates = Vec::new();
                for side in &mut sides {
                    rates.push((side.role, side.load(target, shape, span)?));
                }
                rates.sort_by_key(|(role, _)| *role);
                if is_alone {
                    run.turn(&name, UNIT, rates[1].1 / rates[0].1);
                }
            }
            for side in &mut sides {
                run.role = side.role;
                run.rate(&name, UNIT, side.tally.measurement());
                side.tally = Tally::none()?;
            }
        }
    }
    Ok(())
}

/// The member that the clients are connected to.
#[derive(Debug, Clone, Copy)]
enum TargetMember {
    Leader,
    Follower,
}

impl TargetMember {
    fn name(self) -> &'static str {
        match self {
            TargetMember::Leader => "the leader",
            TargetMember::Follower => "a follower",
        }
    }

    fn of(self, cluster: &Cluster) -> Result<usize> {
        let leader = cluster.leader()?;
        Ok(match self {
            TargetMember::Leader => leader,
            TargetMember::Follower => (leader + 1) % 3,
        })
    }
}

impl ClusterRun {
    /// Puts a load on the cluster and returns its rate.
    fn load(&mut self, target: TargetMember, shape: Shape, span: Span) -> Result<f64> {
        // The leader is determined each time, as an election may have changed it.
        let member = target.of(&self.cluster)?;
        let mut swarm = Swarm::new(self.cluster.endpoint(member))?;
        swarm.add_many(shape.connections)?;
        let last = &mut self.last;
        let mut request = |connection: usize, id: usize, out: &mut Vec<u8>| {
            *last += 1;
            let (uuid, value) = (dataset::uuid(connection), switch_name(*last));
            let request = format!(
                r#"{{"method":"transact","params":["{DATABASE}",{{"op":"update","table":"Datapath_Binding","where":[["_uuid","==",["uuid","{uuid}"]]],"row":{{"transit_switch":"{value}"}}}}],"id":{id}}}"#
            );
            out.extend_from_slice(request.as_bytes());
        };
        let load = Load {
            request: &mut request,
            expect: Expect::OneRowChanged,
            units: 1,
        };
        let pids = self.cluster.pids();
        let tally = closed_loop::run(&mut swarm, &pids, shape, span, load)?;
        self.tally.add(&tally)?;
        Ok(tally.rate())
    }
}
