//! Zones that must not notice what happens to the nodes: they lose no ping, and learn each new subnet in time.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use test_harness::packets::{Pings, World, ZONES, eventually, host_address};

/// Time within which the other zones must have learned a new subnet.
const MAX_DELAY: Duration = Duration::from_secs(2);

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
    let remotes = |port| Vec::from_iter(addresses.iter().map(|it| format!("$method:{it}:{port}")));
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
    world.run(&format!("db{node}"), &line).map(drop)
}

/// Running pings, and the subnets that were advertised so far.
pub struct Traffic<'a> {
    world: &'a World,
    pings: [Pings; 2],
    subnets: u8,
    /// The zones that must learn the subnets of `az2`.
    pub learners: &'static str,
}

impl<'a> Traffic<'a> {
    /// Sets the guard's mode, starts the pings, and waits until the zones are connected.
    pub fn start(world: &'a World, guard: Guard) -> Result<Traffic<'a>> {
        if guard == Guard::Enforcing {
            for zone in ZONES {
                let (from, prefix) = (host_address(zone), 15 + zone);
                let rule = format!(
                    "ovn-ic-db guard zone az{zone} --from {from} --prefixes 10.{prefix}.0.0/16"
                );
                world.run("db1", &rule)?;
            }
            // The members need a moment to announce the guard to each other.
            eventually(|| world.run("db1", "ovn-ic-db guard enforce"))?;
        }
        let pings = [
            world.start_pings("pod1", "10.17.0.2")?,
            world.start_pings("pod3", "10.16.0.2")?,
        ];
        let mut traffic = Traffic {
            world,
            pings,
            subnets: 0,
            learners: "az1 az3",
        };
        traffic.learn_subnet()?;
        Ok(traffic)
    }

    /// Gives `az2` a new subnet. Returns the time until the other zones have learned it.
    pub fn learn_subnet(&mut self) -> Result<Duration> {
        self.subnets += 1;
        let (number, learners) = (self.subnets, self.learners);
        let line = format!(
            r#"knows() {{ ovn-nbctl --db=unix:/run/hosts/$1/ovnnb_db.sock lr-route-list router | grep -F 10.17.{number}.0/24; }}
            ovn-nbctl lrp-add router new{number} "$(mac new{number})" 10.17.{number}.1/24
            start=${{EPOCHREALTIME/./}}
            for zone in {learners}; do
                until knows $zone >/dev/null; do
                    [ $SECONDS -lt 60 ] || {{ echo "$zone has not learned the subnet" >&2; exit 1; }}
                    sleep 0.02
                done
            done
            echo $((${{EPOCHREALTIME/./}} - start))"#
        );
        Ok(Duration::from_micros(
            self.world.run("az2", &line)?.trim().parse()?,
        ))
    }

    /// Checks that the zones learn a new subnet in time, and that no ping was lost. `step` is what has just happened.
    pub fn check(&mut self, step: &str) -> Result<()> {
        let context = || format!("after {step}");
        let delay = self.learn_subnet().with_context(context)?;
        println!("{:5} ms after {step}", delay.as_millis());
        ensure!(delay <= MAX_DELAY, "a subnet took {delay:?} after {step}");
        let mut pings = self.pings.iter_mut();
        pings
            .try_for_each(Pings::check_none_lost)
            .with_context(context)
    }
}
