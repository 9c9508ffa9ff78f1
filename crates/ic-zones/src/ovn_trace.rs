//! Builds the arguments of `ovn-trace` for an echo packet, and parses its detailed output.

use std::net::IpAddr;

use ic_addresses::{Mac, mac_text};
use ic_view::text::{Text, text};

use crate::fault::{Fault, Kind, Scope};

/// Number of connection states that are given. `ovn-trace` takes one for each lookup, and then assumes `est`.
const LOOKUPS: usize = 8;
/// What `ovn-northd` adds to the priority of an ACL.
const ACL_OFFSET: u32 = 1000;
/// The highest priority of an ACL.
const MAX_ACL_PRIORITY: u32 = 32_767;

/// An ICMP echo or its reply, as it enters a switch.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Packet {
    pub(crate) port: String,
    pub(crate) macs: (Mac, Mac),
    pub(crate) source: IpAddr,
    pub(crate) target: IpAddr,
    pub(crate) is_reply: bool,
    /// Which of several equal-cost paths it takes, from 1. Without it, `ovn-trace` would draw one at random.
    pub(crate) path: usize,
}

impl Packet {
    /// Returns the arguments of `ovn-trace`, without those that name the database.
    pub fn arguments(&self) -> Vec<String> {
        let (family, kind) = match (self.target.is_ipv4(), self.is_reply) {
            (true, false) => (4, 8),
            (true, true) => (4, 0),
            (false, false) => (6, 128),
            (false, true) => (6, 129),
        };
        // Strings in OVN's expressions are those of JSON.
        let expression = format!(
            "inport == {} && eth.src == {} && eth.dst == {} && ip{family}.src == {} && ip{family}.dst == {} \
             && ip.ttl == 64 && icmp{family}.type == {kind}",
            serde_json::Value::from(self.port.as_str()),
            mac_text(self.macs.0),
            mac_text(self.macs.1),
            self.source,
            self.target,
        );
        let state = if self.is_reply {
            "--ct=est,rpl"
        } else {
            "--ct=new"
        };
        let flags = ["--detailed", "--no-friendly-names"]
            .into_iter()
            .chain([state; LOOKUPS]);
        flags
            .map(str::to_owned)
            .chain([format!("--select-id={}", self.path), expression])
            .collect()
    }
}

/// A logical flow that has matched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Flow<'a> {
    stage: &'a str,
    condition: &'a str,
    /// 0 if no flow has matched.
    priority: u32,
}

/// How a trace ends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum End<'a> {
    /// The packet leaves by this port.
    Output(&'a str),
    /// A router has to ask for the Ethernet address of the next hop, or a switch floods the packet.
    Unresolved,
    Dropped(Flow<'a>),
    /// The output has no flows.
    #[default]
    Unreadable,
}

/// What happens to a packet in one zone.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Course<'a> {
    pub end: End<'a>,
    /// The port by which it has entered the last switch or router.
    pub last_entry: &'a str,
    /// Its source after SNAT, and the flow of the rule.
    pub snat: Option<(IpAddr, Flow<'a>)>,
    /// Whether DNAT or a load balancer has changed its destination, or an ACL has sent it to a network function.
    pub is_redirected: bool,
    /// The policy that has given it another next hop.
    pub reroute: Option<Flow<'a>>,
    /// The next hops that routes have given it.
    pub hops: Vec<IpAddr>,
    /// The largest number of equal-cost paths that a router has chosen from. 0 if there was no choice.
    pub paths: usize,
    /// The last ACL that has matched in the last switch.
    acl: Option<Flow<'a>>,
}

/// Reads a line such as `8. ls_in_acl (northd.c:1): ip4, priority 1100, uuid 1a2b3c4d`.
fn parse_flow(line: &str) -> Option<Flow<'_>> {
    let (table, rest) = line.split_once(". ")?;
    table.parse::<u8>().ok()?;
    let (head, rest) = rest.split_once(": ").unwrap_or(("", rest));
    let (condition, tail) = rest.rsplit_once(", priority ").unwrap_or((rest, ""));
    Some(Flow {
        stage: head.split(' ').next()?,
        condition,
        priority: tail.split(',').next()?.parse().unwrap_or(0),
    })
}

