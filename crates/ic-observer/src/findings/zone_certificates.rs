//! Finds expiring certificates among the `ovn-ic` sessions of all members.
//!
//! A session outlives its certificate, and does not show whether the zone's files have been renewed since it began. So
//! even an expired certificate is only a warning.

use std::collections::{BTreeMap, BTreeSet};

use ic_view::finding::{Issue, key_of};
use ic_view::format;
use ic_view::text::text;
use ic_view::view::{FindingKind, Subject, Timestamp};

use super::disconnected_zones::listed;
use crate::members::Members;
use crate::reports::tls::{MAX_ZONE_CERTIFICATES, ZoneCertificate};
use crate::sessions::zone_list::ZoneList;

/// Returns the reported certificates by name, each list in the order in which they are due.
fn by_name(members: &Members, now: Timestamp) -> BTreeMap<&str, Vec<&ZoneCertificate>> {
    let databases = members.fresh_reports(now).flat_map(|it| &it.databases);
    let all = databases.flat_map(|it| &it.tls.zone_certificates);
    let all: BTreeSet<_> = all.map(|it| (it.due(), it)).collect();
    let mut named: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for (_, certificate) in all.into_iter().take(MAX_ZONE_CERTIFICATES) {
        named
            .entry(&certificate.name)
            .or_default()
            .push(certificate);
    }
    named
}

/// Returns when the first certificate of each name expires.
pub fn ends(members: &Members, now: Timestamp) -> BTreeMap<String, Timestamp> {
    let named = by_name(members, now).into_iter();
    named
        .filter_map(|(name, all)| Some((name.to_owned(), all.iter().map(|it| it.end).min()?)))
        .collect()
}

/// Returns one issue for each name with a certificate that is due.
pub fn issues(members: &Members, now: Timestamp, zones: &ZoneList) -> Vec<Issue> {
    let time_of_day = members.step.apply(now);
    let issues = by_name(members, now).into_values().filter_map(|mut all| {
        all.retain(|it| it.due() < time_of_day);
        issue(&all, time_of_day, zones)
    });
    issues.collect()
}

fn issue(due: &[&ZoneCertificate], time_of_day: Timestamp, zones: &ZoneList) -> Option<Issue> {
    let ZoneCertificate { name, end, .. } = due.iter().min_by_key(|it| it.end)?;
    let hosts: BTreeSet<_> = due.iter().map(|it| it.host.clone()).collect();
    let hosts = Vec::from_iter(hosts);
    let places = listed(&hosts, |it| text!("{:address}", it), "and");
    let what = text!(
        "The certificate {:name}, with which the ovn-ic at {} began its session,",
        name,
        places
    );
    let what = match end.checked_sub(time_of_day) {
        Some(left) => text!("{} expires in {}", what, format::age(left, 0)),
        None => text!("{} has expired", what),
    };
    let remedy = text!(
        "A renewal shows only after that ovn-ic reconnects, so check the zone's certificate file first. If it is still \
         this one, install a new one; if `pki` made it, use `ovn-ic-db pki DIR --renew`. A restart of that ovn-ic then \
         ends this warning."
    );
    let key = key_of("zone-certificate", name);
    let mut issue = Issue::warning(FindingKind::ZoneCertificateEnds, key, what, remedy);
    let time = format::utc(*end).strftime("%-d %B %Y, %H:%M UTC");
    issue.effect = text!(
        "After {}, the zone cannot reconnect with this certificate.",
        time.to_string()
    );
    let known = hosts.iter().filter_map(|host| zones.only_one_at(host));
    issue.subjects = known.map(|it| Subject::Zone(it.name.clone())).collect();
    issue.details = vec![end.to_string()];
    Some(issue)
}
