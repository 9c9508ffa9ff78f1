//! Runs the scripts in `testdata/once`. Each line runs a whole ping through a model of the network, and its arguments select
//! the faults to inject.
//!
//! Zone N has the gateways azNa, azNb and azNc at 192.168.N.1 to .3. The second is active for `ts1`, and the first for
//! `ts0` and `ts2`. With `storage`, those of az2 also have 10.99.2.1 to .3, which only answer with `routed`. With
//! `tenants=N`, the first gateways have N switches. `vm=N` gives zone N a VM on `ts0`, and `no-router=N` takes its router.

mod peers;
mod watching;

use std::net::IpAddr;
use std::time::Duration;

use ic_rows::row::Row;
use ic_tunnels::port_mtus::PortMtus;
use ic_zones::interconnection::Interconnection;
use ovsdb_testkit::{Line, check_directory};
use serde_json::json;

use crate::echoes::{Echoes, Round};
use crate::host::Host;
use crate::packet::{OuterHeaders, Tunnel};
use crate::plan::plan;
use crate::report::{Report, needs_far_mtus};
use crate::search::Probe;
use crate::vswitch::Vswitch;

fn number(line: Line, name: &str) -> Option<u16> {
    line.value(name).map(|it| it as u16)
}

fn rows(line: Line) -> Interconnection {
    let mut rows = Vec::new();
    let mut add = |row| {
        let id = rows.len() as u128;
        rows.push((id, Some(row)));
        id
    };
    for n in 1..=2 {
        let zone = Some(add(Row::Zone {
            name: format!("az{n}"),
        }));
        let hosts = ["a", "b", "c"].map(|it| format!("az{n}{it}"));
        for (last, host) in (1..).zip(&hosts) {
            let mut addresses = vec![format!("192.168.{n}.{last}")];
            addresses.extend((n == 2 && line.has("storage")).then(|| format!("10.99.2.{last}")));
            let tunnels = addresses.into_iter().map(|address| {
                add(Row::Tunnel {
                    kind: "geneve".into(),
                    address,
                    udp_port: number(line, &format!("port{n}")),
                })
            });
            let tunnels = tunnels.collect();
            add(Row::Gateway {
                zone,
                chassis: host.clone(),
                host: host.clone(),
                tunnels,
            });
        }
        if line.list("vm").is_some_and(|it| it.contains(&(n as u64))) {
            add(Row::Port {
                zone,
                name: format!("vm{n}"),
                switch: "ts0".into(),
                kind: Some("transit-switch-port".into()),
                gateway: Some(hosts[0].clone()),
                address: format!("02:00:00:00:ff:0{n} 169.254.0.10{n}"),
                key: 100 + n,
                router: String::new(),
            });
        }
        let tenants = number(line, "tenants");
        for s in 0..tenants.or(number(line, "switches")).unwrap_or(1) {
            let [high, low] = s.to_be_bytes();
            let address = format!("169.{}.{low}.{n}", 254 - high);
            let gateway = if tenants.is_some() { 0 } else { s % 2 };
            let switch = format!("ts{s}");
            add(Row::Datapath {
                switch: switch.clone(),
                key: i64::from(100 + s),
                is_router: false,
                owner: None,
            });
            if line.value("no-router") == Some(n as u64) {
                continue;
            }
            add(Row::Port {
                zone,
                name: format!("ts{s}-az{n}"),
                switch: switch.clone(),
                kind: None,
                gateway: Some(hosts[usize::from(gateway)].clone()),
                address: format!("02:00:00:{high:02x}:{low:02x}:0{n} {address}/24"),
                key: n,
                router: String::new(),
            });
            add(Row::Route {
                zone,
                switch,
                table: String::new(),
                prefix: format!("10.{n}.0.0/16"),
                next_hop: address,
                origin: "connected".into(),
                names_router: None,
                marks: Default::default(),
            });
        }
    }
    Interconnection::new(&rows)
}

fn vswitch(line: Line, own: IpAddr) -> Result<Vswitch, String> {
    if line.has("no-vswitch") {
        return Err("db.sock: no such file".into());
    }
    let remotes = if line.has("flow-based") {
        vec!["flow"]
    } else {
        vec!["192.168.2.1", "192.168.2.2", "10.99.2.1", "10.99.2.2"]
    };
    let tunnels = remotes
        .iter()
        .filter(|_| !line.has("no-tunnel"))
        .map(|remote| {
            let mut options = vec![("remote_ip", remote.to_string())];
            options.extend(line.has("local-ip").then(|| ("local_ip", own.to_string())));
            options.extend(number(line, "port2").map(|it| ("dst_port", it.to_string())));
            json!({"options": ["map", options]})
        });
    let settings = json!({
        "external_ids": ["map", [["system-id", "az1a"], ["ovn-encap-ip", own]]],
        "other_config": ["map", [["hw-offload", line.has("offload").to_string()]]],
        "dpdk_initialized": line.has("dpdk"),
    });
    let port =
        json!({"external_ids": ["map", [["iface-id", "node"]]], "mtu": number(line, "pods")});
    let datapath = if line.has("kernel") { "" } else { "netdev" };
    let bridge = json!({"name": "br-int", "datapath_type": datapath});
    let rows = [
        vec![settings],
        tunnels.collect(),
        Vec::new(),
        vec![port],
        vec![bridge],
    ];
    let reply = json!(rows.map(|it| json!({"rows": it})));
    Vswitch::from_reply(reply.to_string().as_bytes())
}

