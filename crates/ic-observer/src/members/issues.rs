//! What is wrong with the members of the cluster.

use std::time::Duration;

use ic_view::finding::Issue;
use ic_view::format;
use ic_view::text::{Text, text};
use ic_view::view::{Command, Database, FindingKind, Member, Role, Severity, Subject, Timestamp};

use super::commands::with_path;
use super::differences::{clocks, versions};
use super::phrases::{ELECTION_TIME, addresses, issue, what_is_left, with_margin};
use super::{MAX_SILENCE, Members, RESTART_TIME, is_disk_full, membership};
use crate::messages;
use crate::reports::tls::renewal_due;

/// Free space in bytes below which a disk counts as almost full. Compaction needs room for a second copy of the data.
pub const MIN_DISK_FREE: u64 = 100 << 20;

/// The effect of a lost quorum.
pub(super) const WITHOUT_QUORUM: &str = "Zones keep their existing routes, and traffic continues. New subnets, gateways \
    and zones are not propagated until there is a quorum.";

/// Returns what is wrong with the members now.
pub fn issues(members: &Members, now: Timestamp) -> Vec<Issue> {
    let databases = members.databases(now);
    if let Some(removed) = membership::removed(members, &databases) {
        return vec![removed];
    }
    let list = members.members(now);
    let unserved = databases.iter().find(|database| !database.served);
    let mut issues = Vec::new();
    // The reports then come from two clusters, and advice that compares them would undo the one that is to stay.
    if members.awaits_decision() {
        issues.extend(super::decisions::issues(members, now));
        if let Some(own) = list.iter().find(|it| it.host == members.own) {
            issues.extend(super::damage::issues(members, now, own, unserved.is_none()));
            issues.extend(disk(members, now, own, &databases));
            issues.extend(super::files::replaced(members, now, own));
            issues.extend(super::open_files::issue_of(members, now, own));
            issues.extend(certificate(members, now, own));
        }
        return issues;
    }
    if let Some(database) = unserved {
        let joining = super::joining::own(members, now, database);
        let cause = joining.or_else(|| super::former_ids::lost_quorum(members, now, database));
        issues.push(cause.unwrap_or_else(|| no_quorum(members, now, database, &list)));
    } else {
        issues.extend(super::former_ids::issues(members, now, &databases));
        issues.extend(membership::differences(members, now, &databases));
    }
    for member in &list {
        let is_gone = members.is_gone(now, member);
        let is_explained =
            members.cannot_ask(&member.host) || members.other_cluster.contains_key(&member.host);
        if is_gone && unserved.is_none() && !is_explained {
            issues.push(gone(members, member, &databases));
        }
        issues.extend(super::damage::issues(
            members,
            now,
            member,
            unserved.is_none(),
        ));
        issues.extend(disk(members, now, member, &databases));
        issues.extend(super::slow_disk::issue_of(members, now, member, &databases));
        issues.extend(super::files::replaced(members, now, member));
        issues.extend(super::files::unsynced(members, now, member));
        issues.extend(super::files::backup_failed(members, now, member));
        issues.extend(super::files::outdated_volume(members, now, member));
        issues.extend(super::open_files::issue_of(members, now, member));
        if !is_gone {
            issues.extend(super::stalls::stalled(members, now, member, &databases));
            issues.extend(super::impaired::issue_of(members, now, member, &databases));
        }
        issues.extend(certificate(members, now, member));
    }
    issues.extend(super::decisions::issues(members, now));
    issues.extend(super::row_listeners::issues(members, now, &list));
    issues.extend(super::links::issues(members, now, &list));
    issues.extend(super::untrusted::issue(members, now, &list));
    issues.extend(versions(members, now));
    issues.extend(super::schemas::issues(members, now));
    issues.extend(super::settings::issue(members, now));
    issues.extend(super::blocked_deletion::issue(members, now));
    issues.extend(super::standalone::issues(members, &databases));
    issues.extend(super::other_cluster::issues(members, &databases));
    issues.extend(clocks(members, now));
    issues
}

