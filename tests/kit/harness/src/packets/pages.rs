//! Runs the manual's commands in a world. The manual's hosts A to F are `db1` to `db6`.

use anyhow::{Context, Result, ensure};

use super::{World, ZONES, assignments, host_address};
use crate::manual::{Step, missing, steps};

/// The virtual address of the manual, in a world.
pub const VIRTUAL_ADDRESS: &str = "198.51.100.200";

/// Returns a text of the manual with the addresses, routers and devices of a world.
fn in_world(text: &str) -> String {
    let text = text
        .replace("192.168.65.100", VIRTUAL_ADDRESS)
        .replace("ovn-cluster", "router")
        .replace("eth0", "mgmt");
    let nodes = (1..=6).map(|node| (format!("192.168.65.{}", node + 2), 100 + node));
    let zones = ZONES.map(|zone| (format!("192.168.{zone}.0/24"), zone));
    nodes.chain(zones).fold(text, |text, (address, number)| {
        text.replace(&address, &host_address(number))
    })
}

impl World {
    /// Types all steps of the manual's section with this link.
    ///
    /// # Errors
    /// As [`World::type_in`].
    pub fn follow(&self, link: &str) -> Result<()> {
        let typed = steps(link)?.iter().try_for_each(|step| self.type_in(step));
        typed.with_context(|| link.to_owned())
    }

    /// Types a step of the manual.
    ///
    /// # Errors
    /// If its exit status or its output is not that of the manual.
    pub fn type_in(&self, step: &Step) -> Result<()> {
        let host = match "ABCDEF".find(&step.host) {
            Some(node) => format!("db{}", node + 1),
            None => step.host.clone(),
        };
        let command = in_world(&step.command);
        let typed = assignments(&[("TYPED", command.clone())]);
        let line = format!("{}{typed}{command}", include_str!("pages.sh"));
        let printed: Vec<_> = step.printed.iter().map(|line| in_world(line)).collect();
        let attempt = || {
            let output = self.output(&host, &line)?;
            ensure!(
                output.status == Some(step.status) && missing(&printed, &output.stdout).is_none(),
                "{host}$ {command}\n{output}\nThe manual has: {printed:?}"
            );
            Ok(())
        };
        step.perform(attempt)
    }

    /// Saves a text of the manual as a file at a host.
    ///
    /// # Errors
    /// If there is no such host.
    pub fn save(&self, host: &str, file: &str, text: &str) -> Result<()> {
        let line = format!("cat >{file} <<'END'\n{}END", in_world(text));
        self.run(host, &line).map(drop)
    }
}
