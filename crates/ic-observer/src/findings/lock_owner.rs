//! Detects an owner of the `ovn_ic_sb` lock that does not do its work. In the newest OVN releases, only that `ovn-ic`
//! creates datapaths, and it keeps the lock for as long as it is connected.

use std::time::Duration;

use ic_view::finding::Issue;
use ic_view::text::text;
use ic_view::view::{FindingKind, Subject};

use super::disconnected_zones::listed;
use crate::sessions::zone_list::ZoneList;

/// How long a switch may lack its datapath.
const GRACE: Duration = Duration::from_secs(30);

/// Returns the issue that the lock owner at `host` has not created datapaths for `switches`, or `None` if the list is
/// empty.
pub fn issue(host: &str, switches: &[String], zones: &ZoneList) -> Option<Issue> {
    if switches.is_empty() {
        return None;
    }
    let zone = zones.only_one_at(host);
    let owner = match zone {
        Some(zone) => text!("of {:name}", zone.name),
        None => text!("at {:address}", host),
    };
    let mut issue = Issue::critical(
        FindingKind::LockOwnerStalls,
        "lock-owner".to_owned(),
        text!(
            "The ovn-ic {} owns the lock, but has not created a datapath for {}",
            owner,
            listed(switches, |it| text!("{:name}", it), "and")
        ),
        text!(
            "Check whether that ovn-ic is hung, in standby mode, or unable to reach its own \
             zone's databases. If it exits, the lock passes to another ovn-ic."
        ),
    );
    issue.effect = text!("No zone can use a transit switch that has no datapath.");
    issue.evidence = text!(
        "A session from {:address} owns the lock `ovn_ic_sb`, and the other zones rely on the lock owner to create datapaths.",
        host
    );
    let platform = zone.map(|zone| zone.platform).unwrap_or_default();
    issue.commands = platform.ovn_ic_log(zone.map_or(host, |zone| &zone.name));
    issue.subjects = Vec::from_iter(zone.map(|zone| Subject::Zone(zone.name.clone())));
    let switches = switches.iter().cloned();
    issue.subjects.extend(switches.map(Subject::Switch));
    issue.grace = GRACE;
    Some(issue)
}
