//! Parses and runs the scripts.

use std::fmt::Write as _;
use std::time::Duration;

use ic_rows::row::Row;
use ic_rows::testing::rows::chassis;
use ic_view::finding::MAX_SENTENCES;
use ic_view::format::{age, utc};
use ic_view::view::{Connection, Evidence, Finding, Timestamp, View, Zone};

use super::scene::Scene;
use crate::reports::backups::{BackupStatus, RestoredPort, UsableBackup};
use crate::reports::member::Election;

/// 2026-12-18, the day of all scripts.
pub const DAY: Timestamp = 1_797_552_000_000;

/// Runs a script. Returns the script with its indented lines replaced by the first server's output, and the findings at
/// each `show`.
pub fn run(script: &str) -> (String, Vec<Finding>) {
    let mut findings = Vec::new();
    let mut out = String::new();
    let mut scene = Scene::new(DAY, &["192.168.65.3"]);
    // Comments belong to the next command, which lets time pass first.
    let mut comments = String::new();
    for line in script.lines() {
        if line.starts_with(' ') {
            continue;
        }
        let words: Vec<&str> = line.split_whitespace().collect();
        match words.as_slice() {
            [] | ["#", ..] => writeln!(comments, "{line}").expect("a line"),
            ["servers", hosts @ ..] => {
                scene = Scene::new(DAY, hosts);
                writeln!(comments, "{line}").expect("a line");
            }
            [time, command @ ..] => {
                let time = DAY + read_time(time);
                if scene.now == DAY {
                    scene.now = time - 1000;
                }
                pass_time(&mut scene, time, &mut out);
                out.push_str(&std::mem::take(&mut comments));
                writeln!(out, "{line}").expect("a line");
                execute(&mut scene, command, &mut out);
                if command == ["show"] {
                    findings.extend(scene.servers[0].observer.view(scene.now).findings);
                }
            }
        }
    }
    (out, findings)
}

pub fn read_time(text: &str) -> Timestamp {
    let parts = text
        .split(':')
        .map(|part| part.parse::<u64>().expect("a time"));
    parts.fold(0, |time, part| time * 60 + part) * 1000
}

pub fn pass_time(scene: &mut Scene, time: Timestamp, out: &mut String) {
    while scene.now < time {
        scene.now += 1000;
        // Hide these events: scripts show findings and gateways explicitly, and other tests cover them.
        let is_shown = |what: &str| !what.starts_with("finding ") && !what.ends_with(" added");
        let events = scene.tick().into_iter();
        for event in events.filter(|event| is_shown(&event.what.to_string())) {
            let clock = utc(event.time).strftime("%H:%M:%S");
            let (subject, what) = (event.subject, event.what);
            write!(out, "  {clock} {subject}: {what}").expect("a line");
            let now = scene.servers[0].step.apply(scene.now);
            match now - event.time {
                0..=3000 => writeln!(out),
                _ => writeln!(out, " (seen {})", utc(now).strftime("%H:%M:%S")),
            }
            .expect("a line");
        }
    }
}

