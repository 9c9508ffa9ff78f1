//! The host that sends the pings: its addresses, its routes, and the tunnels of its Open vSwitch.

use std::net::IpAddr;

use ic_zones::interconnection::Gateway;
use serde::Deserialize;
use serde_json::json;

use crate::flows::OutputPorts;
use crate::packet::Encapsulation;

/// The host that pings.
pub struct Host<'a> {
    pub has_address: &'a dyn Fn(IpAddr) -> bool,
    /// The source address that the route to a target selects. `None` if there is no route.
    pub source_for: &'a dyn Fn(IpAddr) -> Option<IpAddr>,
    /// Its Open vSwitch, or why that could not be read.
    pub vswitch: Result<Vswitch, String>,
    /// What its flows do on the transit switches. Empty if they could not be read.
    pub output_ports: OutputPorts,
}

impl Host<'_> {
    /// Returns whether this host is a gateway. Behind NAT, only its Open vSwitch has the tunnel address.
    pub fn is_gateway(&self, gateway: &Gateway) -> bool {
        let setting = |key| self.vswitch.as_ref().ok()?.settings.get(key);
        let is_configured = |address| {
            let mut own = setting("ovn-encap-ip").unwrap_or_default().split(',');
            setting("system-id") == Some(&gateway.chassis)
                && own.any(|it| it.trim().parse() == Ok(address))
        };
        let mut addresses = gateway.tunnels.iter().map(|it| it.1);
        addresses.any(|it| (self.has_address)(it) || is_configured(it))
    }
}

/// The outer source address of a tunnel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    Fixed(IpAddr),
    /// The route selects it, as by default before OVN 24.09.
    Routed,
}

/// A row of which one map column was selected.
#[derive(Debug, Deserialize)]
struct MapRow {
    #[serde(rename = "options", alias = "external_ids")]
    map: (String, Vec<(String, String)>),
}

impl MapRow {
    fn get(&self, key: &str) -> Option<&str> {
        let (_, value) = self.map.1.iter().find(|it| it.0 == key)?;
        Some(value)
    }

    fn address(&self, key: &str) -> Option<IpAddr> {
        self.get(key)?.parse().ok()
    }
}

/// The settings and the tunnel interfaces in the database `Open_vSwitch`.
#[derive(Debug)]
pub struct Vswitch {
    settings: MapRow,
    geneve: Vec<MapRow>,
    vxlan: Vec<MapRow>,
}

impl Vswitch {
    /// Returns the parameters of the transaction that reads it.
    pub fn request() -> String {
        // An interface that could not be created has the port number -1.
        let [geneve, vxlan] = Encapsulation::ALL.map(|it| {
            let conditions = json!([["type", "==", it.name()], ["ofport", "!=", -1]]);
            json!({"op": "select", "table": "Interface", "where": conditions, "columns": ["options"]})
        });
        let settings = json!({"op": "select", "table": "Open_vSwitch", "where": [], "columns": ["external_ids"]});
        json!(["Open_vSwitch", settings, geneve, vxlan]).to_string()
    }

    /// Reads the reply to [`Vswitch::request`].
    ///
    /// # Errors
    /// Why the reply is of no use.
    pub fn from_reply(reply: &[u8]) -> Result<Vswitch, String> {
        #[derive(Deserialize)]
        struct Selection {
            rows: Vec<MapRow>,
        }
        let selections: [Selection; 3] = serde_json::from_slice(reply)
            .map_err(|_| format!("unexpected reply: {:.200}", String::from_utf8_lossy(reply)))?;
        let [mut settings, geneve, vxlan] = selections.map(|it| it.rows);
        let settings = settings.pop().ok_or("the database is empty")?;
        Ok(Vswitch {
            settings,
            geneve,
            vxlan,
        })
    }

    /// Returns the name of OVN's integration bridge.
    pub fn bridge(&self) -> &str {
        self.settings.get("ovn-bridge").unwrap_or("br-int")
    }

    /// Returns the source and the UDP port of the tunnel to `far`, preferably from `own`. `None` if there is none.
    pub(crate) fn tunnel(
        &self,
        encapsulation: Encapsulation,
        own: IpAddr,
        far: IpAddr,
    ) -> Option<(Source, u16)> {
        let interfaces = match encapsulation {
            Encapsulation::Geneve => &self.geneve,
            Encapsulation::Vxlan => &self.vxlan,
        };
        let direct = interfaces
            .iter()
            .filter(|it| it.address("remote_ip") == Some(far));
        let (interface, source) = match direct.max_by_key(|it| it.address("local_ip") == Some(own))
        {
            Some(it) => (
                it,
                it.address("local_ip").map_or(Source::Routed, Source::Fixed),
            ),
            // With flow-based tunnels, one interface serves all gateways, and the flows set both addresses.
            None => (
                interfaces
                    .iter()
                    .find(|it| it.get("remote_ip") == Some("flow"))?,
                Source::Fixed(own),
            ),
        };
        let port = interface
            .get("dst_port")
            .and_then(|it| it.trim().parse().ok());
        Some((
            source,
            port.filter(|it| *it != 0)
                .unwrap_or(encapsulation.default_port()),
        ))
    }
}
