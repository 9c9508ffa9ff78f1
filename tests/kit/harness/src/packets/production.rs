//! A world that resembles a production deployment, and is checked with TCP connections. `production.sh` builds its
//! zones.

use anyhow::{Result, ensure};

use super::{Options, World, in_parallel};
use crate::programs::require;
use crate::wait::eventually;

impl World {
    /// Starts the zones `az1` and `az2`, each with two gateways and a worker, on three transit switches. Waits until
    /// their pods reach each other in both families.
    ///
    /// # Errors
    /// As [`World::start`].
    pub fn start_production(options: &Options) -> Result<Self> {
        require("nft", "nftables")?;
        require("ethtool", "ethtool")?;
        require("python3", "python3")?;
        let mut options = options.clone();
        options.variables.push(("TS_NUM", "3".to_owned()));
        let world = Self::without_zones(&options)?;
        world.sandbox.write("tcp.py", include_str!("tcp.py"))?;
        world.with_logs(|world| {
            in_parallel(&["1 2", "2 1"], |it| {
                world.run("internet", &format!("add_production_zone {it}"))
            })?;
            eventually(|| {
                world.recompute_flows()?;
                world.check_connections("pod1", "10.17.0.2", "all")?;
                world.check_connections("pod2", "fd00:1::2", "all")
            })
        })?;
        Ok(world)
    }

    /// Checks that `all`, `some` or `none` of many TCP connections from a pod work.
    ///
    /// # Errors
    /// If another share works.
    pub fn check_connections(&self, pod: &str, address: &str, expected: &str) -> Result<()> {
        let share = self.run(pod, &format!("python3 /run/world/tcp.py {address}"))?;
        let share = share.trim();
        ensure!(
            share == expected,
            "{share} of the connections from {pod} to {address} work"
        );
        Ok(())
    }
}
