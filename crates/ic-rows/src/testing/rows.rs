//! Rows as text, one a line. A line that begins with `-` deletes the row.
//!
//! ```text
//! switch ts 169.254.100.0/24
//! router tr
//! datapath ts 5
//! zone az1
//! gateway az1 az1-worker 192.168.71.11
//! port az1 ts 169.254.100.41 az1-worker
//! route az1 ts 10.16.0.1/16 169.254.100.41
//! join az1 41 10.16.0.1/16
//! request tr p1 az1-worker 10.30.1.1/24
//! binding az1 tr p1
//! check az1 az2 10.17.0.2
//! vxlan-mode
//! ```
//!
//! `port` is named as Kube-OVN does it, `plain-port` is not. Its addresses are separated by commas, and in a /24 unless
//! they have a length; its router may follow its gateway. A gateway's tunnel type may follow its address. `static` and
//! `vip` are routes of other origins; a route's table may follow its next hop. `ts` has the mark of Kube-OVN.
//! `join` is what a zone of Kube-OVN writes: its row, a gateway, a port on `ts`, and a route to each subnet.
//!
//! `tenant NAME ZONE NUMBER SUBNET` is a router NAME with a port and a route on the switch NAME; `none` unbinds the port.
//!
//! `request` is the northbound row of a port on `tr` or a switch, with its gateway: `none`, a host, or `=CHASSIS`.
//! `binding` is the southbound row of that port, which an address may follow. `datapath tr` belongs to `router tr`.
//! `old-route` is a route of OVN 23.03. `bgp` is one that a router has learned, and `override` a static one with
//! `override-connected`. A route's last word may be `#TAG`.

use ic_view::view::Platform;

use crate::row::{RouteMarks, Row, RowChange, RowId};
use crate::switches::ROUTER_PORT;

/// Returns the UUID of the row with this name.
pub fn id(name: &str) -> RowId {
    name.bytes()
        .fold(0x6c62_272e_07bb_0142_62b8_2175_6295_c58d, |hash, byte| {
            (hash ^ u128::from(byte)).wrapping_mul(0x0000_0000_0100_0000_0000_0000_0000_013b)
        })
}

/// Returns the chassis name of a host. The workers of Kube-OVN, such as `az1-worker` and `w1`, have a UUID.
pub fn chassis(host: &str) -> String {
    if host.contains("worker") || host.starts_with('w') {
        format!("{:08x}-0000-4000-8000-000000000000", id(host) as u32)
    } else {
        format!("chassis-{host}")
    }
}

/// Returns the changes that a text stands for.
pub fn changes(text: &str) -> Vec<RowChange> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.flat_map(line_changes).collect()
}

fn port_address(number: u32, addresses: &str) -> String {
    // Like a MAC address of Kube-OVN, it must not look hand-written.
    let mac = (0xc1a7_0000 ^ number)
        .to_be_bytes()
        .map(|byte| format!("{byte:02x}"));
    let addresses = addresses.split(',').map(|address| {
        if address.contains('/') {
            address.to_owned()
        } else {
            format!("{address}/24")
        }
    });
    let addresses: Vec<String> = addresses.collect();
    format!("0a:58:{} {}", mac.join(":"), addresses.join(" "))
}

