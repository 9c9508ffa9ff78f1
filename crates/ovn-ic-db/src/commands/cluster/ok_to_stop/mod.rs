//! `ovn-ic-db cluster ok-to-stop`: checks whether the other members would keep both quorums without this node, and
//! serve the zones.

mod local_server;
mod verdict;

use std::process::ExitCode;
use std::time::Duration;

use futures_util::future::join_all;
use ic_client::flags::OutputFormat;
use ic_protocol::methods::ExcerptKind;
use ic_schemas::IcDatabase;
use ic_view::view::{Finding, FindingKind, Severity, View};
use ovsdb_daemon::program;
use ovsdb_raft::status::MemberStatus;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use super::local_members::{LocalMembers, Standalone};
use super::quorum::is_answering;
use super::zone_ports;
use crate::command_line::{DatabaseFilter, LocalMemberFlags};
use crate::screen_output::print_json;
use verdict::{Answer, Evidence, Verdict};

/// Pause before a verdict that is not final is checked again.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// Time to wait for the view. A server that has started without a quorum would delay it further.
const VIEW_TIMEOUT: Duration = Duration::from_secs(3);
/// The beginning of the key of the finding that one member cannot connect to another.
const UNREACHABLE_KEY: &str = "unreachable-";

/// Runs the command. Returns the exit status of the worst answer.
pub fn main(flags: &LocalMemberFlags) -> Result<ExitCode, ExitCode> {
    let local = LocalMembers::from_flags(flags)?;
    let databases = Vec::from_iter(DatabaseFilter::databases(flags.only));
    let verdicts = program::block_on(wait_for_verdicts(&local, &databases))
        .map_err(|error| program::fail(&error.to_string(), Answer::Unknown.exit_status().into()))?;
    let worst = verdicts
        .iter()
        .map(|it| it.answer)
        .max()
        .unwrap_or(Answer::Unknown);
    let named = databases.iter().map(|it| it.database()).zip(&verdicts);
    let print = |line: &str| program::print(&format!("{}\n", ovsdb_util::text::line(line)));
    if flags.format == OutputFormat::Json {
        let each =
            named.map(|(name, it)| json!({"name": name, "answer": it.answer, "reason": it.reason}));
        let server = program::block_on(local_server::state(&local))
            .ok()
            .flatten();
        print_json(&json!({"answer": worst, "server": server, "databases": Vec::from_iter(each)}));
    } else if let [first, second] = verdicts.as_slice()
        && first.reason == second.reason
    {
        print(&first.reason);
    } else {
        for (name, verdict) in named {
            print(&format!("{name}: {}", verdict.reason));
        }
    }
    Ok(worst.exit_status().into())
}

/// Returns a verdict for each database, once all are final or the time is up.
async fn wait_for_verdicts(local: &LocalMembers, databases: &[IcDatabase]) -> Vec<Verdict> {
    let start = Instant::now();
    loop {
        let reply = timeout(VIEW_TIMEOUT, local.query().excerpt(ExcerptKind::Choice)).await;
        let view = reply.ok().and_then(Result::ok).map(|it| it.view);
        let view = view.unwrap_or_default();
        let has_invalid_certificate = local.query().servers.has_invalid_certificate
            || has_finding(&view, |it| {
                it.kind == FindingKind::CertificateEnds && it.severity == Severity::Critical
            });
        let has_failed_link = has_finding(&view, |it| it.key.starts_with(UNREACHABLE_KEY));
        // Taken before the others are asked, because the view is no newer than this.
        let waited = start.elapsed();
        let all_others = join_all(
            databases
                .iter()
                .map(|&database| ask_others(local, database)),
        )
        .await;
        let mut verdicts = Vec::new();
        for (&database, others) in databases.iter().zip(all_others) {
            verdicts.push(match local.status(database).await {
                Ok(own) => {
                    let evidence = Evidence {
                        own: &own,
                        others: &others,
                        reports: &view.members,
                        has_invalid_certificate,
                        has_failed_link,
                        waited,
                    };
                    with_ports(evidence.verdict(), local, database, &own, &view).await
                }
                Err(error) if error.is::<Standalone>() => {
                    Verdict::new(Answer::NoQuorum, "this server is standalone")
                }
                Err(error) => Verdict::new(Answer::Unknown, &format!("{error:#}")),
            });
        }
        if verdicts.iter().all(|it| it.is_final) || start.elapsed() >= local.limit() {
            return verdicts;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the status of the other members. Waits long only for those that this one hears, as no other can count.
async fn ask_others(local: &LocalMembers, database: IcDatabase) -> Vec<MemberStatus> {
    let Ok(own) = local.status(database).await else {
        return Vec::new();
    };
    let others = own
        .servers
        .iter()
        .filter(|server| server.id != own.server_id);
    let awaited = Vec::from_iter(others.filter(|server| is_answering(&own, &[], server)));
    let have_all_replied = |statuses: &[MemberStatus]| {
        let has_replied = |id| statuses.iter().any(|status| status.server_id == id);
        awaited.iter().all(|server| has_replied(server.id))
    };
    local.others(database, have_all_replied).await
}

/// Turns a verdict that the quorum stays into an objection if this is the last member to which zones can connect.
async fn with_ports(
    verdict: Verdict,
    local: &LocalMembers,
    database: IcDatabase,
    own: &MemberStatus,
    view: &View,
) -> Verdict {
    if verdict.answer != Answer::Yes {
        return verdict;
    }
    match zone_ports::without(local, database, own, view, own.server_id).await {
        Some(it) if it.is_served_now => Verdict {
            answer: Answer::No,
            reason: format!(
                "Without this node, no member would serve a zone: {}.",
                it.reason
            ),
            is_final: true,
        },
        _ => verdict,
    }
}

/// Returns whether the view has such a finding, even a pending or an accepted one.
fn has_finding(view: &View, is_wanted: impl Fn(&Finding) -> bool) -> bool {
    let current = view.findings.iter().chain(&view.pending);
    current.chain(view.accepted_findings()).any(is_wanted)
}
