//! Watches the `ovn-ic-nbctl --wait=sb` counters for zones that lag behind them or count past them.
//!
//! While the two databases' counters differ, each `ovn-ic` from OVN 24.03 on increments its zone's counter until it
//! equals the northbound counter. The last zone to get there makes the two databases' counters equal.

use std::collections::HashMap;
use std::time::Duration;

use ic_view::finding::Issue;
use ic_view::text::{Text, text};
use ic_view::view::{Command, Connection, FindingKind, IC_NBCTL, Platform, Subject, Timestamp};

use super::disconnected_zones::listed;
use crate::reports::clients::Counters;
use crate::reports::member::Sighting;
use crate::sessions::zone_list::ZoneList;
use crate::time::Time;

/// A zone has stopped incrementing if its counter is unchanged for this long.
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// How long zones must count past the northbound counter before that is a finding.
const RUNAWAY_GRACE: Duration = Duration::from_secs(5);

/// How long a zone may be late.
const LATE_GRACE: Duration = Duration::from_secs(15);

/// How long a zone may take to answer a roll call. `doctor` waits for 5 s before it shows the findings.
const SILENT_GRACE: Duration = Duration::from_secs(3);

/// Maximum number of silent zones for which a log command is suggested.
const MAX_LOGS: usize = 3;

/// The counters, and when each zone's counter last changed.
#[derive(Debug, Default)]
pub struct CounterWatch {
    counters: Counters,
    /// The last change of each zone's counter that was seen.
    changes: HashMap<String, Timestamp>,
}

impl CounterWatch {
    /// Records the current counters.
    pub fn update(&mut self, now: Timestamp, counters: Counters) {
        let former = std::mem::replace(&mut self.counters, counters);
        let former: HashMap<String, i64> = former.zones.into_iter().collect();
        self.changes.retain(|_, time| now.since(*time) <= MAX_PAUSE);
        for (zone, value) in &self.counters.zones {
            if former.get(zone).is_some_and(|former| former < value) {
                self.changes.insert(zone.clone(), now);
            }
        }
    }

    /// Returns what is wrong with the counters, or `None` if nothing is.
    pub fn issue(&self, zones: &ZoneList, sightings: &[Sighting]) -> Option<Issue> {
        let counters = &self.counters;
        if counters.requested == counters.reached {
            return None;
        }
        let (mut ahead, mut late) = (Vec::new(), Vec::new());
        for (zone, value) in &counters.zones {
            match self.changes.contains_key(zone) {
                true if *value > counters.requested => ahead.push(zone.clone()),
                false if *value != counters.requested => late.push(zone.clone()),
                _ => {}
            }
        }
        if counters.is_roll_call {
            late = able_to_answer(&late, zones, sightings);
        }
        let (mut issue, names) = match ahead.is_empty() {
            false => (runaway(counters, &ahead), ahead),
            _ if late.is_empty() || counters.requested < counters.reached => return None,
            _ if counters.is_roll_call => (silent(&late, zones), late),
            _ => (held_up(counters, &late, zones), late),
        };
        issue.subjects = names.into_iter().map(Subject::Zone).collect();
        Some(issue)
    }
}

/// Returns the zones in `names` that are connected through an `ovn-ic` release that answers roll calls.
fn able_to_answer(names: &[String], zones: &ZoneList, sightings: &[Sighting]) -> Vec<String> {
    let mut able: HashMap<&str, bool> = HashMap::new();
    for sighting in sightings.iter().filter(|it| it.connected_since.is_some()) {
        *able.entry(&sighting.zone).or_insert(true) &= sighting.knows_roll_call;
    }
    // An unidentified session (key `""`) may belong to any zone that has no known session.
    let zones = zones.named(names).filter(|zone| {
        matches!(zone.connection, Connection::Connected { .. })
            && able.get(zone.name.as_str()).or(able.get("")) == Some(&true)
    });
    zones.map(|zone| zone.name.clone()).collect()
}

