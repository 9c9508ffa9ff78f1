//! Members that take part in Raft, but reject each other's certificates on the client ports.
//!
//! This is the usual result of one CA for servers and another for clients: unlike `ovsdb-server`, a member is also a
//! client of the others, from which it fetches their reports.

use std::collections::BTreeSet;

use ic_view::finding::Issue;
use ic_view::text::text;
use ic_view::view::{FindingKind, Member, Subject, Timestamp};

use super::links::is_address_of;
use super::{Members, RESTART_TIME};
use crate::messages::is_about_certificate;
use crate::wording;

/// The key of the issue.
pub const KEY: &str = "tls-members";

/// Maximum length of the quoted error, in characters. It has the names of a certificate and of its CA.
const MAX_ERROR: usize = 500;

/// Returns one issue for all such connections, as they usually have the same cause.
pub(super) fn issue(members: &Members, now: Timestamp, list: &[Member]) -> Option<Issue> {
    let mut failures = Vec::new();
    for report in members.fresh_reports(now) {
        for error in report
            .unreachable
            .iter()
            .filter(|it| is_about_certificate(it))
        {
            let target = list.iter().find(|it| is_address_of(error, &it.host));
            if let Some(target) = target.filter(|it| !members.is_gone(now, it)) {
                failures.push(([&report.host, &target.host], error));
            }
        }
    }
    let &([from, _], error) = failures.first()?;
    let mut error = error.clone();
    wording::shorten(&mut error, MAX_ERROR);
    let what = text!("Members reject each other's certificates on the client ports");
    let remedy = text!(
        "Member {:address} cannot query {:name}. Each member needs a certificate that is valid for servers and \
         clients. If those have separate CAs, put both into the CA file (`cacert`) of every node, which needs no restart.",
        from,
        error
    );
    let mut issue = Issue::warning(FindingKind::TlsMismatch, KEY.to_owned(), what, remedy);
    issue.effect = text!(
        "Raft still reaches these members, but the state of their clients and disks can be unknown."
    );
    let hosts: BTreeSet<&String> = failures.iter().flat_map(|(hosts, _)| *hosts).collect();
    issue.subjects = hosts.into_iter().cloned().map(Subject::Member).collect();
    issue.grace = RESTART_TIME;
    Some(issue)
}