/// Returns what a server knows of the pods of az2.
fn far_mtus(line: Line) -> PortMtus {
    PortMtus(
        number(line, "far-pods")
            .map(|it| ("az2a".to_owned(), it))
            .into_iter()
            .collect(),
    )
}

fn is_routed(line: Line, tunnel: &Tunnel) -> bool {
    line.has("routed") || !tunnel.outer.1.to_string().starts_with("10.99.")
}

/// Returns the headers of the reply to an echo, or `None` if it is lost.
fn reply(line: Line, own: IpAddr, tunnel: &Tunnel, probe: Probe) -> Option<OuterHeaders> {
    let is_lost = line.has("filtered")
        || !is_routed(line, tunnel)
        || (tunnel.outer.0 != own && !line.has("nat"))
        || tunnel.udp_port != number(line, "port1").unwrap_or(6081)
        || probe.size > tunnel.largest_within(number(line, "mtu").unwrap_or(1500))
        || (line.has("dead-link") && probe.flow % 4 == 1)
        || (line.has("diverted") && tunnel.inner.1 == IpAddr::from([10, 2, 0, 2]))
        || (line.has("silent-ts2") && tunnel.switch_key == 102);
    (!is_lost).then(|| OuterHeaders {
        source: line
            .value("reply-from")
            .map_or(tunnel.outer.1, |it| [192, 168, 2, it as u8].into()),
        udp_port: number(line, "reply-port").unwrap_or(tunnel.udp_port),
        keys: (
            tunnel.switch_key,
            number(line, "reply-key").unwrap_or(tunnel.port_keys.0),
        ),
        has_wrong_checksum: line.has("checksum") && probe.size < 200,
    })
}

fn ping(line: Line) -> String {
    let all = rows(line);
    let own = IpAddr::from([192, 168, 1, line.value("on").unwrap_or(1) as u8]);
    let routed = if line.has("second-address") || line.has("nat") {
        [172, 31, 0, 1].into()
    } else {
        own
    };
    let host = Host {
        has_address: &|it| it == routed || (it == own && !line.has("nat")),
        source_for: &|_| Some(routed),
        vswitch: vswitch(line, own),
        output_ports: number(line, "flow-key")
            .map(|key| ((100, [2, 0, 0, 0, 0, 2]), key))
            .into_iter()
            .chain(number(line, "own-key").map(|key| ((100, [2, 0, 0, 0, 0, 1]), key)))
            .collect(),
    };
    let plan = match plan(&all, &host, Some(line.word(1))) {
        Ok(plan) => plan,
        Err(why) => return why.to_string(),
    };
    let (size, lost) = (number(line, "size"), line.list("lose").unwrap_or_default());
    let mut echoes = Echoes::new(&plan, size);
    let later = Duration::from_millis(1);
    while let Some((numbers, _)) = echoes.next_round() {
        for number in numbers {
            let (tunnel, probe) = echoes.request(number);
            let error = (!(host.has_address)(tunnel.outer.0)).then(|| "no such address".into());
            let outer = probe.and_then(|it| reply(line, own, tunnel, it));
            let is_reached = is_routed(line, tunnel);
            echoes.sent(number, Duration::ZERO, error);
            if line.has("down")
                || !is_reached
                || lost.contains(&(number as u64))
                || (probe.is_some() && outer.is_none())
            {
                continue;
            }
            echoes.received(number, outer.filter(|_| !line.has("ipsec")), later);
            // This is the copy at the kernel's tunnel device.
            if !line.has("checksum") || line.has("vouched") {
                echoes.received(number, None, later);
            }
        }
    }
    let mut mtus = PortMtus::default();
    if needs_far_mtus(&plan, &echoes.observations) {
        mtus = far_mtus(line);
    }
    let report = Report::new(&plan, &echoes.observations, size, &mtus);
    let output = if line.has("json") {
        format!("{:#}", json!(report)["results"])
    } else {
        report
            .screen()
            .replace("\x1b[2m", "")
            .replace("\x1b[0m", "")
    };
    let parts = output
        .split("\n\n")
        .filter(|it| line.has("limits") || !it.starts_with("Not tested"));
    format!(
        "{}\nexit {}",
        Vec::from_iter(parts).join("\n"),
        report.exit_status()
    )
}

#[test]
fn scripts() {
    check_directory(
        concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/once"),
        |line| {
            let output = ping(line);
            let lines = output.lines().filter(|it| !it.is_empty());
            lines.map(str::to_owned).collect()
        },
    );
}
