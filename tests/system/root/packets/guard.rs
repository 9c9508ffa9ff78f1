//! The guard protects the other zones from five accidents in one zone: the other zones must lose no ping.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use test_harness::packets::{Options, Ovn, World};
use test_harness::wait::eventually;

/// Defines `clean_up ZONE`: what Kube-OVN's controller runs when its interconnection is turned off. It deletes
/// up to 50 rows with one command, as a command for each leaked route would double the work of the test.
const CLEAN_UP: &str = r#"clean_up() {
    local zone table sbctl='ovn-ic-sbctl --bare'
    zone=$($sbctl --columns=_uuid find Availability_Zone "name=$1")
    for table in ${zone:+Port_Binding Gateway Route}; do
        $sbctl --columns=_uuid find $table "availability_zone=$zone" | xargs -rn50 $sbctl destroy $table
    done
    [ -z "$zone" ] || $sbctl destroy Availability_Zone $zone
}"#;

/// Waits until the guard on `db1` shows all parts.
fn wait_shown(world: &World, parts: &[&str]) -> Result<()> {
    eventually(|| {
        let shown = world
            .json("db1", "ovn-ic-db guard --format json")?
            .to_string();
        ensure!(
            parts.iter().all(|part| shown.contains(part)),
            "{parts:?}: {shown}"
        );
        Ok(())
    })
}

fn wait_refused(world: &World, host: &str, line: &str) -> Result<()> {
    eventually(|| {
        let output = world.output(host, line)?;
        ensure!(
            output.stderr.contains("permission error"),
            "{host}$ {line}\n{output}"
        );
        Ok(())
    })
}

/// Returns the routes of az1 after it has applied all that was committed before, so that a missing one will not come.
fn routes_of_az1(world: &World, marker: u8) -> Result<String> {
    world.run(
        "az2",
        &format!("ovn-nbctl lr-route-add router 10.17.{marker}.0/24 10.17.0.2"),
    )?;
    let list = "ovn-nbctl lr-route-list router";
    world.run_until_ok("az1", &format!("{list} | grep -F 10.17.{marker}.0/24"))?;
    world.run("az1", &format!("ovn-nbctl --wait=hv sync; {list}"))
}

fn enforce_suggested_rules(world: &World) -> Result<()> {
    // The view needs a moment to tell which host is which zone.
    world.run_until_ok(
        "db1",
        "ovn-ic-db guard suggest | sh -e; ovn-ic-db guard report",
    )?;
    world.run_until_ok(
        "db1",
        "ovn-ic-db guard suggest | sh -e; ovn-ic-db guard enforce",
    )?;
    eventually(|| {
        let guard = world.json("db1", "ovn-ic-db guard --format json")?;
        let zones = guard["zones"].as_array().context("no zones")?;
        let is_healthy = |zone: &Value| zone["routes"] == 1 && zone["withheld_count"] == 0;
        ensure!(zones.len() == 3 && zones.iter().all(is_healthy), "{guard}");
        ensure!(guard["refusals"] == Value::Array(Vec::new()), "{guard}");
        Ok(())
    })
}

