//! What the database `Open_vSwitch` says about this host: its tunnels, its OVN ports, and what may hide answers.

use std::collections::HashMap;
use std::net::IpAddr;

use ic_tunnels::causes::Bypass;
use ic_view::view::MIN_PACKET;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::packet::Encapsulation;

/// The MTU that the kernel gives a new device.
const DEFAULT_MTU: u16 = 1500;

/// The outer source address of a tunnel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    Fixed(IpAddr),
    /// The route selects it, as by default before OVN 24.09.
    Routed,
}

/// A column that maps strings to strings: the word `map`, and the pairs.
#[derive(Debug, Default, Deserialize)]
struct Map(IgnoredAny, Vec<(String, String)>);

impl Map {
    fn get(&self, key: &str) -> Option<&str> {
        let (_, value) = self.1.iter().find(|it| it.0 == key)?;
        Some(value)
    }

    fn address(&self, key: &str) -> Option<IpAddr> {
        self.get(key)?.parse().ok()
    }
}

/// The columns that were selected of a row of any table.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Row {
    name: String,
    #[serde(rename = "type")]
    kind: String,
    datapath_type: String,
    options: Map,
    external_ids: Map,
    other_config: Map,
    dpdk_initialized: bool,
    /// Each is a number, or an empty set.
    mtu: Value,
    mtu_request: Value,
}

impl Row {
    fn is_ovn_port(&self) -> bool {
        self.external_ids.get("iface-id").is_some()
    }
}

/// What the settings of Open vSwitch mean for the results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Setup {
    /// What may take tunnel packets before the kernel sees them. `None` if there is no sign of such a thing.
    pub bypass: Option<Bypass>,
    /// The smallest MTU of this host's OVN ports, or [`MIN_PACKET`] if they do not tell.
    pub port_mtu: u16,
}

/// The settings and the tunnel interfaces.
#[derive(Debug)]
pub struct Vswitch {
    settings: Map,
    /// The options of the tunnel interfaces, by their type and remote address. Flow-based ones have no address.
    tunnels: HashMap<(Encapsulation, Option<IpAddr>), Vec<Map>>,
    pub(crate) setup: Setup,
    /// Whether the integration bridge has the kernel's datapath.
    pub(crate) has_kernel_datapath: bool,
}

impl Vswitch {
    /// Returns the parameters of the transaction that reads it.
    pub fn request() -> String {
        let select = |table: &str, conditions: Value, columns: &[&str]| json!({"op": "select", "table": table, "where": conditions, "columns": columns});
        // An interface that could not be created has the port number -1.
        let exists = json!(["ofport", "!=", -1]);
        let columns = ["external_ids", "other_config", "dpdk_initialized"];
        let settings = select("Open_vSwitch", json!([]), &columns);
        let [geneve, vxlan] = Encapsulation::ALL.map(|it| {
            let conditions = json!([["type", "==", it.name()], exists]);
            select("Interface", conditions, &["options"])
        });
        let conditions = json!([["type", "!=", "geneve"], ["type", "!=", "vxlan"], exists]);
        let columns = ["type", "external_ids", "mtu", "mtu_request"];
        let others = select("Interface", conditions, &columns);
        let bridges = select("Bridge", json!([]), &["name", "datapath_type"]);
        json!(["Open_vSwitch", settings, geneve, vxlan, others, bridges]).to_string()
    }

    /// Reads the reply to [`Vswitch::request`].
    ///
    /// # Errors
    /// Why the reply is of no use.
    pub fn from_reply(reply: &[u8]) -> Result<Vswitch, String> {
        #[derive(Deserialize)]
        struct Selection {
            rows: Vec<Row>,
        }
        let selections: [Selection; 5] = serde_json::from_slice(reply)
            .map_err(|_| format!("unexpected reply: {:.200}", String::from_utf8_lossy(reply)))?;
        let [mut settings, geneve, vxlan, others, bridges] = selections.map(|it| it.rows);
        let settings = settings.pop().ok_or("the database is empty")?;
        let mut vswitch = Vswitch {
            setup: Setup {
                bypass: bypass(&settings, &others),
                port_mtu: port_mtu(&others).unwrap_or(MIN_PACKET),
            },
            settings: settings.external_ids,
            tunnels: HashMap::new(),
            has_kernel_datapath: false,
        };
        let bridge = bridges.iter().find(|it| it.name == vswitch.bridge());
        vswitch.has_kernel_datapath =
            bridge.is_some_and(|it| ["", "system"].contains(&&*it.datapath_type));
        for (encapsulation, rows) in Encapsulation::ALL.into_iter().zip([geneve, vxlan]) {
            for Row { options, .. } in rows {
                let remote = options.address("remote_ip");
                if remote.is_some() || options.get("remote_ip") == Some("flow") {
                    let equal = vswitch.tunnels.entry((encapsulation, remote));
                    equal.or_default().push(options);
                }
            }
        }
        Ok(vswitch)
    }

    /// Returns a value of `external_ids`, where OVN has its settings.
    pub(crate) fn setting(&self, key: &str) -> Option<&str> {
        self.settings.get(key)
    }

    /// Returns the name of OVN's integration bridge.
    pub fn bridge(&self) -> &str {
        self.setting("ovn-bridge").unwrap_or("br-int")
    }

