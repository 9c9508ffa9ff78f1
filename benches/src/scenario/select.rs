//! Searches for one row in a large table: selects by indexed columns and by another column, and waits.

use std::io::Write;

use anyhow::Result;

use super::Run;
use super::update::SHAPES;
use crate::closed_loop::{self, Load};
use crate::dataset;
use crate::reply::Expect;

/// A way to select one row: its name in the table of results, and the JSON of the condition.
type Key = (&'static str, fn(usize) -> String);

const KEYS: [Key; 3] = [
    ("_uuid", |row| {
        format!(r#"["_uuid","==",["uuid","{}"]]"#, dataset::uuid(row))
    }),
    ("a unique index", |row| {
        format!(r#"["name","==","{}"]"#, dataset::name(row))
    }),
    ("another column", |row| {
        format!(r#"["mac","==","{}"]"#, dataset::mac(row))
    }),
];

/// Measures selects with each kind of condition.
pub fn run(run: &mut Run<'_>) -> Result<()> {
    searches(run, "select", "", &KEYS, Expect::Rows(1))
}

/// Measures a `wait` that is satisfied, as clients use it to verify what they have read.
pub fn wait(run: &mut Run<'_>) -> Result<()> {
    let seq = dataset::FIRST_SEQ;
    let members =
        format!(r#","timeout":0,"columns":["seq"],"until":"==","rows":[{{"seq":{seq}}}]"#);
    searches(run, "wait", &members, &KEYS[1..2], Expect::Anything)
}

/// Measures an operation with one client and with sixteen. `members` follow its condition.
fn searches(
    run: &mut Run<'_>,
    operation: &str,
    members: &str,
    keys: &[Key],
    expect: Expect,
) -> Result<()> {
    let rows = run.sizes.selects;
    let (server, mut swarm) = run.start(rows)?;
    swarm.add_many(16)?;
    for (name, condition) in keys {
        for shape in SHAPES.into_iter().filter(|shape| shape.depth == 1) {
            let mut next = 0;
            let mut request = |_, id: usize, out: &mut Vec<u8>| {
                // This prime step spreads the selected rows over the whole table.
                next = (next + 7919) % rows;
                let condition = condition(next);
                // Writing to a `Vec` cannot fail.
                let _ = write!(
                    out,
                    r#"{{"method":"transact","params":["Bench",{{"op":"{operation}","table":"Port","where":[{condition}]{members}}}],"id":{id}}}"#
                );
            };
            let load = Load {
                request: &mut request,
                expect,
                units: 1,
            };
            let measured =
                closed_loop::run(&mut swarm, &[server.pid()], shape, run.span, load)?.measurement();
            run.rate(
                format!("{operation} by {name} in {rows} rows {shape}"),
                "txn/s",
                measured,
            );
        }
    }
    Ok(())
}
