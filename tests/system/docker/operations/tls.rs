//! Enables and renews TLS on a running cluster, and creates a new cluster with TLS.

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::container::writers::Writers;
use test_harness::manual::Site;
use test_harness::wait::eventually;
use test_harness::world::interconnect::Side;

use crate::docker::operations::{prepared_hosts, three_nodes, wait_for_status_line};

#[test]
fn tls_is_turned_on_renewed_and_demanded_while_others_write() -> Result<()> {
    let site = three_nodes()?;
    let places = site.places("ABC");
    let writers = Writers::start_slower(&places, &site.remotes("ABC", Side::Northbound), 5)?;
    writers.wait_until_all_write()?;
    site.follow("tls.md#create-the-keys")?;
    site.follow("tls.md#enable-tls-on-running-nodes")?;
    site.follow("tls.md#check")?;
    writers.wait_until_all_write()?;
    site.follow("tls.md#encrypt-the-traffic-between-members")?;
    check_members_use_tls(&site)?;
    writers.wait_until_all_write()?;
    site.follow("zones.md#create-the-zones-certificate")?;
    site.follow("tls.md#renew-the-certificates")?;
    site.follow("tls.md#check")?;
    // The second time must not take what is left of the first.
    for _ in 0..2 {
        site.follow("tls.md#replace-the-ca")?;
        // Each zone trusts a single CA at any time, as Incus does.
        wait_for_zone(&site, "ic-pki-new", 0)?;
        wait_for_zone(&site, "ic-pki", 0)?;
        site.follow("tls.md#remove-the-old-ca")?;
        site.follow("tls.md#check")?;
        wait_for_zone(&site, "ic-pki.~1~", 1)?;
        writers.wait_until_all_write()?;
    }
    // The writers' connections are too short for the status to list one reliably.
    let mut plain = Client::tcp(format!("{}:6645", site.hosts("A")).parse()?)?;
    plain.call("list_dbs", json!([]))?;
    wait_for_status_line(&site, 'A', |line| line.starts_with("tcp:"))?;
    drop(plain);
    let acknowledged = writers.finish(&places)?;
    println!("{acknowledged} acknowledged writes, and all of them are there");
    site.follow("tls.md#reject-plaintext-connections")?;

    // A node that comes back empty gets settings and keys of another one.
    site.lose('C')?;
    site.follow("nodes.md#replace-a-node-at-the-same-address")?;
    wait_for_status_line(&site, 'C', |line| line.contains("leader ssl:"))?;
    let refuses = site.container('C').logs()?;
    ensure!(refuses.contains("OVN_IC_DB_PLAINTEXT=refuse"), "{refuses}");

    // The nodes must not look like clients that lack TLS.
    let log = site.container('A').logs()?;
    let mut refusals = log.lines().filter(|line| line.contains("TLS required"));
    let nodes = ["B", "C"].map(|node| format!(":{}:", site.hosts(node)));
    ensure!(
        !refusals.any(|line| nodes.iter().any(|node| line.contains(node))),
        "{log}"
    );
    Ok(())
}

#[test]
fn new_cluster_uses_tls_between_its_members() -> Result<()> {
    let site = prepared_hosts()?;
    site.follow("tls.md#create-the-keys")?;
    site.follow("tls.md#start-a-new-cluster-with-tls")?;
    site.follow("tls.md#check")?;
    check_members_use_tls(&site)
}

/// Waits until OVN's client, with the zone's files in a directory of `pki`, exits with `status`.
fn wait_for_zone(site: &Site, directory: &str, status: i32) -> Result<()> {
    let line = format!(
        "cd /var/backups/{directory} && \
         ovsdb-client -p az1.key -c az1.cert -C cacert list-dbs ssl:192.168.65.5:6645"
    );
    eventually(|| {
        let (found, said) = site.run('A', &line)?;
        ensure!(found == Some(status), "{directory}: {said}");
        Ok(())
    })
}

fn check_members_use_tls(site: &Site) -> Result<()> {
    site.place('C').wait_for_members(3)?;
    let status = site.place('C').status(Side::Southbound)?;
    let members = status.servers.iter();
    let with_tls = members.filter(|(_, address)| address.starts_with("ssl:"));
    ensure!(with_tls.count() == 3, "{status:?}");
    Ok(())
}
