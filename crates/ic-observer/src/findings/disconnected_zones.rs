//! The findings about zones that are not connected.

use ic_view::finding::{Issue, key, key_name, shell_argument};
use ic_view::format::age;
use ic_view::kube_ovn;
use ic_view::short_list::{Remainder, short_list};
use ic_view::text::{Text, text};
use ic_view::view::{Command, Connection, FindingKind, Platform, Subject, Timestamp, Zone};

use super::failures::{is_at_raft_port, unread_reply_remedy};
use crate::reports::clients::{HostFailure, Side};
use crate::sessions::presence::{MAX_INTERRUPTION, Northbound, ZonePresence};
use crate::sessions::shortages::Shortage;
use crate::sessions::zone_list::{ZoneList, row_id};

/// The key prefix of the finding that a zone is not connected.
pub const GONE: &str = "gone";

/// Maximum number of zones or hosts that a sentence names.
const MAX_NAMES: usize = 3;

/// The effect of a disconnected `ovn-ic`.
const EFFECT: &str = "The other zones keep their routes to this zone, and traffic may still flow. \
                      Route changes no longer propagate to or from this zone.";

/// The effect of an `ovn-ic` that cannot reach the northbound database.
const NORTHBOUND_EFFECT: &str = "The zone does not learn about new transit switches. An ovn-ic that starts \
                                 without this connection neither advertises nor learns routes.";

/// Returns the finding that a zone is not connected, or `None` if it may be connected. `is_northbound_only` is whether
/// its host has a northbound session but no southbound one. `failure` is its host's current connection failure, if any.
pub fn not_connected(
    now: Timestamp,
    zone: &Zone,
    presence: &ZonePresence,
    is_northbound_only: bool,
    failure: Option<&HostFailure>,
) -> Option<Issue> {
    let Connection::Gone { since } = zone.connection else {
        return None;
    };
    let mut issue = match presence.northbound {
        Northbound::Lost(_) => without_northbound(zone),
        _ => gone(&age(now, since), zone, presence, is_northbound_only),
    };
    // A host whose connections fail has reached the port, so do not advise opening it.
    let is_told_to_open = matches!(presence.northbound, Northbound::Lost(_))
        || (is_northbound_only && zone.possible_hosts.is_empty());
    if let Some((remedy, command)) = failure.and_then(unread_reply_remedy) {
        issue.remedy = remedy;
        issue.commands = [vec![command], zone.platform.ovn_ic_log(&zone.name)].concat();
    } else if failure.is_some_and(|it| is_told_to_open || is_at_raft_port(it)) {
        // One sentence leaves room for the failure and its own remedy.
        issue.remedy = text!(
            "Check the log of its `ovn-ic`, and the address and certificate that it uses for each database."
        );
    }
    issue.grace = MAX_INTERRUPTION;
    issue.since = Some(since);
    Some(issue)
}

fn gone(age: &str, zone: &Zone, presence: &ZonePresence, is_northbound_only: bool) -> Issue {
    let name = &zone.name;
    let what = text!("{:name} has not been connected for {}", name, age);
    let remedy = text!(
        "Check why its `ovn-ic` is not connecting. If {:name} is gone for good, remove it.",
        name
    );
    let mut issue = issue(FindingKind::ZoneGone, GONE, zone, what, remedy);
    issue.effect = Text::from(EFFECT);
    issue.evidence = match presence.host() {
        Some(host) => text!("It last connected from {:address}.", host),
        None => Text::from("No session is known to belong to this zone, and its host is unknown."),
    };
    issue.commands = zone.platform.ovn_ic_log(name);
    if !zone.possible_hosts.is_empty() {
        let hosts = listed(&zone.possible_hosts, |host| text!("{:address}", host), "or");
        issue.remedy = text!(
            "The ovn-ic at {} has not been matched to a zone, so run `doctor --roll-call` to \
             identify it. If {:name} is running but its OVN is too old to answer a roll call, \
             accept this finding.",
            hosts,
            name
        );
        let accept = format!("ovn-ic-db doctor accept {}", issue.key);
        let first = [roll_call(), Command::new("", accept)];
        issue.commands.splice(0..0, first);
    } else if is_northbound_only {
        let more =
            " An ovn-ic on that host reaches the northbound database, but not the southbound one.";
        issue.evidence = text!("{}{}", issue.evidence, more);
        issue.remedy = reach_remedy(zone.platform, Side::Southbound);
    }
    if zone.possible_hosts.is_empty() && !is_northbound_only {
        let start = Command::new(name, "systemctl start ovn-ic  # if it does not run");
        // Kube-OVN's controller does not start an `ovn-ic` again that was killed.
        let mut restart = kube_ovn::restart(name);
        restart.line += "  # if its ovn-ic does not run";
        issue
            .commands
            .extend(zone.platform.commands([restart], [start]));
    }
    let remove = format!("ovn-ic-db zone remove --dry-run {}", shell_argument(name));
    issue.commands.push(Command::new("", remove));
    issue
}

