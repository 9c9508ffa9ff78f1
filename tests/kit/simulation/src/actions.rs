//! Runs the actions of a scenario on the cluster.

use std::time::Duration;

use ovsdb::Uuid;
use ovsdb_file::testing::Faults;
use ovsdb_server::clustered::testing::set_execution_time;
use tokio::time::Instant;

use crate::clients::TransactionKind;
use crate::cluster::Cluster;
use crate::member::Member;
use crate::scenario::Action;
use crate::sessions::{SessionClient, Tool, ToolOptions};
use crate::system;

/// Maximum number of servers in a scenario. When reached, [`Action::Join`] has no effect.
const MAX_MEMBERS: usize = 7;

impl Cluster {
    /// Records the end of a fault that takes `time` milliseconds. Returns the duration.
    fn begin_fault(&mut self, time: u64) -> Duration {
        let time = Duration::from_millis(time);
        self.faults_end = self.faults_end.max(Instant::now() + time);
        time
    }

    /// Connects a session client, and creates it first if it does not exist.
    fn connect(&mut self, client: usize, member: usize) {
        let new = || {
            let (clients, locks) = (self.clients.clone(), self.locks.clone());
            SessionClient::new(client, self.seed, clients, locks)
        };
        let client = self.session_clients.entry(client).or_insert_with(new);
        client.connect(&self.members[member]);
    }

    /// Starts a tool that tries the members in their order, from `member` on.
    fn start_tool(&mut self, member: usize, number: i64, options: ToolOptions) {
        // Its account would be taken for the others.
        if !self.has_accounts {
            return self.trace.note("skipped");
        }
        let mut ports: Vec<_> = self.members.iter().map(|it| it.port.clone()).collect();
        ports.rotate_left(member);
        let tool = Tool {
            clients: self.clients.clone(),
            ports,
            options,
        };
        self.writers.push(tokio::spawn(tool.add_and_delete(number)));
    }

    /// Runs an action on a member that runs `ovsdb-server`. Returns false if the action is for another member.
    fn run_legacy_action(&mut self, action: &Action) -> bool {
        let (number, down, is_graceful) = match *action {
            Action::Crash { member, down, .. } => (member, down, false),
            Action::Restart { member, down } => (member, down, true),
            Action::Transfer { member } => (member, 0, true),
            _ => return false,
        };
        let power = matches!(action, Action::Crash { power: true, .. });
        let Some(member) = self.legacy.iter_mut().find(|it| it.number == number) else {
            return false;
        };
        if is_graceful {
            member.raft().lock().transfer_leadership();
        }
        if down > 0 {
            member.crash(power, Duration::from_millis(down));
        }
        true
    }

