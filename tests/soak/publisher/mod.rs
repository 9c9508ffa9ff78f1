//! The unit and the DaemonSet's container on a real gateway, under TLS and the enforcing guard.

mod new_zone;
mod pod;
mod unit;

use std::path::Path;

use anyhow::{Result, ensure};
use test_harness::container::debian_host::DebianHost;
use test_harness::manual::{Step, steps};
use test_harness::repository;
use test_harness::wait::eventually;

/// Where the host has the files of the Debian package, which is not installed.
const UNPACKED: &str = "/srv/package";
/// Makes a command use the server's Unix sockets, as on a node.
const AT_NODE: &str = "export OVN_RUNDIR=/srv/db;";

/// The gateway of az1 in the world of `zones.sh`.
struct Gateway<'a> {
    host: &'a DebianHost,
    /// The machine's path of the host's `/srv/shared`.
    shared: &'a Path,
}

/// Returns the steps of a section of "Add a zone" as they are typed in az1: those that need no key, and the others.
pub fn steps_without_and_with_tls(link: &str) -> Result<(Vec<Step>, Vec<Step>)> {
    let (mut plain, mut tls) = (Vec::new(), Vec::new());
    for mut step in steps(link)? {
        step.command = step.command.replace("az3", "az1");
        if step.command.contains("az1.key") {
            tls.push(step);
        } else {
            plain.push(step);
        }
    }
    ensure!(!tls.is_empty(), "no step of {link} has a key");
    Ok((plain, tls))
}

/// Runs a test on a gateway whose Open vSwitch has its sockets in this directory, and whose address the guard admits.
fn with_gateway(sockets: &str, test: impl FnOnce(&Gateway) -> Result<()>) -> Result<()> {
    let shared = tempfile::tempdir()?;
    let volume = format!("--volume={}:/srv/shared", shared.path().display());
    // Entering the mounts of the unit, which has another user, needs the capability.
    let options = [&volume, "--device=/dev/net/tun", "--cap-add=SYS_PTRACE"];
    DebianHost::test_with("bookworm-ovn", &options, |host| {
        let script = repository().join("tests/soak/publisher/zones.sh");
        host.copy_file(&script, "/usr/local/bin/zones.sh")?;
        host.run(&format!(
            "dpkg-deb --extract /mnt/0.0.1.deb {UNPACKED} && install {UNPACKED}/usr/bin/ovn-ic-db /usr/local/bin/ &&
            zones.sh build {sockets}"
        ))?;
        let gateway = Gateway {
            host,
            shared: shared.path(),
        };
        gateway.follow_at_node("alerts.md#watch-the-tunnels")?;
        test(&gateway)
    })
}

impl Gateway<'_> {
    fn follow_at_node(&self, link: &str) -> Result<()> {
        let edit = |command: &str| format!("{AT_NODE} {command}");
        self.host.follow_edited("A", link, edit)
    }

    /// Waits until the server has good results, and Open vSwitch has been asked at both sockets since its start. The
    /// results alone would not show that, as `ping` can do without Open vSwitch.
    fn wait_until_published(&self) -> Result<()> {
        self.follow_at_node("alerts.md#check-the-publishers")?;
        let tunnels = r#"grep -q 'received request.*"ofport","!=",-1' /srv/az1/switch.log"#;
        self.host.wait_for(tunnels)?;
        let flows = "grep -q 'received: OFPST_FLOW request' /srv/az1/vswitchd.log";
        self.host.wait_for(flows).map(drop)
    }

    /// Waits until the server has no good results, so that later ones are new.
    fn wait_until_results_end(&self) -> Result<()> {
        eventually(|| {
            let status = self.host.run(&format!("{AT_NODE} ovn-ic-db status"))?;
            ensure!(!status.contains("The tunnels answer"), "{status}");
            Ok(())
        })
    }

    fn stop_switch(&self) -> Result<()> {
        self.host.run("zones.sh stop_switch")?;
        self.wait_until_results_end()
    }

    fn start_switch(&self) -> Result<()> {
        self.host.run("zones.sh start_switch 1").map(drop)
    }

    /// Makes the guard admit the zone's certificate instead of the gateway's address.
    fn require_certificate(&self) -> Result<()> {
        self.host.run(&format!(
            "{AT_NODE} ovn-ic-db guard zone az1 --add-certificate az1 --remove-from 192.168.1.20"
        ))?;
        self.wait_until_results_end()
    }
}

/// Checks in the text of `/proc/PID/status` that a process has only `CAP_DAC_OVERRIDE` and `CAP_NET_RAW`, for good.
fn check_rights(status: &str) -> Result<()> {
    for line in [
        "CapEff:\t0000000000002002",
        "CapBnd:\t0000000000002002",
        "NoNewPrivs:\t1",
        "Seccomp:\t2",
    ] {
        ensure!(status.lines().any(|it| it == line), "no {line} in {status}");
    }
    Ok(())
}