impl Members {
    /// Returns whether a member has stopped taking part in its cluster: it does not report, and Raft does not reach
    /// it.
    pub fn is_gone(&self, now: Timestamp, member: &Member) -> bool {
        let is_heard = member
            .last_message
            .is_some_and(|age| Duration::from_millis(age) <= MAX_SILENCE);
        let is_leader = [member.northbound, member.southbound].contains(&Some(Role::Leader));
        let mut databases = self.own_databases();
        let is_reached = databases.any(|it| self.is_peer_follower(now, &it.name, &member.host));
        self.fresh(now, &member.host).is_none() && !is_heard && !is_leader && !is_reached
    }

    /// Returns whether a server runs on a host, but ends this node's connections, as its guard does after a removal.
    fn refuses_this_node(&self, host: &str) -> bool {
        const SYMPTOMS: [&str; 4] = ["closed", "reset", "broken pipe", "certificate"];
        let failure = self.servers.get(host).and_then(|it| it.failure.as_deref());
        failure.is_some_and(|failure| SYMPTOMS.iter().any(|it| failure.contains(it)))
    }

    /// Returns whether the last connection to a host has failed before TLS was set up.
    fn fails_in_tls(&self, host: &str) -> bool {
        let failure = self.servers.get(host).and_then(|it| it.failure.as_deref());
        failure.is_some_and(|it| it.contains("certificate") || messages::is_closed_handshake(it))
    }
}

fn no_quorum(members: &Members, now: Timestamp, database: &Database, list: &[Member]) -> Issue {
    let gone: Vec<&str> = list
        .iter()
        .filter(|member| member.votes || member.northbound.is_none())
        .filter(|member| members.is_gone(now, member))
        .map(|member| member.host.as_str())
        .collect();
    let lacking = (database.voters / 2 + 1).saturating_sub(database.connected) as usize;
    let stalled = list.iter().filter(|member| member.takes_no_entries());
    let stalled: Vec<&str> = stalled.map(|member| member.host.as_str()).collect();
    let (refusing, silent): (Vec<&str>, Vec<&str>) = gone
        .iter()
        .partition(|host| members.refuses_this_node(host));
    let (reused, silent): (Vec<&str>, Vec<&str>) = silent
        .iter()
        .partition(|host| members.other_cluster.contains_key(**host));
    let is_refused = !refusing.is_empty() && lacking > 0;
    let (what, remedy) = if is_refused {
        let what = addresses(
            Text::from("This node's connections are rejected by "),
            &refusing,
            "and",
        );
        let advice = text!(
            "Run `ovn-ic-db status` there, as the cluster may be healthy without this node. If this node was removed, \
             stop it, or let it join again with `ovn-ic-db cluster add` on a member."
        );
        let remedy = if refusing.iter().any(|host| members.fails_in_tls(host)) {
            text!("{} Otherwise compare the nodes' TLS settings.", advice)
        } else {
            text!(
                "A server answers there, but closes each connection, as an enforcing guard does to a node that is \
                 not a member. {}",
                advice
            )
        };
        (what, remedy)
    } else if !reused.is_empty() && lacking > silent.len() {
        let what = addresses(Text::from("Another cluster answers at "), &reused, "and");
        let remedy = text!(
            "Run `ovn-ic-db status` there. If that cluster has these zones, it has replaced this one, and otherwise \
             those members are lost."
        );
        (what, remedy)
    } else if gone.is_empty() && !stalled.is_empty() && lacking > 0 {
        let verb = if stalled.len() == 1 { "has" } else { "have" };
        let what = format!(
            "{} of {} members {verb} stopped replicating the Raft log",
            stalled.len(),
            list.len()
        );
        let remedy = addresses(Text::from("See the findings about "), &stalled, "and");
        (Text::from(what), text!("{}.", remedy))
    } else if gone.is_empty() || lacking == 0 {
        let what = text!("{} has no leader", database.name);
        let mut reports = members
            .fresh_reports(now)
            .flat_map(|report| &report.databases);
        let remedy = if reports.any(|report| report.damage.is_some()) {
            "Repair the damaged files.".to_owned()
        } else {
            let first = if members.longest_disk_delay(now).is_zero() {
                "Check"
            } else {
                "Slow disks delay the election. If it does not end, check"
            };
            let ports = members.ports();
            format!("{first} that the members can reach each other on ports {ports}.")
        };
        (what, Text::from(remedy))
    } else {
        let verb = if gone.len() == 1 { "does" } else { "do" };
        let what = format!("{} of {} members {verb} not answer", gone.len(), list.len());
        let remedy = if silent.len() <= lacking {
            text!(
                "{}.",
                addresses(Text::from("Start ovn-ic-db on "), &silent, "and")
            )
        } else {
            let count = match lacking {
                1 => "one of them is enough for a quorum".to_owned(),
                _ => format!("{lacking} of them are enough for a quorum"),
            };
            let hosts = addresses(Text::from("Start ovn-ic-db on "), &silent, "or");
            text!("{}; {}.", hosts, count)
        };
        (
            Text::from(what),
            text!(
                "Check on another node whether only this one is cut off, and check the network. {}",
                remedy
            ),
        )
    };
    let kind = FindingKind::NoQuorum;
    let mut issue = Issue::critical(kind, "quorum".to_owned(), what, remedy);
    if is_refused {
        issue.effect =
            Text::from("The node serves no zones, and does not know the state of the members.");
    } else {
        issue.effect = Text::from(WITHOUT_QUORUM);
        issue.evidence = text!("The others may have a quorum without this node.");
        issue.remedy = text!(
            "{} Only if `ovn-ic-db status` shows no quorum on any node, and most members are lost permanently, follow \
             docs/user/lost-majority.md.",
            issue.remedy
        );
    }
    issue.commands = silent
        .iter()
        .flat_map(|host| members.service_commands(host, "start"))
        .collect();
    issue.subjects = gone
        .iter()
        .map(|host| Subject::Member((*host).to_owned()))
        .collect();
    issue.grace = ELECTION_TIME;
    issue.since = database.leaderless_since;
    issue
}

