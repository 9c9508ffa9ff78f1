//! Turns the failing paths into issues.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Duration;

use ic_view::finding::{Issue, MAX_SENTENCES, key, key_name};
use ic_view::format::{age, count};
use ic_view::text::{Text, text};
use ic_view::view::{FindingKind, PathState, Severity, Subject};

use crate::advice::Advice;
use crate::blame::Group;
use crate::memory::Memory;
use crate::survey::{Listed, Survey};

/// Time for which a fault must last. A gateway's failover takes less.
pub(crate) const GRACE: Duration = Duration::from_secs(20);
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

/// An issue, with the ports of its paths.
pub(crate) type Explained = (Issue, Vec<(usize, usize)>);

impl<'a> Survey<'a> {
    /// Adds the issues of the tunnels to the others. If one of those explains a failure, it gets the evidence instead.
    /// Returns what the next survey needs to know.
    pub fn add_issues(
        &self,
        issues: &mut Vec<Issue>,
        is_accepted: impl Fn(&str) -> bool,
    ) -> Memory {
        let causes = causes(issues, is_accepted);
        let mut explained: BTreeMap<usize, Vec<Listed>> = BTreeMap::new();
        let mut own = Vec::new();
        for path in self.listed.iter().filter(|it| it.result.state.is_failing()) {
            match self.cause_among(&causes, path) {
                Some(place) => explained.entry(place).or_default().push(*path),
                None => own.push(*path),
            }
        }
        for (place, paths) in explained {
            let evidence = &mut issues[place].evidence;
            let space = if evidence.is_empty() { "" } else { " " };
            *evidence = text!("{}{}{}", *evidence, space, self.evidence(&paths));
        }
        let mut memory = Memory {
            witnesses: self.witnesses.clone(),
            ..Memory::default()
        };
        issues.extend(self.issues(&own, &mut memory).into_iter().map(|it| it.0));
        memory
    }

    fn cause_among(&self, causes: &HashMap<Subject, usize>, path: &Listed) -> Option<usize> {
        // No row can cause a small MTU.
        if causes.is_empty() || path.result.state == PathState::SmallPackets {
            return None;
        }
        let ports = [path.to, path.from].map(|it| self.layout.port(it));
        let mut subjects = ports.into_iter().flat_map(|port| {
            let (zone, switch) = (port.zone.clone(), port.switch.clone());
            [
                Subject::Zone(zone.clone()),
                Subject::Switch(switch.clone()),
                Subject::Port { zone, switch },
            ]
        });
        subjects.find_map(|it| causes.get(&it).copied())
    }

    /// Returns the issues of some paths.
    pub(crate) fn issues(&self, paths: &[Listed<'a>], memory: &mut Memory) -> Vec<Explained> {
        let with = |has: &dyn Fn(&Listed) -> bool| -> Vec<Listed> {
            paths.iter().copied().filter(has).collect()
        };
        let down = with(&|it| it.result.state == PathState::Down);
        let (down, mut silent): (Vec<_>, Vec<_>) =
            down.into_iter().partition(|it| self.is_critical(it));
        let down = self.groups(Fault::Down, &down, memory);
        // A path that is new to a dead gateway, or between zones whose other paths have died, has the same cause.
        let dead: HashSet<usize> = down
            .iter()
            .flat_map(|it| it.gateways.iter().copied())
            .collect();
        let cut: HashSet<_> = down
            .iter()
            .flat_map(|it| &it.paths)
            .map(|it| self.zones_of(it))
            .collect();
        silent.retain(|it| {
            !cut.contains(&self.zones_of(it)) && self.sides(it).all(|it| !dead.contains(&it.0))
        });
        let loss = with(&|it| it.result.is_lossy || it.result.state == PathState::Loss);
        let small = with(&|it| it.result.state == PathState::SmallPackets);
        let groups = [
            (Fault::Down, down),
            (Fault::Silent, self.groups(Fault::Silent, &silent, memory)),
            (Fault::Loss, self.groups(Fault::Loss, &loss, memory)),
            (Fault::Mtu, self.groups(Fault::Mtu, &small, memory)),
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
                issues.push((
                    issue,
                    group.paths.iter().map(|it| (it.from, it.to)).collect(),
                ));
            }
        }
        issues
    }

    /// Returns whether a path that is down cannot be explained by a policy or by isolation on purpose.
    fn is_critical(&self, path: &Listed) -> bool {
        let far = self.layout.ends[path.to].gateway;
        path.result.has_answered
            || path.result.cause.is_some_and(|it| it.is_proven_fault())
            || (path.result.is_host_silent && far.is_some_and(|it| !self.is_reached(it)))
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
        key(&format!("{about}-{}", fault.words().0), &names)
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
        for (gateway, zone, _) in group.paths.iter().flat_map(|it| self.sides(it)) {
            gateways.entry(zone).or_default().insert(gateway);
        }
        let end = |zone: &usize| match gateways.get(zone).filter(|_| names_gateways) {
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
        let pairs: BTreeSet<_> = group.paths.iter().map(|it| self.zones_of(it)).collect();
        let pairs = pairs
            .iter()
            .map(|(one, other)| text!("between {} and {}", end(one), end(other)));
        named(pairs, "pairs of zones")
    }

    /// Returns what the gateways have seen, once for all switches between two of them, and whose publisher is silent.
    fn evidence(&self, paths: &[Listed]) -> Text {
        let ends = &self.layout.ends;
        let mut seen = HashSet::new();
        let mut distinct = paths
            .iter()
            .filter(|it| seen.insert((ends[it.from].gateway, ends[it.to].gateway)));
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
        let gateways: BTreeSet<usize> = paths
            .iter()
            .flat_map(|it| self.sides(it))
            .map(|it| it.0)
            .collect();
        let silent = gateways
            .iter()
            .filter_map(|it| Some((self.layout.gateway(*it), self.silent.get(it)?)));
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
        text!(
            "From {} to {}: {}.",
            end(path.from),
            end(path.to),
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
    let all = items.len();
    let shown = if all > MAX_NAMED { MAX_NAMED - 1 } else { all };
    let others = (all > shown).then(|| text!("{} other {}", count((all - shown) as u64), plural));
    Text::new().with_list(items.take(shown).chain(others), "and")
}
