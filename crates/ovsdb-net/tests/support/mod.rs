//! Creates key sets and connected sockets for tests.

use std::fs;
use std::path::Path;

use ovsdb_net::tls::Files;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use tokio::net::{TcpListener, TcpStream};

/// Creates an authority and a key set with a certificate of it, valid from the beginning of one
/// year to that of another.
pub fn create_key_set(dir: &Path, years: (i32, i32)) -> Files {
    fs::create_dir_all(dir).expect("a directory");
    let key = KeyPair::generate().expect("a key");
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let name = dir.display().to_string();
    params.distinguished_name.push(DnType::CommonName, name);
    let authority = params.self_signed(&key).expect("signed").pem();
    let issuer = Issuer::new(params, key);
    let own = KeyPair::generate().expect("a key");
    let mut params = CertificateParams::default();
    params
        .distinguished_name
        .push(DnType::CommonName, "chassis 1");
    params.not_before = rcgen::date_time_ymd(years.0, 1, 1);
    params.not_after = rcgen::date_time_ymd(years.1, 1, 1);
    let certificate = params.signed_by(&own, &issuer).expect("signed").pem();
    let files = Files {
        key: dir.join("key"),
        certificate: dir.join("cert"),
        authorities: dir.join("cacert"),
        peer_authorities: None,
        bootstrap: false,
    };
    // Files of `ovs-pki` have text before the certificate.
    let certificate = format!("Certificate:\n    Data: \u{fc}\n{certificate}");
    fs::write(&files.key, own.serialize_pem()).expect("written");
    fs::write(&files.certificate, certificate).expect("written");
    fs::write(&files.authorities, authority).expect("written");
    files
}

/// Returns both ends of a connection. Some test binaries do not use it.
#[allow(dead_code)]
pub async fn connected_sockets() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let (client, server) = tokio::join!(TcpStream::connect(address), listener.accept());
    (client.expect("connected"), server.expect("accepted").0)
}
