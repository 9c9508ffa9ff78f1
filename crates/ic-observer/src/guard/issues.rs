//! The findings of the guard.

use std::time::Duration;

use ic_guard::rules::{BrokenRule, MODE_KEY, Mode, Rules};
use ic_view::finding::{Issue, key_of, shell_argument};
use ic_view::format::{counted, duration};
use ic_view::text::{Text, text};
use ic_view::view::{
    Command, FindingKind, GuardedZone, Refusal, RefusalKind, Severity, Subject, Zone,
};
use ic_view::{guard_wording, ovn_bugs};

use super::advice::{Advice, Adviser};
use super::refusals::REFUSAL_TIME;
use super::remedies::{self, command};
use super::rule_changes::rule_changes;
use crate::time::Time;

/// A command writes the two copies of the rules one after the other. They may differ for this long.
const COPY_GRACE: Duration = Duration::from_secs(10);
/// How long a member may take to announce guard support after it has connected.
const ANNOUNCEMENT_GRACE: Duration = Duration::from_secs(5);
/// Maximum number of broken rules per database that become findings.
const MAX_BROKEN: usize = 20;
/// Maximum number of withheld prefixes that a finding names.
const MAX_NAMED: usize = 3;

/// Returns the finding that routes of a zone are withheld. `privileged` is a host whose `ovn-ic` sees them anyway.
pub fn withheld(
    zone: &GuardedZone,
    rules: &Rules,
    details: Option<&Zone>,
    privileged: Option<&str>,
) -> Issue {
    let is_enforced = rules.mode() == Mode::Enforce;
    let verb = if is_enforced {
        "withholds"
    } else {
        "would withhold"
    };
    let routes = counted(zone.withheld_count, "route");
    let what = text!("The guard {} {} of ", verb, routes);
    let remedy = if zone.rule.is_none() {
        text!(
            "Verify that the zone belongs here, and then create its rule with `ovn-ic-db guard zone`. If it was shut \
             out on purpose, delete its rows with `ovn-ic-db zone remove`."
        )
    } else if zone.above_limit < zone.withheld_count {
        text!(
            "Stop advertising these routes. If they do belong to the zone, add them to its rule \
             with `--add-prefixes`."
        )
    } else {
        text!("Advertise fewer routes from the zone, or raise `--max-prefixes` in its rule.")
    };
    let severity = if is_enforced && zone.routes == 0 {
        Severity::Critical
    } else {
        Severity::Warning
    };
    let (kind, key) = (FindingKind::RoutesWithheld, key_of("withheld", &zone.name));
    let mut issue = Issue::new(
        kind,
        severity,
        key,
        text!("{}{:name}", what, zone.name),
        remedy,
    );
    issue.effect = Text::from(if is_enforced {
        "The other zones do not learn these routes, so they send no traffic over them."
    } else {
        "The other zones still learn these routes, because the guard is not enforcing yet."
    });
    if !zone.seen_by.is_empty() {
        issue.effect = text!(
            "The routes are not withheld from {}, which the guard does not restrict.",
            guard_wording::names(&zone.seen_by)
        );
    } else if let Some(host) = privileged {
        issue.effect = text!(
            "The routes are not withheld from the ovn-ic at {:address}, which the guard does not restrict.",
            host
        );
    }
    issue.subjects = vec![Subject::Zone(zone.name.clone())];
    for (index, route) in zone.withheld.iter().take(MAX_NAMED).enumerate() {
        let (before, separator) = if index == 0 { (": ", "") } else { (", ", " ") };
        issue.what = text!("{}{}{:address}", issue.what, before, route.network);
        let evidence = text!("{}{}{:address}", issue.evidence, separator, route.network);
        issue.evidence = text!("{}: {}.", evidence, guard_wording::reason(route));
        issue.subjects.push(Subject::Subnet {
            zone: zone.name.clone(),
            network: route.network.clone(),
        });
    }
    if zone.withheld.is_empty() {
        issue.evidence = Text::from("The zone advertises more prefixes than its limit allows.");
    }
    if (1..zone.withheld_count).contains(&zone.withheld.len().min(MAX_NAMED)) {
        issue.what = text!("{}, ...", issue.what);
    }
    issue.commands = remedies::for_withheld(zone, rules, details);
    issue.commands.push(command("guard"));
    issue.since = zone.withheld_since;
    issue
}

