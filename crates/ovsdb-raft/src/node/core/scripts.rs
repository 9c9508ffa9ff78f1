//! Runs the scripts in `testdata/core`. Servers are numbers, the election timer is 1000 ms, and nothing is random.
//!
//! `server ID` starts a member of the cluster 1, 2, 3. Each other line is `MILLISECONDS EVENT`, see [`handle`]. The
//! output has the decision, the new deadline, and the new status that clients see.

use std::time::{Duration, Instant};

use ovsdb_testkit::{Line, check_directory};
use uuid::Uuid;

use super::assumed_votes::Contact;
use super::removal::RemovalNotice;
use super::{MemberCore, RaftState};
use crate::entry::{ServerId, Servers};
use crate::raft::VoteSave;
use crate::wire::message::VoteRequest;
use crate::wire::transport::Progress;

const TIMER: Duration = Duration::from_secs(1);

#[test]
fn decisions_match_scripts() {
    let start = Instant::now();
    let mut member = None;
    check_directory(
        concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/core"),
        |line| {
            if line.word(0) == "server" {
                let mut core = MemberCore::new(id(line.number(1)), TIMER, start, 0.0);
                let members = servers(vec![1, 2, 3]);
                let raft = RaftState {
                    applied_members: members.clone(),
                    members,
                    ..RaftState::default()
                };
                core.on_settings_changed(&raft, TIMER, start);
                member = Some((core, raft));
                return Vec::new();
            }
            let (core, raft) = member.as_mut().expect("a server first");
            let now = start + Duration::from_millis(line.number(0));
            let deadline = core.timer.deadline();
            let mut output = Vec::from_iter(handle(core, raft, line, now));
            if core.timer.deadline() != deadline && !raft.is_leader {
                output.push(format!(
                    "election at {}",
                    (core.timer.deadline() - start).as_millis()
                ));
            }
            if core.update_leadership(raft, now).previous.is_some() {
                output.push(report(core));
            }
            if core.check_removal(raft, now) {
                output.push("has left".to_owned());
            }
            output
        },
    );
}