fn without_northbound(zone: &Zone) -> Issue {
    let what = text!("{:name} does not reach the northbound database", zone.name);
    let remedy = reach_remedy(zone.platform, Side::Northbound);
    let kind = FindingKind::NorthboundUnreached;
    let mut issue = issue(kind, "northbound", zone, what, remedy);
    issue.effect = Text::from(NORTHBOUND_EFFECT);
    let hosts = listed(&zone.possible_hosts, |host| text!("{:address}", host), "or");
    issue.evidence = text!(
        "Its ovn-ic at {} is connected only to the southbound database.",
        hosts
    );
    issue.commands = zone.platform.ovn_ic_log(&zone.name);
    issue
}

/// Returns the remedy for an `ovn-ic` that reaches the other database, but not `side`.
fn reach_remedy(platform: Platform, side: Side) -> Text {
    let (short, port) = match side {
        Side::Northbound => ("nb", 6645),
        Side::Southbound => ("sb", 6646),
    };
    let check = |setting: String, place: &str| text!("Check {:code}{}", setting, place);
    let setting = platform.remedy(
        check(
            format!("ic-{short}-port"),
            " in its ConfigMap ovn-ic-config.",
        ),
        check(format!("--ic-{short}-db"), " on its ovn-ic command line."),
    );
    let word = side.word();
    let open =
        format!("Allow the zone to reach the {word} port (by default {port}) on all members. ");
    text!("{}{}", open, setting)
}

/// Returns the finding that some of several zones lack a session.
pub fn shortage(shortage: &Shortage, zones: &ZoneList) -> Issue {
    let is_one = shortage.missing == 1;
    let mut what = text!("{} of ", shortage.missing);
    what = match shortage.zones.len() {
        count if count > MAX_NAMES => text!("{}{} zones", what, count),
        _ => text!(
            "{}{}",
            what,
            listed(&shortage.zones, |it| text!("{:name}", it), "and")
        ),
    };
    let members = || zones.named(&shortage.zones);
    if let Some(host) = shortage.hosts.first().filter(|_| shortage.has_common_host) {
        what = text!("{}, which connect from {:address},", what, host);
    }
    let platform = Platform::common(members().map(|zone| zone.platform));
    let hosts = listed(&shortage.hosts, |host| text!("{:address}", host), "and");
    let sessions = shortage.zones.len().saturating_sub(shortage.missing);
    // The keys are unique: no zone is in two southbound shortages, and there is at most one northbound shortage.
    let first = members().next();
    let first = first.map(|zone| key_name(&zone.name, row_id(zone).unwrap_or_default()));
    let (kind, key, what, effect, evidence) = match shortage.side {
        Side::Southbound => (
            FindingKind::SessionsMissing,
            key("missing", first.as_slice()),
            text!(
                "{}{} not connected",
                what,
                if is_one { " is" } else { " are" }
            ),
            EFFECT,
            text!("Unidentified ovn-ic sessions come from {}", hosts),
        ),
        Side::Northbound => (
            FindingKind::NorthboundUnreached,
            "northbound".to_owned(),
            text!(
                "{}{} not reach the northbound database",
                what,
                if is_one { " does" } else { " do" }
            ),
            NORTHBOUND_EFFECT,
            text!("That database has too few ovn-ic sessions from {}", hosts),
        ),
    };
    let remedy =
        text!("To find out which, run `doctor --roll-call` or check the log of each `ovn-ic`.");
    let mut issue = Issue::critical(kind, key, what, remedy);
    issue.effect = Text::from(effect);
    let all = shortage.zones.len();
    issue.evidence = text!("{} (only {} for {} zones).", evidence, sessions, all);
    issue.commands = vec![roll_call()];
    issue.commands.extend(platform.ovn_ic_log("each zone"));
    issue.details.push(shortage.missing.to_string());
    issue.subjects = shortage.zones.iter().cloned().map(Subject::Zone).collect();
    issue.unaffected = sessions;
    issue.grace = MAX_INTERRUPTION;
    issue.since = Some(shortage.since);
    issue
}

fn roll_call() -> Command {
    Command::new("", "ovn-ic-db doctor --roll-call")
}

/// Returns the first items as a list: `a, b, c and 2 more`.
pub fn listed(items: &[String], text: impl Fn(&str) -> Text, conjunction: &str) -> Text {
    let items = items.iter().map(|item| text(item));
    short_list(items, MAX_NAMES, Remainder::More(conjunction))
}

/// Returns a critical issue about one zone.
pub fn issue(kind: FindingKind, about: &str, zone: &Zone, what: Text, remedy: Text) -> Issue {
    let mut issue = Issue::critical(kind, zone_key(about, zone), what, remedy);
    issue.subjects = vec![Subject::Zone(zone.name.clone())];
    issue
}

/// Returns the key of an issue about one zone.
pub fn zone_key(about: &str, zone: &Zone) -> String {
    key(
        about,
        &[key_name(&zone.name, row_id(zone).unwrap_or_default())],
    )
}
