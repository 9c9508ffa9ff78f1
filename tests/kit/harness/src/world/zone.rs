//! One availability zone: its two databases, `ovn-northd` and `ovn-ic`.

use std::fs;
use std::path::Path;

use anyhow::Result;
use serde_json::json;

use super::ctl::Ctl;
use super::daemons::central_daemon;
use super::database::{Database, Row, entry, text};
use super::interconnect::{Side, debian_schema};
use crate::daemon::Daemon;
use crate::packets::Ovn;
use crate::programs::{Program, require, tool};
use crate::server::{Options, Server, Source};

/// A zone and its programs.
#[derive(Debug)]
pub struct Zone {
    /// The number of the zone, 1 or 2. It is part of the zone's names: `azN` is the zone, `gwN` its gateway and `lrN`
    /// its router. The subnet is 192.168.N.0/24, the tunnel address 10.0.0.N, and the address on the transit switch
    /// `ts` 169.254.100.N.
    pub number: u8,
    /// `ovn-nbctl` for the northbound database.
    pub nbctl: Ctl,
    /// `ovn-sbctl` for the southbound database.
    pub sbctl: Ctl,
    /// The northbound database.
    pub nb: Database,
    /// The southbound database.
    pub sb: Database,
    /// `ovn-northd` and `ovn-ic`.
    daemons: [Daemon; 2],
    /// The servers of the northbound and the southbound database.
    servers: [Server; 2],
}

impl Zone {
    /// Starts a zone with its daemons' files in `dir`. It has a gateway chassis, a router with one subnet, and
    /// automatic routes. `remotes` returns the value of `--db` for the interconnection databases.
    ///
    /// # Errors
    /// If a program is missing or does not start.
    pub fn start(number: u8, dir: &Path, remotes: &dyn Fn(Side) -> String) -> Result<Self> {
        fs::create_dir_all(dir)?;
        let serve = |schema: &str| {
            let source = Source::Schema(debian_schema(schema)?);
            Server::start(Program::OvsdbServer, &source, &Options::default())
        };
        let servers = [serve("ovn-nb.ovsschema")?, serve("ovn-sb.ovsschema")?];
        let [nb, sb] = servers.each_ref().map(remote);
        let client = |program: &str, package: &str, more: Vec<String>| -> Result<Daemon> {
            let executable = require(program, package)?;
            let databases = [nb.as_str(), sb.as_str()];
            Ok(central_daemon(executable, program, dir, databases, more))
        };
        let interconnection = vec![
            format!("--ic-nb-db={}", remotes(Side::Northbound)),
            format!("--ic-sb-db={}", remotes(Side::Southbound)),
        ];
        let daemons = [
            client("ovn-northd", "ovn-central", Vec::new())?,
            client("ovn-ic", "ovn-ic", interconnection)?,
        ];
        let mut zone = Self {
            number,
            nbctl: Ctl::new("ovn-nbctl", "ovn-common", &nb)?,
            sbctl: Ctl::new("ovn-sbctl", "ovn-common", &sb)?,
            nb: Database::new(servers[0].socket(), "OVN_Northbound"),
            sb: Database::new(servers[1].socket(), "OVN_Southbound"),
            daemons,
            servers,
        };
        zone.start_daemons()?;
        zone.create_rows()?;
        Ok(zone)
    }

    /// Starts the programs again after [`Zone::kill`].
    ///
    /// # Errors
    /// If a program does not start.
    pub fn start_again(&mut self) -> Result<()> {
        self.servers.iter_mut().try_for_each(Server::start_again)?;
        self.start_daemons()
    }

    fn start_daemons(&mut self) -> Result<()> {
        self.daemons.iter_mut().try_for_each(Daemon::start)?;
        self.check_alive()
    }

    /// Stops the zone, converts its databases to a newer release, and starts that release's programs.
    ///
    /// # Errors
    /// If a conversion fails, or a program does not start.
    pub fn upgrade(&mut self, ovn: Ovn) -> Result<()> {
        self.daemons.iter_mut().rev().for_each(Daemon::kill9);
        // A killed server can leave half a record, which `ovsdb-tool convert` rejects.
        for server in &mut self.servers {
            server.terminate()?;
        }
        for (stem, server, ctl) in [
            ("nb", &self.servers[0], &mut self.nbctl),
            ("sb", &self.servers[1], &mut self.sbctl),
        ] {
            let schema = ovn
                .shared_files()?
                .join(format!("ovn/ovn-{stem}.ovsschema"));
            tool(
                "ovsdb-tool",
                [Path::new("convert"), server.database(), &schema],
            )?;
            let program = ovn.program(&format!("ovn-{stem}ctl"), "ovn-common")?;
            *ctl = Ctl::at(program, &remote(server));
        }
        let [northd, ic] = &mut self.daemons;
        northd.set_executable(ovn.program("ovn-northd", "ovn-central")?);
        ic.set_executable(ovn.program("ovn-ic", "ovn-ic")?);
        self.start_again()
    }

