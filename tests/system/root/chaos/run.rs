//! Plays the rounds of a run, with the checks during and after each round.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use test_harness::cluster::status::announced;
use test_harness::wait::{Wait, eventually};
use test_harness::world::Side;

use super::action::{Action, Scope};
use super::doctor;
use super::hosts::Hosts;
use super::nodes::Nodes;
use super::outsiders::Outsiders;
use super::plan::{Round, Step};
use super::setup::Setup;
use super::writers::Writers;
use super::zones::Zones;

/// Time beyond the election timer after which a client gives up a write at a node without a quorum. The members cannot
/// notice a shorter outage, so a forwarded write may outlive it.
const CLIENT_PATIENCE: Duration = Duration::from_secs(2);
/// Interval at which the view is polled. It changes about once a second.
const VIEW_INTERVAL: Duration = Duration::from_millis(700);

/// The servers, zones and clients of one run.
pub struct ChaosRun {
    pub outsiders: Outsiders,
    /// The writers of the northbound and of the southbound database.
    pub writers: [Writers; 2],
    pub zones: Zones,
    pub nodes: Nodes,
    pub hosts: Hosts,
    pub directory: PathBuf,
    /// The nodes that a step of this round has taken out of service.
    impaired: Vec<usize>,
    /// Number of rounds so far, by which checks take turns among the nodes and ports.
    turn: usize,
}

impl ChaosRun {
    pub fn start(setup: Setup, directory: &Path) -> Result<Self> {
        let hosts = Hosts::create(setup, directory)?;
        let mut run = Self {
            outsiders: Outsiders::default(),
            writers: Side::BOTH.map(Writers::new),
            nodes: Nodes::start(setup, &hosts, directory)?,
            zones: Zones::start(setup, &hosts, directory)?,
            hosts,
            directory: directory.to_owned(),
            impaired: Vec::new(),
            turn: 0,
        };
        eventually(|| run.zones.record_lasting())?;
        run.check_all_is_well()?;
        Ok(run)
    }

    /// Returns `preferred` or the next node that no step has impaired. If there is none, returns the first node.
    pub fn sound_node(&self, preferred: usize) -> usize {
        let mut nodes = (preferred..preferred + 3).map(|node| node % 3);
        let is_sound =
            |node: &usize| self.nodes.all[*node].works() && !self.impaired.contains(node);
        nodes.find(is_sound).unwrap_or(0)
    }

    pub fn play(&mut self, round: &Round) -> Result<()> {
        self.turn += 1;
        let mut steps = self.resolve_targets(round)?;
        if round.has_any(&[Action::SuspendGuard]) || round.has_any(&Action::EMPTY) {
            self.outsiders.finish()?;
            self.outsiders.is_paused = true;
        }
        for writers in &mut self.writers {
            writers.connect(&self.nodes)?;
        }
        self.zones.change()?;
        for (owner, step) in &steps {
            self.nodes.note(&format!("begin {step:?}"))?;
            self.send_writes();
            if step.action.scope() == Scope::Node {
                self.impaired.push(step.target);
            }
            self.begin(*owner, *step)
                .with_context(|| format!("at the beginning of {step:?}"))?;
            self.move_address_to_sound_node(*step)?;
        }
        let silenced = steps.iter().find(|(_, step)| step.action.silences_node());
        self.check_meanwhile(round, silenced.map(|(_, step)| step.target))
            .context("during the last round")?;
        if round.is_nested {
            steps.reverse();
        }
        for (owner, step) in steps {
            self.nodes.note(&format!("end {step:?}"))?;
            self.end(owner, step)
                .with_context(|| format!("at the end of {step:?}"))?;
        }
        self.impaired.clear();
        self.check_all_is_well().context("after the last round")
    }

    /// Returns the numbered steps of a round, with the nodes' own numbers as their targets.
    fn resolve_targets(&self, round: &Round) -> Result<Vec<(usize, Step)>> {
        let leader = self.nodes.southbound_leader()?;
        let mut steps = round.steps.clone();
        for step in steps
            .iter_mut()
            .filter(|it| it.action.scope() != Scope::Zone)
        {
            step.target = (leader + step.target) % self.nodes.setup.node_count();
        }
        Ok(steps.into_iter().enumerate().collect())
    }

    fn send_writes(&mut self) -> [Vec<(usize, usize)>; 2] {
        self.writers.each_mut().map(Writers::send)
    }