fn copied_name(world: &World) -> Result<()> {
    world.add_zone(4, "az2")?;
    wait_shown(world, &[r#""kind":"connection""#, "198.51.100.4"])?;
    // With a rule of its own it is admitted, and still has the wrong name.
    world.run_until_ok("db1", "ovn-ic-db guard zone az4 --from 198.51.100.4")?;
    eventually(|| {
        // A twin's ovn-ic of OVN 25.03.0 can crash.
        world.run("az4", "systemctl start ovn-ic")?;
        world.run(
            "db1",
            "ovn-ic-db guard --format json | grep '\"owner\": \"az2\"'",
        )
    })?;
    let routes = routes_of_az1(world, 201)?;
    ensure!(!routes.contains("10.19."), "{routes}");
    Ok(())
}

fn copied_subnet(world: &World) -> Result<()> {
    world.run(
        "az3",
        "ovn-nbctl lrp-add router copy 02:00:00:00:99:01 10.17.0.1/25",
    )?;
    wait_shown(world, &["10.17.0.0/25"])?;
    let routes = routes_of_az1(world, 202)?;
    ensure!(!routes.contains("/25"), "{routes}");
    Ok(())
}

fn leaked_routes(world: &World) -> Result<()> {
    let leak = "ovn-nbctl lr-route-add router 0.0.0.0/1 10.18.0.2 \
        $(for n in $(seq 250); do echo -- lr-route-add router 10.18.$n.0/24 10.18.0.2; done)";
    world.run("az3", leak)?;
    // The suggested limit is 100, and the pods' subnet keeps its place.
    wait_shown(world, &["0.0.0.0/1", r#""above_limit":151"#])?;
    let routes = routes_of_az1(world, 203)?;
    let learned = routes.matches("169.254.100.3").count();
    ensure!(learned == 100 && !routes.contains("0.0.0.0/1 "), "{routes}");
    Ok(())
}

fn clean_up_of_another_zone(world: &World) -> Result<()> {
    wait_refused(world, "az4", &format!("{CLEAN_UP}; clean_up az2"))?;
    routes_of_az1(world, 204).map(drop)
}

fn deleted_switch(world: &World) -> Result<()> {
    wait_refused(world, "az3", "ovn-ic-nbctl ts-del ts")?;
    routes_of_az1(world, 205).map(drop)
}

/// The guard lets an operator delete a switch, so only its protection saves the zones' ports.
fn deleted_protected_switch(world: &World, nodes: u8) -> Result<()> {
    const NBCTL: &str = "ovn-ic-nbctl --no-leader-only";
    let refuse = |node: &str, name: &str| {
        let line = format!(
            "{NBCTL} --may-exist ts-add {name} -- set Transit_Switch {name} external_ids:ovn-ic-db-protected=true"
        );
        world.run_until_ok(node, &line)?;
        eventually(|| {
            let output = world.output(node, &format!("{NBCTL} ts-del {name}"))?;
            ensure!(output.stderr.contains("is protected"), "{output}");
            Ok(output.stderr)
        })
    };
    for number in 1..=nodes {
        refuse(&format!("db{number}"), "ts")?;
    }
    for name in ["spare", r#"'a "b" $c'"#] {
        let refusal = refuse("db1", name)?;
        world.run_until_ok("db1", refusal.split('`').nth(1).context("no command")?)?;
        world.run_until_ok("db1", &format!("{NBCTL} --if-exists ts-del {name}"))?;
    }
    routes_of_az1(world, 208).map(drop)
}

fn kill_leader(world: &World) -> Result<()> {
    let leader = &world.leader()?;
    world.run(leader, "stop database KILL")?;
    routes_of_az1(world, 206)?;
    world
        .run(leader, "start_database; await ovn-ic-db health")
        .map(drop)
}

/// Members are not operators, but a command that is typed on one of them is.
fn commands_work_on_member(world: &World, node: &str) -> Result<()> {
    let lines = [
        "ovn-ic-db health; ovn-ic-db compact; ovn-ic-db cluster members",
        "ovn-ic-db status --all | grep -F 10.17.0.1/25 | grep withheld",
        "ovn-ic-db doctor | grep 'refuses writes from 198.51.100.4'",
        "ovn-ic-db trace 10.16.0.2 10.17.0.2 | grep 'guard withholds'",
        "ovn-ic-db doctor accept withheld-az3 --reason test; ovn-ic-db doctor revoke withheld-az3",
        "ovn-ic-sbctl --no-leader-only create Availability_Zone name=old || true
         ovn-ic-db zone remove --force old",
        "ovn-ic-db backup --overwrite saved; grep -F 10.17.0.1/25 saved/ovn_ic_sb_db.db >/dev/null",
        "ovn-ic-db guard zone later --from 198.51.100.9",
        "ovn-ic-db restore --with-rules saved; ! ovn-ic-db guard | grep later",
    ];
    lines
        .iter()
        .try_for_each(|line| world.run_until_ok(node, line).map(drop))
}

/// Plays all accidents in one world.
pub fn play(ovn: Ovn, nodes: u8, kills_leader: bool) -> Result<()> {
    let options = Options {
        ovn,
        nodes,
        ..Options::default()
    };
    World::start(&options)?.with_logs(|world| {
        let mut pings = [
            world.start_pings("pod1", "10.17.0.2")?,
            world.start_pings("pod3", "10.16.0.2")?,
        ];
        let mut scenario = |name: &str, scenario: &dyn Fn(&World) -> Result<()>| {
            let played = scenario(world);
            let checked =
                played.and_then(|()| pings.iter_mut().try_for_each(|it| it.check_none_lost()));
            checked.with_context(|| name.to_owned())
        };
        scenario("suggested rules", &enforce_suggested_rules)?;
        scenario("copied name", &copied_name)?;
        scenario("copied subnet", &copied_subnet)?;
        scenario("leaked routes", &leaked_routes)?;
        if kills_leader {
            scenario("killed leader", &kill_leader)?;
            scenario("leak after the election", &|world| {
                let routes = routes_of_az1(world, 207)?;
                ensure!(routes.matches("169.254.100.3").count() == 100, "{routes}");
                Ok(())
            })?;
        }
        scenario("clean-up", &clean_up_of_another_zone)?;
        scenario("ts-del", &deleted_switch)?;
        scenario("protection", &|world| {
            deleted_protected_switch(world, nodes)
        })?;
        for node in (1..=nodes).map(|number| format!("db{number}")) {
            scenario(&node, &|world| commands_work_on_member(world, &node))?;
        }

        // The same clean-up is a zone's right for its own rows.
        world.run("az3", "stop ovn-ic")?;
        world.run_until_ok("az3", &format!("{CLEAN_UP}; clean_up az3"))?;
        world.wait_cut_off("pod1", "10.18.0.2")?;
        pings[0].check_none_lost()
    })
}

#[test]
fn accidents_of_one_zone_cost_the_others_no_ping() -> Result<()> {
    play(Ovn::Installed, 3, false)
}
