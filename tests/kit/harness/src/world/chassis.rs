//! A chassis of a complete OVN: `ovs-vswitchd` with a userspace datapath, `ovn-controller`, and their local database on
//! its own server.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use super::ctl::{Ctl, timeout_option};
use crate::daemon::Daemon;
use crate::programs::{Program, require, tool};
use crate::server::{Options, Server, Source};
use crate::wait::wait_for;

const SCHEMA: &str = "/usr/share/openvswitch/vswitch.ovsschema";

/// A chassis and its programs.
#[derive(Debug)]
pub struct Chassis {
    /// Its name, which is also its name in the Southbound database.
    pub name: String,
    /// `ovs-vsctl` for the local database.
    pub vsctl: Ctl,
    server: Server,
    switch: Daemon,
    controller: Daemon,
    dir: PathBuf,
}

impl Chassis {
    /// Starts a chassis with its files in `dir`. `address` is its tunnel endpoint. `southbound` is the remote of the
    /// Southbound database, or several with commas.
    ///
    /// # Errors
    /// If a program is missing or does not start.
    pub fn start(
        program: Program,
        name: &str,
        address: &str,
        dir: &Path,
        southbound: &str,
    ) -> Result<Self> {
        fs::create_dir_all(dir)?;
        let schema = PathBuf::from(SCHEMA);
        ensure!(
            schema.is_file(),
            "{SCHEMA} is missing: apt-get install openvswitch-switch"
        );
        let server = Server::start(program, &Source::Schema(schema), &Options::default())?;
        let local = format!("unix:{}", server.socket().display());
        let daemon = |name: &str, package: &str, more: &[&str]| -> Result<Daemon> {
            let file = |end: &str| dir.join(format!("{name}{end}"));
            let mut arguments: Vec<OsString> = vec![
                format!("--pidfile={}", file(".pid").display()).into(),
                format!("--log-file={}", file(".log").display()).into(),
                "-vconsole:off".into(),
            ];
            arguments.extend(more.iter().map(OsString::from));
            arguments.push(local.clone().into());
            // The programs create their control sockets, and those of bridges, in these directories.
            let environment = ["OVS_RUNDIR", "OVN_RUNDIR"];
            let environment = environment.map(|name| (name.into(), dir.into()));
            Ok(
                Daemon::new(require(name, package)?, arguments, file(".out"))
                    .with_environment(environment.to_vec()),
            )
        };
        // With these options every device is simulated in the process, so no kernel module is needed.
        let dummies = ["--enable-dummy=override", "--disable-system"];
        let mut chassis = Self {
            name: name.to_owned(),
            vsctl: Ctl::new("ovs-vsctl", "openvswitch-switch", &local)?,
            switch: daemon("ovs-vswitchd", "openvswitch-switch", &dummies)?,
            controller: daemon("ovn-controller", "ovn-host", &[])?,
            server,
            dir: dir.to_owned(),
        };
        chassis.vsctl.run("--no-wait init")?;
        chassis.switch.start()?;
        chassis.vsctl.run(&format!(
            "set Open_vSwitch . external-ids:system-id={name} external-ids:hostname={name} \
             external-ids:ovn-remote={southbound} external-ids:ovn-encap-type=geneve \
             external-ids:ovn-encap-ip={address} external-ids:ovn-remote-probe-interval=0 \
             -- add-br br-int -- set Bridge br-int datapath_type=dummy fail-mode=secure"
        ))?;
        chassis.controller.start()?;
        Ok(chassis)
    }

    /// Adds the interface of a logical port to the bridge, as a hypervisor does. Waits until the switch has the
    /// interface.
    ///
    /// # Errors
    /// If the command fails or takes too long.
    pub fn plug(&self, port: &str) -> Result<()> {
        self.vsctl.run(&format!(
            "add-port br-int if-{port} -- set Interface if-{port} type=dummy \
             external_ids:iface-id={port}"
        ))?;
        Ok(())
    }

    /// Removes the interface of a logical port.
    ///
    /// # Errors
    /// See [`Chassis::plug`].
    pub fn unplug(&self, port: &str) -> Result<()> {
        self.vsctl.run(&format!("del-port br-int if-{port}"))?;
        Ok(())
    }

    /// Returns the OpenFlow flows of the switch.
    ///
    /// # Errors
    /// If the switch does not reply.
    pub fn flows(&self) -> Result<String> {
        let bridge = format!("unix:{}", self.dir.join("br-int.mgmt").display());
        tool(
            "ovs-ofctl",
            [&timeout_option(), "-O", "OpenFlow15", "dump-flows", &bridge],
        )
    }

    /// Waits until a flow with this text exists, or until none does if `there` is false.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn wait_flow(&self, with: &str, there: bool) -> Result<()> {
        let what = format!("flow with {with} on {}: {there}", self.name);
        wait_for(&what, || {
            Ok((self.flows()?.contains(with) == there).then_some(()))
        })
    }

    /// Kills the server of the local database, and starts it again.
    ///
    /// # Errors
    /// If the server does not start.
    pub fn crash_server(&mut self) -> Result<()> {
        self.server.kill9();
        self.server.start_again()
    }

    /// Checks that all started programs still run.
    ///
    /// # Errors
    /// If a program has ended by itself.
    pub fn check_alive(&mut self) -> Result<()> {
        self.switch.check_alive()?;
        self.controller.check_alive()?;
        self.server.check_alive()?;
        self.server.pid().context("the server is not running")?;
        Ok(())
    }
}
