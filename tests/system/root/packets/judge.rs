//! Runs a script in a world, and checks the output of `doctor` and `trace` against what happens to real packets.
//!
//! Each expectation is a state that the world must eventually reach, so a busy machine only makes the test slower.

use std::collections::HashSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde_json::Value;
use test_harness::packets::{Pings, World, ZONES, in_parallel};
use test_harness::wait::eventually;

use crate::root::packets::entry::{Answer, Manager, Probe, Script};

/// The node that is asked.
const NODE: &str = "db1";
/// Prints, at a pod, the arguments of `trace` that name it as the source.
pub const PRINT_SOURCE: &str = "echo -n ${SWITCH:+--switch $SWITCH} $ADDRESS";
/// Longer than any finding about zones waits before it counts.
const GRACE: Duration = Duration::from_secs(31);
/// Findings about the database itself, which a busy machine or the skipped time can cause.
const ABOUT_MEMBERS: [&str; 7] = [
    "no_quorum",
    "member_joining",
    "member_gone",
    "member_behind",
    "clocks_differ",
    "frequent_elections",
    "disk_full",
];

#[derive(Debug, Deserialize, PartialEq)]
struct Finding {
    key: String,
    kind: String,
    severity: String,
    commands: Vec<Command>,
    subjects: Vec<Value>,
}

#[derive(Debug, Deserialize, PartialEq, Eq, Hash)]
struct Command {
    at: String,
    line: String,
}

impl Finding {
    fn is_due(&self, script: &Script) -> bool {
        script.kind.as_ref() == Some(&self.kind) || script.blamed.iter().any(|it| self.names(it))
    }

    fn names(&self, zone: &str) -> bool {
        let subjects = self.subjects.iter();
        let mut rows = subjects.flat_map(|it| [it, &it["port"], &it["subnet"]]);
        rows.any(|row| row["zone"] == zone)
    }
}

/// Plays a script, and returns the keys of the findings that it caused.
pub fn play(world: &World, script: &Script) -> Result<Vec<String>> {
    if let Manager::KubeOvn(line) = script.manager {
        let start = format!("start_kube_ovn {line}");
        in_parallel(&ZONES, |n| world.run(&format!("az{n}"), &start))?;
    }
    if let Some(zones) = &script.tenant {
        world.run(NODE, &format!("add_tenant {zones}"))?;
    }
    for step in &script.steps {
        world.run(&step.host, &step.line)?;
    }
    eventually(|| check_pings(world, &script.probes)).context("the entry is wrong")?;
    let findings = judge(world, script).with_context(|| doctor(world))?;
    if script.has_finding() {
        let before = doctor(world);
        mend(world, script, &findings).with_context(|| {
            format!("before the remedy:\n{before}\nafter it:\n{}", doctor(world))
        })?;
    }
    Ok(findings.into_iter().map(|finding| finding.key).collect())
}

fn doctor(world: &World) -> String {
    let output = world.output(NODE, "ovn-ic-db doctor");
    output.map_or_else(|error| error.to_string(), |output| output.stdout)
}

/// Waits until the pings, the findings and the traces are as expected, and returns the findings.
fn judge(world: &World, script: &Script) -> Result<Vec<Finding>> {
    // The first view has the present rows, and the second one all findings about them.
    world.skip_time(NODE, Duration::from_secs(1))?;
    world.skip_time(NODE, GRACE)?;
    eventually(|| {
        // A longer step would leave a second without writes, and twins are found by writing in most seconds.
        world.skip_time(NODE, Duration::from_secs(1))?;
        let found = findings(world)?;
        check_findings(script, &found)?;
        check_pings(world, &script.probes)?;
        in_parallel(&script.probes, |probe| check_trace(world, probe))?;
        // Nobody should type the remedy for a state that the zones only pass through.
        ensure!(findings(world)? == found, "the findings keep changing");
        Ok(found)
    })
}

fn findings(world: &World) -> Result<Vec<Finding>> {
    let mut doctor = world.json(NODE, "ovn-ic-db doctor --format json")?;
    let mut findings: Vec<Finding> = serde_json::from_value(doctor["findings"].take())?;
    findings.retain(|finding| !ABOUT_MEMBERS.contains(&finding.kind.as_str()));
    Ok(findings)
}

