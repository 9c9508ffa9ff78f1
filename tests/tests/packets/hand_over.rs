//! Each zone knows one member only, and a different one. Followers hand its sessions over to the leader.

use anyhow::{Result, ensure};
use ovn_ic_db_tests::packets::{Options, World, ZONES};

use crate::traffic::{Guard, Traffic, connect_zone, make_leader, nodes};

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

fn play(guard: Guard) -> Result<()> {
    let options = Options {
        nodes: 3,
        ..Options::default()
    };
    World::start(&options)?.with_logs(|world| {
        for zone in ZONES {
            connect_zone(world, zone, &nodes(&[zone]))?;
        }
        let mut traffic = Traffic::start(world, guard)?;
        for node in [1, 2, 3] {
            make_leader(world, node)?;
            traffic.check(&format!("db{node} has become the leader"))?;
        }
        check_lock_has_one_owner(world)?;
        // `az3` has no server then, and keeps its routes.
        world.run("db3", "stop database KILL")?;
        traffic.learners = "az1";
        traffic.check("the leader's death")
    })
}

#[test]
fn each_zone_knows_another_member_under_the_guard() -> Result<()> {
    play(Guard::Enforcing)
}

#[test]
#[ignore = "repeats the test above: make soak"]
fn each_zone_knows_another_member_without_the_guard() -> Result<()> {
    play(Guard::Off)
}