impl<'a> Course<'a> {
    pub fn parse(output: &'a str) -> Course<'a> {
        let (mut course, mut last) = (Course::default(), None);
        for line in output.lines().map(str::trim) {
            let starts = |words: &[&str]| words.iter().any(|it| line.starts_with(it));
            if let Some(flow) = parse_flow(line) {
                let is_acl = flow.stage.contains("_acl")
                    && (ACL_OFFSET..=ACL_OFFSET + MAX_ACL_PRIORITY).contains(&flow.priority);
                if is_acl && !flow.stage.ends_with("_action") && !flow.stage.ends_with("_sample") {
                    course.acl = Some(flow);
                }
                last = Some(flow);
                course.end = End::Dropped(flow);
            } else if let Some(rest) = line.strip_prefix("ingress(dp=\"") {
                let port = rest
                    .split_once("\", inport=\"")
                    .and_then(|(_, it)| it.strip_suffix("\")"));
                (course.last_entry, course.acl) = (port.unwrap_or_default(), None);
            } else if let Some(rest) = line.strip_prefix("/* output to \"") {
                // The flows of a router's port follow, and replace this end.
                if let Some((port, _)) = rest.rsplit_once("\", type \"") {
                    course.end = End::Output(port);
                }
            } else if starts(&["arp {", "nd_ns {", "multicast("]) {
                course.end = End::Unresolved;
                break;
            } else if starts(&[
                "reject {",
                "icmp4 {",
                "icmp6 {",
                "icmp4_error {",
                "icmp6_error {",
            ]) {
                // What follows is the way of the error message.
                break;
            } else if starts(&["ct_snat"]) {
                let address = line
                    .split_once(".src=")
                    .and_then(|(_, it)| it.split(')').next()?.parse().ok());
                course.snat = address.zip(last).or(course.snat);
            } else if starts(&["ct_dnat", "ct_lb"])
                && (line.contains(".dst=") || line.contains("backends="))
            {
                course.is_redirected = true;
            } else if starts(&["outport = "]) {
                course.is_redirected |=
                    last.is_some_and(|it| it.stage.ends_with("_network_function"));
            } else if starts(&["reg0 = ", "xxreg0 = ", "reg8[16..31] = select"]) {
                course.reroute = last
                    .filter(|it| it.stage == "lr_in_policy")
                    .or(course.reroute);
                let value = line
                    .split_once(" = ")
                    .map_or("", |(_, it)| it.trim_end_matches(';'));
                if let Some((members, _)) = value
                    .strip_prefix("select(")
                    .and_then(|it| it.split_once(')'))
                {
                    course.paths = course.paths.max(members.split(',').count());
                } else if last.is_some_and(|it| it.stage.starts_with("lr_in_ip_routing")) {
                    course.hops.extend(value.parse::<IpAddr>());
                }
            }
        }
        course
    }

    /// Returns whether the ingress pipeline of the last switch has dropped the packet.
    pub fn is_dropped_at_ingress(&self) -> bool {
        matches!(self.end, End::Dropped(flow) if flow.stage.starts_with("ls_in_"))
    }

    /// Returns whether an ACL for a port group, or for this very port, has dropped the packet. Network policies and
    /// security groups are made of such ACLs.
    pub fn is_isolated(&self, port: &str) -> bool {
        let selects_port = |acl: Flow| {
            acl.condition.contains('@') || acl.condition.contains(&format!("\"{port}\""))
        };
        matches!(self.end, End::Dropped(flow) if flow.stage.contains("_acl"))
            && self.acl.is_some_and(selects_port)
    }

    /// Returns the fault of a packet that a flow has dropped. `packet` names it.
    pub fn drop_fault(&self, zone: &str, flow: Flow<'_>, packet: &Text) -> Fault {
        let (cause, remedy) = match (flow.stage, self.acl) {
            ("lr_in_policy", _) => (
                flow.policy(),
                "Change this policy, or add a higher-priority policy that allows the packets.",
            ),
            (stage, Some(acl)) if stage.contains("_acl") => (
                text!(
                    "the ACL of priority {} that matches {:code}",
                    acl.priority - ACL_OFFSET,
                    acl.acl_condition()
                ),
                "Change this ACL, or add a higher-priority ACL that allows the packets. Kube-OVN \
                 generates ACLs from network policies and private subnets.",
            ),
            (stage, None) if stage.contains("_acl") => (
                "the default action of ACLs".into(),
                "Add an ACL that allows the packets.",
            ),
            ("lr_in_ip_routing", _) => (
                "a router whose route is missing in the southbound database".into(),
                "Check that ovn-northd is running and can reach both databases.",
            ),
            (stage, _) => (
                text!("stage {:code} ({:code})", stage, flow.condition),
                "Check that the ports on the path are enabled and permit these addresses, and that ovn-northd is running.",
            ),
        };
        let scope = match flow.stage {
            "lr_in_ip_routing" => Scope::Path,
            stage if stage.contains("_acl") => Scope::Acl,
            _ => Scope::Pods,
        };
        let what = text!("{} drops {}", cause, packet);
        Fault {
            scope,
            ..Fault::new(Kind::PacketLost, zone, what, remedy.into())
        }
    }
}

impl<'a> Flow<'a> {
    pub fn policy(&self) -> Text {
        text!(
            "the router policy of priority {} that matches {:code}",
            self.priority,
            self.condition
        )
    }

    pub fn nat_rule(&self) -> Text {
        text!("the NAT rule that matches {:code}", self.condition)
    }

    /// Returns the match of an ACL without the registers that `ovn-northd` puts before it.
    fn acl_condition(&self) -> &'a str {
        let inner = self
            .condition
            .split_once('(')
            .filter(|(before, _)| before.is_empty() || before.starts_with("reg"));
        inner
            .and_then(|(_, it)| it.strip_suffix(')'))
            .unwrap_or(self.condition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_of_a_port_stays_a_string() {
        let address = IpAddr::from([10, 0, 0, 1]);
        let packet = Packet {
            port: r#"a" || 1 || "\"#.to_owned(),
            macs: ([2; 6], [4; 6]),
            source: address,
            target: address,
            is_reply: false,
            path: 1,
        };
        let expression = packet.arguments().pop().expect("an expression");
        assert!(
            expression.starts_with(r#"inport == "a\" || 1 || \"\\" && eth.src"#),
            "{expression}"
        );
    }
}