    fn create_rows(&self) -> Result<()> {
        let n = self.number;
        self.sbctl.run("init")?;
        self.sbctl.run(&format!(
            "chassis-add gw{n} geneve 10.0.0.{n} -- set Chassis gw{n} hostname=host{n} \
             other_config:is-interconn=true"
        ))?;
        self.nbctl.run("init")?;
        self.nbctl.run(&format!(
            "set NB_Global . name=az{n} options:ic-route-adv=true options:ic-route-learn=true \
             -- lr-add lr{n} -- ls-add ls{n} \
             -- lrp-add lr{n} lr{n}-ls{n} 02:00:00:00:01:0{n} 192.168.{n}.1/24 \
             -- lsp-add ls{n} ls{n}-lr{n} -- lsp-set-type ls{n}-lr{n} router \
             -- lsp-set-addresses ls{n}-lr{n} router \
             -- lsp-set-options ls{n}-lr{n} router-port=lr{n}-ls{n} \
             -- lrp-add lr{n} lr{n}-ts 02:00:00:00:00:0{n} 169.254.100.{n}/24 \
             -- lrp-set-gateway-chassis lr{n}-ts gw{n} 1"
        ))?;
        Ok(())
    }

    /// Waits for the switch `ts` in the northbound database, and connects the router to it. Binds the router's port to
    /// the gateway chassis, as `ovn-controller` would.
    ///
    /// # Errors
    /// If the switch does not appear.
    pub fn attach(&mut self) -> Result<()> {
        let n = self.number;
        self.wait_switch("ts", true)?;
        self.nbctl.run(&format!(
            "lsp-add ts ts-lr{n} -- lsp-set-type ts-lr{n} router \
             -- lsp-set-addresses ts-lr{n} router \
             -- lsp-set-options ts-lr{n} router-port=lr{n}-ts"
        ))?;
        let port = format!("cr-lr{n}-ts");
        self.sb.wait_for(
            "the router port's binding",
            "Port_Binding",
            json!([["logical_port", "==", port]]),
            |rows| !rows.is_empty(),
        )?;
        self.sbctl
            .run(&format!("--may-exist lsp-bind {port} gw{n}"))?;
        Ok(())
    }

    /// Waits until the northbound database has a switch, or no longer has it if `there` is false.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn wait_switch(&mut self, name: &str, there: bool) -> Result<Vec<Row>> {
        self.nb.wait_for(
            &format!("switch {name}: {there}"),
            "Logical_Switch",
            json!([["name", "==", name]]),
            |rows| rows.is_empty() != there,
        )
    }

    /// Waits until the router has learned a route to `prefix` over the transit switch, or no longer has it if `there`
    /// is false.
    ///
    /// OVN 23.03 advertises a connected subnet with the port's own address: 192.168.1.1/24, not 192.168.1.0/24.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn wait_learned(&mut self, prefix: &str, there: bool) -> Result<()> {
        self.nb.wait_for(
            &format!("az{} learned {prefix}: {there}", self.number),
            "Logical_Router_Static_Route",
            json!([["ip_prefix", "==", prefix]]),
            |rows| {
                let learned = |row: &Row| entry(row, "external_ids", "ic-learned-route").is_some();
                rows.iter().any(learned) == there
            },
        )?;
        Ok(())
    }

    /// Returns the sorted prefixes of all learned routes.
    ///
    /// # Errors
    /// If the database does not reply.
    pub fn learned(&mut self) -> Result<Vec<String>> {
        let rows = self.nb.select("Logical_Router_Static_Route", json!([]))?;
        let mut prefixes: Vec<String> = rows
            .iter()
            .filter(|row| entry(row, "external_ids", "ic-learned-route").is_some())
            .map(|row| text(row, "ip_prefix").to_owned())
            .collect();
        prefixes.sort();
        Ok(prefixes)
    }

    /// Waits until the other zone's port is a remote port in this zone, or no longer is one if `there` is false.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn wait_remote_port(&mut self, port: &str, there: bool) -> Result<()> {
        self.sb.wait_for(
            &format!("remote port {port} in az{}: {there}", self.number),
            "Port_Binding",
            json!([["logical_port", "==", port], ["type", "==", "remote"]]),
            |rows| rows.is_empty() != there,
        )?;
        Ok(())
    }

    /// Checks that all started programs still run.
    ///
    /// # Errors
    /// If a program has ended by itself.
    pub fn check_alive(&mut self) -> Result<()> {
        self.servers.iter_mut().try_for_each(Server::check_alive)?;
        self.daemons.iter_mut().try_for_each(Daemon::check_alive)
    }

    /// Kills `ovn-ic`, for a test that runs its own.
    pub fn kill_ovn_ic(&mut self) {
        self.daemons[1].kill9();
    }

    /// Restarts `ovn-ic` with further options, which override the earlier ones.
    ///
    /// # Errors
    /// If it does not start.
    pub fn restart_ovn_ic(&mut self, options: &[String]) -> Result<()> {
        self.kill_ovn_ic();
        self.daemons[1].add_arguments(options);
        self.daemons[1].start()
    }

    /// Kills all programs of the zone.
    pub fn kill(&mut self) {
        self.daemons.iter_mut().rev().for_each(Daemon::kill9);
        self.servers.iter_mut().for_each(Server::kill9);
    }
}

fn remote(server: &Server) -> String {
    format!("unix:{}", server.socket().display())
}
