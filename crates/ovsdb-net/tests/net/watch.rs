//! Files that cannot be used at first are loaded later, even if they do not change again.

use std::fs;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use ovsdb_fixtures::tls::chains::now;
use ovsdb_fixtures::tls::create_key_set;
use ovsdb_net::tls::{Files, KeySet, LoadError, Tls, TlsParameters};
use ovsdb_testkit::wait::wait_until_async;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

fn own_subject(tls: &Tls) -> String {
    tls.current().certificate().subject.clone()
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
    let start = now();
    // The watcher takes about two seconds to load the files and reject them.
    renew(&files, 5);
    let rejected = KeySet::load_at(&files, &TlsParameters::default(), start);
    let rejected = rejected.expect_err("not yet");
    assert!(
        matches!(rejected, LoadError::NotYetValid { .. }),
        "{rejected}"
    );
    wait_until_async("another certificate", || own_subject(&tls) != before).await;
    assert!(own_subject(&tls).contains("renewed"));
    assert!(tls.current().certificate().not_before <= now());
}
