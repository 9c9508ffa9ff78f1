//! A year's operations with the guard enforcing. The operator runs the commands that `doctor` prints, and the other
//! zones must lose no ping.

use anyhow::{Context, Result, ensure};
use test_harness::packets::{Options, World};
use test_harness::wait::eventually;

/// Starts the server with TLS beside plain TCP.
const START_DATABASE: &str = "ENABLE_SSL=true setsid ovn-ic-db run -p pki/server-privkey.pem -c pki/server-cert.pem \
    -C pki/ca/switchca/cacert.pem </dev/null >>database.log 2>&1 & echo $! >database.pid; await ovn-ic-db health";
const PKI: &str = "mkdir -p pki; cd pki; pki() { ovs-pki --dir=$PWD/ca --log=$PWD/log --batch --force \"$@\"; }; pki";

/// Waits for a finding whose first command has a text, and types that command. `NAME` in it stands for az4.
fn follow_advice(world: &World, kind: &str, text: &str) -> Result<()> {
    let line = eventually(|| {
        let report = world.json("db1", "ovn-ic-db doctor --format json || true")?;
        let findings = report["findings"].as_array().context("no findings")?.iter();
        let mut lines = findings
            .filter(|it| it["kind"] == kind)
            .filter_map(|it| it["commands"][0]["line"].as_str());
        let line = lines.find(|line| line.contains(text));
        Ok(line
            .with_context(|| format!("no {kind} with {text}: {report}"))?
            .replace("NAME", "az4"))
    })?;
    world.run("db1", &line).map(drop)
}

/// Waits until the dry run of a command prints a text. It reads the view, which follows the rows with a delay.
fn wait_for_preview(world: &World, command: &str, text: &str) -> Result<()> {
    eventually(|| {
        let preview = world.run("db1", &format!("ovn-ic-db {command} --dry-run"))?;
        ensure!(preview.contains(text), "{preview}");
        Ok(())
    })
}

/// Gives az4 a subnet within its prefixes, and waits until az1 has learned it.
fn wait_learned(world: &World, number: u8) -> Result<()> {
    world.run(
        "az4",
        &format!("ovn-nbctl lr-route-add router 10.19.{number}.0/24 10.19.0.2"),
    )?;
    world
        .run_until_ok(
            "az1",
            &format!("ovn-nbctl lr-route-list router | grep -F 10.19.{number}.0/24"),
        )
        .map(drop)
}

fn zone_is_added(world: &World) -> Result<()> {
    world.add_zone(4, "az4")?;
    follow_advice(world, "host_refused", "--from 198.51.100.4")?;
    world.wait_reaches("pod1", "10.19.0.2")?;
    world
        .run(
            "db1",
            "ovn-ic-db guard zone az4 --from 198.51.100.4 --prefixes 10.19.0.0/16",
        )
        .map(drop)
}

fn zone_gets_a_subnet(world: &World) -> Result<()> {
    world.run("az4", "add_subnet pod5 10.40.0.1/24 10.40.0.2")?;
    follow_advice(world, "routes_withheld", "--add-prefixes 10.40.0.0/24")?;
    world.wait_reaches("pod1", "10.40.0.2")?;
    wait_for_preview(
        world,
        "guard zone az4 --remove-prefixes 10.40.0.0/24",
        "cuts the path from az1, az2, az3 to 10.40.0.0/24",
    )
}

fn ovn_ic_moves(world: &World) -> Result<()> {
    let line = "stop ovn-ic; ip address del 198.51.100.4/24 dev mgmt; ip address add 198.51.100.44/24 dev mgmt; start_ic";
    world.run("az4", line)?;
    // Nothing shows whose address that is, so the command is only in the text, and the operator names the zone.
    let line = "ovn-ic-db guard zone NAME --add-from 198.51.100.44";
    eventually(|| {
        let report = world.run("db1", "ovn-ic-db doctor --format json || true")?;
        ensure!(report.contains(line), "{report}");
        ensure!(!report.contains("guard zone az4 --add-from"), "{report}");
        Ok(())
    })?;
    world.run("db1", &line.replace("NAME", "az4"))?;
    wait_learned(world, 1)
}