pub fn execute(scene: &mut Scene, command: &[&str], out: &mut String) {
    let now = scene.now;
    match command {
        ["show"] => {
            let views: Vec<String> = scene
                .servers
                .iter()
                .filter(|server| server.is_up && !server.program.ends_with("without-reports"))
                .filter(|server| !server.program.ends_with("earlier"))
                .map(|server| show(&server.observer.view(now)))
                .collect();
            out.push_str(&views[0]);
            for other in &views[1..] {
                if *other != views[0] {
                    out.push_str("  At another member:\n");
                    out.push_str(other);
                }
            }
        }
        ["show", "quorum"] => {
            let view = scene.servers[0].observer.view(now);
            write!(out, "  {} count", view.databases[0].connected).expect("a line");
            for member in view.members.iter().filter(|it| it.impairment.is_some()) {
                write!(out, "; {}: {}", member.host, member.note).expect("a line");
            }
            out.push('\n');
            for (mark, findings) in [('!', &view.findings), ('?', &view.pending)] {
                for finding in findings {
                    writeln!(out, "  {mark} {}", finding.what).expect("a line");
                }
            }
        }
        ["show", "checks"] => {
            for check in scene.servers[0].observer.view(now).checks {
                writeln!(out, "  ok  {check}").expect("a line");
            }
        }
        ["show", "zone", name] => {
            let view = scene.servers[0].observer.zone(now, name).expect("a zone");
            let zone = view.zones.iter().find(|zone| zone.name == *name);
            show_zone(zone.expect("a zone"), out);
        }
        ["switch", name] => {
            let switch = Row::Switch {
                name: (*name).to_owned(),
                is_router: false,
                subnets: "169.254.100.0/24".to_owned(),
                platform: ic_view::view::Platform::KubeOvn,
                is_protected: false,
            };
            let datapath = Row::Datapath {
                switch: (*name).to_owned(),
                key: name.len() as i64,
                is_router: false,
                owner: None,
            };
            let rows = [("switch", switch), ("datapath", datapath)];
            let rows = rows.map(|(key, row)| (format!("{key} {name}"), Some(row)));
            scene.write("program", rows.into());
        }
        [client, verb @ ("adds" | "deletes"), "a", "datapath"] => {
            let datapath = Row::Datapath {
                switch: String::new(),
                key: 99,
                is_router: true,
                owner: None,
            };
            let row = Some(datapath).filter(|_| *verb == "adds");
            scene.write(client, vec![("datapath of a router".to_owned(), row)]);
        }
        ["databases", "are", "restored"] => scene.restore(),
        [client, "renames", zone, "to", name] => {
            let row = Row::Zone {
                name: (*name).to_owned(),
            };
            scene.write(client, vec![(format!("{zone} zone"), Some(row))]);
            scene.rename(zone, name);
        }
        [
            host,
            "is",
            "told",
            "of",
            "the",
            "restored",
            "ports",
            "on",
            switch,
        ] => {
            let keys = scene.keys("").into_iter();
            let ports = keys.filter_map(|key| RestoredPort::of_row(scene.row(&key)?));
            let ports = ports.filter(|port| port.switch == *switch).collect();
            let server = scene.server(host);
            scene.servers[server].observer.ports_restored(now, ports);
        }
        // `HOST has backups of a,b a` gives the server two backups, the oldest first.
        [host, "has", "backups", "of", backups @ ..] => {
            let usable = (1..).zip(backups).map(|(number, switches)| UsableBackup {
                path: format!("/etc/ovn/ovn_ic_backups/{number}"),
                switches: switches.split(',').map(str::to_owned).collect(),
            });
            let status = BackupStatus {
                usable: usable.collect(),
                ..BackupStatus::default()
            };
            let server = scene.server(host);
            scene.servers[server].observer.set_backups(status.into());
        }
        ["server", host, rest @ ..] => change_server(scene, host, rest),
        ["leader", host] => {
            let leader = scene.server(host);
            scene.leader = Some(leader);
        }
        [host, "is", "elected", "in", "term", term] => {
            let leader = scene.server(host);
            scene.leader = Some(leader);
            scene.servers[leader].election = Some(Election {
                database: "OVN_IC_Southbound".to_owned(),
                term: term.parse().expect("a number"),
                time: now,
            });
        }
        ["no", "leader"] => {
            scene.leader = None;
            for server in 0..scene.servers.len() {
                scene.disconnect_all(server);
            }
        }
        [client, "connects", "from", host] => scene.connect(client, host, None),
        [client, "connects", "from", host, "to", server] => {
            scene.connect(client, host, Some(server));
        }
        [client, "disconnects"] => scene.disconnect(client),
        [client, "writes", zone, row @ ..] => {
            let rows = rows(scene, zone, row, true);
            scene.write(client, rows);
        }
        [client, "removes", zone, row @ ..] => {
            let rows = rows(scene, zone, row, false);
            scene.write(client, rows);
        }
        [one, "and", other, "overwrite", zone, "until", end] => {
            let end = DAY + read_time(end);
            overwrite(scene, [one, other], zone, end, out);
        }
        _ => super::client_script::execute(scene, command, out),
    }
}