fn gone(members: &Members, member: &Member, databases: &[Database]) -> Issue {
    let host = &member.host;
    let what = text!("Member {:address} does not answer", host);
    let remedy = Text::from(
        "Start ovn-ic-db on that node, or remove the node from the cluster. If the server is already running, check its load and network connectivity.",
    );
    let kind = FindingKind::MemberGone;
    let mut issue = issue(kind, Severity::Warning, "member", host, what, remedy);
    issue.effect = what_is_left(databases);
    let failure = members.servers.get(host).and_then(|s| s.failure.as_deref());
    if let Some(failure) = failure {
        issue.evidence = text!("Last connection attempt: {}.", failure);
    }
    issue.commands = members.service_commands(host, "start");
    let remove = format!("ovn-ic-db cluster remove {host}");
    issue.commands.push(Command::new("", remove));
    if failure.is_some_and(messages::is_unresolved_name) {
        issue.remedy =
            Text::from("Fix name resolution for the member, or remove it from the cluster.");
        issue.commands.retain(|command| command.at.is_empty());
    } else if members.refuses_this_node(host) {
        issue.remedy = text!(
            "A server answers there, but the connection is rejected, so run `ovn-ic-db doctor` on that host. If it \
             serves another cluster, remove it from this one."
        );
        issue.commands.retain(|command| command.at.is_empty());
    }
    issue.grace = RESTART_TIME;
    issue
}

const BACKUP_FIRST: &str = "Run ovn-ic-db backup before any restart, as the data in use may exist only in memory. Then see \
    docs/user/reference/files.md.";

