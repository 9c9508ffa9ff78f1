//! Transit switches on which the two databases disagree.

use ic_rows::contents::zone_rows::uuid;
use ic_view::finding::{Issue, column_argument, insert_command, key, transact_command};
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, IC_SBCTL, Severity, Subject};
use serde_json::json;

use super::named_zones::{NamedZone, text_key};
use super::remedies::{MAX_FIXES, create_switch_with, switch_ids};
use super::{MISSING_GRACE, incus};
use crate::analysis::Analysis;

/// Returns an issue for each transit switch that one database lacks, or that the southbound one has twice.
pub fn switch_mismatches(analysis: &Analysis) -> Vec<Issue> {
    let switches = &analysis.switches;
    let mut issues: Vec<Issue> = Vec::new();
    // The zones create the datapaths, so there are none before the first zone.
    if !analysis.zone_names.is_empty() {
        issues.extend(switches.without_datapath().map(without_datapath));
        issues.extend(
            switches
                .routers_without_datapath()
                .map(router_without_datapath),
        );
    }
    if !analysis.is_northbound_unknown {
        let missing = switches.without_switch();
        issues.extend(missing.map(|(name, ports)| without_switch(analysis, name, ports)));
    }
    issues.extend(
        switches
            .with_several_datapaths()
            .map(|name| several_datapaths(analysis, name)),
    );
    issues
}

fn several_datapaths(analysis: &Analysis, name: &str) -> Issue {
    let mut issue = Issue::critical(
        FindingKind::SwitchMismatch,
        key("datapaths", &[text_key(name)]),
        text!("Transit switch {:name} has several tunnel keys", name),
        Text::from("Remove all but one of the switch's datapaths."),
    );
    issue.evidence = "The switch has several Datapath_Binding rows.".into();
    issue.effect = "Zones that use different keys cannot reach each other over this switch.".into();
    let others = analysis.switches.datapaths(name).skip(1).take(MAX_FIXES);
    let remove = |id| command(format!("{IC_SBCTL} destroy Datapath_Binding {}", uuid(id)));
    issue.commands = others.map(remove).collect();
    issue.subjects = vec![Subject::Switch(name.to_owned())];
    issue.grace = MISSING_GRACE;
    issue
}

fn without_datapath(name: &str) -> Issue {
    let remedy = text!(
        "Check that at least one zone's `ovn-ic` is connected. Any connected ovn-ic can create the missing datapath."
    );
    let mut issue = issue("switch", name, "southbound", Severity::Critical, remedy);
    issue.evidence = "The switch has no Datapath_Binding row.".into();
    issue.effect = "No zone can use the switch.".into();
    issue.commands = vec![command("ovn-ic-db zone list".to_owned())];
    issue
}

fn router_without_datapath(name: &str) -> Issue {
    let remedy = text!(
        "Check that an `ovn-ic` is connected, and check each zone's OVN version. Older versions \
         do not support transit routers, and remove them."
    );
    let mut issue = issue("router", name, "southbound", Severity::Critical, remedy);
    issue.evidence = "The router has no Datapath_Binding row.".into();
    issue.effect = "No zone can use the router.".into();
    issue
}

fn without_switch(analysis: &Analysis, name: &str, ports: usize) -> Issue {
    if ports == 0 {
        let remedy = text!(
            "Check that at least one zone's `ovn-ic` is connected. Any connected ovn-ic can \
             remove the leftover datapath."
        );
        let mut issue = issue("switch", name, "northbound", Severity::Warning, remedy);
        issue.evidence = "The switch still has a Datapath_Binding row.".into();
        issue.commands = vec![command("ovn-ic-db zone list".to_owned())];
        return issue;
    }
    let remedy = "Recreate the switch, or remove its leftover ports.";
    let mut issue = issue(
        "switch",
        name,
        "northbound",
        Severity::Warning,
        remedy.into(),
    );
    issue.evidence = match ports {
        1 => "The switch still has 1 Port_Binding row.".into(),
        _ => text!("The switch still has {} Port_Binding rows.", ports),
    };
    issue.effect = "Zones no longer use the switch.".into();
    incus::add_caveat(&mut issue, analysis, &[name.to_owned()]);
    let condition = column_argument("transit_switch", name);
    issue.commands = vec![
        recreate_switch(analysis, name),
        command(format!(
            "{IC_SBCTL} --columns=_uuid find Port_Binding {condition}"
        )),
    ];
    issue
}

