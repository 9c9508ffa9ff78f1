//! Finds zones that share no switch with another zone, and spokes without a return path.

use std::cmp::Reverse;
use std::sync::Arc;

use ic_view::finding::{Issue, tool_argument};
use ic_view::kube_ovn;
use ic_view::text::{Span, Text, text};
use ic_view::view::{Command, FindingKind, Platform};
use ipnet::IpNet;

use super::named_zones::{NamedZone, names, zones_key};
use super::remedies::{self, FreeAddresses};
use super::zones::{find, together_if_many};
use super::{MISSING_GRACE, list};
use crate::analysis::Analysis;
use crate::reach::OneWay;
use crate::topology::TransitPort;

/// Prints the zone's router ports that have a gateway, but are on no switch. It fails if there are none.
const LIST_DETACHED_PORTS: &str = "ovn-nbctl --bare --columns=name find Logical_Router_Port 'gateway_chassis!=[]' | \
    grep -vxF -e '' -e \"$(ovn-nbctl show | sed -n 's/^ *router-port: //p')\" | sed 's/$/ has lost another switch/' | grep .";

/// Returns an issue for each zone that has a gateway, but no port.
pub fn no_port(analysis: &Analysis, free: &mut FreeAddresses) -> Vec<Issue> {
    let zones = find(analysis, |_, zone| {
        !zone.gateways.is_empty() && zone.ports.is_empty()
    });
    together_if_many(&zones, |zones| {
        let (has, it) = if zones.len() == 1 {
            ("has", "it")
        } else {
            ("have", "them")
        };
        let platform = Platform::common(zones.iter().map(|zone| zone.platform));
        let kube_ovn =
            text!("Check the zone's `ovn-ic-controller` log to see why no port is created.");
        let other = match platform {
            Platform::Incus => "Create a remote peer for one of the zone's networks.",
            _ if may_be_after_loss(analysis) => {
                "Connect one of the zone's routers to a transit switch. If the databases were lost, restore a backup \
                 instead, as only that shows the switch of each router."
            }
            _ => "Connect one of the zone's routers to a transit switch.",
        };
        let mut issue = Issue::critical(
            FindingKind::NoPort,
            zones_key("no-port", zones, "several"),
            text!(
                "{} {} no port on any transit switch",
                names(Text::new(), zones),
                has
            ),
            // After OVN 26.09, `ovn-ic` skips such a port without a write, so the rows cannot tell.
            text!(
                "{} If the zone already has such a port, add no second one: another zone may use the same port name, \
                 which `doctor --zone` shows.",
                platform.remedy(kube_ovn, other.into())
            ),
        );
        issue.effect = text!("No zone can reach {}.", it);
        issue.evidence = text!("No Port_Binding row belongs to {}.", it);
        issue.commands = commands(analysis, &zones[0], free);
        issue
    })
}

