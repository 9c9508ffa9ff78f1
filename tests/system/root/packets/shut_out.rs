//! The manual's procedures that shut out a key and a zone, in a world whose guard admits az1 and az2 by address.

use anyhow::{Result, ensure};
use test_harness::packets::World;
use test_harness::wait::eventually;

const PKI: &str = "/var/backups/ic-pki";
const RESTART: &str = "stop database; start_database; await ovn-ic-db health";

fn key_flags(name: &str) -> String {
    format!("-p {PKI}/{name}.key -c {PKI}/{name}.cert -C {PKI}/cacert")
}

/// Checks that the guard refuses a key in az2, also after a restart, and that `doctor` offers no way back in.
fn check_refused(world: &World, file: &str, name: &str) -> Result<()> {
    let refused = format!("not ovn-ic-sbctl {} show", key_flags(file));
    world.run("az2", &refused)?;
    world.run("db1", RESTART)?;
    eventually(|| {
        world.run("az2", &refused)?;
        let report = world.run("db1", "ovn-ic-db doctor --format json || true")?;
        ensure!(
            report.contains(&format!("certificate {name}: in no rule")),
            "{report}"
        );
        ensure!(!report.contains(r#""ovn-ic-db guard zone"#), "{report}");
        Ok(())
    })
}

/// Identifies the zones by certificates, and replaces the key of az2.
pub fn replace_address_and_key(world: &World) -> Result<()> {
    world.run(
        "db1",
        &format!(
            "ovn-ic-db pki {PKI} --client az1 --client az2
        cp {PKI}/{{az2,stolen}}.key; cp {PKI}/{{az2,stolen}}.cert
        remember ENABLE_SSL=true OVN_IC_DB_PRIVATE_KEY={PKI}/key OVN_IC_DB_CERTIFICATE={PKI}/cert \
            OVN_IC_DB_CA_CERT={PKI}/cacert"
        ),
    )?;
    world.run("db1", RESTART)?;
    let use_key = |zone, name| world.run(zone, &format!("remember IC_KEYS='{}'", key_flags(name)));
    for (number, zone) in [(1, "az1"), (2, "az2")] {
        let shared = format!(
            "ovn-ic-db guard zone {zone} --add-from 203.0.113.7 --remove-from 198.51.100.{number}"
        );
        world.run("db1", &shared)?;
        use_key(zone, zone)?;
        world.run(zone, r#"remember OVN_IC_NB_DB="${OVN_IC_NB_DB/tcp/ssl}" OVN_IC_SB_DB="${OVN_IC_SB_DB/tcp/ssl}""#)?;
    }
    for (line, warning) in [
        (
            "zone az1 --add-certificate az1",
            "guard zone az1 --remove-from 203.0.113.7",
        ),
        ("remove az2", "still admitted by the rule of zone az1"),
    ] {
        let preview = world.run("db1", &format!("ovn-ic-db guard {line} --dry-run"))?;
        ensure!(
            preview.contains(warning) && !preview.contains("cut off"),
            "{preview}"
        );
    }
    world.follow("guard.md#zones-behind-one-address")?;
    for zone in ["az1", "az2"] {
        world.run(zone, "systemctl restart ovn-ic")?;
    }
    for line in ["doctor", "trace az1 az2"] {
        world.run_until_ok(
            "db1",
            &format!("(ovn-ic-db {line} || true) | grep 'ping --host .* -p ZONE_KEY'"),
        )?;
    }
    // Only the restart in the procedure loads the new key.
    use_key("az2", "az2-new")?;
    world.run_until_ok(
        "az2",
        &format!(
            "ovn-ic-db ping --host 198.51.100.101 {}",
            key_flags("stolen")
        ),
    )?;
    world.follow("zones.md#replace-a-stolen-key")?;
    check_refused(world, "stolen", "az2")
}

/// Shuts out az2, whose `ovn-ic` keeps running.
pub fn remove_running_zone(world: &World) -> Result<()> {
    world.follow("zones.md#shut-out-the-whole-zone")?;
    world.wait_cut_off("pod1", "10.17.0.2")?;
    check_refused(world, "az2-new", "az2-new")?;
    world.run("db1", "not ovn-ic-db zone show az2").map(drop)
}
