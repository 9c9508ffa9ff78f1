//! Asks `ovn-trace` for each equal-cost path of a packet, and decides whether its output can be trusted.

use std::collections::HashSet;
use std::io;

use ic_view::text::{Text, text};
use ic_view::unseen;
use ic_view::view::Check;

use crate::Evidence;
use crate::ovn_trace::{Course, End, Packet};
use crate::routing::MAX_PATHS;
use crate::zone::Zone;

/// Number of runs after which no further subnets are tried. Each run reads the whole southbound database.
const MAX_RUNS: usize = 240;

/// Runs `ovn-trace` on the southbound database of the named zone.
pub type Tracer<'a> = dyn FnMut(&str, &Packet) -> io::Result<TraceOutput> + 'a;

/// What `ovn-trace` has printed before it exited with 0.
#[derive(Debug)]
pub struct TraceOutput {
    pub output: String,
    pub errors: String,
}

/// The runs of `ovn-trace` for one command.
pub struct Runs<'t> {
    tracer: &'t mut Tracer<'t>,
    count: usize,
    /// The zones that are not tried again.
    failed_zones: HashSet<String>,
    /// The zones for which the `ovn-trace` of this host is missing or does not work.
    zones_without_tool: Vec<String>,
    /// A sentence for each look that has failed, including the databases that could not be read.
    pub failures: Vec<Text>,
    /// Sentences about warnings that do not change the result.
    pub notes: Vec<Text>,
}

impl<'t> Runs<'t> {
    pub fn new(evidence: &Evidence, tracer: &'t mut Tracer<'t>) -> Runs<'t> {
        Runs {
            tracer,
            count: 0,
            failed_zones: HashSet::new(),
            zones_without_tool: Vec::new(),
            failures: evidence.failures.clone(),
            notes: Vec::new(),
        }
    }

    pub fn is_exhausted(&self) -> bool {
        self.count >= MAX_RUNS
    }

    /// Returns the commands that repeat `command` in each zone that needs its own `ovn-trace`.
    pub fn checks_in_zones(&self, evidence: &Evidence, command: &[&str]) -> Vec<Check> {
        let check =
            |zone: &String| unseen::local_zone_check(zone, evidence.platform(zone), command);
        self.zones_without_tool.iter().map(check).collect()
    }

    /// Returns the output for each equal-cost path. `None` if a run has failed, with the reason among the failures.
    pub fn all_paths(&mut self, zone: &Zone, mut packet: Packet) -> Option<Vec<String>> {
        if !zone.southbound.is_read || self.failed_zones.contains(&zone.name) {
            return None;
        }
        let (mut outputs, mut paths) = (Vec::new(), 1);
        while outputs.len() < paths {
            packet.path = outputs.len() + 1;
            match self.run(&zone.name, &packet) {
                Ok((output, count)) => {
                    paths = paths.max(count);
                    outputs.push(output);
                }
                Err(error) => {
                    self.failed_zones.insert(zone.name.clone());
                    push_new(&mut self.failures, failure(&zone.name, &error));
                    if error.kind() != io::ErrorKind::InvalidData {
                        self.zones_without_tool.push(zone.name.clone());
                    }
                    return None;
                }
            }
        }
        Some(outputs)
    }

    /// Returns the output for one path, and the number of paths that it shows. The error is
    /// [`io::ErrorKind::InvalidData`] if another `ovn-trace` would do no better.
    fn run(&mut self, zone: &str, packet: &Packet) -> io::Result<(String, usize)> {
        self.count += 1;
        let TraceOutput { output, errors } = (self.tracer)(zone, packet)?;
        // A skipped flow can show a drop that does not happen, or hide one. But `ovn-controller` also skips a flow that
        // names a missing set, so the trace is right then.
        let (dangling, unread): (Vec<_>, Vec<_>) = errors
            .lines()
            .filter_map(skipped_flow)
            .partition(|(_, why)| {
                why.contains("expecting address set name")
                    || why.contains("expecting port group name")
            });
        if let Some((flow, why)) = unread.into_iter().min() {
            let cause = if why.starts_with("actions") {
                "it may be from a different OVN release than the zone runs"
            } else {
                "an ACL or a policy has an invalid match, or ovn-trace is older than the zone's OVN"
            };
            return Err(io::Error::other(format!(
                "{flow:.200}: parsing {why:.200}; {cause}"
            )));
        }
        let invalid = |why: String| io::Error::new(io::ErrorKind::InvalidData, why);
        let Course { end, paths, .. } = Course::parse(&output);
        // It exits with 0 also if it does not know the port.
        if !output.starts_with("# ") || end == End::Unreadable {
            let why = output
                .lines()
                .next()
                .or(errors.lines().last())
                .unwrap_or("no output");
            return Err(invalid(format!("{why:.300}")));
        }
        if paths > MAX_PATHS {
            return Err(invalid(format!(
                "there are more than {MAX_PATHS} equal-cost paths"
            )));
        }
        if let Some((_, why)) = dangling.into_iter().min() {
            let note = text!(
                "In {:name}, an ACL or a policy has no effect, because it refers to a set that does not exist: parsing {}.",
                zone,
                format!("{why:.200}")
            );
            push_new(&mut self.notes, note);
        }
        Ok((output, paths))
    }
}

/// Returns the flow and the reason in a line such as `TIME|1|ovntrace|WARN|FLOW: parsing actions failed (WHY)`.
fn skipped_flow(line: &str) -> Option<(&str, &str)> {
    let message = line.split_once("|WARN|").map_or(line, |(_, it)| it);
    let (flow, why) = message.rsplit_once(": parsing ")?;
    (why.starts_with("actions failed") || why.starts_with("expression failed"))
        .then_some((flow, why))
}

fn failure(zone: &str, error: &io::Error) -> Text {
    let unseen = "so NAT, policies and ACLs were not checked";
    let remedy: Text = text!(
        "To use a zone's own `ovn-trace`, run `ovn-ic-db` on the host or in the pod that serves the zone's databases."
    );
    let failure: Text = text!(
        "`ovn-trace` failed for {:name}, {} there: {}.",
        zone,
        unseen,
        error.to_string()
    );
    match error.kind() {
        io::ErrorKind::NotFound => text!("`ovn-trace` is not installed, {}. {}", unseen, remedy),
        io::ErrorKind::InvalidData => failure,
        _ => text!("{} {}", failure, remedy),
    }
}

/// Appends an item unless the list has it.
pub fn push_new<T: PartialEq>(list: &mut Vec<T>, item: T) {
    if !list.contains(&item) {
        list.push(item);
    }
}
