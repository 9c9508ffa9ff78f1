//! Compares the replies to administrative commands.

use ovsdb_raft::admin::{AdminError, MemberAdmin, commands};
use ovsdb_raft::entry::ServerId;
use ovsdb_raft::failure_test::FailureTest;
use ovsdb_raft::status::MemberStatus;
use rustix::process::Signal;
use test_harness::wait::wait_until;

use super::cluster::{ComparedCluster, IPS};
use crate::ovn::raft::ovs_cluster::{DATABASE, LONG_TIMER, id_of, settle, shorten_timer};

/// A member whose status never changes, and which ignores all commands.
struct FakeMember(MemberStatus);

impl MemberAdmin for FakeMember {
    fn status(&self) -> MemberStatus {
        self.0.clone()
    }

    fn remove(&self, _: ServerId) -> Result<(), AdminError> {
        Ok(())
    }

    fn ask_to_remove(&self, _: ServerId) -> bool {
        self.0.leader.is_some()
    }

    fn leave(&self) -> Result<(), AdminError> {
        Ok(())
    }

    fn change_election_timer(&self, _: u64) -> Result<(), AdminError> {
        Ok(())
    }

    fn set_backlog_threshold(&self, _: usize, _: usize) -> Result<(), AdminError> {
        Ok(())
    }

    fn test_failure(&self, _: Option<FailureTest>) -> Result<(), AdminError> {
        Ok(())
    }
}

impl FakeMember {
    fn reply(&self, command: &str, arguments: &[&str]) -> String {
        let answer = match (command, arguments) {
            ("cid", []) => commands::cluster_id(self),
            ("sid", []) => commands::server_id(self),
            ("leave", []) => commands::leave(self),
            ("kick", [server]) => commands::kick(self, server),
            ("change-election-timer", [timer]) => commands::change_election_timer(self, timer),
            ("set-backlog-threshold", [messages, bytes]) => {
                commands::set_backlog_threshold(self, messages, bytes)
            }
            other => panic!("{other:?}"),
        };
        answer.unwrap_or_else(|error| error.to_string())
    }
}

/// Executes the same commands on `ovsdb-server` and on a fake member with the same status, and compares the replies.
fn compare(cluster: &ComparedCluster, member: usize, commands: &[(&str, &[&str])]) {
    for (command, arguments) in commands {
        let fake = FakeMember(cluster.status(member));
        let name = format!("cluster/{command}");
        let all = [&[&*name, DATABASE], *arguments].concat();
        let reply_of_ovsdb_server = cluster.reply(member, &all);
        assert_eq!(
            fake.reply(command, arguments),
            reply_of_ovsdb_server,
            "{all:?}"
        );
    }
}

#[test]
fn command_replies_equal_those_of_ovsdb_server() {
    let cluster = ComparedCluster::start(&IPS);
    let leader = cluster.members.leader().unwrap();
    let follower = (leader + 1) % 3;
    cluster.settle();
    let [same, below_double, above_double] =
        [LONG_TIMER, 2 * LONG_TIMER - 1, 2 * LONG_TIMER + 1].map(|ms| ms.to_string());
    let with_unit = format!(" +{same}ms");
    let on_any_member: &[(&str, &[&str])] = &[
        ("cid", &[]),
        ("sid", &[]),
        ("kick", &[""]),
        ("kick", &["zzzz"]),
        ("kick", &["tcp:1.2.3.4:5"]),
        ("kick", &["00000000-0000-4000-8000-000000000000"]),
        ("change-election-timer", &[&same]),
        ("change-election-timer", &["99"]),
        ("change-election-timer", &[&above_double]),
        ("change-election-timer", &["600001"]),
        ("change-election-timer", &["-1"]),
        ("change-election-timer", &["soon"]),
        ("change-election-timer", &[&with_unit]),
        ("set-backlog-threshold", &["49", "0"]),
        ("set-backlog-threshold", &["50", "0"]),
        ("set-backlog-threshold", &["18446744073709551616", "0"]),
        ("set-backlog-threshold", &["many", "0"]),
        ("set-backlog-threshold", &["60", "0x10"]),
    ];
    compare(&cluster, leader, on_any_member);
    compare(&cluster, follower, on_any_member);
    compare(
        &cluster,
        leader,
        &[("change-election-timer", &[&below_double])],
    );
    cluster.settle();
    for test in FailureTest::ALL {
        let command = ["cluster/failure-test", test.name()];
        // Clear each of these failures at once, as the process must not exit.
        if test.name().starts_with("crash") {
            assert_eq!(cluster.reply(leader, &command), "test engaged");
            let clear = ["cluster/failure-test", "clear"];
            assert_eq!(cluster.reply(leader, &clear), "test dismissed");
        }
    }
    let no_members = || std::iter::empty::<&dyn MemberAdmin>();
    for name in ["clear", "crash", ""] {
        let reply_of_ovn_ic_db = commands::failure_test(no_members(), name);
        let reply_of_ovn_ic_db = reply_of_ovn_ic_db.unwrap_or_else(|error| error.to_string());
        let reply_of_ovsdb_server = cluster.reply(leader, &["cluster/failure-test", name]);
        assert_eq!(reply_of_ovn_ic_db, reply_of_ovsdb_server, "{name}");
    }
    // The follower asks the leader to remove the third member. Then the leader leaves.
    let third = id_of(&cluster.members[(leader + 2) % 3], "cluster/sid").to_string();
    compare(&cluster, follower, &[("kick", &[&third])]);
    let two = cluster.wait("two members", leader, |status| status.servers.len() == 2);
    settle(&cluster.members[..2]);
    // A leaving leader repeats its request after an election timer. It cannot finish while the follower is stopped.
    shorten_timer(&cluster.members[..2], leader, 2000, 0);
    cluster.members[follower].signal(Signal::STOP).unwrap();
    compare(
        &cluster,
        leader,
        &[("kick", &[&two.address]), ("leave", &[])],
    );
    cluster.members[follower].signal(Signal::CONT).unwrap();
    wait_until("the leader to have left", || {
        let status = cluster.reply(leader, &["cluster/status", DATABASE]);
        status.starts_with("unknown cluster")
    });
    cluster.wait("one member", follower, |status| status.servers.len() == 1);
    // `ovsdb-server` would start to leave, and never finish.
    let last = FakeMember(cluster.status(follower));
    let why = "the only member of a cluster can't leave it";
    assert_eq!(last.reply("leave", &[]), why);
    assert_eq!(last.reply("kick", &["zzzz"]), "unknown server");
}
