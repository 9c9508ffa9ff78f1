//! Turns the failing paths into issues.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Duration;

use ic_view::extent::part;
use ic_view::finding::{Issue, MAX_SENTENCES, key, key_name};
use ic_view::format::{age, count};
use ic_view::short_list::{Remainder, short_list};
use ic_view::text::{Text, text};
use ic_view::view::{FindingKind, PathState, Severity, Subject};
use rustc_hash::FxHashSet;

use crate::advice::Advice;
use crate::blame::Group;
use crate::memory::Memory;
use crate::survey::{Listed, Survey};

/// Time for which a fault must last. A gateway's failover takes less.
pub(crate) const GRACE: Duration = Duration::from_secs(20);
/// Time for which a path that was not measured must be up to show that a loss or a small MTU is over, in milliseconds. A
/// new publisher needs that long to find them.
const SETTLING_TIME: u64 = 40_000;
/// Maximum number of items that a list names. The others are counted.
const MAX_NAMED: usize = 4;

/// Findings from the rows that explain a failure of each path at their port or on their switch.
const EXPLAIN_THEIR_PLACE: [FindingKind; 4] = [
    FindingKind::AddressTwice,
    FindingKind::NoPath,
    FindingKind::SwitchMismatch,
    FindingKind::TunnelKeyTwice,
];
/// Findings after which no tunnel of their zones need be as the rows say.
const EXPLAIN_THEIR_ZONE: [FindingKind; 3] = [
    FindingKind::TunnelAddressTwice,
    FindingKind::TunnelKeyTwice,
    FindingKind::ZoneTwice,
];

/// The ways in which a path fails. Each has its own kind of finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Fault {
    Down,
    /// It has never answered, which may be on purpose.
    Silent,
    Loss,
    Mtu,
}

impl Fault {
    pub const ALL: [Fault; 4] = [Fault::Down, Fault::Silent, Fault::Loss, Fault::Mtu];

    /// Returns the fault of a failing state. Whether a path that is down is only silent depends on more than its state.
    pub fn of(state: PathState) -> Fault {
        match state {
            PathState::Loss => Fault::Loss,
            PathState::SmallPackets => Fault::Mtu,
            _ => Fault::Down,
        }
    }

    /// Returns the word that keys and the saved state have.
    pub fn name(self) -> &'static str {
        self.words().0
    }

    /// Returns for how many milliseconds a path must be free of it after a gap in the results.
    pub fn settling_time(self) -> u64 {
        match self {
            Fault::Down | Fault::Silent => 0,
            Fault::Loss | Fault::Mtu => SETTLING_TIME,
        }
    }

    fn kind(self) -> FindingKind {
        match self {
            Fault::Down => FindingKind::TunnelDown,
            Fault::Silent => FindingKind::TunnelSilent,
            Fault::Loss => FindingKind::TunnelLoss,
            Fault::Mtu => FindingKind::TunnelMtu,
        }
    }

    /// Returns whether its finding names gateways, which then are part of the fingerprint. What may be on purpose stays
    /// accepted after a failover.
    pub fn names_gateways(self) -> bool {
        matches!(self, Fault::Down | Fault::Loss)
    }

    /// Returns whether a path in this state is known to be free of it.
    pub fn is_over(self, state: PathState) -> bool {
        match self {
            Fault::Down | Fault::Silent => state.answers(),
            Fault::Loss => state.answers() && state != PathState::Loss,
            Fault::Mtu => state == PathState::Up,
        }
    }

    /// Returns its word in a key, and what the tunnels do.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Fault::Down => ("down", "do not answer"),
            Fault::Silent => ("silent", "have never answered"),
            Fault::Loss => ("loss", "lose packets"),
            Fault::Mtu => ("mtu", "carry only small packets"),
        }
    }
}

/// An issue, with its paths.
pub(crate) type Explained<'a> = (Issue, Vec<Listed<'a>>);

