//! The finding that several clusters are registered under one name.

use ic_view::finding::Issue;
use ic_view::format::count;
use ic_view::text::{Text, text};
use ic_view::view::{FindingKind, Platform, Zone};

use super::disconnected_zones::issue;
use crate::renaming::rename_commands;
use crate::sessions::contests::Contest;

/// Returns the finding that several clusters are registered under one name.
pub fn twins(zone: &Zone, contest: &Contest) -> Issue {
    let zone: &Zone = &Zone {
        platform: platform_of_twins(zone),
        ..zone.clone()
    };
    let name = &zone.name;
    let writers = &zone.writers;
    let number = match writers.len() {
        0..=2 => "Two".to_owned(),
        count => count.to_string(),
    };
    let what = text!("{} clusters are registered as {:name}", number, name);
    let remedy = remedy(zone.platform);
    let mut issue = issue(FindingKind::ZoneTwice, "twins", zone, what, remedy);
    issue.effect =
        Text::from("The other zones flip between the clusters' subnets many times a second.");
    let rate = match contest.rate() {
        0 | 1 => "all the time".to_owned(),
        rate => format!("{} times a second", count(rate)),
    };
    let mut evidence = text!("The clusters overwrite each other's rows {}.", rate);
    for (i, writer) in writers.iter().enumerate().take(2) {
        evidence = text!(
            "{}{}",
            evidence,
            if i == 0 { " One" } else { ", the other" }
        );
        if let Some(gateway) = writer.gateways.first() {
            let verb = if i == 0 { " has the gateway " } else { " has " };
            evidence = text!("{}{}{:name} and", evidence, verb, gateway.host);
        }
        evidence = text!("{} connects from {:address}", evidence, writer.host);
    }
    issue.evidence = text!("{}.", evidence);
    issue.commands = rename_commands(zone, name, None);
    issue.details = writers.iter().map(|writer| writer.host.clone()).collect();
    issue.since = Some(contest.since);
    issue
}

/// Returns the platform, or `Unknown` if the clusters may differ. The rows show only one cluster's ports at a time, so
/// if just one cluster uses Kube-OVN's port names, the remedy would otherwise change with each write.
fn platform_of_twins(zone: &Zone) -> Platform {
    let mut ports = zone.writers.iter().flat_map(|writer| &writer.ports);
    let has_generated_name = ports.any(|it| it.name == format!("{}-{}", it.switch, zone.name));
    if zone.platform == Platform::Ovn && has_generated_name {
        Platform::Unknown
    } else {
        zone.platform
    }
}

/// Returns the instructions for renaming one of the clusters. The rows under the old name belong to the cluster that
/// keeps it, but any program that runs during the rename treats them as its own: Kube-OVN's controller deletes them
/// every second, even with `enable-ic: "false"`, and `ovn-ic` renames the zone. After a restart, neither remembers the
/// old name.
fn remedy(platform: Platform) -> Text {
    let kube_ovn = text!(
        "In one of the clusters, stop `ovn-ic-controller` first, or it will delete rows that the other cluster \
         still uses. Then change `az-name` and start the controller again."
    );
    let other = text!(
        "In one of the clusters, stop `ovn-ic` first, then rename the zone and any port whose \
         name the other cluster also uses, and start `ovn-ic` again."
    );
    platform.remedy(kube_ovn, other)
}
