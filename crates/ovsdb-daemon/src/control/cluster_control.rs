//! The commands `cluster/...` of a control socket (ovsdb-server(1), "Cluster Commands").
//!
//! As with `ovsdb-server`, they are unknown while no database is clustered.

use std::sync::Arc;

use ovsdb_raft::admin::commands::{self, AdminResult};
use ovsdb_raft::admin::{AdminError, MemberAdmin};
use ovsdb_server::local_members::LocalMembers;

use crate::control::Commands;

/// A command for one database's member. Its arguments are those after the database's name.
type MemberCommand = fn(&dyn MemberAdmin, &[String]) -> AdminResult;

/// Name, usage, number of arguments including the database's name, and function of each command.
const MEMBER_COMMANDS: [(&str, &str, usize, MemberCommand); 7] = [
    ("cluster/cid", "DB", 1, |member, _| {
        commands::cluster_id(member)
    }),
    ("cluster/sid", "DB", 1, |member, _| {
        commands::server_id(member)
    }),
    ("cluster/status", "DB", 1, |member, _| {
        commands::status(member)
    }),
    ("cluster/leave", "DB", 1, |member, _| {
        commands::leave(member)
    }),
    ("cluster/kick", "DB SERVER", 2, |member, rest| {
        commands::kick(member, argument(rest, 0))
    }),
    (
        "cluster/change-election-timer",
        "DB TIME",
        2,
        |member, rest| commands::change_election_timer(member, argument(rest, 0)),
    ),
    (
        "cluster/set-backlog-threshold",
        "DB N_MSGS N_BYTES",
        3,
        |member, rest| {
            commands::set_backlog_threshold(member, argument(rest, 0), argument(rest, 1))
        },
    ),
];

/// Returns an argument. [`Commands`] has already checked their number.
fn argument(arguments: &[String], index: usize) -> &str {
    arguments.get(index).map_or("", String::as_str)
}

pub fn register(commands: &mut Commands, members: &Arc<LocalMembers>) {
    for (name, usage, count, command) in MEMBER_COMMANDS {
        let members = Arc::clone(members);
        add(
            commands,
            &Arc::clone(&members),
            name,
            usage,
            count,
            move |args| {
                let member = members.get(argument(args, 0));
                let member = member.ok_or_else(|| AdminError("unknown cluster".to_owned()))?;
                let answer = command(&*member, args.get(1..).unwrap_or_default())?;
                if !is_read_only(name) {
                    tracing::info!("{name} {}: {answer}", args.join(" "));
                }
                Ok(answer)
            },
        );
    }
    let all = Arc::clone(members);
    let name = "cluster/failure-test";
    add(
        commands,
        members,
        name,
        "FAILURE SCENARIO",
        1,
        move |args| {
            let test = argument(args, 0);
            tracing::warn!("{name} {test}");
            let all = all.all();
            commands::failure_test(all.iter().map(|member| &**member), test)
        },
    );
}

/// Returns whether a command changes nothing, so that it is not logged.
fn is_read_only(name: &str) -> bool {
    ["cluster/cid", "cluster/sid", "cluster/status"].contains(&name)
}

fn add(
    commands: &mut Commands,
    members: &Arc<LocalMembers>,
    name: &str,
    usage: &str,
    count: usize,
    execute: impl Fn(&[String]) -> AdminResult + Send + Sync + 'static,
) {
    commands.register(name, Some(usage), count, count, move |args| {
        let answer: crate::control::CommandOutput =
            execute(&args).map_err(|refusal| refusal.to_string());
        std::future::ready(answer)
    });
    let members = Arc::clone(members);
    commands.offer_while(name, Arc::new(move || members.is_clustered()));
}

#[cfg(test)]
mod tests {
    use ovsdb::json::Document;
    use ovsdb_raft::entry::ServerId;
    use ovsdb_raft::failure_test::FailureTest;
    use ovsdb_raft::status::{LogStatus, MemberState, MemberStatus, Phase, Role, ServerStatus};
    use uuid::Uuid;

    use parking_lot::Mutex;

    use super::*;

    /// A member that records commands.
    #[derive(Default)]
    struct Fake(Mutex<Vec<String>>);

    impl Fake {
        fn record(&self, text: String) -> Result<(), AdminError> {
            self.0.lock().push(text);
            Ok(())
        }
    }

    impl MemberAdmin for Fake {
        fn status(&self) -> MemberStatus {
            let server = |n: u128| ServerStatus {
                id: Uuid::from_u128(n << 112),
                address: format!("tcp:10.0.0.{n}:6647"),
                phase: Phase::Stable,
                vote: None,
                progress: None,
                last_message: None,
            };
            MemberStatus {
                name: "d".to_owned(),
                cluster_id: Some(Uuid::from_u128(0xc << 112)),
                server_id: server(1).id,
                address: server(1).address,
                state: MemberState::Member,
                remotes: Vec::new(),
                changes: Vec::new(),
                role: Role::Leader,
                term: 1,
                leader: Some(server(1).id),
                vote: Some(server(1).id),
                election: None,
                election_timer: 1000,
                next_election_timer: None,
                log: LogStatus {
                    first: 2,
                    end: 3,
                    committed: 2,
                    applied: 2,
                },
                connections: Vec::new(),
                disconnections: 0,
                servers: (1..4).map(server).collect(),
                troubles: Vec::new(),
                decision: None,
                damage: None,
                obstacles: Vec::new(),
            }
        }

