//! Steps of the manual after which a node must still refuse clients without TLS.

use std::fs;

use anyhow::{Context, Result};
use test_harness::container::debian_host::DebianHost;
use test_harness::manual::root;

const KEYS: &str = "/etc/ovn/tls";

/// Leaves the files of a container that has required TLS, and has no record.
fn serve_as_the_container(host: &DebianHost) -> Result<()> {
    let (program, file) = ("/opt/files/usr/bin/ovn-ic-db", "/etc/ovn/ovn-ic-db.env");
    host.run(&format!(
        "dpkg-deb --extract /mnt/0.0.1.deb /opt/files && mkdir -p /etc/ovn && {program} pki {KEYS}"
    ))?;
    host.run(&format!(
        "printf '%s\\n' ENABLE_SSL=true OVN_IC_DB_PLAINTEXT=refuse OVN_IC_DB_PRIVATE_KEY={KEYS}/key \
         OVN_IC_DB_CERTIFICATE={KEYS}/cert OVN_IC_DB_CA_CERT={KEYS}/cacert >{file}"
    ))?;
    host.run(&format!(
        "systemd-run --unit=container --setenv=OVN_IC_DB_CONFIG={file} {program} run"
    ))?;
    host.wait_for(&format!("{program} health"))?;
    host.wait_for("test -s /etc/ovn/ovn_ic_zones.json")?;
    host.run("systemctl stop container").map(drop)
}

fn check_only_tls_is_served(host: &DebianHost) -> Result<()> {
    for (tool, port) in [("ovn-ic-nbctl", 6645), ("ovn-ic-sbctl", 6646)] {
        let keys = format!("-p {KEYS}/key -c {KEYS}/cert -C {KEYS}/cacert");
        host.wait_for(&format!("{tool} --db=ssl:127.0.0.1:{port} {keys} show"))?;
        host.run(&format!(
            "! {tool} --timeout=5 --db=tcp:127.0.0.1:{port} show"
        ))?;
    }
    Ok(())
}

fn let_the_rows_decide(host: &DebianHost) -> Result<()> {
    let page = fs::read_to_string(root().join("docs/user/reference/settings.md"))?;
    let mut sections = page.split("\n### ");
    let section = sections.find(|it| it.starts_with("Let the rows decide"));
    for line in section.context("no such section")?.lines() {
        if let Some(command) = line.strip_prefix("    ") {
            host.run(command)?;
        }
    }
    host.run("ovn-ic-db-node set | grep -x OVN_IC_DB_LISTEN=rows")
        .map(drop)
}

#[test]
fn refusal_of_plaintext_outlasts_the_move_to_the_package_and_to_the_rows() -> Result<()> {
    DebianHost::test("bookworm-ovn", |host| {
        serve_as_the_container(host)?;
        host.apt("install /mnt/0.0.1.deb")?;
        host.follow_as("A", "migrate-container.md#move-to-the-debian-package")?;
        check_only_tls_is_served(host)?;

        host.run("ovn-ic-nbctl set-connection ptcp:6645 && ovn-ic-sbctl set-connection ptcp:6646")?;
        let_the_rows_decide(host)?;
        check_only_tls_is_served(host)?;

        host.run("ovn-ic-nbctl set-connection pssl:6645 && ovn-ic-sbctl set-connection pssl:6646")?;
        host.run("ovn-ic-db-node set OVN_IC_DB_PLAINTEXT=allow")?;
        let_the_rows_decide(host)?;
        check_only_tls_is_served(host)
    })
}
