//! Files that cannot be used at first are loaded later, even if they do not change again.

mod support;

use std::fs;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ovsdb_net::tls::{Files, KeySet, LoadError, Tls, TlsParameters};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

use support::create_key_set;

const TIMEOUT: Duration = Duration::from_secs(60);

fn own_subject(tls: &Tls) -> String {
    tls.current().certificate().subject.clone()
}

async fn wait(what: &str, done: impl Fn() -> bool) {
    let waiting = async {
        while !done() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let waited = tokio::time::timeout(TIMEOUT, waiting).await;
    waited.unwrap_or_else(|_| panic!("{what}: not in time"));
}

/// Replaces all files by those of another authority. The certificate becomes valid after some
/// seconds.
fn renew(files: &Files, seconds: u64) {
    let key = KeyPair::generate().expect("a key");
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = params.self_signed(&key).expect("signed").pem();
    let issuer = Issuer::new(params, key);
    let own_subject = KeyPair::generate().expect("a key");
    let mut params = CertificateParams::default();
    params
        .distinguished_name
        .push(DnType::CommonName, "renewed");
    let begin = SystemTime::now() + Duration::from_secs(seconds);
    params.not_before = begin.into();
    params.not_after = rcgen::date_time_ymd(4000, 1, 1);
    let certificate = params
        .signed_by(&own_subject, &issuer)
        .expect("signed")
        .pem();
    fs::write(&files.key, own_subject.serialize_pem()).expect("written");
    fs::write(&files.certificate, certificate).expect("written");
    fs::write(&files.authorities, authority).expect("written");
}

#[tokio::test]
async fn certificate_is_loaded_when_it_becomes_valid() {
    let dir = tempfile::tempdir().expect("a directory");
    let files = create_key_set(dir.path(), (2020, 4000));
    let tls = Tls::load(files.clone()).expect("keys");
    let before = own_subject(&tls);
    tokio::spawn(Arc::clone(&tls).watch());
    renew(&files, 8);
    let rejected = KeySet::load(&files, &TlsParameters::default());
    let rejected = rejected.expect_err("not yet");
    assert!(
        matches!(rejected, LoadError::NotYetValid { .. }),
        "{rejected}"
    );
    // By then the files have been loaded and rejected, and the certificate is not valid yet.
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert_eq!(own_subject(&tls), before);
    wait("the new certificate", || {
        own_subject(&tls).contains("renewed")
    })
    .await;
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("a time");
    let begin = tls.current().certificate().not_before;
    assert!(begin <= i64::try_from(now.as_secs()).expect("a time"));
}