fn change_server(scene: &mut Scene, host: &str, change: &[&str]) {
    let server = scene.server(host);
    let now = scene.now;
    match change {
        ["begins", fault] => drop(scene.servers[server].faults.insert((*fault).to_owned())),
        ["ends", fault] => assert!(scene.servers[server].faults.remove(*fault)),
        ["restarts"] => scene.restart(server),
        ["stops"] => {
            scene.servers[server].is_up = false;
            scene.servers[server].silent_since = now;
            scene.disconnect_all(server);
        }
        ["starts"] => {
            scene.restart(server);
            scene.servers[server].is_up = true;
        }
        ["has", "no", "space", "and", "lags", lag] => {
            let server = &mut scene.servers[server];
            server.disk_failure = Some("No space left on device".to_owned());
            server.silent_since = now;
            server.lag = lag.parse().expect("a number");
        }
        ["rejects", "until", end] => scene.servers[server].rejects_until = DAY + read_time(end),
        ["is", "ahead", "by", time] => scene.servers[server].clock_ahead = read_time(time),
        ["sets", "its", "clock", "by", hours, "h"] => {
            let server = &mut scene.servers[server];
            server.step.0 += hours.parse::<i64>().expect("a number") * 3_600_000;
            server.observer.set_clock_step(server.step);
        }
        ["has", "space"] => {
            let server = &mut scene.servers[server];
            server.disk_failure = None;
            server.lag = 0;
        }
        [verb @ ("lags" | "lacks"), lag] => {
            scene.servers[server].lag = lag.parse().expect("a number");
            scene.servers[server].is_busy = *verb == "lags";
        }
        ["disk", state @ ("hangs" | "responds")] => {
            let server = &mut scene.servers[server];
            server.is_disk_stalled = *state == "hangs";
            server.disk_failure = server
                .is_disk_stalled
                .then(|| "a.db: no progress".to_owned());
        }
        ["syncs", "in", time, "ms"] => {
            let time = time.parse().expect("a number");
            scene.servers[server].disk.sync = Some(Duration::from_millis(time));
        }
        ["syncs", "nothing"] => scene.servers[server].disk.sync = None,
        ["reports", "TLS", json @ ..] => {
            scene.servers[server].tls = serde_json::from_str(&json.join(" ")).expect("a report");
        }
        ["file", "is", "replaced"] => {
            scene.servers[server].displacement = Some("a.db: replaced".to_owned());
        }
        ["file", "is", "restored"] => {
            scene.servers[server].displacement = None;
            scene.servers[server].restorations += 1;
        }
        ["has", "a", "certificate", "for", days, "days"] => {
            let days: u64 = days.parse().expect("a number");
            scene.servers[server].certificate_end = Some(now + days * 86_400_000);
        }
        ["gets", "a", "new", "certificate", "for", minutes, "minutes"] => {
            let minutes: u64 = minutes.parse().expect("a number");
            scene.servers[server].certificate_begin = Some(now);
            scene.servers[server].certificate_end = Some(now + minutes * 60_000);
        }
        ["runs", program] => scene.servers[server].program = format!("ovn-ic-db {program}"),
        _ => panic!("unknown change of a server: {change:?}"),
    }
}

/// Returns the rows of a command, with keys that are the same for the same row.
fn rows(scene: &Scene, zone: &str, row: &[&str], is_present: bool) -> Vec<(String, Option<Row>)> {
    let id = scene.zone_id(zone);
    let mut rows = match row {
        [] if is_present => vec![(
            format!("{zone} zone"),
            Row::Zone {
                name: zone.to_owned(),
            },
        )],
        [] => {
            let keys = scene.keys(&format!("{zone} "));
            return keys.into_iter().map(|key| (key, None)).collect();
        }
        ["gateway", host] | ["gateway", host, "as", _] => {
            let chassis = row
                .get(3)
                .map_or_else(|| chassis(host), |it| (*it).to_owned());
            let gateway = Row::Gateway {
                zone: id,
                chassis,
                host: (*host).to_owned(),
                tunnels: Vec::new(),
            };
            vec![(format!("{zone} gateway {host}"), gateway)]
        }
        [
            kind @ ("port" | "transit-router-port"),
            switch,
            address,
            "at",
            gateway,
        ] => {
            let port = Row::Port {
                zone: id,
                name: format!("{switch}-{zone}"),
                switch: (*switch).to_owned(),
                kind: (*kind != "port").then(|| (*kind).to_owned()),
                gateway: Some(chassis(gateway)),
                address: format!("0a:58:c1:a7:00:01 {address}/24"),
                key: (ic_rows::testing::rows::id(&format!("{zone} {address}")) as u32).into(),
                router: String::new(),
            };
            vec![(format!("{zone} port {switch}"), port)]
        }
        ["port", switch, address, "of", router] => {
            let port = Row::Port {
                zone: id,
                name: format!("{switch}-{zone}-{router}"),
                switch: (*switch).to_owned(),
                kind: None,
                gateway: Some(chassis(&zone.replace("az", "gw"))),
                address: format!(
                    "02:00:00:00:{}:01 {address}/24",
                    address.rsplit('.').next().expect("an address")
                ),
                key: (ic_rows::testing::rows::id(address) as u32).into(),
                router: (*router).to_owned(),
            };
            vec![(format!("{zone} port {switch} {router}"), port)]
        }
        ["check", "on", target] => {
            let check = Row::HealthCheck {
                source: zone.to_owned(),
                target: (*target).to_owned(),
                backend: "10.2.0.9".to_owned(),
                port: 80,
            };
            vec![(format!("{zone} check {target}"), check)]
        }
        ["set", name, "with", addresses] => {
            let set = Row::AddressSet {
                zone: id,
                name: (*name).to_owned(),
                digest: ic_view::hashes::fnv(addresses.bytes()),
            };
            vec![(format!("{zone} set {name}"), set)]
        }
        ["subnets", list, "over", switch] => list
            .split(',')
            .map(|prefix| {
                let port = scene.row(&format!("{zone} port {switch}"));
                let next_hop = match port {
                    Some(Row::Port { address, .. }) => address.split([' ', '/']).nth(1),
                    _ => None,
                };
                let route = Row::Route {
                    names_router: None,
                    marks: Default::default(),
                    origin: "connected".to_owned(),
                    zone: id,
                    switch: (*switch).to_owned(),
                    table: String::new(),
                    prefix: prefix.to_owned(),
                    next_hop: next_hop.unwrap_or_default().to_owned(),
                };
                (format!("{zone} subnet {prefix} {switch}"), route)
            })
            .collect(),
        _ => panic!("unknown row: {row:?}"),
    };
    let rows = rows.drain(..);
    rows.map(|(key, row)| (key, is_present.then_some(row)))
        .collect()
}

