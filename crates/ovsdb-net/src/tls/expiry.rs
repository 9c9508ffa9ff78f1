//! Warnings about certificates that expire soon, have expired or are not valid yet.

use std::time::Duration;

use ovsdb_util::renewal;

use crate::tls::certificate::Certificate;
use crate::tls::chain::Purpose;
use crate::tls::key_set::KeySet;

/// The time before its expiry from which on a CA causes warnings, in seconds.
const AUTHORITY_WARNING_PERIOD: i64 = 14 * SECONDS_PER_DAY;
const SECONDS_PER_DAY: i64 = 86_400;

/// A log line about the validity period of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ExpiryWarning {
    ExpiresSoon(String),
    Expired(String),
    NotYetValid(String),
}

impl KeySet {
    /// Returns the time after which the own certificate causes warnings, in seconds since 1970.
    pub fn renewal_due(&self) -> i64 {
        let own = self.certificate();
        let lifetime = own.not_after.saturating_sub(own.not_before);
        let lifetime = Duration::from_secs(u64::try_from(lifetime).unwrap_or(0));
        let period = renewal::warning_period(lifetime).as_secs();
        own.not_after.saturating_sub_unsigned(period)
    }

    /// Returns whether the own certificate has become due, or has expired, between two times in seconds since 1970.
    pub(crate) fn has_new_warning(&self, before: i64, now: i64) -> bool {
        let limits = [self.renewal_due(), self.certificate().not_after];
        limits.iter().any(|limit| (before..now).contains(limit))
    }

    /// Returns the next authority to expire at the time `now`, in seconds since 1970, among the
    /// trusted ones and the issuers of the own certificate.
    ///
    /// An expired authority only counts if it is an issuer of the own certificate, or if all
    /// trusted ones have expired: the file may still have old ones. An authority does not count
    /// either if there is a renewed certificate for it.
    pub fn next_authority_to_expire(&self, now: i64) -> Option<&Certificate> {
        let trusted = self.trust.authorities();
        let all = || self.issuers.iter().chain(trusted);
        let renewed = |one: &Certificate| {
            all().any(|other| {
                other.subject_der == one.subject_der && other.not_after > one.not_after
            })
        };
        let all_expired = trusted.iter().all(|other| other.not_after < now);
        let counts = |one: &&Certificate| {
            let matters = one.not_after >= now || all_expired || self.issuers.contains(one);
            matters && !renewed(one)
        };
        all().filter(counts).min_by_key(|one| one.not_after)
    }

    /// Returns an expired authority whose expiry makes handshakes fail: no trusted one is left, or the own certificate
    /// has no other chain.
    pub(crate) fn expired_authority(&self, now: i64) -> Option<&Certificate> {
        let has_expired = |it: &Certificate| it.not_after < now;
        let authority = self.next_authority_to_expire(now);
        let authority = authority.filter(|it| has_expired(it))?;
        let own = self
            .trust
            .check(self.certificate(), &self.issuers, now, Purpose::Server);
        let is_needed = own.is_err() || self.trust.authorities().iter().all(has_expired);
        is_needed.then_some(authority)
    }

    /// Returns a certificate that makes handshakes fail because it is not valid yet: the own one, one of its issuers, or
    /// a trusted authority if no other is valid.
    pub(crate) fn future_certificate(&self, now: i64) -> Option<&Certificate> {
        let (own, trusted) = (self.certificate(), self.trust.authorities());
        let is_future = |it: &&Certificate| now < it.not_before;
        let is_valid = |it: &Certificate| (it.not_before..=it.not_after).contains(&now);
        let has_chain = || {
            self.trust
                .check(own, &self.issuers, now, Purpose::Server)
                .is_ok()
        };
        let issuer = self.issuers.iter().find(is_future).filter(|_| !has_chain());
        let authority = trusted.iter().find(is_future);
        let authority = authority.filter(|_| !trusted.iter().any(is_valid));
        Some(own).filter(is_future).or(issuer).or(authority)
    }

