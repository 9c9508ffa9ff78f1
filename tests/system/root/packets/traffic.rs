//! Checks that changes to the nodes do not affect the zones: they must lose no ping, and must learn each new subnet.

use anyhow::{Context, Result};
use test_harness::packets::{Pings, World, ZONES, host_address};

use crate::root::packets::sessions::{SessionLogs, Setback, check_setbacks};

/// Whether the guard is off or enforcing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Guard {
    Off,
    Enforcing,
}

/// Returns the addresses of the nodes with these numbers.
pub fn nodes(numbers: &[u8]) -> Vec<String> {
    numbers.iter().map(|it| host_address(100 + it)).collect()
}

/// Restarts the `ovn-ic` of a zone with other addresses. It uses TLS if its host has `IC_KEYS`.
pub fn connect_zone(world: &World, zone: u8, addresses: &[String]) -> Result<()> {
    let remotes = |port| {
        addresses
            .iter()
            .map(|it| format!("$method:{it}:{port}"))
            .collect::<Vec<_>>()
    };
    let (northbound, southbound) = (remotes(6645).join(","), remotes(6646).join(","));
    let line = format!(
        "method=${{IC_KEYS:+ssl}}; method=${{method:-tcp}}
        remember OVN_IC_NB_DB={northbound} OVN_IC_SB_DB={southbound}; stop ovn-ic; start_ic"
    );
    world.run(&format!("az{zone}"), &line).map(drop)
}

/// Makes a node the leader of both databases.
pub fn make_leader(world: &World, node: u8) -> Result<()> {
    let line = format!(
        "ovn-ic-db cluster transfer-leader {}",
        host_address(100 + node)
    );
    // A transfer gives up on a slow successor, and any member can then win the election.
    world.run_until_ok(&format!("db{node}"), &line).map(drop)
}

/// Gives each zone a rule with its address and its subnet, and enforces the rules.
pub fn enforce_guard(world: &World) -> Result<()> {
    for zone in ZONES {
        let (from, prefix) = (host_address(zone), 15 + zone);
        let rule =
            format!("ovn-ic-db guard zone az{zone} --from {from} --prefixes 10.{prefix}.0.0/16");
        world.run("db1", &rule)?;
    }
    // The members need a moment to announce the guard to each other.
    world
        .run_until_ok("db1", "ovn-ic-db guard enforce")
        .map(drop)
}

/// Running pings, and the subnets that were advertised so far.
pub struct Traffic<'a> {
    world: &'a World,
    pings: [Pings; 2],
    logs: SessionLogs,
    subnets: u8,
    /// The zones that must learn the subnets of `az2`.
    pub learners: &'static [&'static str],
}

impl<'a> Traffic<'a> {
    /// Sets the guard's mode, starts the pings, and waits until the zones are connected.
    pub fn start(world: &'a World, guard: Guard) -> Result<Traffic<'a>> {
        if guard == Guard::Enforcing {
            enforce_guard(world)?;
        }
        let pings = [
            world.start_pings("pod1", "10.17.0.2")?,
            world.start_pings("pod3", "10.16.0.2")?,
        ];
        let mut traffic = Traffic {
            world,
            pings,
            logs: SessionLogs::default(),
            subnets: 0,
            learners: &["az1", "az3"],
        };
        traffic.learn_subnet()?;
        Ok(traffic)
    }

    /// Gives `az2` a new subnet, and waits until the other zones have learned it. Returns what has held the zones up since
    /// the previous subnet.
    pub fn learn_subnet(&mut self) -> Result<Vec<Setback>> {
        self.subnets += 1;
        let (number, learners) = (self.subnets, self.learners.join(" "));
        let line = format!(
            r#"knows() {{ [[ $(ovn-nbctl --db=unix:../$1/ovnnb_db.sock lr-route-list router) == *10.17.{number}.0/24* ]]; }}
            ovn-nbctl lrp-add router new{number} 02:00:00:00:02:{number:02x} 10.17.{number}.1/24
            for zone in {learners}; do echo "waiting for $zone"; await knows $zone; done"#
        );
        self.world.run("az2", &line)?;
        let mut setbacks = Vec::new();
        for zone in self.learners.iter().chain(&["az2"]) {
            setbacks.extend(self.logs.read_when_connected(self.world, zone)?);
        }
        Ok(setbacks)
    }

    /// Checks that the zones learn a new subnet, that no member has held them up, and that no ping was lost. `step` is what
    /// has just happened.
    pub fn check(&mut self, step: &str) -> Result<()> {
        self.check_except(step, None)
    }

    /// Does the same after a step that has stopped or started the node at an address. That node may turn zones away.
    pub fn check_except(&mut self, step: &str, stopped: Option<&str>) -> Result<()> {
        let context = || format!("after {step}");
        let setbacks = self.learn_subnet().with_context(context)?;
        println!("after {step}: {setbacks:?}");
        check_setbacks(&setbacks, stopped).with_context(context)?;
        self.check_none_lost().with_context(context)
    }

    /// Checks only that no ping was lost.
    pub fn check_none_lost(&mut self) -> Result<()> {
        self.pings.iter_mut().try_for_each(Pings::check_none_lost)
    }
}