fn silent(late: &[String], zones: &ZoneList) -> Issue {
    let what = text!(
        "{} not answered the roll call",
        names(late, " has", " have")
    );
    let remedy = text!(
        "Check whether the zone's `ovn-ic` is paused, hung, in standby mode, or unable to reach \
         the zone's own databases."
    );
    let (kind, key) = (FindingKind::ZoneSilent, "silent".to_owned());
    let mut issue = Issue::critical(kind, key, what, remedy);
    issue.effect = Text::from("Route changes no longer propagate to or from this zone.");
    let writers = zones.named(late).flat_map(|zone| &zone.writers);
    let hosts: Vec<_> = writers
        .filter(|it| it.connected)
        .map(|it| it.host.clone())
        .collect();
    issue.evidence = if hosts.len() == late.len() {
        text!(
            "The ovn-ic at {} is connected and monitors nb_ic_cfg, so its version supports roll calls.",
            listed(&hosts, |host| text!("{:address}", host), "and")
        )
    } else {
        text!(
            "The zone's OVN version supports roll calls: every ovn-ic that could belong to \
             the zone monitors nb_ic_cfg."
        )
    };
    for zone in zones.named(late).take(MAX_LOGS) {
        issue.commands.extend(zone.platform.ovn_ic_log(&zone.name));
    }
    issue.grace = SILENT_GRACE;
    issue
}

fn names(zones: &[String], singular: &str, plural: &str) -> Text {
    let verb = if zones.len() == 1 { singular } else { plural };
    text!(
        "{}{}",
        listed(zones, |zone| text!("{:name}", zone), "and"),
        verb
    )
}

fn runaway(counters: &Counters, zones: &[String]) -> Issue {
    let (requested, reached) = (counters.requested, counters.reached);
    let what = text!(
        "{}`nb_ic_cfg` in a loop",
        names(zones, " increments ", " increment ")
    );
    // Do not suggest a zone's own counter as the value: it will have moved on before the command is run.
    let remedy = text!(
        "Set the northbound counter to {} to match the southbound database.",
        reached
    );
    let (kind, key) = (FindingKind::CountersRunAway, "counters".to_owned());
    let mut issue = Issue::critical(kind, key, what, remedy);
    issue.effect = Text::from(
        "Each increment is a transaction that the databases and all zones must process.",
    );
    issue.evidence = text!(
        "The northbound counter is {}, but at least one zone reports a higher value. This \
         happens if only the northbound database was lost or restored from an older backup.",
        requested
    );
    let set = format!("{IC_NBCTL} set IC_NB_Global . nb_ic_cfg={reached} sb_ic_cfg={reached}");
    issue.commands = vec![Command::new("", set)];
    issue.grace = RUNAWAY_GRACE;
    issue
}

fn held_up(counters: &Counters, late: &[String], zones: &ZoneList) -> Issue {
    let what = text!("{}`--wait=sb`", names(late, " holds up ", " hold up "));
    let remedy = text!(
        "Check that each `ovn-ic` is running, is not paused, and is from OVN 24.03 or newer. \
         Remove any zone that no longer exists."
    );
    let (kind, key) = (FindingKind::WaitHeldUp, "wait-held-up".to_owned());
    let mut issue = Issue::warning(kind, key, what, remedy);
    issue.effect =
        Text::from("Commands that use `--wait=sb` hang until every zone acknowledges the change.");
    issue.evidence = text!(
        "The northbound nb_ic_cfg counter is at {}, a value that ",
        counters.requested
    );
    issue.evidence = text!("{}{}", issue.evidence, names(late, " has", " have"));
    issue.evidence = text!("{} not confirmed.", issue.evidence);
    let platform = Platform::common(zones.named(late).map(|zone| zone.platform));
    let at = match late {
        [zone] => zone,
        _ => "each zone",
    };
    let lines = ["ovn-ic --version", "ovn-appctl -t ovn-ic status"];
    issue.commands = lines
        .iter()
        .flat_map(|it| platform.beside_ovn_ic(at, it))
        .collect();
    issue.grace = LATE_GRACE;
    issue
}