/// Returns an issue for each zone that is alone on all its switches, while there are others to reach. Zones that
/// share switches in groups are meant to be apart.
pub fn alone(analysis: &Analysis, free: &mut FreeAddresses) -> Vec<Issue> {
    let topology = &analysis.topology;
    let Some(switch) = main_switch(analysis) else {
        return Vec::new();
    };
    let hosts = NamedZone::sorted(analysis, topology.zones_on(switch).take(2));
    let zones = find(analysis, |id, _| {
        topology.routed(id).next().is_some()
            && !topology.has_neighbor(id)
            && hosts.iter().any(|host| host.id != id)
    });
    let mut issues = together_if_many(&zones, |zones| {
        let zone = &zones[0];
        let shares = if zones.len() == 1 {
            " shares"
        } else {
            " share"
        };
        let what = text!(
            "{}{} no transit switch with ",
            names(Text::new(), zones),
            shares
        );
        let what = match &hosts[..] {
            [host] => text!("{}{:name}", what, host.name),
            _ => text!("{}other zones", what),
        };
        let connect = match switch_for(analysis, zone) {
            Some(switch) => text!("Connect its router to {:name}.", switch),
            None => {
                text!("Connect its router to the transit switch of the zones it must reach.")
            }
        };
        let remedy = match zone.platform {
            Platform::Incus => {
                text!(
                    "Use the same Incus project and network name in each zone, or set the \
                     integration's `ovn.transit.pattern`. Then recreate the peering."
                )
            }
            platform => platform.remedy(
                remedies::rejoin_remedy(
                    text!("{:name}", zone.name),
                    "so that it gets a port on each switch",
                ),
                connect,
            ),
        };
        let mut issue = Issue::critical(
            FindingKind::NoPath,
            zones_key("alone", zones, "several"),
            what,
            remedy,
        );
        let own: Vec<Span> = topology
            .routed(zone.id)
            .map(|it| Span::Name(it.switch.clone()))
            .collect();
        let evidence = text!("{:name} is the only zone on ", zone.name);
        issue.evidence = text!("{}.", list(evidence, own.into_iter(), "switches"));
        issue.effect = text!("No zone can reach {:name}.", zone.name);
        issue.commands = match zone.platform {
            Platform::Incus => vec![zone.command("incus network integration list")],
            platform => platform.commands(
                kube_ovn::rejoin(&zone.name),
                connect_commands(analysis, zone, free),
            ),
        };
        issue
    });
    // The zone that the others are to join is as much alone.
    if let ([host], Some(issue)) = (&hosts[..], issues.first_mut())
        && !topology.has_neighbor(host.id)
    {
        issue.subjects.push(host.subject());
    }
    issues
}

/// Returns whether the northbound database has no switch but those that a server has after the loss of its files.
pub fn may_be_after_loss(analysis: &Analysis) -> bool {
    let switches = &analysis.switches;
    switches.wanted().all(|name| switches.is_generated(name))
}

/// Returns the transit switch with the most zones.
fn main_switch(analysis: &Analysis) -> Option<&str> {
    let switches = analysis.switches.wanted();
    switches.min_by_key(|switch| Reverse(analysis.topology.zones_on(switch).count()))
}

fn commands(analysis: &Analysis, zone: &NamedZone, free: &mut FreeAddresses) -> Vec<Command> {
    let other = match zone.platform {
        Platform::Incus => {
            vec![zone.command("incus network peer create NETWORK PEER INTEGRATION --type=remote")]
        }
        _ if analysis.has_no_switch() => vec![remedies::create_switch("ts", "", false)],
        _ => connect_commands(analysis, zone, free),
    };
    zone.platform.commands([kube_ovn::log(&zone.name)], other)
}

/// Returns the networks that the ports of a switch use, or else those that it declares.
fn networks_of(analysis: &Analysis, switch: &str) -> Vec<IpNet> {
    let used = analysis
        .survey
        .networks
        .get(switch)
        .filter(|it| !it.is_empty());
    used.cloned()
        .unwrap_or_else(|| analysis.switches.networks(switch))
}

/// Returns the switch that a zone belongs on: the only one that it has left routes on, whose network it has, that other
/// zones use, or that a client has created. `None` if the rows do not tell, as a guess could connect it to another tenant.
fn switch_for<'a>(analysis: &'a Analysis, zone: &NamedZone) -> Option<&'a str> {
    let topology = &analysis.topology;
    let has_routes = |switch: &str| analysis.advertises_on(zone.id, switch);
    let has_network = |switch: &str| {
        let mut own = topology
            .routed(zone.id)
            .flat_map(|it| &it.addresses.networks);
        own.any(|it| networks_of(analysis, switch).contains(&it.trunc()))
    };
    let is_used = |switch: &str| topology.zone_count(switch) > 0;
    let signs: [&dyn Fn(&str) -> bool; 4] = [&has_routes, &has_network, &is_used, &|_| true];
    let switch = signs.into_iter().find_map(|sign| {
        let others = analysis.switches.wanted();
        let mut found = others.filter(|it| topology.routed_on(zone.id, it).is_empty() && sign(it));
        found.next().filter(|_| found.next().is_none())
    })?;
    // A server that has lost its files generates the same switches, whichever ones the zones had.
    let has_sign = has_routes(switch) || has_network(switch) || is_used(switch);
    (has_sign || !analysis.switches.is_generated(switch)).then_some(switch)
}

