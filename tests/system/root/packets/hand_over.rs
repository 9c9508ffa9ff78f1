//! Each zone knows one member only, and a different one. Followers hand its sessions over to the leader.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use test_harness::packets::{Options, World, ZONES, host_address, tls_variables};
use test_harness::process::output_of;
use test_harness::programs::{Program, executable};

use crate::root::packets::traffic::{Guard, Traffic, connect_zone, make_leader, nodes};

/// Asks each member for the lock, in a session that begins like that of `ovn-ic`: OVN 23.03 does not take this lock itself.
/// Then the owner disconnects. Prints the replies, and the number of sessions that have got the lock by that.
const LOCK_AT_EACH_MEMBER: &str = r#"
for node in 1 2 3; do
    exec {socket}<>/dev/tcp/198.51.100.10$node/6646
    cat <&$socket >lock$node 2>&1 &
    readers[node]=$!
    echo '{"id":"schema","method":"get_schema","params":["_Server"]}
        {"id":"monitor","method":"monitor_cond","params":["_Server",["monid","_Server"],{"Database":[{"columns":["leader"]}]}]}
        {"id":"lock","method":"lock","params":["ovn_ic_sb"]}' >&$socket
    exec {socket}>&-
    await grep '"locked":' lock$node
    grep -o '"locked":[a-z]*' lock$node
done
kill ${readers[1]}
await grep '"method":"locked"' lock2 lock3
cat lock2 lock3 | grep -o '"method":"locked"' | wc -l
kill ${readers[2]} ${readers[3]}"#;

fn check_lock_has_one_owner(world: &World) -> Result<()> {
    let said = world.run("az1", LOCK_AT_EACH_MEMBER)?;
    let expected = "\"locked\":true\n\"locked\":false\n\"locked\":false\n1\n";
    ensure!(said == expected, "{said}");
    Ok(())
}

/// Returns the options of three nodes. With a directory of keys they use TLS, also between each other.
pub fn three_nodes(keys: Option<&Path>) -> Options {
    Options {
        nodes: 3,
        variables: keys.into_iter().flat_map(tls_variables).collect(),
        ..Options::default()
    }
}

/// Changes the leader, and kills it. With a directory of keys, all connections use TLS.
pub fn play(guard: Guard, keys: Option<&Path>) -> Result<()> {
    World::start(&three_nodes(keys))?.with_logs(|world| {
        for zone in ZONES {
            if let Some(keys) = keys.map(Path::display) {
                let keys =
                    format!("-p {keys}/az{zone}.key -c {keys}/az{zone}.cert -C {keys}/cacert");
                world.run(&format!("az{zone}"), &format!("remember IC_KEYS='{keys}'"))?;
            }
            connect_zone(world, zone, &nodes(&[zone]))?;
        }
        let mut traffic = Traffic::start(world, guard)?;
        for node in [1, 2, 3] {
            make_leader(world, node)?;
            traffic.check(&format!("db{node} has become the leader"))?;
        }
        let method = if keys.is_some() { "ssl" } else { "tcp" };
        let (zone, member) = (host_address(1), host_address(101));
        world.run_until_ok(
            "db3",
            &format!("grep '{method}:{zone}:[0-9]*: connected through {member}' *-sb.log"),
        )?;
if keys.is_some() {
// This member has neither the session of `az1` nor its connection.
let line = r#"grep -m1 'zone_certificates":{"az1' <(timeout 5 ovn-ic-db status --watch --format json)"#;
world.run_until_ok("db2", line)?;
}
        check_lock_has_one_owner(world)?;
        // `az3` has no server then, and keeps its routes.
        world.run("db3", "stop database KILL")?;
        traffic.learners = &["az1"];
        traffic.check("the leader's death")
    })
}

#[test]
fn each_zone_knows_another_member_with_tls_and_the_guard() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let keys = directory.path().join("keys");
    let mut pki = Command::new(executable(Program::OvnIcDb)?);
    let names = ZONES.map(|zone| format!("--client=az{zone}"));
    output_of(pki.arg("pki").arg(&keys).args(names))?;
    play(Guard::Enforcing, Some(&keys))
}

#[test]
fn zones_with_all_addresses_find_a_leader_that_is_an_ovsdb_server() -> Result<()> {
    World::start(&three_nodes(None))?.with_logs(|world| {
        let mut traffic = Traffic::start(world, Guard::Off)?;
        world.run("db1", "stop database; start_ovsdb_servers")?;
        let transfer = format!("ovn-ic-db cluster transfer-leader {}", host_address(101));
        world.run_until_ok("db2", &transfer)?;
        // The zones try one member after the other, with their pauses.
        traffic.learn_subnet()?;
        traffic.check("an ovsdb-server has become the leader")
    })
}
