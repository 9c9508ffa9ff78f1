//! The script commands for sessions, rejections, visits and counters.

use std::fmt::Write as _;
use std::time::Duration;

use ic_rows::row::Row;

use super::scene::{Client, Scene};
use super::script::{self, DAY, pass_time, read_time};
use crate::hold::HoldReport;
use crate::reports::clients::{ClientChange, HeldHost, HostFailure, Rejection, Side, Visit};

/// Runs a command that [`script::execute`] does not know.
pub fn execute(scene: &mut Scene, command: &[&str], out: &mut String) {
    let now = scene.now;
    match command {
        // `az2 registers az2 2` writes a zone with the gateway w2, the port .2 and 10.2.0.0/16.
        [name, "registers", zone, number] => {
            for rows in [
                String::new(),
                format!("gateway w{number}"),
                format!("port ts 169.254.100.{number} at w{number}"),
                format!("subnets 10.{number}.0.1/16 over ts"),
            ] {
                run(scene, &format!("{name} writes {zone} {rows}"), out);
            }
        }
        [zone, "has", "a", "tunnel", "at", address, "on", gateway] => {
            scene.add_tunnel(zone, gateway, address);
        }
        [name, "claims", zone] => {
            client(scene, name).session.claimed_zone = Some((*zone).to_owned());
        }
        [name, "is", "in", "the", "rules", "of", zones @ ..] => {
            client(scene, name).session.zones = zones.iter().map(|&it| it.to_owned()).collect();
        }
        [name, "loses", "the", "northbound"] => client(scene, name).northbound = None,
        [name, "loses", "the", "southbound"] => client(scene, name).has_southbound = false,
        [name, "reaches", "the", "northbound", "from", host] => {
            client(scene, name).northbound = Some((*host).to_owned());
        }
        [name, "is", "rejected", "with", error @ ..] => {
            let details = details(scene, error);
            let rejection = &mut client(scene, name).session.rejection;
            let former = rejection.take();
            *rejection = Some(Rejection {
                error: "constraint violation".to_owned(),
                details,
                count: former.as_ref().map_or(1, |former| former.count + 1),
                first: former.map_or(now, |former| former.first),
                last: now,
            });
        }
        [name, "asks", "for", "the", "lock", end @ ..] => {
            let client = client(scene, name);
            client.northbound = None;
            client.session.is_for_lock = true;
            client.session.owns_lock = end == ["and", "owns", "it"];
        }
        [name, "is", "one", "of", "two"] => client(scene, name).session.is_one_of_two = true,
        [name, "knows", "roll", "calls"] => client(scene, name).session.knows_roll_call = true,
        [host, "fails", "at", server, "with", reason @ ..] => {
            let server = scene.server(server);
            let server = &mut scene.servers[server];
            let (port, reason) = match reason {
                ["unread", "replies"] => (0, HostFailure::UNREAD_REPLY.to_owned()),
                _ => (6646, reason.join(" ")),
            };
            let former = server.failures.extract_if(.., |it| it.host == *host).next();
            server.failures.push(HostFailure {
                host: (*host).to_owned(),
                node_name: None,
                port,
                reason,
                count: former.as_ref().map_or(1, |former| former.count + 1),
                first: former.map_or(now, |former| former.first),
                last: now,
            });
            server.observer.failures(server.failures.clone());
        }
        [
            host,
            verb @ ("adds" | "deletes"),
            "switch",
            name,
            "at",
            server,
        ] => {
            let switch = Row::Switch {
                name: (*name).to_owned(),
                is_router: false,
                subnets: String::new(),
                platform: ic_view::view::Platform::Unknown,
                is_protected: false,
            };
            let row = Some(switch).filter(|_| *verb == "adds");
            let change = ClientChange {
                time: now,
                host: (*host).to_owned(),
                certificate: "admin".to_owned(),
                rows: format!("{verb} {name}"),
                command: "a tool".to_owned(),
                deleted_switches: Vec::from_iter(row.is_none().then(|| (*name).to_owned())),
                ..ClientChange::default()
            };
            let datapath = format!("datapath {name}");
            scene.write(
                host,
                vec![(format!("switch {name}"), row), (datapath, None)],
            );
            let server = scene.server(server);
            scene.servers[server]
                .observer
                .client_changes(now, vec![change]);
        }
        [name, "is", "held", end @ ..] => {
            let is_of_backup = end == ["by", "a", "backup"];
            client(scene, name).northbound = None;
            let held = scene.clients.values().filter(|it| it.northbound.is_none());
            let mut held: Vec<_> = held
                .map(|client| HeldHost {
                    host: client.session.host.clone(),
                    last: now,
                    transaction: Some(1),
                    is_opaque: false,
                })
                .collect();
            // Only the first server has closed the sessions.
            for server in &mut scene.servers {
                server.observer.set_hold_report(Some(HoldReport {
                    held: std::mem::take(&mut held),
                    last_addition: is_of_backup.then_some(DAY),
                    is_of_backup,
                    ..marked()
                }));
            }
        }
        [
            "a",
            source @ ("client" | "backup"),
            "has",
            "filled",
            "the",
            "database",
        ] => {
            for server in &mut scene.servers {
                let hold_report = HoldReport {
                    last_addition: Some(now),
                    is_of_backup: *source == "backup",
                    ..marked()
                };
                server.observer.set_hold_report(Some(hold_report));
            }
        }
        [
            name,
            verb @ ("adds" | "deletes"),
            "the",
            "datapath",
            "of",
            switch,
        ] => {
            let datapath = Row::Datapath {
                switch: (*switch).to_owned(),
                key: 98,
                is_router: false,
                owner: None,
            };
            let row = Some(datapath).filter(|_| *verb == "adds");
            scene.write(name, vec![(format!("datapath {switch}"), row)]);
        }
        ["hold", verb @ ("begins" | "ends")] => {
            for server in &mut scene.servers {
                let hold_report = (*verb == "begins").then(marked).unwrap_or_default();
                server.observer.set_hold_report(Some(hold_report));
            }
        }
        ["hold", "resumes", "after", "deleting", switch] => {
            for server in &mut scene.servers {
                server.observer.set_hold_report(Some(HoldReport {
                    deleted_switches: [(*switch).to_owned()].into(),
                    ..marked()
                }));
            }
        }
        ["show", "first", "step"] => {
            let views = scene.servers.iter().map(|it| it.observer.view(now));
            let given = views.filter(|view| !view.first_steps().is_empty()).count();
            writeln!(out, "  given by {given} of {}", scene.servers.len()).expect("a line");
        }
        [host, "waits", opaque @ ..] => {
            let waiting = HeldHost {
                host: (*host).to_owned(),
                last: now,
                ..HeldHost::default()
            };
            scene.servers[0].observer.set_hold_report(Some(HoldReport {
                waiting: vec![waiting],
                opaque_hosts: opaque.iter().skip(1).map(|it| (*it).to_owned()).collect(),
                last_addition: Some(DAY),
                ..marked()
            }));
        }
        ["a", "controller", "waits", "at", host] => {
            let waiting = HeldHost {
                host: (*host).to_owned(),
                last: now,
                ..HeldHost::default()
            };
            scene.servers[0].observer.set_hold_report(Some(HoldReport {
                controllers: vec![waiting],
                last_addition: Some(DAY),
                ..marked()
            }));
        }
        ["show", "losses"] => {
            for server in &scene.servers {
                let (_, evidence) = server.observer.loss_evidence().expect("a mark");
                let mut hosts = Vec::from_iter(&evidence.unaffected_hosts);
                hosts.sort();
                let lost = server.observer.view(now).lost_switches;
                writeln!(out, "  lost: {lost:?}, unaffected: {hosts:?}").expect("a line");
            }
        }
        ["show", "hold"] => {
            writeln!(out, "  end: {:?}", scene.servers[0].observer.hold_end()).expect("a line");
        }
        [name, "succeeds"] => client(scene, name).session.rejection = None,
        [
            host,
            verb @ ("leaves" | "times_out_at" | "stays_at" | "checks" | "uses"),
            server,
        ] => {
            let server = scene.server(server);
            scene.servers[server].observer.visits(vec![Visit {
                side: Side::Southbound,
                host: (*host).to_owned(),
                time: now,
                duration: Duration::from_secs((*verb == "times_out_at").into()),
                is_handed_over: false,
                has_stayed: matches!(*verb, "stays_at" | "uses"),
                is_other_client: matches!(*verb, "checks" | "uses"),
            }]);
        }
        [
            kind @ ("wait" | "roll_call"),
            "for",
            number,
            "after",
            reached,
        ] => {
            scene.counters.requested = number.parse().expect("a number");
            scene.counters.reached = reached.parse().expect("a number");
            scene.counters.is_roll_call = *kind == "roll_call";
        }
        [zone, "counts", step] => {
            let (zones, step) = (&mut scene.counters.zones, step.parse().expect("a number"));
            match zones.iter_mut().find(|(name, _)| name == zone) {
                Some((_, counter)) => *counter += step,
                None => zones.push(((*zone).to_owned(), step)),
            }
        }
        // `until END every SECONDS times N: COMMAND ; COMMAND`. `$` is the number of the run.
        [
            "until",
            end,
            "every",
            seconds,
            "times",
            times,
            commands @ ..,
        ] => {
            let times: u64 = times.trim_end_matches(':').parse().expect("a number");
            let mut runs = 0..;
            while scene.now < DAY + read_time(end) {
                for number in runs.by_ref().take(times as usize) {
                    let number = format!("{}.{}", number / 256, number % 256);
                    for command in commands.split(|word| *word == ";") {
                        run(scene, &command.join(" ").replace('$', &number), out);
                    }
                }
                pass_time(scene, scene.now + read_time(seconds), out);
            }
        }
        ["show", "notes"] => {
            for note in scene.servers[0].observer.view(now).notes {
                writeln!(out, "  {note}").expect("a line");
            }
        }
        ["show", "commands"] => {
            for finding in scene.servers[0].observer.view(now).findings {
                for command in finding.commands {
                    let (key, at, line) = (&finding.key, command.at, command.line);
                    writeln!(out, "  {key}: {at}$ {line}").expect("a line");
                }
            }
        }
        _ => panic!("unknown command: {command:?}"),
    }
}

fn marked() -> HoldReport {
    HoldReport {
        mark: "a".to_owned(),
        ..HoldReport::default()
    }
}

fn run(scene: &mut Scene, command: &str, out: &mut String) {
    script::execute(scene, &command.split_whitespace().collect::<Vec<_>>(), out);
}

fn client<'a>(scene: &'a mut Scene, name: &str) -> &'a mut Client {
    scene.clients.get_mut(name).expect("a client")
}

/// Returns the details of an error: `duplicate TABLE COLUMN VALUE KEY...`, with the key of the row that has the value, or
/// any other text.
fn details(scene: &Scene, error: &[&str]) -> String {
    let ["duplicate", table, column, value, key @ ..] = error else {
        return error.join(" ");
    };
    let value = serde_json::json!(value);
    let second = match scene.row_id(&key.join(" ")) {
        Some(id) => format!("{id:032x}, existed in the database before this transaction"),
        None => "2, was inserted by this transaction".to_owned(),
    };
    format!(
        "Transaction causes multiple rows in \"{table}\" table to have identical values ({value}) for index on \
         column \"{column}\".  First row, with UUID 1, was inserted by this transaction.  Second row, with UUID {second}."
    )
}