fn certificate_is_renewed(world: &World) -> Result<()> {
    let renew = || {
        world.run("db1", &format!("{PKI} req+sign az4 switch"))?;
        world.run("az4", "stop ovn-ic; start_ic")
    };
    world.run("az4", r#"keys=/run/hosts/db1/pki
        remember IC_KEYS="-p $keys/az4-privkey.pem -c $keys/az4-cert.pem -C $keys/ca/switchca/cacert.pem" \
            OVN_IC_NB_DB="${OVN_IC_NB_DB/tcp/ssl}" OVN_IC_SB_DB="${OVN_IC_SB_DB/tcp/ssl}""#)?;
    renew()?;
    world.run("db1", "ovn-ic-db guard zone az4 --add-certificate 'az4 id:*' --remove-from 198.51.100.4,198.51.100.44")?;
    wait_learned(world, 2)?;
    renew()?;
    wait_learned(world, 3)
}

fn zone_is_renamed(world: &World) -> Result<()> {
    world.run("az4", "ovn-nbctl set NB_Global . name=paris")?;
    follow_advice(world, "write_refused", "guard rename az4 paris")?;
    wait_learned(world, 4)
}

fn zone_is_removed(world: &World) -> Result<()> {
    world.run("az4", "stop ovn-ic")?;
    wait_for_preview(world, "zone remove paris", "cuts the path from az1")?;
    world.run_until_ok("db1", "ovn-ic-db zone remove paris")?;
    world.run("db1", "ovn-ic-db guard remove paris")?;
    world.wait_cut_off("pod1", "10.19.0.2")
}

/// The zones drop each other's ports until they have written their rows again, so this costs pings with any server.
fn southbound_file_is_lost(world: &World) -> Result<()> {
    world.run(
        "az3",
        "ovn-nbctl lr-route-add router 10.17.0.0/25 10.18.0.2",
    )?;
    let withheld = "ovn-ic-db guard | grep -F 10.17.0.0/25";
    world.run_until_ok("db1", withheld)?;
    let rules = world.run("db1", "ovn-ic-db guard export")?;
    world.run(
        "db1",
        &format!("stop database; rm ovn_ic_sb_db.db; {START_DATABASE}"),
    )?;
    world.run_until_ok("db1", withheld)?;
    ensure!(world.run("db1", "ovn-ic-db guard export")? == rules);
    world.wait_reaches("pod1", "10.17.0.2")?;
    world
        .run("az1", "! grep -F 10.17.0.0/25 ovnnb_db.db")
        .map(drop)
}

#[test]
fn events_of_a_year_cost_the_other_zones_no_ping() -> Result<()> {
    World::start(&Options::default())?.with_logs(|world| {
        world.run(
            "db1",
            &format!(
                "{PKI} init; pki req+sign server switch; cd ..; stop database; {START_DATABASE}"
            ),
        )?;
        for zone in ["az1", "az2", "az3"] {
            // A write shows the restarted server which host is which zone.
            world.run(
                zone,
                "ovn-nbctl lr-route-add router 10.$((15 + NUMBER)).9.0/24 10.$((15 + NUMBER)).0.2",
            )?;
        }
        world.run_until_ok(
            "db1",
            "ovn-ic-db guard suggest | sh -e; ovn-ic-db guard enforce",
        )?;
        let mut pings = [
            world.start_pings("pod1", "10.17.0.2")?,
            world.start_pings("pod3", "10.16.0.2")?,
        ];
        let events: [fn(&World) -> Result<()>; 6] = [
            zone_is_added,
            zone_gets_a_subnet,
            ovn_ic_moves,
            certificate_is_renewed,
            zone_is_renamed,
            zone_is_removed,
        ];
        for (number, event) in (1..).zip(events) {
            let played = event(world)
                .and_then(|()| pings.iter_mut().try_for_each(|it| it.check_none_lost()));
            played.with_context(|| format!("event {number}"))?;
        }
        southbound_file_is_lost(world)
    })
}
