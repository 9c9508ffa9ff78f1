//! Builds the verdict: one sentence that summarizes the state of the interconnection.

use std::collections::BTreeSet;

use ic_paths::reach::Reach;
use ic_view::text::{Span, Text, text};
use ic_view::view::{
    Connection, Database, Finding, FindingKind, Member, Severity, Subject, Timestamp, Verdict,
    Zone, is_starting,
};

use super::ranking;
use super::tracker::Tracker;
use crate::wording;

/// Maximum number of zones or members that are named.
const MAX_NAMES: usize = 5;

/// Returns the verdict. Checks the conditions from worst to best, and describes the first one that applies.
pub fn verdict<'a>(
    now: Timestamp,
    own: &str,
    databases: &[Database],
    members: &[Member],
    zones: impl ExactSizeIterator<Item = &'a Zone>,
    reach: Reach,
    tracker: &Tracker,
) -> Verdict {
    let findings = tracker.findings();
    if is_starting(databases) {
        return sentence(
            Some(Severity::Warning),
            Text::from("The server is starting."),
        );
    }

    let is_about_own =
        |finding: &&Finding| finding.subjects.first() == Some(&Subject::Member(own.to_owned()));
    let own_lag = findings
        .iter()
        .filter(|finding| finding.kind == FindingKind::MemberBehind)
        .find(is_about_own);
    let lag = members.iter().find(|member| member.host == own);
    if let (Some(finding), Some(lag)) = (own_lag, lag.and_then(|member| member.lag)) {
        let lag = wording::entries(lag);
        let text = format!("This member is {lag} behind, so its data may be stale.");
        return sentence(Some(finding.severity), Text::from(text));
    }
    if databases.iter().any(|database| !database.served) {
        let unserved = databases.iter().filter(|database| !database.served);
        let has_quorum = unserved
            .clone()
            .all(|database| database.connected * 2 > database.voters);
        let what = if has_quorum { "No leader" } else { "No quorum" };
        let since = unserved.filter_map(|database| database.leaderless_since);
        let since = wording::clock_time(now, since.min().unwrap_or(now));
        let text = format!("{what}: no changes have been possible since {since}.");
        return sentence(Some(Severity::Critical), Text::from(text));
    }

    let mut flagged: BTreeSet<&str> = BTreeSet::new();
    let mut severity = None;
    for finding in findings {
        for zone in finding.subjects.iter().filter_map(Subject::zone) {
            flagged.insert(zone);
            severity = Some(severity.unwrap_or(finding.severity).min(finding.severity));
        }
    }
    let (mut all, mut connected, mut unknown) = (0, 0, 0);
    let mut problems = Vec::new();
    let mut first = None;
    for zone in zones {
        all += 1;
        first.get_or_insert(&zone.name);
        connected += usize::from(matches!(zone.connection, Connection::Connected { .. }));
        unknown += usize::from(zone.connection == Connection::Unknown);
        if flagged.contains(zone.name.as_str()) {
            problems.push(zone.name.as_str());
        }
    }
    if !problems.is_empty() {
        return sentence(severity, problem_zones(&problems, all, tracker));
    }
    let zones = match (all, connected, first) {
        (1, 1, Some(name)) => text!("The only zone, {:name}, is connected", name),
        (1, _, Some(name)) if unknown == 1 => {
            let text = Text::from("It is not known yet whether the only zone, ");
            text!("{}{:name}, is connected", text, name)
        }
        (1, _, Some(name)) => {
            text!(
                "The only zone, {:name}, is not connected at the moment",
                name
            )
        }
        (0, ..) => Text::from("No zone is registered yet"),
        (2, 2, _) => Text::from("Both zones are connected"),
        _ if connected == all => text!("All {} zones are connected", all),
        _ if unknown == all => text!("The connection state of the {} zones is not known yet", all),
        _ => {
            let verb = if connected == 1 { "is" } else { "are" };
            let rest = match unknown {
                0 => " at the moment".to_owned(),
                1 => "; the state of 1 zone is unknown".to_owned(),
                _ => format!("; the state of {unknown} zones is unknown"),
            };
            text!("{} of {} zones {} connected{}", connected, all, verb, rest)
        }
    };
    let text = match findings {
        [] if all > 1 && connected == all => text!("{}{}", zones, paths(reach)),
        [] => text!("{}.", zones),
        _ => text!("{}.", other_problems(text!("{}, but ", zones), findings)),
    };
    sentence(findings.iter().map(|finding| finding.severity).min(), text)
}

