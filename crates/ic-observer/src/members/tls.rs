//! Client ports whose TLS configuration differs from what the `SSL` and `Connection` rows ask for, expired CAs,
//! and certificates that are not valid yet.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ic_view::finding::Issue;
use ic_view::format::utc;
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Severity, Subject, Timestamp};

use super::{Members, closed_ports, phrases};
use crate::findings::disconnected_zones::listed;
use crate::reports::clients::Side;
use crate::reports::member::MemberReport;
use crate::reports::tls::TlsMismatch;
use crate::reports::tls::TlsMismatch::*;
use crate::reports::tls::TlsReport;

/// Rows and key files are changed one after the other. They may disagree for this long.
const GRACE: Duration = Duration::from_secs(4);

/// The reports about one database, each with its member's host.
type Reports<'a> = [(&'a String, &'a TlsReport)];

/// Returns one issue per member with a closed port, an expired CA or a certificate that is not valid yet, and one per
/// database and mismatch, listing all affected members.
pub fn issues(members: &Members, now: Timestamp) -> Vec<Issue> {
    let hosts = members.servers.keys();
    let mut issues: Vec<_> = hosts
        .filter_map(|it| closed_ports::closed(members, now, it))
        .collect();
    issues.extend(
        members
            .fresh_reports(now)
            .filter_map(closed_ports::without_address),
    );
    issues.extend(members.fresh_reports(now).filter_map(expired_authority));
    issues.extend(members.fresh_reports(now).filter_map(future_certificate));
    for side in Side::BOTH {
        let all: Vec<_> = members
            .fresh_reports(now)
            .filter_map(|report| {
                let database = report.databases.iter().find(|it| side.is_named(&it.name))?;
                Some((&report.host, &database.tls))
            })
            .collect();
        let mut groups: BTreeMap<TlsMismatch, Vec<_>> = BTreeMap::new();
        for &(host, tls) in &all {
            if let Some(mismatch) = tls.mismatch {
                groups.entry(mismatch).or_default().push((host, tls));
            }
        }
        issues.extend(
            groups
                .iter()
                .filter_map(|(it, group)| issue(side, *it, group, &all)),
        );
    }
    issues
}

fn expired_authority(report: &MemberReport) -> Option<Issue> {
    let mut databases = report.databases.iter();
    let authority = databases.find_map(|it| it.tls.expired_authority.as_ref())?;
    let what = text!(
        "The CA certificate of member {:address} has expired",
        report.host
    );
    let remedy = text!(
        "Renew the CA, and replace {:code} on this member, and the CA file of each zone that uses TLS. \
         If `pki` made the CA, use `ovn-ic-db pki DIR --renew-ca`. The member needs no restart.",
        authority.file
    );
    let (kind, host) = (FindingKind::CertificateEnds, &report.host);
    let mut issue = phrases::issue(kind, Severity::Critical, "authority", host, what, remedy);
    let time = utc(authority.end).strftime("%-d %B %Y, %H:%M UTC");
    issue.effect = text!(
        "Since {}, the certificates that it has issued are rejected.",
        time.to_string()
    );
    issue.details = vec![authority.end.to_string()];
    Some(issue)
}

fn future_certificate(report: &MemberReport) -> Option<Issue> {
    let mut databases = report.databases.iter();
    let certificate = databases.find_map(|it| it.tls.future_certificate.as_ref())?;
    let (kind, host) = (FindingKind::CertificateEnds, &report.host);
    let what = text!("A certificate of member {:address} is not valid yet", host);
    let remedy = text!(
        "Check the member's clock. If it is right, replace the certificate {:code}. No restart is needed.",
        certificate.subject
    );
    let mut issue = phrases::issue(
        kind,
        Severity::Critical,
        "not-yet-valid",
        host,
        what,
        remedy,
    );
    let time = utc(certificate.begin).strftime("%-d %B %Y, %H:%M UTC");
    issue.effect = text!(
        "TLS connections can fail until the member's clock reaches {}.",
        time.to_string()
    );
    issue.commands = vec![Command::new(host, "date -u")];
    issue.details = vec![certificate.begin.to_string()];
    Some(issue)
}

