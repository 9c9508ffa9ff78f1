//! The data of a cluster's members.

use anyhow::{Context, Result};

use super::check::{self, Violation};
use super::harness::Cluster;
use super::history::Rows;
use super::rows::Tables;
use crate::client::Client;
use crate::wait::wait_for;
use crate::world::interconnect::Side;

/// Waits until all working members have the same rows, and returns them.
///
/// # Errors
/// If that takes too long. The error lists the differences.
pub fn converged(cluster: &Cluster, side: Side) -> Result<Rows> {
    let mut last = Vec::new();
    wait_for("the same rows on all members", || {
        let mut all = Vec::new();
        for number in cluster.working() {
            let Ok(rows) = contents(cluster, number, side) else {
                last = vec![Violation::Wrong(format!("node {number} does not respond"))];
                return Ok(None);
            };
            all.push((number, rows));
        }
        let Some((_, first)) = all.first() else {
            return Ok(Some(Rows::new()));
        };
        last = all
            .iter()
            .flat_map(|(number, rows)| check::between(&format!("node {number}"), rows, first))
            .collect();
        Ok(last.is_empty().then(|| first.clone()))
    })
    .with_context(|| format!("{}:\n{}", side.database(), lines(&last)))
}

/// Formats the violations, one per line.
#[must_use]
pub fn lines(violations: &[Violation]) -> String {
    let lines: Vec<String> = violations.iter().map(Violation::to_string).collect();
    lines.join("\n")
}

/// Returns all rows of one member.
///
/// # Errors
/// If the member does not respond.
pub fn contents(cluster: &Cluster, number: usize, side: Side) -> Result<Rows> {
    let mut client = Client::unix(&cluster.node(number).socket(side))?;
    let tables = Tables::ask(&mut client, side.database())?;
    tables.select(&mut client, side.database())
}
