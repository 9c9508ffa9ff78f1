//! Settings, alerts, backups and upgrades of a cluster.

use anyhow::{Result, ensure};
use test_harness::container::writers::{Writers, wait_for_names};
use test_harness::wait::eventually;
use test_harness::world::interconnect::Side;

use crate::docker::operations::{add_switch, three_nodes};

#[test]
fn cluster_is_made_ready_for_production() -> Result<()> {
    let site = three_nodes()?;
    site.follow("install.md#change-a-setting")?;
    wait_for_names(site.place('C'), Side::Northbound, "Transit_Switch", |it| {
        it == ["ts", "ts1", "ts2"]
    })?;
    site.follow("install.md#check")?;
    site.follow("alerts.md#with-prometheus")?;
    site.follow("alerts.md#check")?;
    site.follow("production.md#check")?;

    // The copy of A's settings must not name A as the HTTP address.
    site.lose('C')?;
    site.follow("nodes.md#replace-a-node-at-the-same-address")?;
    let scrape = r"exec 3<>/dev/tcp/192.168.65.5/6649 && printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3 && cat <&3";
    eventually(|| {
        let (_, metrics) = site.run('D', scrape)?;
        ensure!(metrics.contains("ovn_ic_db_findings"), "{metrics}");
        Ok(())
    })
}

#[test]
fn three_nodes_are_installed_copied_restored_and_upgraded() -> Result<()> {
    let site = three_nodes()?;
    let wait_for_switches = |expected: &[&str]| {
        let mut places = site.places("ABC").into_iter();
        places.try_for_each(|place| {
            wait_for_names(&place, Side::Northbound, "Transit_Switch", |names| {
                names == expected
            })
        })
    };
    add_switch(&site, 'B', "copied")?;
    wait_for_switches(&["copied", "ts"])?;
    site.follow("backup.md#back-up-now")?;
    site.container('B')
        .ctl("ovn-ic-nbctl", "--if-exists ts-del copied")?;
    add_switch(&site, 'B', "mistake")?;
    wait_for_switches(&["mistake", "ts"])?;
    site.follow("backup.md#protect-a-transit-switch")?;
    // Under the hold's mark, a restore keeps every switch.
    let (status, said) = site.run('A', "ovn-ic-db zone release --yes")?;
    ensure!(status == Some(0), "{said}");
    site.follow("backup.md#restore")?;
    site.follow("backup.md#check")?;
    wait_for_switches(&["copied", "ts"])?;

    let places = site.places("ABC");
    let writers = Writers::start(&places, &site.remotes("ABC", Side::Northbound))?;
    writers.wait_until_all_write()?;
    for (section, image) in [
        (
            "upgrade.md#upgrade",
            concat!("ovn-ic-db:", env!("CARGO_PKG_VERSION")),
        ),
        ("upgrade.md#roll-back", "ovn-ic-db:previous"),
    ] {
        site.follow(section)?;
        if section.ends_with("#upgrade") {
            // A new host must get the version of the others.
            site.run('A', "ovn-ic-db-node copy-to 192.168.65.6")?;
            let (_, settings) = site.run('D', "ovn-ic-db-node set")?;
            ensure!(settings.contains(&format!("# image={image}")), "{settings}");
        }
        for machine in "ABC".chars() {
            let runs = site
                .container(machine)
                .inspect(r#"index .Config.Labels "ovn-ic-db.image""#)?;
            ensure!(runs == image, "{machine}: {runs}");
        }
        writers.wait_until_all_write()?;
    }
    let acknowledged = writers.finish(&places)?;
    println!("{acknowledged} acknowledged writes, and all of them are there");
    Ok(())
}