/// Returns a mismatch's name for finding keys, its description of the port, and the remedy. `None` if it is not
/// reported here.
fn wording(mismatch: TlsMismatch) -> Option<(&'static str, &'static str, Text)> {
    Some(match mismatch {
        EndsAtRestart => (
            "ending",
            "will stop serving TLS after the next start, and accept any client",
            text!(
                "To keep TLS, recreate the SSL and Connection rows with `set-ssl` and `set-connection`. \
                 Otherwise add a `ptcp:` row, move all clients to it, and restart one node at a time."
            ),
        ),
        OpensAtRestart => (
            "opening",
            "will accept clients without TLS after the next start, because no Connection row requires TLS",
            text!(
                "To keep refusing them, recreate the `pssl:` row with `set-connection`, or set \
                 `OVN_IC_DB_PLAINTEXT=refuse`. To admit them at once, add a `ptcp:` row without an address."
            ),
        ),
        KeysUnusable => (
            "keys",
            "is configured for TLS with keys that cannot be loaded",
            text!(
                "Install the key files before any restart, or specify different files with `set-ssl`."
            ),
        ),
        OtherKeys => (
            "certificates",
            "serves TLS with certificates that differ from those in the SSL row",
            text!(
                "The node's settings take precedence over the SSL row. Use the same files in both, or remove the row with `del-ssl`."
            ),
        ),
        UnknownProtocols => (
            "protocols",
            "accepts TLS 1.2 and 1.3, because the versions in the SSL row are not recognized",
            text!("Set `ssl_protocols` to `TLSv1.2`, `TLSv1.3` or both."),
        ),
        Closed | Unknown => return None,
    })
}

/// Returns the issue of the members in `group`. The zones may be connected to any of `all`.
fn issue(side: Side, mismatch: TlsMismatch, group: &Reports, all: &Reports) -> Option<Issue> {
    let (name, state, mut remedy) = wording(mismatch)?;
    let port = group.first()?.1.port;
    let addresses = |hosts: &[String]| listed(hosts, |it| text!("{:address}", it), "and");
    let hosts: Vec<_> = group.iter().map(|(host, _)| (*host).clone()).collect();
    let what = match mismatch {
        // Name the database, because the rows may be for a different port.
        KeysUnusable => text!(
            "The {} database on {} {}",
            side.word(),
            addresses(&hosts),
            state
        ),
        _ => text!("Port {} on {} {}", port, addresses(&hosts), state),
    };
    let key_error = group
        .iter()
        .find_map(|(host, it)| Some((host, it.key_error.as_ref()?)));
    let key_error = key_error.filter(|_| mismatch == KeysUnusable);
    if let Some((host, error)) = key_error {
        remedy = text!(
            "{} On {:address}, the keys cannot be loaded: {}.",
            remedy,
            host,
            error
        );
    }
    let mut at_risk = BTreeSet::new();
    if mismatch == EndsAtRestart || key_error.is_some() {
        at_risk.extend(all.iter().flat_map(|(_, it)| it.tls_hosts.clone()));
    }
    let mut severity = Severity::Warning;
    if !at_risk.is_empty() {
        severity = Severity::Critical;
        remedy = text!(
            "A restart can cut off the ovn-ic at {}. {}",
            addresses(&Vec::from_iter(at_risk)),
            remedy
        );
    }
    let key = format!("tls-{name}-{}", side.word());
    let mut issue = Issue::new(FindingKind::TlsMismatch, severity, key, what, remedy);
    let tool = side.tool();
    issue.commands = vec![Command::new(
        "",
        format!("{tool} get-connection -- get-ssl"),
    )];
    issue.subjects = hosts.into_iter().map(Subject::Member).collect();
    issue.grace = GRACE;
    Some(issue)
}