    /// Returns the warnings that are due at a time, in seconds since 1970.
    pub(crate) fn expiry_warnings(&self, now: i64) -> Vec<ExpiryWarning> {
        let advice = "replace it; the new file is loaded automatically";
        let own = expiry_warning(
            &self.describe_certificate(),
            "peers reject it",
            advice,
            self.certificate(),
            self.renewal_due(),
            now,
        );
        let authority = self.next_authority_to_expire(now).and_then(|authority| {
            let name = format!(
                "CA certificate \"{}\", valid until {}",
                authority.subject, authority.end
            );
            let advice = "add its successor to the CA file on every node and zone, and have it issue new certificates";
            let effect = "certificates that it has issued are rejected";
            let due = authority.not_after.saturating_sub(AUTHORITY_WARNING_PERIOD);
            expiry_warning(&name, effect, advice, authority, due, now)
        });
        let future = self.future_certificate(now).map(|it| {
            ExpiryWarning::NotYetValid(format!(
                "the certificate \"{}\" is not valid before {}, so handshakes can fail: check this machine's clock",
                it.subject, it.begin
            ))
        });
        own.into_iter().chain(authority).chain(future).collect()
    }
}

fn expiry_warning(
    name: &str,
    effect: &str,
    advice: &str,
    certificate: &Certificate,
    due: i64,
    now: i64,
) -> Option<ExpiryWarning> {
    let left = certificate.not_after.saturating_sub(now);
    if left < 0 {
        let line = format!("the {name}, has expired, and {effect}: {advice}");
        return Some(ExpiryWarning::Expired(line));
    }
    (now > due).then(|| {
        let left = in_words(left);
        ExpiryWarning::ExpiresSoon(format!("the {name}, expires in {left}: {advice}"))
    })
}