/// What a survey adds to the other issues.
#[derive(Debug, Default)]
pub struct Judgement {
    issues: Vec<Issue>,
    /// The evidence for the issues that explain a failure, by their keys.
    evidence: HashMap<String, Text>,
}

impl Judgement {
    pub fn add_to(&self, issues: &mut Vec<Issue>) {
        for issue in issues.iter_mut() {
            if let Some(evidence) = self.evidence.get(&issue.key) {
                let space = if issue.evidence.is_empty() { "" } else { " " };
                issue.evidence = text!("{}{}{}", issue.evidence, space, evidence);
            }
        }
        issues.extend(self.issues.iter().cloned());
    }
}

impl<'a> Survey<'a> {
    /// Returns the issues of the tunnels. If one of the `others` explains a failure, it gets the evidence instead. Also
    /// returns what the next survey needs to know.
    pub fn judge(
        &self,
        others: &[Issue],
        is_accepted: impl Fn(&str) -> bool,
    ) -> (Judgement, Memory) {
        let causes = self.causes_of_ports(&causes(others, is_accepted));
        let mut explained: BTreeMap<usize, Vec<Listed>> = BTreeMap::new();
        let mut own = Vec::with_capacity(self.failing().count());
        for path in self.failing() {
            match causes[path.to].or(causes[path.from]) {
                // No row can cause a small MTU.
                Some(place) if path.result.state != PathState::SmallPackets => {
                    explained.entry(place).or_default().push(*path);
                }
                _ => own.push(*path),
            }
        }
        let mut memory = Memory {
            witnesses: self.witnesses.clone(),
            cut_offs: self.cut_offs.clone(),
            ways_back: self.ways_back(),
            ended: self.ended.clone(),
            ..Memory::default()
        };
        let mut issues = Vec::from_iter(self.issues(own, &mut memory).into_iter().map(|it| it.0));
        issues.extend(self.silence_issue());
        issues.extend(self.cut_off_issues());
        let evidence = explained
            .iter()
            .map(|(place, paths)| (others[*place].key.clone(), self.evidence(paths)));
        let evidence = evidence.collect();
        (Judgement { issues, evidence }, memory)
    }

    /// Returns for each port the place of the issue that explains its failures.
    fn causes_of_ports(&self, causes: &HashMap<Subject, usize>) -> Vec<Option<usize>> {
        let mut places = vec![None; self.layout.ends.len()];
        if causes.is_empty() {
            return places;
        }
        for (port, place) in places.iter_mut().enumerate() {
            let port = self.layout.port(port);
            let (zone, switch) = (port.zone.clone(), port.switch.clone());
            let subjects = [
                Subject::Zone(zone.clone()),
                Subject::Switch(switch.clone()),
                Subject::Port { zone, switch },
            ];
            *place = subjects.iter().find_map(|it| causes.get(it).copied());
        }
        places
    }