fn handle(
    core: &mut MemberCore,
    raft: &mut RaftState,
    line: Line<'_>,
    now: Instant,
) -> Option<String> {
    let server = || id(line.number(2));
    let shown = |decision: &dyn std::fmt::Debug| Some(format!("{decision:?}"));
    match line.word(1) {
        "raft" => {
            change(raft, line);
            raft.is_leader = raft.leader == Some(core.own_id);
            core.on_settings_changed(raft, TIMER, now);
        }
        "heartbeat" => {
            core.timer.appended(now, None, 0.0);
            let committed = line.value("committed").unwrap_or(0);
            core.leadership.leader_reports(
                line.has("no-quorum"),
                committed,
                line.value("term").unwrap_or(raft.term),
            );
        }
        "message" => core.on_message(server(), now),
        "may-be-delayed" => return shown(&core.may_be_delayed(server(), now)),
        "reply" => core.on_append_reply(server(), now),
        kind @ ("progress" | "receipt") => {
            let progress = Progress {
                received: (kind == "progress").then_some(now),
                receipt: (kind == "receipt").then_some(now),
                by_kernel: Some(now),
                echo: Some(now),
            };
            core.on_progress(raft, server(), progress, 0.0);
        }
        "process-ended" => core.on_process_ended(raft, server(), now, 0.0),
        "removal-reply" => core.on_removal_reply(raft, server(), now),
        "lost-log" => core.has_lost_log = true,
        "leave" => core.removal.is_leaving = true,
        "suspend" => core.leadership.is_suspended = true,
        "transfer" => {
            core.leadership.is_transferring = true;
            let candidates = (1..).map(id).zip(line.list("matched")?).collect();
            return shown(
                &core
                    .successor(candidates, now)
                    .map(|(server, _)| server.as_u128()),
            );
        }
        "may-step-aside" => return shown(&core.may_step_aside(raft, now)),
        "must-step-down" => return shown(&core.must_step_down(raft, !line.has("alone"), now)),
        "asks-to-join" => core.on_leader_sought(raft, server(), now),
        "assume" => {
            let contact = Contact {
                server: server(),
                has_dialled: !line.has("has-not-dialled"),
                last_echo: line.has("echo").then_some(now),
            };
            return shown(&core.assumptions(raft, &[contact], now)[&server()]);
        }
        "voted" => {
            let duration = Duration::from_millis(line.value("sync").unwrap_or(0));
            raft.is_saving_vote = false;
            raft.last_vote = Some(VoteSave {
                ended: now,
                duration,
            });
        }
        "saving-vote" => raft.is_saving_vote = true,
        "disk-hangs" => core.leadership.is_disk_hanging = true,
        "disk-works" => core.leadership.is_disk_hanging = false,
        "add-member" => drop(raft.members.insert(server(), String::new())),
        "has-had-time-to-remove" => return shown(&core.has_had_time_to_remove(now)),
        "pre-vote-granted" => core.timer.pre_vote_granted(now),
        "pre-vote-rejected" => core.pre_vote_since = None,
        "tick" => {}
        "timer" => return shown(&core.on_deadline(raft, now, 0.0)),
        "accepts-nonmember" => return shown(&core.accepts_nonmember(raft, server(), now)),
        "candidate" => {
            return shown(&core.notice_for(raft, server(), line.value("shared-index"), now));
        }
        kind @ ("vote" | "pre-vote") => {
            let request = VoteRequest {
                term: line.value("term")?,
                last_log_index: line.value("last-index").unwrap_or(0),
                last_log_term: 0,
                leadership_transfer: line.has("transfer"),
                is_prevote: kind == "pre-vote",
            };
            let from = id(line.value("from").unwrap_or(3));
            core.on_candidate(raft, from, &request, now);
            return shown(&core.on_vote_request(
                raft,
                from,
                &request,
                line.has("ovsdb-server"),
                now,
            ));
        }
        "notice" => {
            let notice = RemovalNotice {
                term: line.value("term")?,
                index: line.value("index")?,
                all_committed: line.has("all-committed"),
            };
            return shown(&core.on_removal_notice(raft, notice));
        }
        other => panic!("unknown event {other}"),
    }
    None
}

/// Changes the parts of the state that a line names.
fn change(raft: &mut RaftState, line: Line<'_>) {
    if let Some(term) = line.value("term") {
        (raft.term, raft.stored_term) = (term, term);
        raft.leader = line.value("leader").map(id);
    }
    if let Some(index) = line.value("applied") {
        raft.applied_index = index;
        raft.applied_term = line.value("of-term").unwrap_or(raft.term);
        raft.last_term = raft.term;
    }
    if let Some(members) = line.list("members") {
        raft.members = servers(members);
    }
    if let Some(members) = line.list("applied-members") {
        raft.applied_members = servers(members);
    }
    if let Some(bytes) = line.value("unhandled-bytes") {
        raft.unhandled_bytes = bytes as usize;
    }
}

fn report(core: &MemberCore) -> String {
    let report = core.leadership.reported();
    let role = match (report.leading, report.leader) {
        (Some(_), _) => "leader".to_owned(),
        (None, Some(_)) if report.is_leader_gone => "leader gone".to_owned(),
        (None, Some(leader)) => format!("follower of {}", leader.as_u128()),
        (None, None) => "no leader".to_owned(),
    };
    let state = if report.connected {
        "connected"
    } else {
        "disconnected"
    };
    format!("clients see: {role}, {state}")
}

fn id(number: u64) -> ServerId {
    Uuid::from_u128(number.into())
}

fn servers(numbers: Vec<u64>) -> Servers {
    numbers
        .into_iter()
        .map(|number| (id(number), String::new()))
        .collect()
}