/// Returns a number of seconds in the largest unit that it has at least twice.
fn in_words(seconds: i64) -> String {
    for (length, unit) in [(SECONDS_PER_DAY, "days"), (3600, "hours"), (60, "minutes")] {
        if seconds >= 2 * length {
            return format!("{} {unit}", seconds / length);
        }
    }
    format!("{seconds} s")
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

    use super::*;
    use crate::tls::{Files, TlsParameters};

    const YEAR: i64 = 31_556_952;

    /// Returns the approximate beginning of a year, in seconds since 1970.
    fn at(year: i32) -> i64 {
        i64::from(year - 1970) * YEAR
    }

    struct Authority {
        pem: String,
        issuer: Issuer<'static, KeyPair>,
    }

    fn authority(name: &str, end: i32, key: KeyPair) -> Authority {
        authority_from(name, 2000, end, key)
    }

    fn authority_from(name: &str, begin: i32, end: i32, key: KeyPair) -> Authority {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        params.not_before = rcgen::date_time_ymd(begin, 1, 1);
        params.not_after = rcgen::date_time_ymd(end, 1, 1);
        let pem = params.self_signed(&key).expect("signed").pem();
        let issuer = Issuer::new(params, key);
        Authority { pem, issuer }
    }

    /// Creates keys with a certificate issued by `by`, valid until 2100, which trust `authorities`.
    fn keys(dir: &Path, by: &Authority, authorities: &[&str]) -> KeySet {
        let mut params = CertificateParams::default();
        params.not_before = rcgen::date_time_ymd(2000, 1, 1);
        params.not_after = rcgen::date_time_ymd(2100, 1, 1);
        keys_with(dir, &params, by, authorities)
    }

    fn keys_with(
        dir: &Path,
        params: &CertificateParams,
        by: &Authority,
        authorities: &[&str],
    ) -> KeySet {
        let files = Files {
            key: dir.join("key"),
            certificate: dir.join("cert"),
            authorities: dir.join("cacert"),
            peer_authorities: None,
            bootstrap: false,
        };
        let key = KeyPair::generate().expect("a key");
        let own = params.signed_by(&key, &by.issuer).expect("signed").pem();
        fs::write(&files.key, key.serialize_pem()).expect("written");
        fs::write(&files.certificate, own).expect("written");
        fs::write(&files.authorities, authorities.concat()).expect("written");
        KeySet::read(&files, &TlsParameters::default(), at(2010)).expect("keys")
    }

    fn key() -> KeyPair {
        KeyPair::generate().expect("a key")
    }

    #[test]
    fn own_certificate_warns_in_its_last_quarter_and_at_most_30_days() {
        let dir = tempfile::tempdir().expect("a directory");
        let issuer = authority("issuer", 2090, key());
        for (lifetime_hours, period_minutes, left) in [
            (1, 15, "14 minutes"),
            (24, 6 * 60, "5 hours"),
            (80 * 24, 20 * 24 * 60, "19 days"),
            (365 * 24, 30 * 24 * 60, "29 days"),
        ] {
            let mut params = CertificateParams::default();
            params.not_before = rcgen::date_time_ymd(2010, 1, 1);
            params.not_after = params.not_before + Duration::from_secs(lifetime_hours * 3600);
            let keys = keys_with(dir.path(), &params, &issuer, &[&issuer.pem]);
            let end = params.not_after.unix_timestamp();
            let due = end - period_minutes * 60;
            assert_eq!(keys.expiry_warnings(due), []);
            let warnings = keys.expiry_warnings(due + 1);
            let expected = format!("expires in {left}: ");
            assert!(
                matches!(&warnings[..], [ExpiryWarning::ExpiresSoon(line)] if line.contains(&expected)),
                "{warnings:?}"
            );
            let is_new = |now| keys.has_new_warning(now - 1, now);
            let times = [due, due + 1, due + 2, end, end + 1, end + 2];
            assert_eq!(times.map(is_new), [false, true, false, false, true, false]);
        }
    }

    #[test]
    fn expiring_authority_causes_a_warning() {
        let dir = tempfile::tempdir().expect("a directory");
        let first = authority("first", 2030, key());
        let keys = keys(dir.path(), &first, &[&first.pem]);
        assert_eq!(keys.expiry_warnings(at(2029)), []);
        let end = keys
            .next_authority_to_expire(at(2029))
            .expect("one")
            .not_after;
        assert_eq!(keys.expiry_warnings(end - 14 * SECONDS_PER_DAY), []);
        let [ExpiryWarning::ExpiresSoon(line)] =
            &keys.expiry_warnings(end - 3 * SECONDS_PER_DAY)[..]
        else {
            panic!("{:?}", keys.expiry_warnings(end - 3 * SECONDS_PER_DAY));
        };
        assert!(line.contains("CA certificate \"CN="), "{line}");
        assert!(
            line.contains("expires in 3 days: add its successor"),
            "{line}"
        );
        let over = keys.expiry_warnings(end + 1);
        assert!(matches!(&over[..], [ExpiryWarning::Expired(_)]), "{over:?}");
        // The own certificate causes a warning, too.
        let own = keys.certificate().not_after;
        assert_eq!(keys.expiry_warnings(own - SECONDS_PER_DAY).len(), 2);
    }

    #[test]
    fn future_certificate_counts_only_if_needed_and_until_it_is_valid() {
        let dir = tempfile::tempdir().expect("a directory");
        let [old, new] = [("old", 1990), ("new", 2005)]
            .map(|(name, begin)| authority_from(name, begin, 2090, key()));
        for (issuer, trusted, first_year) in [
            (&old, &[&*old.pem, &new.pem][..], 2000),
            (&new, &[&*old.pem, &new.pem], 2005),
            (&old, &[&*new.pem], 2005),
        ] {
            let keys = keys(dir.path(), issuer, trusted);
            let begin = rcgen::date_time_ymd(first_year, 1, 1).unix_timestamp();
            let before = keys.expiry_warnings(begin - 1);
            assert!(
                matches!(&before[..], [ExpiryWarning::NotYetValid(_)]),
                "{before:?}"
            );
            assert_eq!(keys.expiry_warnings(begin), []);
        }
    }

    #[test]
    fn unused_and_renewed_authorities_cause_no_warning() {
        let dir = tempfile::tempdir().expect("a directory");
        let dir = dir.path();
        let last = authority("last", 2090, key());
        let old = authority("old", 2020, key());
        let of_last = keys(dir, &last, &[&old.pem, &last.pem]);
        let end = of_last
            .next_authority_to_expire(at(2015))
            .expect("the old one")
            .not_after;
        assert_eq!(of_last.expiry_warnings(end - SECONDS_PER_DAY).len(), 1);
        assert_eq!(of_last.expiry_warnings(end + 1), []);
        assert!(of_last.expired_authority(end + 1).is_none());
        // An expired authority counts if it has issued the own certificate.
        let of_old = keys(dir, &old, &[&old.pem, &last.pem]);
        assert_eq!(of_old.expiry_warnings(end + 1).len(), 1);
        let has_expired = |now| of_old.expired_authority(now).is_some();
        assert_eq!([end, end + 1].map(has_expired), [false, true]);
        // A renewed authority has the same key and a later expiry.
        let text = key().serialize_pem();
        let [before, after] = [2020, 2080].map(|end| {
            let pair = KeyPair::from_pem(&text).expect("a key");
            authority("renewed", end, pair)
        });
        let renewed = keys(dir, &before, &[&before.pem, &after.pem]);
        assert_eq!(renewed.expiry_warnings(end + 1), []);
        assert_eq!(renewed.expiry_warnings(end - SECONDS_PER_DAY), []);
    }
}
