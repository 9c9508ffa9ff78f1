//! The advice of `ping`, which the findings about tunnels repeat.

use ic_view::text::{Text, text};

/// A paragraph about possible causes. It is printed once, however many targets it applies to, and in this order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Advice {
    Standby,
    NoTunnel,
    VswitchUnread(String),
    Source,
    Nat,
    UdpPort,
    Checksum,
    SeveralAddresses,
    Loss,
    SilentHost,
    /// With the UDP port.
    SilentTunnel(u16),
    SilentPort,
    Keys,
    StaleFlows,
    SilentAddress,
}

impl Advice {
    pub fn text(&self) -> Text {
        match self {
            Advice::Standby => text!(
                "If the active gateway is down, the zone has not failed over, or its `ovn-ic` has not published that. Run `ovn-ic-db doctor`."
            ),
            Advice::NoTunnel => text!(
                "For a missing tunnel, check that this zone's `ovn-ic` and this gateway's `ovn-controller` are running. Also check the settings `ovn-is-interconn` and `ovn-transport-zones`, and look for errors in `ovs-vsctl show`."
            ),
            Advice::VswitchUnread(why) => text!(
                "Open vSwitch was not read: {}. Mount its directory in the container, or set `OVS_RUNDIR`.",
                why
            ),
            Advice::Source => text!(
                "Open vSwitch drops tunnel packets that do not come from a gateway's tunnel address. NAT can change the source, and before OVN 24.09 the route selects it. If the route is the cause, run this on the sending gateway: `ovs-vsctl set Open_vSwitch . external_ids:ovn-set-local-ip=true`"
            ),
            Advice::Nat => text!(
                "This host does not have its tunnel address, `ovn-encap-ip`. From OVN 24.09 on, or with `ovn-set-local-ip`, it needs that address even behind NAT."
            ),
            Advice::UdpPort => text!(
                "Both ends of a tunnel need the same UDP port. Compare `options:dst_port` in `ovn-sbctl list Encap` of both zones, and check that NAT keeps the port."
            ),
            Advice::Checksum => text!(
                "A wrong checksum usually comes from the tunnel offload of the sending gateway's network card, and otherwise from NAT on the way. To rule out the card, turn off its checksum offload on that gateway: `ethtool -K DEVICE tx off`"
            ),
            Advice::SeveralAddresses => text!(
                "OVN sends to any one of a gateway's tunnel addresses. To see whether it has taken a silent one, run ping on that gateway, whose answers follow the real flows. Route all addresses between the sites, or remove the silent ones from `ovn-encap-ip`."
            ),
            Advice::Loss => text!(
                "Possible causes of loss: a faulty link of a bond or an ECMP route, which loses the same source ports each time; congestion or a rate limit; or a port that moves between gateways. The largest packet is not measured while echoes are lost."
            ),
            Advice::SilentHost => text!(
                "A host that does not answer a plain ping is down, is unreachable at that address, or has ICMP filtered. If its zone has failed over, check that `ovn-ic` runs there, as it publishes the new gateway."
            ),
            Advice::SilentTunnel(port) => text!(
                "Possible causes if the host is up: a firewall drops UDP {} in either direction; NAT changes an address; Open vSwitch, `ovn-controller` or `ovn-ic` does not run in that zone; a policy or an ACL drops the echo; or stale flows.",
                port
            ),
            Advice::SilentPort => text!(
                "If a gateway answers for another port, its tunnel works. Possible causes: the port has moved or changed, and the zone's `ovn-ic` has not published that; a policy or an ACL drops the echo; or stale flows."
            ),
            Advice::Keys => text!(
                "A gateway that uses outdated keys has stale flows, or its zone's `ovn-ic`, `ovn-northd` or `ovn-controller` has not applied a change."
            ),
            Advice::StaleFlows => text!(
                "OVN before 24.03.2 keeps stale flows when a tunnel key changes. To rule that out, run this on the gateways of both zones: `ovn-appctl -t ovn-controller recompute`"
            ),
            Advice::SilentAddress => text!(
                "A silent address may be healthy: Kube-OVN's router policies divert a pod's reply to this command, and a network policy can drop the echo. The address may also be unused, or its node unreachable. Test it from a pod, or run `ovn-ic-db trace` with `--zone`."
            ),
        }
    }
}
