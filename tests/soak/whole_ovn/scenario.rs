//! The scenario of configuration changes and faults that each deployment of the databases runs.

use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use test_harness::programs::Program;
use test_harness::world::central::Central;
use test_harness::world::chassis::Chassis;
use test_harness::world::home::Home;

/// The state of the databases after each stage.
pub type Snapshots = Vec<(&'static str, Vec<String>)>;

struct Deployment {
    central: Central,
    chassis: [Chassis; 2],
    snapshots: Snapshots,
}

impl Deployment {
    /// Starts an OVN deployment. `program` serves the local databases of the chassis.
    fn start(program: Program, home: Box<dyn Home>, folder: &Path) -> Result<Self> {
        let central = Central::start(home, folder)?;
        let chassis = |number: usize, name: &str, address: &str| {
            let (place, southbound) = (folder.join(name), central.home.remotes_of_chassis(number));
            Chassis::start(program, name, address, &place, &southbound)
        };
        Ok(Self {
            chassis: [
                chassis(0, "hv1", "127.0.0.1")?,
                chassis(1, "hv2", "127.0.0.2")?,
            ],
            central,
            snapshots: Vec::new(),
        })
    }

    /// Runs all stages, from the first switch to the removal of all rows.
    fn run(&mut self) -> Result<()> {
        self.add_switch()?;
        self.change_port()?;
        self.add_other_tables()?;
        self.inject_faults()?;
        self.remove_all()
    }

    fn record_snapshot(&mut self, stage: &'static str) -> Result<()> {
        self.central.synchronize()?;
        self.central.check_alive()?;
        for chassis in &mut self.chassis {
            chassis.check_alive()?;
        }
        let snapshot = self.central.picture()?;
        self.snapshots.push((stage, snapshot));
        Ok(())
    }

    /// Adds a switch with one port on each chassis.
    fn add_switch(&mut self) -> Result<()> {
        let nbctl = &self.central.nbctl;
        nbctl.run("ls-add sw")?;
        // If `ovn-northd` saw both ports at once, their tunnel keys would differ between runs.
        nbctl.run("--wait=sb lsp-add sw p1 -- lsp-set-addresses p1 02:00:00:00:00:01")?;
        nbctl.run("lsp-add sw p2 -- lsp-set-addresses p2 02:00:00:00:00:02")?;
        let [first, second] = &self.chassis;
        first.plug("p1")?;
        second.plug("p2")?;
        self.central.wait_bound("p1", Some("hv1"))?;
        self.central.wait_bound("p2", Some("hv2"))?;
        // Each chassis has a flow to the other one's port.
        first.wait_flow("dl_dst=02:00:00:00:00:02", true)?;
        second.wait_flow("dl_dst=02:00:00:00:00:01", true)?;
        self.record_snapshot("a switch")
    }

    /// Changes a port's address, which must reach a chassis, and removes an interface, which must reach the Northbound
    /// database. Unix sockets have no inactivity probes, so an update that a server holds back would never arrive.
    fn change_port(&mut self) -> Result<()> {
        let nbctl = &self.central.nbctl;
        nbctl.run("lsp-set-addresses p1 02:00:00:00:00:11")?;
        let [first, second] = &self.chassis;
        second.wait_flow("dl_dst=02:00:00:00:00:11", true)?;
        second.wait_flow("dl_dst=02:00:00:00:00:01", false)?;
        first.unplug("p1")?;
        self.central.wait_bound("p1", None)?;
        self.record_snapshot("a port is down")
    }

    /// Adds rows in other tables: address sets, rules, a router, a load balancer. The monitors of a chassis exclude a
    /// switch until the chassis has a port of it.
    fn add_other_tables(&mut self) -> Result<()> {
        let nbctl = &self.central.nbctl;
        nbctl.run(r#"create Address_Set name=friends addresses="10.0.0.7""#)?;
        let rule = "ip4.src == $friends";
        let result = nbctl.ask(&["acl-add", "sw", "to-lport", "1001", rule, "drop"])?;
        ensure!(result.status == 0, "{}", result.error);
        nbctl.run(
            "lr-add r -- lrp-add r r-sw 02:00:00:00:01:01 10.0.0.254/24 \
             -- lsp-add sw sw-r -- lsp-set-type sw-r router -- lsp-set-addresses sw-r router \
             -- lsp-set-options sw-r router-port=r-sw",
        )?;
        nbctl.run("lb-add lb 10.1.1.1:80 10.0.0.7:8080,10.0.0.8:8080 tcp -- ls-lb-add sw lb")?;
        nbctl.run("ls-add apart -- lsp-add apart p3 -- lsp-set-addresses p3 02:00:00:00:00:03")?;
        self.central.synchronize()?;
        let [first, second] = &self.chassis;
        second.wait_flow("nw_src=10.0.0.7", true)?;
        ensure!(
            !second.flows()?.contains("02:00:00:00:00:03"),
            "a chassis has flows of a switch without a local port"
        );
        let nbctl = &self.central.nbctl;
        nbctl.run(r#"add Address_Set friends addresses "10.0.0.9""#)?;
        second.wait_flow("nw_src=10.0.0.9", true)?;
        first.plug("p3")?;
        self.central.wait_bound("p3", Some("hv1"))?;
        first.wait_flow("dl_dst=02:00:00:00:00:03", true)?;
        self.record_snapshot("more tables")
    }

    /// Injects faults. No data is lost, and changes that are made during a fault take effect.
    fn inject_faults(&mut self) -> Result<()> {
        self.central.kill_active_northd()?;
        for (number, fault) in self.central.home.faults().iter().enumerate() {
            let start = Instant::now();
            let [first, _] = &self.chassis;
            if number > 0 {
                first.unplug("p1")?;
                self.central.wait_bound("p1", None)?;
            }
            self.central.home.inflict(number)?;
            first.plug("p1")?;
            if fault.survived {
                self.central.wait_bound("p1", Some("hv1"))?;
            }
            self.central.home.mend()?;
            self.central.wait_bound("p1", Some("hv1"))?;
            println!("{}: {:?}", fault.name, start.elapsed());
        }
        let [first, second] = &mut self.chassis;
        second.crash_server()?;
        second.plug("p4")?;
        let nbctl = &self.central.nbctl;
        nbctl.run("lsp-add sw p4 -- lsp-set-addresses p4 02:00:00:00:00:04")?;
        self.central.wait_bound("p4", Some("hv2"))?;
        first.wait_flow("dl_dst=02:00:00:00:00:04", true)?;
        second.wait_flow("dl_dst=02:00:00:00:00:11", true)?;
        self.record_snapshot("after crashes")?;
        self.central.home.wait_alike()
    }

    fn remove_all(&mut self) -> Result<()> {
        let nbctl = &self.central.nbctl;
        nbctl.run("lr-del r -- ls-del sw -- ls-del apart -- lb-del lb")?;
        for chassis in &self.chassis {
            chassis.wait_flow("dl_dst=02:00:00:00:00", false)?;
        }
        self.record_snapshot("nothing is left")
    }
}

/// Runs the scenario on databases that `home` creates in a temporary directory.
pub fn run_scenario(
    name: &str,
    program: Program,
    home: impl FnOnce(&Path) -> Result<Box<dyn Home>>,
) -> Result<Snapshots> {
    let folder = tempfile::Builder::new().prefix("ovn-").tempdir()?;
    let start = Instant::now();
    let mut deployment = Deployment::start(program, home(folder.path())?, folder.path())?;
    if let Err(error) = deployment.run() {
        return Err(error.context(format!("{name}: {}", deployment.central.home.said())));
    }
    println!("{name}: {:?}", start.elapsed());
    Ok(deployment.snapshots)
}