/// Returns the commands that connect the router of a zone to its switch. Empty if the rows lack a value.
fn connect_commands(
    analysis: &Analysis,
    zone: &NamedZone,
    free: &mut FreeAddresses,
) -> Vec<Command> {
    let Some(switch) = switch_for(analysis, zone) else {
        return vec![Command::new("", "ovn-ic-db status --all")];
    };
    let networks = networks_of(analysis, switch);
    // With one network at two ports, the router would send to the other zones through either of them.
    let is_in_the_way = |port: &&Arc<TransitPort>| {
        let mut own = port.addresses.networks.iter();
        own.any(|own| {
            networks
                .iter()
                .any(|new| own.trunc().contains(new) || new.contains(own))
        })
    };
    let former = analysis.topology.routed(zone.id).filter(is_in_the_way);
    let removals = former.take(remedies::MAX_FIXES).map(|port| {
        let (lrp, lsp) = (
            remedies::router_port("ovn-nbctl", port),
            tool_argument(&port.name),
        );
        format!("ovn-nbctl lrp-del {lrp} -- lsp-del {lsp}")
    });
    let removals: Vec<String> = removals.collect();
    let addresses = networks.iter().filter_map(|it| free.draw(switch, *it));
    let addresses: Vec<String> = addresses.map(|it| it.to_string()).collect();
    let gateways = analysis
        .zones
        .get(&zone.id)
        .into_iter()
        .flat_map(|it| &it.gateways);
    let gateway = gateways.filter_map(|id| analysis.gateway(*id)).min();
    let Some((gateway, network)) = gateway
        .filter(|_| !addresses.is_empty())
        .zip(networks.first())
    else {
        return Vec::new();
    };
    let port = analysis.topology.routed(zone.id).next();
    let router = remedies::router("ovn-nbctl", port.map(AsRef::as_ref));
    let name = format!("{switch}-{}", zone.name);
    // The router's port is read from the lines of `show` below, so its name must fit on one.
    let lrp = tool_argument(&format!("lrp-{}", name.replace('\n', "\\n")));
    let lsp = tool_argument(&format!("lsp-{name}"));
    let (mac, addresses) = (remedies::mac_for(&name), addresses.join(" "));
    // Only the zone's own database shows whether it has lost another switch, which this one must not stand in for.
    let unless_lost =
        if analysis.switches.is_generated(switch) && !analysis.advertises_on(zone.id, switch) {
            format!("{LIST_DETACHED_PORTS} || ")
        } else {
            String::new()
        };
    let (switch, chassis) = (tool_argument(switch), tool_argument(&gateway.chassis));
    // The router may still have its port, which the rows do not show. A second one in that network would cut it off.
    let (show, has_network) = (
        format!("ovn-nbctl show {router}"),
        networks_pattern(*network),
    );
    let find = format!(
        "{show} | awk 'sub(/^ *port /, \"\") {{ p = $0; next }} /{has_network}/ {{ print p }}'"
    );
    // `get` adds the quotes that `set` needs.
    let find = format!("ovn-nbctl get Logical_Router_Port \"$({find})\" name");
    let lines = [
        format!(
            "{show} | grep '{has_network}' || {unless_lost}ovn-nbctl lrp-add {router} {lrp} {mac} {addresses} \
             -- lrp-set-gateway-chassis {lrp} {chassis}"
        ),
        format!(
            "ovn-nbctl lsp-add {switch} {lsp} -- set Logical_Switch_Port {lsp} type=router addresses=router \
             options:router-port=\"$({find})\""
        ),
    ];
    let lines = removals.into_iter().chain(lines);
    lines.map(|line| zone.command(line)).collect()
}

/// Returns a regular expression for the line of `ovn-nbctl show` that has an address of a network. It compares the whole
/// octets or groups of the prefix, and the length.
fn networks_pattern(network: IpNet) -> String {
    let (address, length) = (network.network().to_string(), network.prefix_len());
    let start = match network {
        IpNet::V4(_) => {
            let octets = address.split('.').take(usize::from(length / 8));
            octets.flat_map(|octet| [octet, "[.]"]).collect()
        }
        IpNet::V6(_) => address
            .split_inclusive(':')
            .take(usize::from(length / 16))
            .take_while(|it| *it != ":")
            .collect::<String>(),
    };
    // A dot stands for the slash, which would end the expression in `awk`.
    format!("networks.*\"{start}[^\"]*.{length}\"")
}