/// Lets two clients replace each other's gateway, port and subnet ten times a second.
fn overwrite(scene: &mut Scene, clients: [&str; 2], zone: &str, end: Timestamp, out: &mut String) {
    let parts = |i: usize| {
        let gateway = format!("{}-worker1", clients[i]);
        let address = format!("169.254.100.{}", 42 + i);
        let subnet = format!("10.{}.0.0/16", 17 + i);
        (gateway, address, subnet)
    };
    while scene.now < end {
        let next = scene.now + 1000;
        for step in 0..10 {
            let writer = step % 2;
            let (gateway, address, subnet) = parts(writer);
            let (other_gateway, _, other_subnet) = parts(1 - writer);
            let mut changes = Vec::new();
            changes.extend(rows(scene, zone, &["gateway", &other_gateway], false));
            changes.extend(rows(
                scene,
                zone,
                &["subnets", &other_subnet, "over", "ts"],
                false,
            ));
            changes.extend(rows(scene, zone, &["gateway", &gateway], true));
            changes.extend(rows(
                scene,
                zone,
                &["port", "ts", &address, "at", &gateway],
                true,
            ));
            changes.extend(rows(scene, zone, &["subnets", &subnet, "over", "ts"], true));
            scene.write(clients[writer], changes);
            scene.now += 99;
        }
        scene.now = next - 1000;
        pass_time(scene, next, out);
    }
}

fn show(view: &View) -> String {
    let mut out = format!("  {}\n", view.verdict.text);
    for zone in &view.zones {
        let state = match zone.connection {
            Connection::Unknown => "unknown".to_owned(),
            Connection::Connected { since } => format!("connected for {}", age(view.time, since)),
            Connection::Gone { since } => format!("not for {}", age(view.time, since)),
        };
        let state = match zone.evidence {
            Some(Evidence::Count) => state + " by count",
            Some(Evidence::Rule) => state + " by rule",
            _ => state,
        };
        let writers: Vec<&str> = zone.writers.iter().map(|writer| &*writer.host).collect();
        let writers = if writers.is_empty() {
            "no known host".to_owned()
        } else {
            writers.join(" and ")
        };
        writeln!(out, "  {}: {state}, ovn-ic at {writers}", zone.name).expect("a line");
    }
    for finding in &view.findings {
        let severity = format!("{:?}", finding.severity).to_lowercase();
        let age = age(view.time, finding.since);
        let (number, what) = (finding.number, &finding.what);
        writeln!(out, "  ! {number} {what} ({severity}, {age})").expect("a line");
        let remedy = &finding.remedy;
        assert!(remedy.sentences() <= MAX_SENTENCES, "too long: {remedy}");
        writeln!(out, "      {remedy}").expect("a line");
        for text in [&finding.effect, &finding.evidence] {
            if !text.is_empty() {
                writeln!(out, "      {text}").expect("a line");
            }
        }
    }
    for finding in &view.pending {
        writeln!(out, "  ? {}", finding.what).expect("a line");
    }
    out
}

fn show_zone(zone: &Zone, out: &mut String) {
    for writer in &zone.writers {
        writeln!(out, "  ovn-ic at {}", writer.host).expect("a line");
        for gateway in &writer.gateways {
            writeln!(out, "    gateway {}", gateway.host).expect("a line");
        }
        for port in &writer.ports {
            let gateway = port.gateway.as_deref().unwrap_or("no gateway");
            let addresses = port.addresses.join(", ");
            writeln!(
                out,
                "    port on {}: {addresses}, at {gateway}",
                port.switch
            )
            .expect("a line");
        }
        for subnet in &writer.subnets {
            writeln!(out, "    advertises {subnet}").expect("a line");
        }
    }
    for subnet in &zone.subnets {
        let switches = subnet.switches.join(", ");
        writeln!(out, "  {} over {switches}", subnet.network).expect("a line");
    }
}