    /// Returns the source and the UDP port of the tunnel to `far`, preferably from `own`. `None` if there is none.
    pub(crate) fn tunnel(
        &self,
        encapsulation: Encapsulation,
        own: IpAddr,
        far: IpAddr,
    ) -> Option<(Source, u16)> {
        let (options, source) = match self.tunnels.get(&(encapsulation, Some(far))) {
            Some(direct) => {
                let is_from_own = |it: &&Map| it.address("local_ip") == Some(own);
                let options = direct.iter().max_by_key(is_from_own)?;
                let source = options.address("local_ip");
                (options, source.map_or(Source::Routed, Source::Fixed))
            }
            // With flow-based tunnels, one interface serves all gateways, and the flows set both addresses.
            None => {
                let options = self.tunnels.get(&(encapsulation, None))?.first()?;
                (options, Source::Fixed(own))
            }
        };
        let port = options.get("dst_port");
        let port = port.and_then(|it| it.trim().parse().ok());
        let port = port.filter(|it| *it != 0);
        Some((source, port.unwrap_or(encapsulation.default_port())))
    }
}

/// Returns what may hide tunnel packets. Only Open vSwitch's own settings count, as a card may be a guest's.
fn bypass(settings: &Row, interfaces: &[Row]) -> Option<Bypass> {
    // No tunnel packet arrives at the port of a pod or a guest.
    let has_card = |kind: &str| {
        let mut cards = interfaces.iter().filter(|it| !it.is_ovn_port());
        cards.any(|it| it.kind.starts_with(kind))
    };
    let offload = settings.other_config.get("hw-offload");
    if settings.dpdk_initialized || has_card("dpdk") {
        Some(Bypass::Dpdk)
    } else if offload.is_some_and(|it| it.eq_ignore_ascii_case("true")) {
        Some(Bypass::Offload)
    } else if has_card("afxdp") {
        Some(Bypass::Xdp)
    } else {
        None
    }
}

/// Returns the smallest MTU of the OVN ports, or `None` if they do not tell what the pods send.
fn port_mtu(interfaces: &[Row]) -> Option<u16> {
    let ports = interfaces.iter().filter(|it| it.is_ovn_port());
    let mtus = ports.filter_map(|port| {
        let mtu = u16::try_from(port.mtu.as_u64()?).ok()?;
        (mtu > 0).then_some((mtu, port.mtu_request.is_u64()))
    });
    // The host's end of a veth or a tap keeps the default if only the guest's end is set, as by DHCP.
    let is_chosen = |(mtu, is_requested)| is_requested || mtu != DEFAULT_MTU;
    if !mtus.clone().any(is_chosen) {
        return None;
    }
    mtus.map(|(mtu, _)| mtu).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn setup(settings: Value, interfaces: &[Value]) -> Setup {
        let rows = [&[settings][..], &[], &[], interfaces, &[]];
        let reply = json!(rows.map(|it| json!({"rows": it})));
        let vswitch = Vswitch::from_reply(reply.to_string().as_bytes());
        vswitch.expect("a reply").setup
    }

    fn port(mut columns: Value) -> Value {
        columns["external_ids"] = json!(["map", [["iface-id", "pod"]]]);
        columns
    }

    #[test]
    fn only_settings_and_cards_of_open_vswitch_are_signs_of_offload() {
        let offload = |value| json!({"other_config": ["map", [["hw-offload", value]]]});
        let (plain, xdp) = (json!({}), json!({"type": "afxdp-nonpmd"}));
        for (settings, interface, expected) in [
            (&offload("false"), &json!({"type": "internal"}), None),
            (&offload("True"), &plain, Some(Bypass::Offload)),
            (
                &json!({"dpdk_initialized": true}),
                &plain,
                Some(Bypass::Dpdk),
            ),
            (&plain, &json!({"type": "dpdk"}), Some(Bypass::Dpdk)),
            (&plain, &xdp, Some(Bypass::Xdp)),
            (&plain, &port(xdp.clone()), None),
        ] {
            let found = setup(settings.clone(), std::slice::from_ref(interface));
            assert_eq!(found.bypass, expected, "{settings} {interface}");
        }
    }

    #[test]
    fn mtu_is_the_smallest_of_the_ovn_ports_unless_nobody_has_set_one() {
        let mtu = |interfaces: &[Value]| setup(json!({}), interfaces).port_mtu;
        let with = |mtu: u32| port(json!({"mtu": mtu, "mtu_request": ["set", []]}));
        let unknown = port(json!({"mtu": ["set", []]}));
        assert_eq!(mtu(&[json!({"mtu": 9000}), unknown.clone()]), MIN_PACKET);
        assert_eq!(mtu(&[json!({"mtu": 1300}), unknown, with(8900)]), 8900);
        assert_eq!(mtu(&[with(8900), with(1300), with(0), with(65_536)]), 1300);
        assert_eq!(mtu(&[with(1500), with(1500)]), MIN_PACKET);
        assert_eq!(mtu(&[with(1500), with(8900)]), 1500);
        assert_eq!(
            mtu(&[port(json!({"mtu": 1500, "mtu_request": 1500}))]),
            1500
        );
    }
}
