//! The commands of a control socket for statistics, and a few settings.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use ovsdb_server::database_handles::{DatabaseHandle, Databases};
use ovsdb_server::local_members::LocalMembers;
use ovsdb_server::memory_stats::{self, MemoryStats};
use ovsdb_server::service::Service;
use ovsdb_util::ThreadLimit;
use ovsdb_util::counters::{Counter, CounterLabel, Histogram, LabeledCounters};

use crate::control::coverage;
use crate::control::coverage::Totals;
use crate::control::file_form_control;
use crate::control::performance;
use crate::control::performance::Timings;
use crate::control::table_log_control;
use crate::control::{CommandOutput, Commands, ControlCounters};

#[derive(Clone)]
struct StatisticsSources {
    service: Arc<Service>,
    databases: Arc<Databases>,
    members: Arc<LocalMembers>,
    control: Arc<ControlCounters>,
}

/// Registers the commands. Must be called in a tokio runtime.
pub fn register(
    commands: &mut Commands,
    service: &Arc<Service>,
    databases: &Arc<Databases>,
    members: &Arc<LocalMembers>,
) {
    let sources = StatisticsSources {
        service: Arc::clone(service),
        databases: Arc::clone(databases),
        members: Arc::clone(members),
        control: Arc::clone(commands.counters()),
    };
    let cloned = sources.clone();
    commands.register("memory/show", Some(""), 0, 0, move |_| {
        memory(cloned.clone())
    });
    let cloned = sources.clone();
    coverage::register(commands, move || cloned.totals());
    performance::register(commands, move || sources.timings());
    table_log_control::register(commands, service);
    file_form_control::register(commands);
    let cloned = Arc::clone(service);
    let name = "ovsdb-server/disable-monitor-cond";
    commands.register(name, Some(""), 0, 0, move |_| {
        cloned.disable_conditions();
        std::future::ready(Ok(String::new()))
    });
    let trimming = AtomicU8::new(TRIMMING_UNSET);
    let name = "ovsdb-server/memory-trim-on-compaction";
    commands.register(name, Some("on|off"), 1, 1, move |words| {
        std::future::ready(set_trimming(&trimming, &words.concat()))
    });
}

async fn memory(sources: StatisticsSources) -> CommandOutput {
    // It reads every row, which takes long for a large database.
    static THREADS: ThreadLimit = ThreadLimit::new(1);
    let stats = THREADS
        .catch_blocking(move || sources.memory_stats())
        .await?;
    Ok(memory_stats::line(&stats))
}

/// The state of memory trimming before the first command; 0 is off, 1 is on.
const TRIMMING_UNSET: u8 = 2;

/// Stores the setting, and logs a change. It has no other effect: the allocator returns memory by itself.
fn set_trimming(trimming: &AtomicU8, word: &str) -> CommandOutput {
    let (wanted, text) = match word {
        "on" => (1, "enabled"),
        "off" => (0, "disabled"),
        _ => return Err("invalid argument".to_owned()),
    };
    if trimming.swap(wanted, Ordering::Relaxed) != wanted {
        tracing::info!(target: "ovsdb_server", "memory trimming after compaction {text}.");
    }
    Ok(String::new())
}

impl StatisticsSources {
    fn memory_stats(&self) -> MemoryStats {
        let mut stats = self.service.memory_stats();
        let mut add = |name, number| *stats.entry(name).or_default() += number;
        let number = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
        for name in self.service.names() {
            let Some(member) = self.members.get(&name) else {
                continue;
            };
            let status = member.status();
            let connected = || status.connections.iter().filter(|link| link.connected);
            add("raft-connections", connected().count());
            let waiting = connected().map(|link| link.waiting).sum::<u64>();
            add("raft-backlog-kB", number(waiting / 1000));
            let log = &status.log;
            add("raft-log", number(log.end.saturating_sub(log.first)));
        }
        stats
    }

    fn totals(&self) -> Totals {
        let mut totals = Totals::new();
        let mut add = |name: String, number: u64| *totals.entry(name).or_default() += number;
        add("unixctl_received".to_owned(), self.control.received.get());
        add("unixctl_replied".to_owned(), self.control.replied.get());
        let counters = self.service.counters();
        add("session_begun".to_owned(), counters.sessions.get());
        add_labeled(&mut add, "session_ended", &counters.session_ends);
        add_labeled(&mut add, "turned_away", &counters.rejected_clients);
        add_labeled(&mut add, "error", &counters.errors);
        let file = |add: &mut dyn FnMut(String, u64), counters: &ovsdb_file::Counters| {
            let mut count = |name: &str, counter: &Counter| add(name.to_owned(), counter.get());
            count("file_bytes_appended", &counters.appended);
            count("file_failure", &counters.failures);
            count("file_rewriting_failed", &counters.failed_rewritings);
            add("file_sync".to_owned(), counters.syncs.values().count);
            add(
                "file_rewritten".to_owned(),
                counters.rewritings.values().count,
            );
        };
        for name in self.service.names() {
            if let Some(database) = self.service.database(&name) {
                let counters = database.counters();
                add_labeled(&mut add, "transaction", &counters.here);
                add_labeled(&mut add, "transaction_forwarded", &counters.by_leader);
                add_labeled(&mut add, "transaction_for_member", &counters.for_members);
            }
            match self.databases.get(&name) {
                Some(DatabaseHandle::Standalone(database)) => {
                    file(&mut add, database.log.counters())
                }
                Some(DatabaseHandle::Member(member)) => {
                    let Some(node) = member.node() else { continue };
                    let counters = node.counters();
                    file(&mut add, &counters.file);
                    for (name, counter) in [
                        ("raft_election_timeout", &counters.elections_by_timeout),
                        ("raft_election_transfer", &counters.elections_by_transfer),
                        ("raft_election_won", &counters.elections_won),
                        ("raft_leader_change", &counters.leader_changes),
                        ("raft_vote_granted", &counters.votes_granted),
                        ("raft_vote_refused", &counters.votes_refused),
                        ("raft_peer_refused", &counters.refused_peers),
                    ] {
                        add(name.to_owned(), counter.get());
                    }
                }
                _ => {}
            }
        }
        totals
    }

    fn timings(&self) -> Timings {
        let mut timings = Timings::new();
        let mut add = |name: String, histogram: &Histogram| {
            let observed = histogram.values();
            if observed.count > 0 {
                timings.insert(name, (observed.count, observed.sum));
            }
        };
        for name in self.service.names() {
            if let Some(database) = self.service.database(&name) {
                let counters = database.counters();
                add(format!("{name}: transaction"), &counters.latency);
            }
            let mut add_file = |counters: &ovsdb_file::Counters| {
                add(format!("{name}: sync"), &counters.syncs);
                add(format!("{name}: rewriting"), &counters.rewritings);
            };
            match self.databases.get(&name) {
                Some(DatabaseHandle::Standalone(database)) => add_file(database.log.counters()),
                Some(DatabaseHandle::Member(member)) => {
                    if let Some(node) = member.node() {
                        add_file(&node.counters().file);
                    }
                }
                None => {}
            }
        }
        timings
    }
}

fn add_labeled<K: CounterLabel>(
    add: &mut impl FnMut(String, u64),
    name: &str,
    counters: &LabeledCounters<K>,
) {
    for (kind, number) in counters.all() {
        add(format!("{name}_{}", kind.name().replace(' ', "_")), number);
    }
}