    fn move_address_to_sound_node(&mut self, step: Step) -> Result<()> {
        if step.action == Action::DropOneLink {
            // Either end of the link can be the one that loses its leader.
            self.impaired.push((step.target + 1) % 3);
        }
        let Some(holder) = self.hosts.address_holder else {
            return Ok(());
        };
        let node = self.sound_node(holder);
        // If all nodes are impaired, the address stays. The router would refuse a route to an isolated one.
        if node == holder || self.impaired.contains(&node) {
            return Ok(());
        }
        self.hosts.move_address(node)
    }

    pub fn send_outsiders(&mut self, node: usize) -> Result<()> {
        let side = Side::BOTH[self.turn % 2];
        self.outsiders
            .try_all(self.nodes.setup, &self.hosts, node, side)
    }

    /// Checks what must hold while all steps of a round are under way.
    fn check_meanwhile(&mut self, round: &Round, silenced: Option<usize>) -> Result<()> {
        let (setup, sent) = (self.nodes.setup, self.send_writes());
        let timeout = Instant::now() + Duration::from_millis(setup.timer.into()) + CLIENT_PATIENCE;
        self.send_outsiders(
            self.impaired
                .first()
                .copied()
                .unwrap_or(self.sound_node(self.turn)),
        )?;
        self.zones.change()?;
        if !round.is_brief {
            self.check_zones_or_doctor(round)?;
        }
        let silenced = silenced.filter(|_| round.keeps_quorum(setup));
        if silenced.is_some() || !(round.is_brief || round.keeps_quorum(setup)) {
            std::thread::sleep(timeout.saturating_duration_since(Instant::now()));
        }
        self.writers.iter_mut().try_for_each(Writers::close)?;
        let Some(silenced) = silenced else {
            return Ok(());
        };
        let (node, witness) = (
            &self.nodes.all[silenced],
            &self.nodes.all[self.sound_node(0)],
        );
        for ((writers, sent), side) in self.writers.iter_mut().zip(sent).zip(Side::BOTH) {
            let sent = sent.into_iter().filter(|(node, _)| *node == silenced);
            let keys: Vec<_> = sent.map(|(_, key)| key).collect();
            self.nodes
                .note(&format!("{side:?}: writes {keys:?} are given up"))?;
            if node.works() {
                // A node that has stalled must get to see the closed sessions before its link returns.
                eventually(|| announced(&node.socket(side), side))?;
            }
            writers.confirm_given_up(witness, &keys)?;
        }
        Ok(())
    }

    /// Waits until each zone is current, or is stuck for a good reason and `doctor` says so.
    fn check_zones_or_doctor(&mut self, round: &Round) -> Result<()> {
        let stuck = round
            .steps
            .iter()
            .filter(|it| it.action.scope() == Scope::Zone);
        let stuck: Vec<_> = stuck.map(|step| step.target).collect();
        if !round.keeps_service(self.nodes.setup) {
            let wait = Wait::new("current zones or a finding").every(VIEW_INTERVAL);
            return wait.until_ok(|| {
                let current = self.zones.check_current(&[]);
                current.or_else(|_| self.nodes.working().try_for_each(doctor::check_alarmed))
            });
        }
        Wait::new("current zones").until_ok(|| self.zones.check_current(&stuck))?;
        let node = &self.nodes.all[self.sound_node(self.turn)];
        stuck.into_iter().try_for_each(|zone| {
            let wait = Wait::new("a finding").every(VIEW_INTERVAL);
            wait.until_ok(|| doctor::check_names_zone(node, zone))
        })
    }

    pub fn wait_for_new_subnets(&mut self) -> Result<()> {
        self.zones.change()?;
        Wait::new("current zones").until_ok(|| self.zones.check_current(&[]))
    }

    fn check_all_is_well(&mut self) -> Result<()> {
        let current = self.wait_for_new_subnets();
        // An exit or a lost port explains more than the timeout that follows from it.
        self.nodes.check_alive()?;
        self.zones.check_lasting()?;
        current?;
        self.nodes.note("the zones are current")?;
        self.nodes.wait_until_healthy()?;
        for node in self.nodes.working() {
            let wait = Wait::new("no findings").every(VIEW_INTERVAL);
            wait.until_ok(|| doctor::check_silent(node))?;
        }
        let node = self.sound_node(self.turn);
        eventually(|| doctor::check_command_silent(&self.nodes.all[node]))?;
        for writers in &mut self.writers {
            writers.check(&self.nodes)?;
        }
        // Each node has applied a new write by now, and so has the current rules.
        if std::mem::take(&mut self.outsiders.is_paused) {
            eventually(|| self.zones.check_withheld())?;
        }
        self.zones.check_withheld()?;
        self.zones.check_lasting()?;
        self.send_outsiders(node)?;
        self.outsiders.check()
    }
}
