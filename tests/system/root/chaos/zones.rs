//! Three zones with real daemons, and what they have learned from each other.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::cluster::status::error_in;
use test_harness::daemon::Daemon;
use test_harness::packets::Ovn;
use test_harness::world::Side;
use test_harness::world::database::{text, uuid};
use test_harness::world::zone::Zone;

use super::hosts::{Hosts, ZONES, remotes};
use super::setup::{Guard, Setup, Tls};

const DATABASE: &str = "OVN_Northbound";
const ROUTES: &str = "Logical_Router_Static_Route";
/// A subnet that az3 advertises against its rule, in set-ups with the guard.
pub const FORBIDDEN: &str = "172.16.0.0/24";

pub struct Zones {
    pub all: Vec<Zone>,
    /// The `ovn-ic` of each zone, or `None` while it is stopped.
    pub daemons: [Option<Daemon>; 3],
    /// A connection to each zone's own northbound database, which monitors the route to [`FORBIDDEN`].
    clients: Vec<Client>,
    directory: PathBuf,
    /// The number in the subnet that each zone replaces with each change.
    generation: u8,
    /// The routes and ports that must stay, with their UUIDs. A row that is gone for a moment returns with another one.
    lasting: BTreeSet<String>,
}

impl Zones {
    pub fn start(setup: Setup, hosts: &Hosts, directory: &Path) -> Result<Self> {
        let mut zones = Self {
            all: Vec::new(),
            daemons: [None, None, None],
            clients: Vec::new(),
            directory: directory.to_owned(),
            generation: 0,
            lasting: BTreeSet::new(),
        };
        for (index, n) in (1..=3).enumerate() {
            // The zone's own `ovn-ic` runs outside the private network, so it is replaced.
            let nowhere = |_| format!("unix:{}/nowhere", directory.display());
            let mut zone = Zone::start(n, &directory.join(format!("az{n}")), &nowhere)?;
            if setup.ovn != Ovn::Installed {
                zone.upgrade(setup.ovn)?;
            }
            zone.kill_ovn_ic();
            zone.nbctl
                .run(&format!("lr-route-add lr{n} 10.{n}.0.0/24 192.168.{n}.2"))?;
            let mut client = Client::unix(zone.nb.socket())?;
            let request = json!({ROUTES: [{"where": [["ip_prefix", "==", FORBIDDEN]]}]});
            client.call("monitor_cond", json!([DATABASE, null, request]))?;
            zones.clients.push(client);
            zones.all.push(zone);
            zones.start_ovn_ic(index, setup, hosts)?;
            zones.all[index].attach()?;
        }
        if setup.guard != Guard::Off {
            zones.all[2]
                .nbctl
                .run(&format!("lr-route-add lr3 {FORBIDDEN} 192.168.3.3"))?;
        }
        Ok(zones)
    }

    /// Starts or restarts the `ovn-ic` of a zone on its host.
    pub fn start_ovn_ic(&mut self, index: usize, setup: Setup, hosts: &Hosts) -> Result<()> {
        let zone = &self.all[index];
        let name = format!("az{}", zone.number);
        let mut arguments = vec![
            format!("--ovnnb-db=unix:{}", zone.nb.socket().display()),
            format!("--ovnsb-db=unix:{}", zone.sb.socket().display()),
            format!("--ic-nb-db={}", remotes(setup, Side::Northbound)),
            format!("--ic-sb-db={}", remotes(setup, Side::Southbound)),
            format!("--unixctl={}/{name}.ctl", self.directory.display()),
            "-vsyslog:off".to_owned(),
        ];
        if setup.tls != Tls::Off {
            arguments.extend(hosts.tls_options(&name));
        }
        let program = setup.ovn.program("ovn-ic", "ovn-ic")?;
        let arguments = arguments.into_iter().map(OsString::from).collect();
        let log = self.directory.join(format!("{name}.log"));
        let daemon = Daemon::new(program, arguments, log).within(hosts.enter(ZONES[index]));
        self.daemons[index].insert(daemon).start()
    }

    /// Makes each zone advertise a new subnet in place of its last one.
    pub fn change(&mut self) -> Result<()> {
        self.generation = self.generation.wrapping_add(1);
        for (n, client) in (1..).zip(&mut self.clients) {
            let update = json!({"op": "update", "table": ROUTES,
                "where": [["nexthop", "==", format!("192.168.{n}.2")]],
                "row": {"ip_prefix": format!("10.{n}.{}.0/24", self.generation)}});
            let results = client.transact(DATABASE, &[update])?;
            ensure!(error_in(&results).is_none(), "{results:?}");
        }
        Ok(())
    }

    /// Checks that the zones, apart from the `stuck` ones, have exactly the newest subnet of each other.
    pub fn check_current(&mut self, stuck: &[usize]) -> Result<()> {
        let working = || (0..3).filter(|index| !stuck.contains(index));
        for index in working() {
            let learned = self.all[index].learned()?;
            for other in working().filter(|other| *other != index) {
                let start = format!("10.{}.", other + 1);
                let newest = format!("{start}{}.0/24", self.generation);
                let found = learned.iter().filter(|it| it.starts_with(&start));
                ensure!(
                    found.eq([&newest]),
                    "az{} is not current: the newest subnet is {newest}, and it has {learned:?}",
                    index + 1
                );
            }
        }
        Ok(())
    }

    fn lasting_rows(&mut self) -> Result<BTreeSet<String>> {
        let mut rows = BTreeSet::new();
        for zone in &mut self.all {
            for (table, column, start) in [
                (ROUTES, "ip_prefix", "192.168."),
                ("Logical_Switch_Port", "name", "ts-"),
            ] {
                for row in zone.nb.select(table, json!([]))? {
                    let (name, id) = (text(&row, column), uuid(&row, "_uuid"));
                    if name.starts_with(start) {
                        rows.insert(format!("az{}: {name} ({id})", zone.number));
                    }
                }
            }
        }
        Ok(rows)
    }

    /// Records the rows that must stay. Fails unless each zone has all three ports and two routes.
    pub fn record_lasting(&mut self) -> Result<()> {
        self.lasting = self.lasting_rows()?;
        ensure!(
            self.lasting.len() == 3 * (3 + 2),
            "the zones have only {:#?}",
            self.lasting
        );
        Ok(())
    }

    pub fn check_lasting(&mut self) -> Result<()> {
        let rows = self.lasting_rows()?;
        let lost: Vec<_> = self.lasting.difference(&rows).collect();
        ensure!(lost.is_empty(), "the zones have lost {lost:#?}");
        Ok(())
    }

    /// Checks that the other zones lack the forbidden route, and have not had it since the last call.
    pub fn check_withheld(&mut self) -> Result<()> {
        for (zone, client) in self.all.iter_mut().zip(&mut self.clients).take(2) {
            let has_route = zone.learned()?.iter().any(|it| it == FORBIDDEN);
            client.call("echo", json!([]))?;
            ensure!(
                client.notifications().is_empty() && !has_route,
                "az{} has learned the forbidden route",
                zone.number
            );
        }
        Ok(())
    }
}