/// Returns the end of the sentence that all zones are connected. The rows show what a zone is offered,
/// not what it has learned or what packets do.
fn paths(reach: Reach) -> &'static str {
    match reach {
        Reach::All => ", and are offered each other's subnets.",
        Reach::Neighbors => ", and those that share a transit switch are offered routes over it.",
        Reach::NoRoutes => {
            ". No subnets are advertised, and static routes inside the zones are not visible here."
        }
        Reach::Unproven => ".",
        // It becomes a finding if it lasts, unless it was accepted.
        Reach::Broken => ". Not every path between them is complete.",
    }
}

/// Appends the problems that are not about zones, such as `the disk of member 192.168.65.5 is full`.
fn other_problems(text: Text, findings: &[Finding]) -> Text {
    if let [finding] = findings {
        let mut text = text;
        let start = text.0.len();
        text.0.extend(finding.what.0.iter().cloned());
        if let Some(Span::Plain(words)) = text.0.get_mut(start)
            && let Some(letter) = words.get_mut(..1)
        {
            letter.make_ascii_lowercase();
        }
        return text;
    }
    let count = findings.len();
    let hosts: BTreeSet<&str> = findings
        .iter()
        .filter_map(|finding| match finding.subjects.first()? {
            Subject::Member(host) => Some(host.as_str()),
            _ => None,
        })
        .collect();
    let all_members = findings
        .iter()
        .all(|finding| matches!(finding.subjects.first(), Some(Subject::Member(_))));
    match hosts.len() {
        1 if all_members => {
            let hosts = hosts.iter().map(|host| text!("{:address}", host));
            let text = text!("{}member ", text).with_list(hosts, "and");
            text!("{} has {} problems", text, count)
        }
        2..=MAX_NAMES if all_members => {
            let text = text!("{}{} members have problems: ", text, hosts.len());
            let hosts = hosts.iter().map(|host| text!("{:address}", host));
            text.with_list(hosts, "and")
        }
        _ => text!("{}there are {} other problems", text, count),
    }
}

fn sentence(severity: Option<Severity>, text: Text) -> Verdict {
    Verdict { severity, text }
}

/// Returns `5 of 6 zones have problems: az1, az2, az3, az4 and az6.` For more zones, describes the most urgent outage
/// instead.
fn problem_zones(problems: &[&str], all: usize, tracker: &Tracker) -> Text {
    let count = problems.len();
    let verb = if count == 1 { "has" } else { "have" };
    let zones = if all == 1 { "zone" } else { "zones" };
    let text = text!("{} of {} {} {} problems", count, all, zones, verb);
    if count > MAX_NAMES
        && let Some(first) = ranking::first_about_zones(tracker.findings())
    {
        let size = tracker.outage_size();
        return match outage_words(first.kind).filter(|_| size > 1) {
            Some(words) if size == count => text!("{} of {} zones {}.", count, all, words),
            Some(words) => text!("{}: {} {}.", text, size, words),
            None => text!("{}. {}.", text, first.what),
        };
    }
    let names = problems.iter().map(|name| text!("{:name}", name));
    text!("{}.", text!("{}: ", text).with_list(names, "and"))
}

/// Returns what several zones with findings of a kind have in common. `None` if a finding's own sentence has to say it.
fn outage_words(kind: FindingKind) -> Option<&'static str> {
    Some(match kind {
        FindingKind::ZoneGone | FindingKind::SessionsMissing => "are not connected",
        FindingKind::NorthboundUnreached => "do not reach the northbound database",
        FindingKind::SwitchDeleted | FindingKind::NoSwitch => "have lost a transit switch",
        FindingKind::NoGateway => "lack a gateway",
        FindingKind::TunnelDown => "have tunnels that are down",
        FindingKind::GatewaySilent => "have a silent gateway",
        FindingKind::NoPort => "lack a port",
        FindingKind::SubnetOverlap => "have overlapping subnets",
        FindingKind::WritesRejected => "have their writes rejected",
        _ => return None,
    })
}
