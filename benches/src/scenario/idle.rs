//! Measures updates while many idle clients are connected that the updates do not affect.

use anyhow::Result;

use super::{Run, Updates};
use crate::closed_loop::{self, Load, Shape};
use crate::dataset;
use crate::reply::Expect;

const SHAPE: Shape = Shape {
    connections: 16,
    depth: 4,
};

/// Measures beside idle clients with monitors of another table, and beside clients that are blocked in a `wait` for
/// other rows of the updated table.
pub fn run(run: &mut Run<'_>) -> Result<()> {
    for (name, waits) in [("monitors", false), ("blocked waits", true)] {
        let (server, mut swarm) = run.start(run.sizes.updates)?;
        swarm.add_many(SHAPE.connections)?;
        for number in 0..run.sizes.idle {
            let idle = swarm.add()?;
            if waits {
                swarm.send(idle, wait_for(number).as_bytes())?;
                // The reply to this `echo` shows that the server has executed the `wait` before it.
                swarm.call(
                    idle,
                    br#"{"method":"echo","params":[],"id":2}"#,
                    Expect::Anything,
                )?;
            } else {
                swarm.call(idle, monitor_of(number).as_bytes(), Expect::Anything)?;
            }
        }
        let mut rows: Vec<Updates> = (0..SHAPE.connections)
            .map(|row| Updates::of_row(row, false))
            .collect();
        let mut request = |connection: usize, id, out: &mut Vec<u8>| {
            rows[connection].push(id, out);
        };
        let load = Load {
            request: &mut request,
            expect: Expect::OneRowChanged,
            units: 1,
        };
        let measured =
            closed_loop::run(&mut swarm, &[server.pid()], SHAPE, run.span, load)?.measurement();
        run.rate(
            format!("update {SHAPE} beside {} idle {name}", run.sizes.idle),
            "txn/s",
            measured,
        );
    }
    Ok(())
}

fn monitor_of(number: usize) -> String {
    format!(
        r#"{{"method":"monitor_cond_since","params":["Bench","mine",{{"Notice":[{{"where":[["topic","==","topic-{number}"]]}}]}},"00000000-0000-0000-0000-000000000000"],"id":1}}"#
    )
}

fn wait_for(number: usize) -> String {
    let name = dataset::name(SHAPE.connections + number);
    format!(
        r#"{{"method":"transact","params":["Bench",{{"op":"wait","table":"Port","where":[["name","==","{name}"]],"columns":["seq"],"until":"==","rows":[{{"seq":0}}]}}],"id":1}}"#
    )
}