fn line_changes(line: &str) -> Vec<RowChange> {
    if let Some(line) = line.strip_prefix('-') {
        let rows = line_changes(line.trim());
        return rows.into_iter().map(|(id, _)| (id, None)).collect();
    }
    let mut words: Vec<&str> = line.split_whitespace().collect();
    let tag = words
        .pop_if(|word| word.starts_with('#'))
        .map_or("", |word| &word[1..]);
    let word = |i: usize| words.get(i).copied().unwrap_or_default().to_owned();
    let zone = Some(id(&format!("zone {}", word(1))));
    // Ports of different zones and routers differ in their keys and MAC addresses: az1 has the number 1.
    let number = match word(1).trim_start_matches("az").parse::<u32>() {
        Ok(number) if words.len() <= 5 => number,
        _ => id(&format!("{} {}", word(1), word(5))) as u32,
    };
    let row = match words[0] {
        kind @ ("switch" | "router") => Row::Switch {
            name: word(1),
            is_router: kind == "router",
            subnets: word(2),
            is_protected: false,
            platform: match (word(1).as_str(), word(3).as_str()) {
                (_, "incus") => Platform::Incus,
                ("ts", _) => Platform::KubeOvn,
                _ => Platform::Unknown,
            },
        },
        "datapath" if word(1) == "tr" => Row::Datapath {
            switch: String::new(),
            key: word(2).parse().expect("a number"),
            is_router: true,
            owner: Some(id("router tr")),
        },
        "request" => Row::PortRequest {
            name: word(2),
            chassis: match words[3] {
                "none" => String::new(),
                host => host
                    .strip_prefix('=')
                    .map_or_else(|| chassis(host), str::to_owned),
            },
            networks: words[4..].join(" "),
            router: (word(1) == "tr").then(|| id("router tr")),
        },
        "binding" => Row::Port {
            zone,
            name: word(3),
            switch: word(2),
            kind: (word(2) == "tr").then(|| ROUTER_PORT.to_owned()),
            gateway: None,
            address: format!("02:00:00:00:00:01 {}", word(4)),
            key: (id(&word(3)) as u32).into(),
            router: String::new(),
        },
        "check" => Row::HealthCheck {
            source: word(1),
            target: word(2),
            backend: word(3),
            port: 80,
        },
        "vxlan-mode" => Row::VxlanMode(true),
        "datapath" => Row::Datapath {
            switch: word(1).replace("router", ""),
            key: word(2).parse().expect("a number"),
            is_router: word(1) == "router",
            owner: None,
        },
        "zone" => Row::Zone { name: word(1) },
        "gateway" => {
            let tunnel = id(&format!("tunnel {line}"));
            let gateway = Row::Gateway {
                zone,
                chassis: chassis(&word(2)),
                host: word(2),
                tunnels: vec![tunnel],
            };
            let address = word(3);
            let kind = words.get(4).unwrap_or(&"geneve").to_string();
            return vec![
                (id(line), Some(gateway)),
                (
                    tunnel,
                    Some(Row::Tunnel {
                        kind,
                        address,
                        udp_port: None,
                    }),
                ),
            ];
        }
        kind @ ("port" | "plain-port") => Row::Port {
            zone,
            name: match kind {
                "port" => format!("{}-{}", word(2), word(1)),
                _ => format!("lsp-{}-{}{}", word(2), word(1), word(5)),
            },
            switch: word(2),
            kind: None,
            gateway: Some(chassis(&word(4))).filter(|_| words.len() > 4 && words[4] != "none"),
            address: port_address(number, &word(3)),
            key: number.into(),
            router: word(5),
        },
        kind @ ("route" | "old-route" | "static" | "vip" | "bgp" | "override") => Row::Route {
            marks: RouteMarks {
                tag: tag.to_owned(),
                is_from_protocol: kind == "bgp",
                overrides_connected: kind == "override",
            },
            names_router: (kind == "old-route").then_some(false),
            origin: kind
                .trim_start_matches("old-")
                .replace("route", "connected")
                .replace("bgp", "connected")
                .replace("override", "static")
                .replace("vip", "loadbalancer"),
            zone,
            switch: word(2),
            table: word(5),
            prefix: word(3),
            next_hop: word(4),
        },
        "join" => {
            let (zone, number) = (word(1), word(2));
            let number: usize = number.parse().expect("a number");
            let (network, host) = (number / 256, number % 256);
            let address = format!("169.254.{}.{host}", 100 + network);
            let tunnel = format!("192.168.{}.{host}", 71 + network);
            let mut lines = format!(
                "zone {zone}
                gateway {zone} {zone}-worker {tunnel}
                port {zone} ts {address} {zone}-worker\n"
            );
            for subnet in &words[3..] {
                lines += &format!("route {zone} ts {subnet} {address}\n");
            }
            return changes(&lines);
        }
        "tenant" => {
            let (name, zone, address) = (word(1), word(2), format!("169.254.100.{}", word(3)));
            let gateway = words
                .get(5)
                .map_or_else(|| format!("{zone}-gw"), |it| (*it).to_owned());
            return changes(&format!(
                "switch {name}
                datapath {name} {}
                plain-port {zone} {name} {address} {gateway} {name}
                route {zone} {name} {} {address}",
                id(&name) as u32,
                word(4)
            ));
        }
        _ => panic!("unknown row: {line}"),
    };
    // The UUID of a zone is that of its name, so that other rows can refer to it.
    vec![(id(line), Some(row))]
}