/// Returns an issue for each spoke that other spokes reach through the hub, but that has no route back.
pub fn no_way_back(analysis: &Analysis) -> Vec<Issue> {
    let issues = analysis.one_ways().into_iter().map(|way| {
        let OneWay {
            hub,
            spoke,
            other,
            subnet,
        } = way;
        let [hub, spoke, other] = [hub, spoke, other].map(|id| NamedZone::new(analysis, id));
        let what = text!("{:name} has no return route to {:address}", spoke.name, subnet);
        let remedy = text!(
            "On the router of {:name}, add a static route to that subnet. The router then advertises the route.",
            hub.name
        );
        let what = text!("{} of {:name}", what, other.name);
        let mut issue = spoke.critical(
            FindingKind::NoPath,
            "way-back",
            what,
            remedy,
        );
        issue.evidence = text!(
            "The hub {:name} advertises a static route for the traffic that {:name} sends, but \
             none for the replies. This check cannot see unadvertised static routes.",
            hub.name,
            other.name
        );
        issue.effect = "Packets arrive, but the replies are lost.".into();
        let topology = &analysis.topology;
        let routes = analysis
            .routes
            .connected_at(subnet)
            .filter(|it| it.zone == other.id);
        let lines = routes.filter_map(|route| {
            let port = topology.routed_on(hub.id, &route.entrance.switch).first()?;
            let (router, hop) = (
                remedies::router("ovn-nbctl", Some(port)),
                route.entrance.next_hop.ip()?,
            );
            Some(format!("ovn-nbctl lr-route-add {router} {subnet} {hop}"))
        });
        let plain = lines.min().map(|line| hub.command(line));
        let kube_ovn = hub.command(kube_ovn::SHOW_ROUTES);
        issue.commands = hub.platform.commands([kube_ovn], plain);
        issue.subjects.extend([other.subject(), hub.subject()]);
        let of_spokes = [spoke.id, other.id].into_iter().flat_map(|id| topology.routed(id));
        let to_hub = of_spokes.filter(|port| !topology.routed_on(hub.id, &port.switch).is_empty());
        issue.set_switches(to_hub.map(|port| port.switch.as_str()));
        issue.grace = MISSING_GRACE;
        issue
    });
    issues.collect()
}

#[cfg(test)]
mod tests {
    use ic_rows::switches::generated_uuid;
    use ic_rows::testing::rows::changes;

    use super::*;

    /// Returns the advice for az1, which has no port, beside the switch `ts` and further rows.
    fn advice(is_generated: bool, rows: &str) -> String {
        let mut switch = changes("switch ts 169.254.100.0/24");
        if is_generated {
            switch[0].0 = generated_uuid("ts").as_u128();
        }
        let mut analysis = Analysis::default();
        analysis.apply(switch);
        analysis.apply(changes(&format!(
            "datapath ts 1\nzone az1\ngateway az1 gw1 192.0.2.1\n{rows}"
        )));
        let issues = analysis.issues();
        let issue = issues
            .iter()
            .find(|it| it.kind == FindingKind::NoPort)
            .expect("an issue");
        let lines = Vec::from_iter(issue.commands.iter().map(|command| command.line.as_str()));
        format!("{} {}", issue.remedy, lines.join("\n"))
    }

    #[test]
    fn generated_switch_is_proposed_only_with_a_sign() {
        let joins = |advice: &str| {
            ["lsp-add ts ", "lost another switch"].map(|words| advice.contains(words))
        };
        let alone = advice(true, "");
        assert_eq!(joins(&alone), [false, false]);
        assert!(alone.contains("restore a backup"), "{alone}");
        assert_eq!(joins(&advice(false, "")), [true, false]);
        assert_eq!(
            joins(&advice(true, "route az1 ts 10.1.0.1/16 169.254.100.1")),
            [true, false]
        );
        assert_eq!(joins(&advice(true, "join az2 2")), [true, true]);
    }
}