    pub(crate) async fn run_action(&mut self, action: &Action) {
        if self.run_legacy_action(action) {
            return;
        }
        let count = self.members.len() + self.legacy.len();
        match *action {
            Action::Write {
                member,
                work,
                number,
                count,
            } => match work {
                TransactionKind::Increment | TransactionKind::Move if !self.has_accounts => {
                    self.trace.note("skipped")
                }
                _ => self.write(member, work, number, count),
            },
            Action::Pipeline {
                member,
                number,
                count,
                execution,
            } => {
                set_execution_time(Duration::from_millis(execution));
                if let Some(connection) = self.members[member].port.connect() {
                    let client = self
                        .clients
                        .clone()
                        .pipeline(connection, number..number + count);
                    self.writers.push(tokio::spawn(client));
                }
            }
            Action::AddAndDelete {
                member,
                number,
                options,
            } => self.start_tool(member, number, options),
            Action::Rest => self.rest().await,
            Action::Read { member } => {
                if let Some(database) = self.members[member].database() {
                    self.clients.read(member, database);
                }
            }
            Action::Connect { client, member } => self.connect(client, member),
            Action::Monitor { client, below } => {
                if let Some(client) = self.session_clients.get(&client) {
                    client.change_conditions(below);
                }
            }
            Action::WriteAsOwner { client, number } => {
                if let Some(client) = self.session_clients.get(&client) {
                    client.write_as_owner(number);
                }
            }
            Action::Convert { member, columns } => {
                if let Some(process) = &self.members[member].process {
                    let trace = &self.trace;
                    self.conversions.convert(process, member, columns, trace);
                }
            }
            Action::Crash {
                member,
                power,
                after,
                down,
            } => {
                let down = Duration::from_millis(down);
                self.members[member].plan_crash(power, after, down);
            }
            Action::Restart { member, down } => {
                self.members[member].stop(Duration::from_millis(down));
            }
            Action::Block { from, to, time } => {
                let time = self.begin_fault(time);
                self.network.block(from, to, time);
            }
            Action::Isolate { member, time } => {
                let time = self.begin_fault(time);
                for other in (0..count).filter(|other| *other != member) {
                    self.network.block(member, other, time);
                    self.network.block(other, member, time);
                }
            }
            Action::Reset { member } => self.network.reset(member),
            Action::Cut {
                from,
                to,
                at_opener,
                time,
            } => {
                let time = self.begin_fault(time);
                self.network.cut(from, to, at_opener, time);
            }
            Action::HangingDisk { member, time } => {
                let time = self.begin_fault(time);
                self.members[member].disk_delay.stall(time);
            }
            Action::HangingLeader { number } => {
                self.rest().await;
                self.check_hanging_leader(number).await;
            }
            Action::LastingPartition {
                number,
                ref partition,
            } => {
                self.check_lasting_partition(partition, number).await;
            }
            Action::FailOnce { member, sync } => {
                let mut faults = Faults::default();
                if sync {
                    faults.sync = 100
                } else {
                    faults.write = 100
                }
                let member = &self.members[member];
                member.disk_delay.fail_once(member.disk.clone(), faults);
            }
            Action::Stall { member, time } => {
                let time = self.begin_fault(time);
                if let Some(member) = self.members.get(member) {
                    member.disk_delay.stall(time);
                    member.port.pause(time);
                }
                for other in (0..count).filter(|other| *other != member) {
                    self.network.block(member, other, time);
                    self.network.block(other, member, time);
                }
            }
            Action::FailingDisk {
                member,
                percent,
                time,
            } => {
                let faults = Faults {
                    write: percent,
                    sync: percent,
                    truncate: percent,
                    rename: percent,
                    dir_sync: percent,
                    space: None,
                };
                self.fail_disk(member, faults, time);
            }
            Action::FullDisk { member, time } => {
                let faults = Faults {
                    space: Some(0),
                    ..Faults::default()
                };
                self.fail_disk(member, faults, time);
            }
            Action::Compact { member } => {
                if let Some(process) = &self.members[member].process {
                    let (clustered, trace) = (process.clustered.clone(), self.trace.clone());
                    tokio::spawn(async move {
                        let Some(node) = clustered.node() else { return };
                        let result = node.compact().await;
                        trace.note(format_args!("compaction at {member}: {result:?}"));
                    });
                }
            }
            Action::Transfer { member } => {
                if let Some(process) = &self.members[member].process {
                    let clustered = process.clustered.clone();
                    tokio::spawn(async move {
                        if let Some(node) = clustered.node() {
                            node.transfer_leadership(None).await;
                        }
                    });
                }
            }
            Action::Join if count < MAX_MEMBERS => {
                let remotes = self.members.iter().filter(|member| !member.removed);
                let remotes = remotes.map(|member| member.address.clone()).collect();
                self.add().create_joining(remotes);
            }
            Action::Join => {}
            Action::Guard { member, step } => {
                self.zones.run(step, &self.members[member], &self.trace)
            }
            Action::Leave { member } => self.remove(member, member),
            Action::Kick { member, by } => self.remove(member, by),
            Action::Wipe { member } => self.wipe(member),
            Action::Date { seconds } => system::change_date(seconds),
            Action::Partition { .. }
            | Action::Configure { .. }
            | Action::CrashAtBackup { .. }
            | Action::Recover { .. }
            | Action::PutBackFirstFile { .. }
            | Action::SaveFile { .. }
            | Action::PutBackSavedFile { .. }
            | Action::MakeStandalone { .. }
            | Action::MustServe { .. }
            | Action::Retire { .. } => self.trace.note("skipped"),
        }
    }

    fn fail_disk(&mut self, member: usize, faults: Faults, time: u64) {
        let time = self.begin_fault(time);
        self.members[member].disk.set_faults(faults);
        self.faulty_disks.push((Instant::now() + time, member));
    }

    /// Removes a member at the request of `by`, which can be the same member. Does nothing if the other members would
    /// have no quorum: only an administrator can recover such a cluster.
    fn remove(&mut self, member: usize, by: usize) {
        // A scenario that starts with one member may have no second one yet.
        let server = self.members.get(member).and_then(Member::server);
        let Some(server) = server.filter(|server| self.can_remove(*server)) else {
            return self.trace.note("skipped");
        };
        let Some(process) = &self.members[by].process else {
            return;
        };
        let (clustered, trace) = (process.clustered.clone(), self.trace.clone());
        tokio::spawn(async move {
            let Some(node) = clustered.node() else { return };
            let result = if member == by {
                node.leave().await
            } else {
                node.kick(server).await
            };
            trace.note(format_args!("{by} removes {member}: {result:?}"));
        });
    }

    /// Returns whether a server is a member and more than half of the other members are running.
    fn can_remove(&self, server: Uuid) -> bool {
        let leading = self
            .members
            .iter()
            .filter_map(|member| Some((member.leadership()?.leading?, member.status()?)));
        let Some((_, leader)) = leading.max_by_key(|(term, _)| *term) else {
            return false;
        };
        let running: Vec<Uuid> = self.members.iter().filter_map(Member::server).collect();
        let others = leader
            .servers
            .iter()
            .map(|other| &other.id)
            .filter(|other| **other != server);
        let run = others.filter(|other| running.contains(other)).count();
        leader.servers.iter().any(|other| other.id == server) && run * 2 > leader.servers.len() - 1
    }

    /// Replaces a member's disk by an empty one. Does nothing unless at least three members are connected: otherwise
    /// acknowledged transactions could be lost.
    fn wipe(&mut self, number: usize) {
        if self.settled().is_none_or(|members| members < 3) {
            return self.trace.note("skipped");
        }
        let remotes = self
            .members
            .iter()
            .filter(|other| !other.removed && other.number != number);
        let remotes: Vec<String> = remotes.map(|other| other.address.clone()).collect();
        let member = &mut self.members[number];
        member.wipe(remotes);
        self.promises
            .watch(number, member.disk.clone(), member.path.clone());
    }
}
