//! Reads the tunnels and the flows of the local Open vSwitch. Nothing is changed there.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use ic_client::within;
use ic_ping::flows::{self, Flows, OutputPorts};
use ic_ping::host::Host;
use ic_ping::vswitch::Vswitch;
use ic_zones::interconnection::Interconnection;
use nix::net::if_::if_nametoindex;
use ovsdb_net::address::Address;
use ovsdb_net::client::Client;
use ovsdb_net::connect::{ConnectTimeouts, connect_from};
use ovsdb_util::text::os_error_text;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::time::timeout;

/// Maximum length of a reply of Open vSwitch in bytes, which is over 100,000 tunnels. A longer one is not read.
const MAX_REPLY: usize = 32 << 20;

/// Reads the tunnels of this host's Open vSwitch, at the socket that `ovs-vsctl` uses.
pub async fn read_tunnels(limit: Duration) -> Result<Vswitch, String> {
    let socket = socket_path("db.sock");
    let read = async {
        let timeouts = ConnectTimeouts {
            connect: limit,
            handshake: limit,
        };
        let address = Address::Unix(socket.clone());
        let connection = connect_from(None, &address, Path::new(""), None, timeouts).await;
        let mut client = Client::on(connection.map_err(|it| os_error_text(&it.error))?.into());
        client.set_max_message(MAX_REPLY);
        let reply = client.call("transact", &Vswitch::request()).await;
        let vswitch = Vswitch::from_reply(&reply.map_err(|error| error.to_string())?)?;
        // A container can have the host's socket without the host's network.
        if if_nametoindex(vswitch.bridge()).is_ok() {
            Ok(vswitch)
        } else {
            Err("its integration bridge is not in this network namespace".to_owned())
        }
    };
    let result = within(limit, read)
        .await
        .unwrap_or_else(|late| Err(late.to_string()));
    result.map_err(|why| format!("{socket}: {why:.200}"))
}

/// Reads the flows of the transit switches for which this host is the active gateway.
///
/// After a failure the result is incomplete. That is no error, as the report never claims to have tested the flows.
pub async fn read_output_ports(
    all: &Interconnection,
    host: &Host<'_>,
    limit: Duration,
) -> OutputPorts {
    let mut known = Flows::default();
    let read = async {
        let socket = socket_path(&format!("{}.mgmt", host.vswitch.as_ref().ok()?.bridge()));
        let gateway = all.gateways.iter().find(|it| host.is_gateway(it))?;
        let own = all
            .ports_of(&gateway.zone)
            .filter(|it| all.gateway(it) == Some(gateway));
        let switches: BTreeSet<i64> = own
            .filter_map(|it| all.switch_keys.get(&it.switch).copied())
            .collect();
        switches.first()?;
        let mut stream = UnixStream::connect(socket).await.ok()?;
        stream.write_all(&flows::HELLO).await.ok()?;
        for switch in switches {
            stream
                .write_all(&flows::request(switch, &known))
                .await
                .ok()?;
            read_flows(&mut stream, &mut known).await?;
        }
        Some(())
    };
    let _ = timeout(limit, read).await;
    known.ports
}

async fn read_flows(stream: &mut UnixStream, known: &mut Flows) -> Option<()> {
    let mut reply = stream.take(MAX_REPLY as u64);
    loop {
        let mut message = vec![0; flows::HEADER];
        reply.read_exact(&mut message).await.ok()?;
        message.resize(u16::from_be_bytes([message[2], message[3]]).into(), 0);
        reply
            .read_exact(message.get_mut(flows::HEADER..)?)
            .await
            .ok()?;
        if flows::read_message(&message, known)? {
            return Some(());
        }
    }
}

fn socket_path(name: &str) -> String {
    match std::env::var("OVS_RUNDIR").unwrap_or_default().trim() {
        "" => format!("/var/run/openvswitch/{name}"),
        directory => format!("{directory}/{name}"),
    }
}
