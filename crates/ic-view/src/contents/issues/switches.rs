//! Transit switches on which the two databases disagree.

use super::MISSING_GRACE;
use super::mend::{MAX_MENDED, create_switch};
use super::named_zones::{NamedZone, text_key};
use crate::contents::{Contents, uuid};
use crate::finding::{Issue, column_argument, key};
use crate::text::{Text, text};
use crate::view::{Command, FindingKind, IC_SBCTL, Severity, Subject};

/// Returns an issue for each transit switch that one database lacks, or that the southbound one has twice.
pub fn switch_mismatches(contents: &Contents) -> Vec<Issue> {
    let switches = &contents.switches;
    let mut issues: Vec<Issue> = Vec::new();
    // The zones create the datapaths, so there are none before the first zone.
    if !contents.zone_names.is_empty() {
        issues.extend(switches.without_datapath().map(without_datapath));
        issues.extend(
            switches
                .routers_without_datapath()
                .map(router_without_datapath),
        );
    }
    if !contents.is_northbound_unknown {
        let missing = switches.without_switch();
        issues.extend(missing.map(|(name, ports)| without_switch(contents, name, ports)));
    }
    issues.extend(
        switches
            .with_several_datapaths()
            .map(|name| several_datapaths(contents, name)),
    );
    issues
}

fn several_datapaths(contents: &Contents, name: &str) -> Issue {
    let mut issue = Issue::new(
        FindingKind::SwitchMismatch,
        Severity::Critical,
        key("datapaths", &[text_key(name)]),
        text!("Transit switch {:name} has several tunnel keys", name),
        Text::from("Remove all of its datapaths but one."),
    );
    issue.evidence = "Several rows of Datapath_Binding belong to it.".into();
    issue.effect = "Zones that use different keys do not reach each other over it.".into();
    let others = contents.switches.datapaths(name).skip(1).take(MAX_MENDED);
    let remove = |id| command(format!("{IC_SBCTL} destroy Datapath_Binding {}", uuid(id)));
    issue.commands = others.map(remove).collect();
    issue.subjects = vec![Subject::Switch(name.to_owned())];
    issue.grace = MISSING_GRACE;
    issue
}

fn without_datapath(name: &str) -> Issue {
    let remedy =
        text!("See whether the `ovn-ic` of any zone is connected: each of them creates it.");
    let mut issue = issue("switch", name, "southbound", Severity::Critical, remedy);
    issue.evidence = "No row of Datapath_Binding belongs to it.".into();
    issue.effect = "No zone can use it.".into();
    issue.commands = vec![command("ovn-ic-db zone list".to_owned())];
    issue
}

fn router_without_datapath(name: &str) -> Issue {
    let remedy = text!(
        "Check that an `ovn-ic` is connected, and the release of each: \
         older ones do not know transit routers, and remove them."
    );
    let mut issue = issue("router", name, "southbound", Severity::Critical, remedy);
    issue.evidence = "No row of Datapath_Binding belongs to it.".into();
    issue.effect = "No zone can use it.".into();
    issue
}

fn without_switch(contents: &Contents, name: &str, ports: usize) -> Issue {
    if ports == 0 {
        let remedy = text!(
            "See whether the `ovn-ic` of any zone is connected: \
             each of them removes what is left of it."
        );
        let mut issue = issue("switch", name, "northbound", Severity::Warning, remedy);
        issue.evidence = "It has a row of Datapath_Binding.".into();
        issue.commands = vec![command("ovn-ic-db zone list".to_owned())];
        return issue;
    }
    let remedy = "Create it again, or remove the ports that are left of it.";
    let mut issue = issue(
        "switch",
        name,
        "northbound",
        Severity::Warning,
        remedy.into(),
    );
    issue.evidence = match ports {
        1 => "It has 1 row of Port_Binding.".into(),
        _ => text!("It has {} rows of Port_Binding.", ports),
    };
    issue.effect = "Zones do not use it any more.".into();
    let condition = column_argument("transit_switch", name);
    issue.commands = vec![
        recreate_switch(contents, name),
        command(format!(
            "{IC_SBCTL} --columns=_uuid find Port_Binding {condition}"
        )),
    ];
    issue
}

/// Returns the command that makes a switch again, as its remaining ports show it.
pub fn recreate_switch(contents: &Contents, name: &str) -> Command {
    if contents.switches.has_router_ports(name) {
        return super::mend::create_router(name);
    }
    let ports = contents.topology.switches.get(name).into_iter();
    let ports = ports.flat_map(|it| it.routed.values()).flatten();
    let network = |is_ipv6| ports.clone().find_map(|it| it.networks(is_ipv6).next());
    let networks = [false, true].into_iter().filter_map(network);
    let subnets = Vec::from_iter(networks.map(|it| it.trunc().to_string()));
    // Incus names its ports as Kube-OVN does.
    let mut zones = ports.clone().map(|it| NamedZone::new(contents, it.zone));
    let is_marked = !name.starts_with("ts-incus-") && zones.any(|it| it.platform.may_be_kube_ovn());
    create_switch(name, &subnets.join(","), is_marked)
}

fn issue(kind: &str, name: &str, database: &str, severity: Severity, remedy: Text) -> Issue {
    let what = text!(
        "Transit {} {:name} is missing in the {} database",
        kind,
        name,
        database
    );
    let key = key(kind, &[text_key(name)]);
    let mut issue = Issue::new(FindingKind::SwitchMismatch, severity, key, what, remedy);
    issue.subjects = vec![Subject::Switch(name.to_owned())];
    issue.grace = MISSING_GRACE;
    issue
}

fn command(line: String) -> Command {
    Command::new("", line)
}
