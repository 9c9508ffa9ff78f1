//! Commands on the nodes of a loopback cluster. They have the variables of their node, as in its container. In all
//! texts, `@N` stands for the address of node N.

use anyhow::Result;

use super::Cluster;
use crate::wait::eventually;

impl Cluster {
    /// Runs [`Cli::expect`](crate::cli::Cli::expect) on a node.
    pub fn expect(&self, number: usize, line: &str, status: i32, words: &str) -> Result<String> {
        let cli = self.node(number).container_cli();
        cli.expect(&self.addressed(line), status, &self.addressed(words))
    }

    /// Repeats [`Cluster::expect`] until it succeeds.
    pub fn wait(&self, number: usize, line: &str, status: i32, words: &str) -> Result<String> {
        eventually(|| self.expect(number, line, status, words))
    }

    /// Runs [`Cli::wait_shown`](crate::cli::Cli::wait_shown) on a node.
    pub fn wait_shown(&self, number: usize, line: &str, words: &str) -> Result<String> {
        let cli = self.node(number).container_cli();
        cli.wait_shown(&self.addressed(line), &self.addressed(words))
    }

    /// Waits until these nodes are healthy, and each one shows as many members.
    pub fn wait_for_members(&self, numbers: &[usize]) -> Result<()> {
        let quorum = format!("Quorum: {0} of {0} member", numbers.len());
        for number in numbers {
            self.wait(*number, "health", 0, "")?;
            self.wait(*number, "cluster members", 0, &quorum)?;
        }
        Ok(())
    }
}