    /// Returns the issues of some paths.
    pub(crate) fn issues(&self, paths: Vec<Listed<'a>>, memory: &mut Memory) -> Vec<Explained<'a>> {
        let with = |has: &dyn Fn(&Listed) -> bool| -> Vec<Listed> {
            paths.iter().copied().filter(has).collect()
        };
        let loss = with(&|it| {
            it.result.state == PathState::Loss || (it.result.is_lossy && !self.has_outage(it))
        });
        let small = with(&|it| it.result.state == PathState::SmallPackets);
        let mut silent = with(&|it| it.result.state == PathState::Down && !self.is_critical(it));
        let mut down = paths;
        down.retain(|it| it.result.state == PathState::Down && self.is_critical(it));
        let down = self.groups(Fault::Down, down, memory);
        if !silent.is_empty() {
            // A path that is new to a dead gateway, or between zones whose other paths have died, has the same cause.
            let dead: HashSet<usize> = down
                .iter()
                .flat_map(|it| it.gateways.iter().copied())
                .collect();
            let cut: FxHashSet<_> = down
                .iter()
                .flat_map(|it| &it.paths)
                .map(|it| self.zones_of(it))
                .collect();
            silent.retain(|it| {
                !cut.contains(&self.zones_of(it)) && self.sides(it).all(|it| !dead.contains(&it.0))
            });
        }
        let groups = [
            (Fault::Down, down),
            (Fault::Silent, self.groups(Fault::Silent, silent, memory)),
            (Fault::Loss, self.groups(Fault::Loss, loss, memory)),
            (Fault::Mtu, self.groups(Fault::Mtu, small, memory)),
        ];
        let mut issues = Vec::new();
        for (fault, groups) in groups {
            for (group, former) in self.with_identities(fault, groups) {
                let since = group.paths.iter().map(|it| self.since(fault, it, memory));
                let mut issue = Issue {
                    since: since.min(),
                    ..self.issue(fault, &group)
                };
                former.inspect(|it| it.apply_to(&mut issue));
                let identity = former
                    .cloned()
                    .or_else(|| self.identity(fault, &group, &issue));
                memory.identities.extend(identity);
                let measured = group
                    .paths
                    .iter()
                    .map(|it| it.stale_since.unwrap_or(self.now));
                if let Some(measured) = measured.max().filter(|it| *it < self.now) {
                    let time = age(self.now, measured);
                    issue.what = text!("{} (last measured {} ago)", issue.what, time);
                }
                issues.push((issue, group.paths));
            }
        }
        issues
    }

    /// Returns whether the zones of a path have had a tunnel down for long enough for a finding. A publisher ends an
    /// earlier loss only after 20 turns, which take longer with many tenants or on a busy machine.
    fn has_outage(&self, path: &Listed) -> bool {
        let pair = self.layout.fault_key(Fault::Down, path.from, path.to);
        let since = self.former.failing.get(&pair);
        since.is_some_and(|it| u128::from(self.now.saturating_sub(*it)) >= GRACE.as_millis())
    }

    /// Returns whether a path that is down cannot be explained by a policy or by isolation on purpose.
    pub(crate) fn is_critical(&self, path: &Listed) -> bool {
        let far = self.layout.ends[path.to].gateway;
        let is_host_dead = || match path.stale_since {
            // The paths that have shown a host to be up may have expired too, so the last verdict stands.
            Some(_) => {
                let pair = self.layout.fault_key(Fault::Down, path.from, path.to);
                self.former.failing.contains_key(&pair)
            }
            None => far.is_some_and(|it| !self.is_reached(it)),
        };
        path.result.has_answered
            || path.result.cause.is_some_and(|it| it.is_proven_fault())
            || self.may_return_to_dead_address(path)
            || (path.result.is_host_silent && is_host_dead())
    }

    pub(crate) fn key(&self, fault: Fault, group: &Group) -> String {
        let names = group
            .zones
            .iter()
            .map(|it| key_name(self.layout.zone(*it), self.layout.zone_hashes[*it]));
        let names: Vec<String> = names.take(2).collect();
        let about = if group.gateways.is_empty() {
            "path"
        } else {
            "gateway"
        };
        key(&format!("{about}-{}", fault.name()), &names)
    }

    fn issue(&self, fault: Fault, group: &Group) -> Issue {
        let zones = group.zones.iter().map(|it| self.layout.zone(*it));
        let place = self.place(group, fault.names_gateways());
        let what = text!("The tunnels {} {}", place, fault.words().1);
        let severity = if fault == Fault::Down {
            Severity::Critical
        } else {
            Severity::Warning
        };
        let mut issue = Issue::new(
            fault.kind(),
            severity,
            self.key(fault, group),
            what,
            Text::new(),
        );
        issue.subjects = zones.map(|it| Subject::Zone(it.to_owned())).collect();
        if !group.gateways.is_empty() {
            issue.extent = self.far_zones(group);
        }
        issue.set_switches(self.switches_of(&group.paths));
        issue.evidence = self.evidence(&group.paths);
        issue.grace = GRACE;
        let cause = group
            .paths
            .iter()
            .filter_map(|it| it.result.cause)
            .min_by_key(|it| !it.is_proven_fault());
        let advice = cause.map(|it| it.advice()).unwrap_or_default();
        match fault {
            Fault::Down => {
                issue.remedy = with_advice(Text::new(), &advice);
                if issue.remedy.is_empty() {
                    issue.remedy = text!(
                        "Run `ovn-ic-db ping` on the gateway that has measured this, which shows the error."
                    );
                }
                issue.effect = text!(
                    "Traffic through the tunnels {} is probably lost.",
                    self.place(group, false)
                );
            }
            Fault::Silent => {
                let purpose = "If a policy or an ACL admits only pods, or if the zones are isolated on purpose, accept this finding.";
                issue.remedy = with_advice(purpose.into(), &advice);
            }
            Fault::Loss => issue.remedy = Advice::Loss.text(),
            Fault::Mtu => {
                let sizes = group
                    .paths
                    .iter()
                    .filter_map(|it| it.result.figures.largest_packet);
                let size = sizes.min().unwrap_or_default();
                issue.remedy = text!(
                    "Raise the MTU of the network between the gateways, or give the pods an MTU of at most {}. If they have that already, accept this finding.",
                    size
                );
                issue.effect = text!(
                    "Packets of more than {} bytes are lost {}.",
                    size,
                    self.pairs(group)
                );
                issue.details = vec![size.to_string()];
            }
        }
        issue
    }

    /// Returns the zones with which a blamed gateway fails, as the extent of its issue.
    fn far_zones(&self, group: &Group) -> Vec<u32> {
        let zones = group
            .paths
            .iter()
            .flat_map(|it| <[usize; 2]>::from(self.zones_of(it)));
        let zones = FxHashSet::from_iter(zones).into_iter();
        let far = zones.filter(|it| !group.zones.contains(it));
        let mut parts = Vec::from_iter(far.map(|it| part(self.layout.zone(it))));
        parts.sort_unstable();
        parts
    }

    /// Returns where the tunnels are: `of az3's gateway gw3`, or `between az1 (gw1) and az2 (gw2)`.
    fn place(&self, group: &Group, names_gateways: bool) -> Text {
        let hosts = |gateways: &BTreeSet<usize>| {
            named(
                gateways
                    .iter()
                    .map(|it| text!("{:name}", self.layout.gateway(*it).host)),
                "gateways",
            )
        };
        let mut gateways: BTreeMap<usize, BTreeSet<usize>> = BTreeMap::new();
        if names_gateways {
            let sides = group.paths.iter().flat_map(|it| self.sides(it));
            for (gateway, zone) in FxHashSet::from_iter(sides.map(|it| (it.0, it.1))) {
                gateways.entry(zone).or_default().insert(gateway);
            }
        }
        let end = |zone: &usize| match gateways.get(zone) {
            Some(own) => text!("{:name} ({})", self.layout.zone(*zone), hosts(own)),
            None => text!("{:name}", self.layout.zone(*zone)),
        };
        match group.zones.len() {
            1 => text!("of {}", named(group.zones.iter().map(end), "zones")),
            2 => text!("between {}", named(group.zones.iter().map(end), "zones")),
            _ => self.pairs_with(group, end),
        }
    }

    fn pairs(&self, group: &Group) -> Text {
        self.pairs_with(group, |zone| text!("{:name}", self.layout.zone(*zone)))
    }

    /// Returns `between az1 and az2, and between az1 and az3`.
    fn pairs_with(&self, group: &Group, end: impl Fn(&usize) -> Text) -> Text {
        let mut pairs = Vec::from_iter(group.paths.iter().map(|it| self.zone_pair(it)));
        pairs.sort_unstable();
        pairs.dedup();
        let pairs = pairs.iter().map(|(one, other)| {
            text!(
                "between {} and {}",
                end(&(*one as usize)),
                end(&(*other as usize))
            )
        });
        named(pairs, "pairs of zones")
    }

    /// Returns what the gateways have seen, once for all switches between two of them, and whose publisher is silent.
    fn evidence(&self, paths: &[Listed]) -> Text {
        let ends = &self.layout.ends;
        let mut seen = FxHashSet::default();
        seen.reserve(paths.len());
        let mut distinct = paths
            .iter()
            .filter(|it| seen.insert((ends[it.from].gateway_hash, ends[it.to].gateway_hash)));
        let mut sentences: Vec<Text> = distinct
            .by_ref()
            .take(MAX_NAMED)
            .map(|it| self.observation(it))
            .collect();
        match distinct.count() {
            0 => {}
            1 => sentences.push("One more tunnel fails.".into()),
            more => sentences.push(text!("{} more tunnels fail.", count(more as u64))),
        }
        let gateways: FxHashSet<usize> = paths
            .iter()
            .flat_map(|it| self.sides(it))
            .map(|it| it.0)
            .collect();
        let silent = self.silent.iter().filter(|it| gateways.contains(it.0));
        let silent = silent.map(|(gateway, last)| (self.layout.gateway(*gateway), last));
        sentences.extend(silent.take(MAX_NAMED).map(|(gateway, last)| {
            text!(
                "The publisher on {:name} of {:name} went silent {} ago.",
                gateway.host,
                gateway.zone,
                age(self.now, *last)
            )
        }));
        let joined = sentences
            .into_iter()
            .reduce(|all, it| text!("{} {}", all, it));
        joined.unwrap_or_default()
    }

    fn observation(&self, path: &Listed) -> Text {
        let end = |port| {
            text!(
                "{:name} of {:name}",
                self.layout.host(port),
                self.layout.port(port).zone
            )
        };
        let time = path
            .stale_since
            .map(|it| format!(", {} ago", age(self.now, it)));
        text!(
            "From {} to {}{}: {}.",
            end(path.from),
            end(path.to),
            time.unwrap_or_default(),
            self.result(path)
        )
    }

    /// Returns what was measured of a failing path, in lower case.
    pub(crate) fn result(&self, path: &Listed) -> Text {
        let (state, figures, note) = (path.result.state, path.result.figures, self.note(path));
        match (state, figures.loss_percent, figures.largest_packet) {
            (PathState::Loss, Some(percent), _) => text!("{}% loss", u16::from(percent)),
            (PathState::SmallPackets, _, Some(size)) => {
                text!("the largest packet has {} bytes", size)
            }
            _ if note.is_empty() => state.words().into(),
            _ => note,
        }
    }
}

/// Returns the places of the issues that explain a failure, by their subjects. An accepted finding must not hide a
/// dead gateway.
fn causes(issues: &[Issue], is_accepted: impl Fn(&str) -> bool) -> HashMap<Subject, usize> {
    let critical = issues
        .iter()
        .enumerate()
        .filter(|it| it.1.severity == Severity::Critical && !is_accepted(&it.1.key));
    let mut causes = HashMap::new();
    for (place, issue) in critical {
        let explains = |subject: &&Subject| match subject {
            Subject::Port { .. } | Subject::Switch(_) => EXPLAIN_THEIR_PLACE.contains(&issue.kind),
            Subject::Zone(_) => EXPLAIN_THEIR_ZONE.contains(&issue.kind),
            Subject::Subnet { .. } | Subject::Member(_) => false,
        };
        causes.extend(
            issue
                .subjects
                .iter()
                .filter(explains)
                .map(|it| (it.clone(), place)),
        );
    }
    causes
}

/// Appends as much of the advice as a remedy has room for.
fn with_advice(mut remedy: Text, advice: &[Advice]) -> Text {
    for text in advice.iter().map(Advice::text) {
        if remedy.is_empty() {
            remedy = text;
        } else if remedy.sentences() + text.sentences() <= MAX_SENTENCES {
            remedy = text!("{} {}", remedy, text);
        }
    }
    remedy
}

/// Joins the first items as in a sentence, and counts the others.
pub(crate) fn named(items: impl ExactSizeIterator<Item = Text>, plural: &str) -> Text {
    short_list(items, MAX_NAMED, Remainder::Other(plural))
}