fn check_findings(script: &Script, findings: &[Finding]) -> Result<()> {
    for zone in &script.blamed {
        let explains = |kind: &str| match &script.kind {
            Some(expected) => kind == expected,
            // That the zone's ovn-ic is gone does not explain lost packets.
            None => kind != "zone_gone",
        };
        let blames =
            |it: &Finding| it.severity == "critical" && explains(&it.kind) && it.names(zone);
        ensure!(
            findings.iter().any(blames),
            "no critical finding names {zone}"
        );
    }
    if let Some(kind) = &script.kind {
        ensure!(findings.iter().any(|it| it.kind == *kind), "no {kind}");
    }
    for finding in findings {
        let is_true = finding.is_due(script) || script.tolerated.contains(&finding.kind);
        ensure!(is_true, "the finding {} is false", finding.key);
    }
    Ok(())
}

fn check_pings(world: &World, probes: &[Probe]) -> Result<()> {
    world.recompute_flows()?;
    let check = |probe: &Probe| {
        let reached = in_parallel(&probe.pings, |(pod, target)| world.reaches(pod, target))?;
        let passes = !reached.contains(&false);
        let result = if passes { "pass" } else { "are lost" };
        ensure!(passes == probe.passes, "pings {result}: {:?}", probe.pings);
        Ok(())
    };
    in_parallel(probes, check).map(drop)
}

fn check_trace(world: &World, probe: &Probe) -> Result<()> {
    let (pod, target) = &probe.pings[0];
    let from = world.run(pod, PRINT_SOURCE)?;
    let to = target.rsplit(' ').next().unwrap_or_default();
    let line = format!("ovn-ic-db trace {from} {to}");
    let output = world.output(NODE, &line)?;
    let is_expected = probe
        .answers
        .iter()
        .any(|it| output.status == Some(*it as i32));
    ensure!(is_expected, "{line} disagrees:\n{output}");
    Ok(())
}

/// Types the commands that fit the zones' manager, in their order.
fn type_commands(world: &World, script: &Script, findings: &[Finding]) -> Result<()> {
    let mut typed = HashSet::new();
    for finding in findings.iter().filter(|it| it.is_due(script)) {
        // Nobody types a line again because another finding has it too.
        for command in finding.commands.iter().filter(|it| !typed.contains(it)) {
            let is_at_node = matches!(command.at.as_str(), "" | "any node");
            let is_for_kube_ovn = command.line.starts_with("kubectl");
            if !is_at_node && is_for_kube_ovn == (script.manager == Manager::Operator) {
                continue;
            }
            let fill = |line: String, (word, value): &(String, String)| line.replace(word, value);
            let line = script.placeholders.iter().fold(command.line.clone(), fill);
            // The chassis of a host is named after it.
            let chassis_host = line.split_once("  # on chassis gw-").map(|(_, host)| host);
            let hosts = match chassis_host.unwrap_or(&command.at) {
                _ if is_at_node => vec![NODE],
                "each zone" => vec!["az1", "az2", "az3"],
                at => vec![script.typed_at.as_deref().unwrap_or(at)],
            };
            let quoted = line.replace('\'', r"'\''");
            for host in hosts {
                world.run(host, &format!("TYPED='{quoted}'\n{line}"))?;
            }
        }
        typed.extend(&finding.commands);
    }
    Ok(())
}

/// Types the commands of all findings, and waits until the lost pings are back and the findings are gone. No bystander
/// may lose a ping meanwhile.
fn mend(world: &World, script: &Script, findings: &[Finding]) -> Result<()> {
    let start = |(pod, address): &(String, String)| world.start_pings(pod, address);
    let mut bystanders = in_parallel(&script.bystanders, start)?;
    type_commands(world, script, findings)?;
    if script.only_looks {
        ensure!(
            judge(world, script)? == findings,
            "the findings have changed"
        );
    }
    for step in &script.mends {
        world.run(&step.host, &step.line)?;
    }
    let mut mended = script.clone();
    (mended.blamed, mended.kind) = (Vec::new(), None);
    for probe in mended.probes.iter_mut().filter(|probe| probe.is_blamed) {
        probe.passes = true;
        if probe.answers != [Answer::Unknown] {
            probe.answers = &[Answer::Path];
        }
        probe.pings.truncate(1);
    }
    eventually(|| check_pings(world, &mended.probes))?;
    judge(world, &mended)?;
    bystanders.iter_mut().try_for_each(Pings::check_none_lost)
}