/// Returns the finding that a client is refused.
pub fn refused(refusal: &Refusal, adviser: &Adviser) -> Issue {
    let verb = if refusal.enforced {
        "refuses"
    } else {
        "would refuse"
    };
    let (kind, about, object) = match refusal.kind {
        RefusalKind::Write => (FindingKind::WriteRefused, "refused-write", "writes"),
        RefusalKind::Connection => (FindingKind::HostRefused, "refused-host", "connections"),
        RefusalKind::Raft => (FindingKind::HostRefused, "refused-node", "Raft connections"),
    };
    let what = text!("The guard {} {} from ", verb, object);
    let mut what = text!("{}{:address}", what, refusal.host);
    if let Some(owner) = &refusal.owner {
        what = text!("{} to rows of {:name}", what, owner);
    }
    let Advice { remedy, commands } = adviser.advise(refusal);
    let renaming = adviser.renaming(refusal);
    let remedy = if refusal.what.is_empty() || renaming.is_some() {
        remedy
    } else {
        text!("It tried to {}. {}", refusal.what, remedy)
    };
    let key = key_of(about, &refusal.host.replace(':', "."));
    let mut issue = Issue::warning(kind, key, what, remedy);
    issue.effect = Text::from(match (refusal.enforced, refusal.kind) {
        (false, _) => "Nothing is refused until the guard is enforcing.",
        (true, RefusalKind::Write) => {
            "If the client is an ovn-ic, none of its changes reach the other zones. Those zones are not otherwise affected."
        }
        (true, RefusalKind::Connection) => {
            "If the client is an ovn-ic, route changes no longer propagate to or from its zone."
        }
        (true, RefusalKind::Raft) => "The node cannot join the cluster.",
    });
    issue.evidence = text!(
        "The guard reports: {}. The finding clears {} after the last attempt.",
        guard_wording::refusal(refusal),
        duration(0.plus(REFUSAL_TIME))
    );
    // The subject is the client's zone, not the zone whose rows were protected.
    if let [zone] = &refusal.zones[..] {
        issue.subjects = vec![Subject::Zone(zone.clone())];
    }
    issue.commands = commands;
    if let Some((_, new)) = renaming.filter(|_| refusal.enforced) {
        issue.severity = Severity::Critical;
        // Kube-OVN recreates the zone's ports, possibly with different tunnel keys.
        issue.remedy = text!("{} {}", issue.remedy, ovn_bugs::stale_flows());
        let recompute = "ovn-appctl -t ovn-controller inc-engine/recompute  # on its gateways, if traffic does not return";
        issue.commands.push(Command::new(new, recompute));
    }
    issue.commands.push(command("guard"));
    issue.since = Some(refusal.first);
    issue
}

/// Returns the findings about the stored rules.
pub fn of_rules(northbound: &Rules, southbound: &Rules) -> Vec<Issue> {
    let only_northbound = northbound
        .broken()
        .iter()
        .take(MAX_BROKEN)
        .filter(|rule| southbound.broken().iter().all(|it| it.key != rule.key))
        .map(|rule| broken(rule, "northbound"));
    let mut issues: Vec<Issue> = southbound
        .broken()
        .iter()
        .take(MAX_BROKEN)
        .map(|rule| broken(rule, "southbound"))
        .chain(only_northbound)
        .collect();
    if let Some(change) = rule_changes(northbound, southbound).first() {
        let what = Text::from("The two databases have different rules for the guard");
        let remedy = Text::from(
            "Set the guard's mode again to copy the southbound rules to the northbound database. \
             `--dry-run` shows which rules would be replaced.",
        );
        let (kind, key) = (FindingKind::RulesDiffer, "rules-differ".to_owned());
        let mut issue = Issue::warning(kind, key, what, remedy);
        issue.effect = Text::from("Each database applies its own copy of the rules.");
        issue.evidence = text!("The first key that differs is {:code}.", change.key);
        issue.commands = vec![command(format!("guard {}", southbound.mode()))];
        issue.grace = COPY_GRACE;
        issues.push(issue);
    }
    issues
}

fn broken(rule: &BrokenRule, database: &str) -> Issue {
    let what = text!("The guard's rule {:code} cannot be parsed", rule.key);
    let remedy = text!("Replace or remove the rule: {}.", rule.error);
    let (kind, key) = (FindingKind::RuleBroken, key_of("broken", &rule.key));
    let mut issue = Issue::critical(kind, key, what, remedy);
    issue.evidence = text!("The {} database has {:code}.", database, rule.value);
    issue.effect = Text::from("The rule grants nothing while the guard is enforcing.");
    issue.commands = vec![match rule.zone() {
        Some(zone) if rule.value.to_lowercase().contains("cert") => {
            remedies::zone_command(zone, "--certificate COMMON-NAME --prefixes NETWORKS")
        }
        Some(zone) => remedies::zone_command(zone, "--from NETWORKS --prefixes NETWORKS"),
        None if rule.key == MODE_KEY => command("guard enforce"),
        None => command(format!("guard remove {}", shell_argument(&rule.key))),
    }];
    if rule.key == MODE_KEY {
        issue.effect = Text::from("The guard is enforcing.");
    }
    issue
        .subjects
        .extend(rule.zone().map(|zone| Subject::Zone(zone.to_owned())));
    issue
}

/// Returns the finding that a member does not enforce the rules.
pub fn unguarded(host: &str) -> Issue {
    let what = text!("Member {:address} does not support the guard", host);
    let remedy = Text::from("Upgrade the member, or remove it from the cluster.");
    let key = key_of("unguarded", &host.replace(':', "."));
    let mut issue = Issue::critical(FindingKind::MemberUnguarded, key, what, remedy);
    issue.effect =
        Text::from("The member's clients see withheld routes and can change any zone's rows.");
    issue.evidence = Text::from("It has not announced guard support to the other members.");
    issue.subjects = vec![Subject::Member(host.to_owned())];
    issue.commands = vec![command("cluster members")];
    issue.grace = ANNOUNCEMENT_GRACE;
    issue
}
