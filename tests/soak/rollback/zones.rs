//! Two real zones, and the ports that they must not lose.

use std::path::Path;

use anyhow::{Result, ensure};
use tempfile::TempDir;
use test_harness::wait::eventually;
use test_harness::world::Side;
use test_harness::world::zone::Zone;

/// Runs a line of the shell beside one of the servers. The guard does not apply to its Unix sockets.
type Shell<'a> = Box<dyn Fn(&str) -> Result<String> + 'a>;

pub struct Zones<'a> {
    both: [Zone; 2],
    /// The servers' addresses, with commas.
    hosts: String,
    shell: Shell<'a>,
    /// The names of the ports on each added switch, and their bindings.
    ports: Vec<(String, String)>,
    checks: u8,
    _directory: TempDir,
}

fn remotes(method: &str, hosts: &str, side: Side) -> String {
    let port = if side == Side::Northbound { 6645 } else { 6646 };
    let all = hosts.split(',').map(|it| format!("{method}:{it}:{port}"));
    all.collect::<Vec<_>>().join(",")
}

impl<'a> Zones<'a> {
    /// Starts the zones, and attaches them to the switch `ts`.
    pub fn start(hosts: String, shell: impl Fn(&str) -> Result<String> + 'a) -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let start = |number: u8| {
            let files = directory.path().join(number.to_string());
            Zone::start(number, &files, &|side| remotes("tcp", &hosts, side))
        };
        let mut zones = Self {
            both: [start(1)?, start(2)?],
            hosts,
            shell: Box::new(shell),
            ports: Vec::new(),
            checks: 0,
            _directory: directory,
        };
        zones.add_switch("ts")?;
        zones.both.iter_mut().try_for_each(Zone::attach)?;
        Ok(zones)
    }

    /// Restarts each `ovn-ic` with its keys in a directory of `pki`, or without TLS.
    pub fn reconnect(&mut self, keys: Option<&Path>) -> Result<()> {
        let method = if keys.is_some() { "ssl" } else { "tcp" };
        let [nb, sb] = Side::BOTH.map(|side| remotes(method, &self.hosts, side));
        for zone in &mut self.both {
            let mut options = vec![format!("--ic-nb-db={nb}"), format!("--ic-sb-db={sb}")];
            if let Some(keys) = keys.map(Path::display) {
                options.extend([
                    format!("--private-key={keys}/az{}.key", zone.number),
                    format!("--certificate={keys}/az{}.cert", zone.number),
                    format!("--ca-cert={keys}/cacert"),
                ]);
            }
            zone.restart_ovn_ic(&options)?;
        }
        Ok(())
    }

    /// Waits until both databases have a newer schema than that of the old servers.
    pub fn wait_for_conversion(&self) -> Result<()> {
        for side in Side::BOTH {
            let (stem, database) = (side.file_stem(), side.database());
            let line = format!(
                "ovsdb-client list-columns unix:/var/run/ovn/{stem}.sock {database} | grep nb_ic_cfg"
            );
            eventually(|| (self.shell)(&line))?;
        }
        Ok(())
    }

    pub fn add_switch_with_ports(&mut self, name: &str) -> Result<()> {
        self.add_switch(name)?;
        let index = self.ports.len() + 2;
        for zone in &self.both {
            let n = zone.number;
            zone.nbctl.run(&format!(
                "lr-add to-{name} -- lrp-add to-{name} to-{name}{n} 02:00:00:00:0{index}:0{n} 169.254.10{index}.{n}/24 \
                 -- lsp-add {name} {name}{n} \
                 -- set Logical_Switch_Port {name}{n} type=router addresses=router options:router-port=to-{name}{n}"
            ))?;
        }
        let ports = format!("{name}1 {name}2");
        let bindings = self.bindings(&ports)?;
        self.ports.push((ports, bindings));
        Ok(())
    }

    /// Checks that the zones follow the present servers, and have all ports.
    pub fn check_ports(&mut self) -> Result<()> {
        self.checks += 1;
        let round = self.checks;
        // A zone that has this switch and this route has read both databases.
        self.add_switch(&format!("marker{round}"))?;
        for zone in &self.both {
            let n = zone.number;
            zone.nbctl.run(&format!(
                "lr-route-add lr{n} 10.{n}.{round}.0/24 192.168.{n}.2"
            ))?;
        }
        for zone in &mut self.both {
            zone.wait_learned(&format!("10.{}.{round}.0/24", 3 - zone.number), true)?;
        }
        for (ports, before) in &self.ports {
            for zone in &self.both {
                zone.nbctl
                    .run(&format!("list Logical_Switch_Port ts-lr1 ts-lr2 {ports}"))?;
            }
            // Zones would refill an emptied southbound database, but with other UUIDs.
            let after = self.bindings(ports)?;
            ensure!(after == *before, "{before}\nbecame\n{after}");
        }
        Ok(())
    }

    fn add_switch(&mut self, name: &str) -> Result<()> {
        self.ctl("nb", &format!("--may-exist ts-add {name}"))?;
        self.both
            .iter_mut()
            .try_for_each(|zone| zone.wait_switch(name, true).map(drop))
    }

    fn bindings(&self, ports: &str) -> Result<String> {
        self.ctl(
            "sb",
            &format!("--columns=_uuid,tunnel_key list Port_Binding {ports}"),
        )
    }

    fn ctl(&self, database: &str, arguments: &str) -> Result<String> {
        let line =
            format!("ovn-ic-{database}ctl -vconsole:off --no-leader-only --timeout=20 {arguments}");
        eventually(|| (self.shell)(&line))
    }
}
