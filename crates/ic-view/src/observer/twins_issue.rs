//! The finding that several clusters are registered under one name.

use std::collections::BTreeSet;

use super::contests::Contest;
use super::zone_issues::issue;
use crate::finding::{Issue, shell_argument};
use crate::format::count;
use crate::kube_ovn;
use crate::text::{Text, text};
use crate::view::{Command, FindingKind, Platform, Zone};

/// Returns the finding that several clusters are registered under one name.
pub fn twins(zone: &Zone, contest: &Contest) -> Issue {
    let name = &zone.name;
    let writers = &zone.writers;
    let number = match writers.len() {
        0..=2 => "Two".to_owned(),
        count => count.to_string(),
    };
    let what = text!("{} clusters are registered as {:name}", number, name);
    let remedy = remedy(zone.platform);
    let mut issue = issue(FindingKind::ZoneTwice, "twins", zone, what, remedy);
    issue.effect = Text::from(
        "The other zones learn the subnets of one and then of the other, many times a second.",
    );
    let rate = match contest.rate() {
        0 | 1 => "all the time".to_owned(),
        rate => format!("{} times a second", count(rate)),
    };
    let mut evidence = text!("They overwrite each other's rows {}.", rate);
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
    issue.commands = commands(zone);
    issue.details = writers.iter().map(|writer| writer.host.clone()).collect();
    issue.since = Some(contest.since);
    issue
}

/// Returns how one cluster gets another name. The rows of the old name belong to the cluster that keeps it, and whatever
/// runs during the change takes them for its own: Kube-OVN's controller deletes them every second, also for
/// `enable-ic: "false"`, and `ovn-ic` renames the zone. Neither knows the old name after a restart.
fn remedy(platform: Platform) -> Text {
    let kube_ovn = text!(
        "In one of them, stop `ovn-ic-controller`, change `az-name`, and only then restart it. \
         While it runs, it deletes the rows of the old name: those of the other cluster."
    );
    let other = text!(
        "In one of them, stop `ovn-ic`, change the zone's name and the names of ports that both \
         have, and only then restart it."
    );
    platform.remedy(kube_ovn, other)
}

fn commands(zone: &Zone) -> Vec<Command> {
    let name = &zone.name;
    let mut changes = Vec::new();
    // The ports are named after the zone, and a controller that starts with another name leaves them there.
    let writers = zone.writers.iter().flat_map(|writer| &writer.ports);
    let ports = writers.chain(&zone.ports);
    for switch in BTreeSet::from_iter(ports.map(|port| &port.switch)) {
        let on_switch = shell_argument(&format!("{switch}-{name}"));
        let on_router = shell_argument(&format!("{name}-{switch}"));
        for words in [
            format!("lsp-del {on_switch}"),
            format!("lrp-del {on_router}"),
        ] {
            changes.push(Command::new(name, format!("{} {words}", kube_ovn::NBCTL)));
        }
    }
    changes.push(kube_ovn::edit(name, "az-name"));
    let mut restart = kube_ovn::restart(name);
    restart.line += "  # at once, if it ran during the edit";
    let kube_ovn = kube_ovn::while_stopped(name, changes);
    let other = [
        "systemctl stop ovn-ic",
        "ovn-nbctl set NB_Global . name=NEW-NAME",
        "systemctl start ovn-ic",
    ];
    zone.platform.commands(
        kube_ovn.into_iter().chain([restart]),
        other.map(|line| Command::new(name, line)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::Port;

    #[test]
    fn name_is_changed_while_nothing_runs() {
        let lines = |platform| {
            let zone = Zone {
                name: "az2".to_owned(),
                platform,
                ports: vec![Port {
                    switch: "ts".to_owned(),
                    ..Port::default()
                }],
                ..Zone::default()
            };
            let lines = commands(&zone).into_iter().map(|command| command.line);
            lines.collect::<Vec<_>>().join("\n")
        };
        let kube_ovn = [
            "=0",
            "=delete",
            "lsp-del ts-az2",
            "lrp-del az2-ts",
            "az-name",
            "=1",
        ];
        for (platform, steps) in [
            (Platform::KubeOvn, &kube_ovn[..]),
            (Platform::Incus, &["stop", "name=", "start"]),
        ] {
            let lines = lines(platform);
            let places = steps.iter().map(|step| lines.find(step).expect(step));
            assert!(places.is_sorted(), "{lines}");
            assert_eq!(lines.contains("kubectl"), platform == Platform::KubeOvn);
        }
    }
}
