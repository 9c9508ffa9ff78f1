//! Types the commands of the manual's procedures in a world: the hosts A to F are `db1` to `db6`.

use anyhow::{Result, bail};

use super::{World, host_address};
use crate::operations::{Step, missing};

/// The virtual address of the manual, in a world.
pub const VIRTUAL_ADDRESS: &str = "198.51.100.200";

/// Returns a text of the manual with the addresses, paths and devices of a world.
fn in_world(text: &str) -> String {
    let text = (text.replace("192.168.65.100", VIRTUAL_ADDRESS))
        .replace("/etc/ovn/ovn-ic-db.env", "$HOME/variables")
        .replace("/var/run/ovn", "$HOME")
        .replace("eth0", "mgmt");
    (1..=6).fold(text, |text, node| {
        let address = format!("192.168.65.{}", node + 2);
        text.replace(&address, &host_address(100 + node))
    })
}

impl World {
    /// Types a step of the manual.
    ///
    /// # Errors
    /// If its exit status or its output is not that of the manual.
    pub fn type_in(&self, step: &Step) -> Result<()> {
        let Some(node) = "ABCDEF".find(step.machine) else {
            bail!("the world has no host {}", step.machine);
        };
        let (host, command) = (format!("db{}", node + 1), in_world(&step.command));
        let output = self.output(&host, &format!("{}\n{command}", include_str!("pages.sh")))?;
        let printed: Vec<String> = step.printed.iter().map(|line| in_world(line)).collect();
        if output.status != Some(step.status) || missing(&printed, &output.stdout).is_some() {
            bail!("{host}$ {command}\n{output}\nThe manual has: {printed:?}");
        }
        Ok(())
    }
}