        fn remove(&self, server: ServerId) -> Result<(), AdminError> {
            self.record(format!("remove {server}"))
        }

        fn ask_to_remove(&self, _: ServerId) -> bool {
            false
        }

        fn leave(&self) -> Result<(), AdminError> {
            self.record("leave".to_owned())
        }

        fn change_election_timer(&self, milliseconds: u64) -> Result<(), AdminError> {
            self.record(format!("timer {milliseconds}"))
        }

        fn set_backlog_threshold(&self, messages: usize, bytes: usize) -> Result<(), AdminError> {
            self.record(format!("backlog {messages} {bytes}"))
        }

        fn test_failure(&self, test: Option<FailureTest>) -> Result<(), AdminError> {
            match test {
                Some(FailureTest::DelayElection) => Err(AdminError("not this one".to_owned())),
                test => self.record(format!("{test:?}")),
            }
        }
    }

    /// Executes a command line and returns its output.
    async fn run(commands: &Commands, line: &str) -> Result<String, String> {
        let mut words = line.split(' ');
        let name = words.next().unwrap_or_default();
        let params: Vec<String> = words.map(|word| format!("{word:?}")).collect();
        let params = Document::parse(format!("[{}]", params.join(","))).expect("JSON");
        commands.execute(name, params.root()).await
    }

    #[tokio::test]
    async fn commands_are_unknown_before_first_member() {
        let members = Arc::new(LocalMembers::default());
        let mut commands = Commands::new("");
        register(&mut commands, &members);
        for name in ["cluster/status d", "cluster/failure-test clear"] {
            let unknown = run(&commands, name).await.expect_err(name);
            assert!(unknown.contains("is not a valid command"), "{unknown}");
        }
        let listed = run(&commands, "list-commands").await.expect("a list");
        assert!(!listed.contains("cluster/"), "{listed}");
        members.add("d", Arc::new(Fake::default()));
        let listed = run(&commands, "list-commands").await.expect("a list");
        assert_eq!(listed.matches("  cluster/").count(), 8, "{listed}");
        // After the first member, the commands stay known. Otherwise the error would suggest a misspelled
        // command.
        members.remove("d");
        let gone = run(&commands, "cluster/sid d").await;
        assert_eq!(gone, Err("unknown cluster".to_owned()));
    }

    #[tokio::test]
    async fn commands_are_passed_to_member() {
        let members = Arc::new(LocalMembers::default());
        let fake = Arc::new(Fake::default());
        members.add("d", fake.clone());
        let mut commands = Commands::new("");
        register(&mut commands, &members);
        let second = Uuid::from_u128(2 << 112);
        let by_address = "cluster/kick d tcp:[10.0.0.2]:6647";
        for (line, answer, effect) in [
            (
                "cluster/kick d 0002",
                "started removal",
                format!("remove {second}"),
            ),
            (by_address, "started removal", format!("remove {second}")),
            ("cluster/kick d 0001", "", "leave".to_owned()),
            ("cluster/leave d", "", "leave".to_owned()),
            (
                "cluster/change-election-timer d 2000",
                "change of election timer initiated.",
                "timer 2000".to_owned(),
            ),
            (
                "cluster/set-backlog-threshold d 50 7",
                "",
                "backlog 50 7".to_owned(),
            ),
            (
                "cluster/failure-test stop-raft-rpc",
                "test engaged",
                "Some(StopRaftRpc)".to_owned(),
            ),
            (
                "cluster/failure-test clear",
                "test dismissed",
                "None".to_owned(),
            ),
        ] {
            assert_eq!(run(&commands, line).await.as_deref(), Ok(answer), "{line}");
            assert_eq!(fake.0.lock().pop().as_deref(), Some(&*effect), "{line}");
        }
        for (line, answer) in [
            ("cluster/kick d 000", "unknown server"),
            ("cluster/kick e 0001", "unknown cluster"),
            ("cluster/leave e", "unknown cluster"),
            ("cluster/failure-test delay-election", "not this one"),
            (
                "cluster/kick d",
                "\"cluster/kick\" command requires at least 2 arguments",
            ),
        ] {
            assert_eq!(run(&commands, line).await, Err(answer.to_owned()), "{line}");
        }
        assert_eq!(*fake.0.lock(), [""; 0]);
        let status = run(&commands, "cluster/status d").await.expect("a status");
        assert_eq!(status, fake.status().to_string());
    }
}
