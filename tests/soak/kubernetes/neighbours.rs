//! The pods beside Kube-OVN's `ovn-central`, which shares their directories.

use anyhow::Result;
use serde_json::json;
use test_harness::process::output_of;
use test_harness::wait::Wait;

use super::kubelet::Pod;
use super::release::{Release, nodes, with_masters};

const THREE: [usize; 3] = [0, 1, 2];

/// Does to the directories what a container of `ovn-central` does. Its server ends with the process namespace.
fn restart_central(release: &Release, pod: &Pod, user: &str, owner: &str) -> Result<()> {
    let script = format!(
        "export OVN_SYSCONFDIR=$OVN_DBDIR/.. OVS_RUNDIR=$OVN_RUNDIR OVS_SYSLOG_METHOD=null
        /usr/share/ovn/scripts/ovn-ctl --no-monitor {owner} start_nb_ovsdb
        /usr/share/ovn/scripts/ovn-ctl stop_nb_ovsdb
        # The server's temporary files come and go.
        GLOBIGNORE=$OVN_DBDIR/*.new
        chmod 600 $OVN_DBDIR/*"
    );
    let mut command = pod.at_host(&release.plane)?;
    command.args([
        "unshare",
        "--pid",
        "--fork",
        "--mount-proc",
        "setpriv",
        "--clear-groups",
    ]);
    command.args(["--reuid", user, "--regid", user, "bash", "-ec", &script]);
    output_of(&mut command).map(drop)
}

fn check_commands(release: &Release, pod: &Pod) -> Result<()> {
    let plane = &release.plane;
    // The charts up to 0.4.0 kept backups in the second directory.
    for directory in [
        pod.directory(plane, "/var/backups")?,
        pod.directory(plane, "/etc/ovn")?.join("backups"),
    ] {
        for words in [
            json!(["ovn-ic-db", "health"]),
            json!(["ovn-ic-db", "compact"]),
            json!(["ovn-ic-db", "backup", "--overwrite", directory]),
            json!(["ovn-ic-db", "check", directory]),
        ] {
            // The members may be electing a leader.
            Wait::new(&words.to_string())
                .until_ok(|| output_of(&mut pod.command(plane, &words)?))?;
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn pods_and_ovn_central_survive_each_others_restarts() -> Result<()> {
    with_masters(3, |release| {
        release.upgrade(&[&nodes(&THREE)])?;
        release.wait_for_rollout(&THREE)?;
        release.write_row(&THREE)?;
        let pods = release.pods()?;
        for (user, owner) in [
            ("65534", ""),
            ("65534", ""),
            ("0", ""),
            ("0", "--ovn-user=nobody:nogroup"),
            ("65534", ""),
        ] {
            for pod in pods.iter().map(Pod) {
                restart_central(release, &pod, user, owner)?;
                check_commands(release, &pod)?;
            }
            release.kubelet.kill_containers();
            pods.iter()
                .try_for_each(|pod| check_commands(release, &Pod(pod)))?;
        }
        release.check_row(&THREE)
    })
}