fn disk(
    members: &Members,
    now: Timestamp,
    member: &Member,
    databases: &[Database],
) -> Option<Issue> {
    let host = &member.host;
    let report = members.fresh(now, host)?;
    let is_clustered = databases.iter().any(|database| database.clustered);
    let of_member = |text: &str| {
        if is_clustered {
            text!("{} of member {:address}", text, host)
        } else {
            Text::from(text)
        }
    };
    let has_failed = report.disk_failure.is_some();
    let has_other_copies = databases.iter().any(|it| it.clustered && it.voters > 1);
    let is_in_memory = report
        .disk_failure
        .as_deref()
        .is_some_and(messages::is_only_in_memory);
    let needs_backup = is_in_memory && !has_other_copies;
    let (what, remedy) = match (&report.disk_failure, report.disk_free) {
        (Some(failure), _) if needs_backup && !messages::is_overwritten_file(failure) => (
            text!(
                "{} was deleted, and cannot be written again",
                of_member("A database file")
            ),
            BACKUP_FIRST,
        ),
        (Some(_), _) if report.is_disk_stalled && !needs_backup => (
            text!("{} hangs", of_member("The disk")),
            "Find out what is blocking disk I/O, such as a lost storage path or a frozen file \
             system. The server resumes automatically once that is fixed.",
        ),
        (Some(failure), _) if messages::is_overwritten_file(failure) => (
            text!(
                "{} was overwritten by another program",
                of_member("A database file")
            ),
            BACKUP_FIRST,
        ),
        (Some(_), _) if is_disk_full(report) => (
            text!("{} is full", of_member("The disk")),
            if is_clustered {
                "Free up disk space. The member then catches up automatically."
            } else {
                "Free up disk space. The server then resumes saving changes automatically."
            },
        ),
        (Some(_), _) => (
            text!("{} cannot be written", of_member("A database file")),
            "Find out why writes to its disk fail.",
        ),
        (None, Some(free)) if free < MIN_DISK_FREE => (
            text!(
                "{} has only {} free",
                of_member("The disk"),
                format::size(free)
            ),
            "Free up disk space.",
        ),
        _ => return None,
    };
    let severity = if has_failed && !is_clustered {
        Severity::Critical
    } else {
        Severity::Warning
    };
    let remedy = if has_failed {
        with_margin(remedy, databases)
    } else {
        Text::from(remedy)
    };
    let mut issue = issue(FindingKind::DiskFull, severity, "disk", host, what, remedy);
    if has_failed {
        issue.details = vec!["writes fail".to_owned()];
        issue.effect = if is_clustered {
            what_is_left(databases)
        } else {
            Text::from("Traffic continues. New subnets, gateways and zones are not propagated.")
        };
    }
    let mut evidence = Text::new();
    if let Some(failure) = &report.disk_failure {
        evidence = text!("{}{}.", evidence, failure.trim_end_matches('.'));
    }
    if let Some(lag) = member.lag.filter(|&lag| lag > 0 && has_failed) {
        evidence = text!(
            "{} The member is {} Raft log entries behind.",
            evidence,
            format::count(lag)
        );
    }
    issue.evidence = evidence;
    issue.commands = vec![if report.is_disk_stalled {
        // `df` would hang, too.
        Command::new(host, "dmesg | tail")
    } else {
        with_path(host, "df -h", &report.directory, "/etc/ovn")
    }];
    if needs_backup {
        // A member that cannot write does not lead.
        let flag = if is_clustered {
            " --without-leader"
        } else {
            ""
        };
        let backup = format!("ovn-ic-db backup{flag} /var/backups/ovn-ic-db/rescued");
        issue.commands.insert(0, Command::new(host, backup));
    }
    Some(issue)
}

fn certificate(members: &Members, now: Timestamp, member: &Member) -> Option<Issue> {
    let host = &member.host;
    let report = members.fresh(now, host)?;
    let end = report.certificate_end?;
    let now = members.step.apply(now);
    let due = renewal_due(report.certificate_begin, end);
    if now < due {
        return None;
    }
    let what = text!("The certificate of member {:address}", host);
    let (severity, what) = match end.checked_sub(now) {
        Some(left) => (
            Severity::Warning,
            text!("{} expires in {}", what, format::age(left, 0)),
        ),
        None => (Severity::Critical, text!("{} has expired", what)),
    };
    let remedy = text!(
        "Renew the certificate, and copy it to the member. If `pki` made it, use `ovn-ic-db pki DIR --renew`. \
         No restart is needed."
    );
    let kind = FindingKind::CertificateEnds;
    let mut issue = issue(kind, severity, "certificate", host, what, remedy);
    let time = format::utc(end).strftime("%-d %B %Y, %H:%M UTC");
    issue.effect = text!(
        "After {}, clients and members reject the certificate.",
        time.to_string()
    );
    let (line, file) = ("openssl x509 -noout -enddate -in", &report.certificate_file);
    issue.commands = vec![with_path(host, line, file, "/var/run/tls/cert")];
    issue.details = vec![end.to_string()];
    issue.since = Some(members.step.reversed().apply(due));
    Some(issue)
}