/// Returns the command that makes a switch again, as its remaining ports show it.
pub fn recreate_switch(analysis: &Analysis, name: &str) -> Command {
    if analysis.switches.has_router_ports(name) {
        return insert_command("Transit_Router", name);
    }
    create_switch_with(name, &former_ids(analysis, name))
}

/// Returns one command that makes the switches among `names` again without `ovn-ic-nbctl`, or `None` if all are routers.
pub fn reinsert_switches(analysis: &Analysis, names: &[String]) -> Option<Command> {
    let insertion = |name: &String| {
        let ids = former_ids(analysis, name);
        json!({"op": "insert", "table": "Transit_Switch", "row": {"name": name, "external_ids": ["map", ids]}})
    };
    let switches = names
        .iter()
        .filter(|it| !analysis.switches.has_router_ports(it));
    let insertions = Vec::from_iter(switches.map(insertion));
    (!insertions.is_empty()).then(|| transact_command(insertions))
}

/// Returns the `external_ids` that the platform of a switch's remaining ports needs.
fn former_ids(analysis: &Analysis, name: &str) -> Vec<(String, String)> {
    // This comes first, as Incus names its ports as Kube-OVN does.
    if incus::has_created(analysis, name) {
        return incus::external_ids(analysis, name);
    }
    let ports = analysis.topology.routed_ports(name);
    let network = |is_ipv6| ports.clone().find_map(|it| it.networks(is_ipv6).next());
    let networks = [false, true].into_iter().filter_map(network);
    let subnets: Vec<_> = networks.map(|it| it.trunc().to_string()).collect();
    let mut zones = ports.clone().map(|it| NamedZone::new(analysis, it.zone));
    let is_marked = zones.any(|it| it.platform.may_be_kube_ovn());
    switch_ids(&subnets.join(","), is_marked)
}

fn issue(kind: &str, name: &str, database: &str, severity: Severity, remedy: Text) -> Issue {
    let what = text!(
        "Transit {} {:name} is missing from the {} database",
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

#[cfg(test)]
mod tests {
    use ic_rows::testing::rows::changes;

    use super::*;

    #[test]
    fn switch_of_incus_gets_its_keys_also_under_another_pattern() {
        for name in ["ts-incus-region-web", "peering"] {
            let mut analysis = Analysis::default();
            analysis.apply(changes(&format!(
                "zone az1\ngateway az1 gw1 192.0.2.1\nport az1 {name} 169.254.7.17/28,fd42:7::1/64 gw1\n\
                 zone a=b\ngateway a=b gw2 192.0.2.2\nport a=b {name} 169.254.7.18/28,fd42:7::2/64 gw2"
            )));
            let issues = analysis.issues();
            let issue = issues
                .iter()
                .find(|it| it.kind == FindingKind::SwitchMismatch)
                .expect("an issue");
            let keys = r#"external_ids:incus-managed=true external_ids:incus-subnet-ipv4=169.254.7.16/28
                'external_ids:incus-subnet-ipv6="fd42:7::/64"' 'external_ids:"incus-allocation-a=b"="169.254.7.18,fd42:7::2"'
                'external_ids:incus-allocation-az1="169.254.7.17,fd42:7::1"'"#;
            let words = Vec::from_iter(issue.commands[0].line.split(' ').skip(10));
            assert_eq!(words, Vec::from_iter(keys.split_whitespace()));
            assert!(issue.effect.to_string().contains("a backup is better"));
            let insertion = reinsert_switches(&analysis, &[name.to_owned()]).expect("a command");
            assert!(
                insertion
                    .line
                    .contains(r#"["incus-allocation-a=b","169.254.7.18,fd42:7::2"]"#)
            );
        }
    }

    #[test]
    fn missing_switches_read_each_port_once() {
        let mut analysis = Analysis::default();
        analysis.apply(changes("zone az1\ngateway az1 w1 192.0.2.1"));
        for number in 0..80 {
            analysis.apply(changes(&format!(
                "port az1 ts{number} 169.254.{number}.1 w1"
            )));
        }
        let issues = analysis.issues();
        let missing = issues
            .iter()
            .filter(|it| it.kind == FindingKind::SwitchMismatch);
        assert_eq!((missing.count(), analysis.examined_rows()), (80, 80));
    }
}
