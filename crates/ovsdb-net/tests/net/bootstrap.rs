//! Tests bootstrapping the CA certificate from the first server to which a client connects.

use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;
use std::sync::Arc;

use ovsdb_fixtures::tls::{connected_sockets, create_key_set};
use ovsdb_net::tls::{CertificateRejection, Files, HandshakeError, Tls};
use ovsdb_testkit::wait::DEADLINE;

const YEARS: (i32, i32) = (2020, 4000);

/// Creates the keys of a server, which also presents the CA certificates of the file
/// `peer_authorities`.
fn server(dir: &Path, peer_authorities: Option<&Path>) -> Arc<Tls> {
    let peer_authorities = peer_authorities.map(Path::to_owned);
    let files = create_key_set(dir, YEARS);
    Tls::load(Files {
        peer_authorities,
        ..files
    })
    .expect("keys")
}

/// Creates the keys of a client that bootstraps its authority to `file`.
fn new_client(dir: &Path, file: &Path) -> Arc<Tls> {
    let files = Files {
        authorities: file.to_owned(),
        bootstrap: true,
        ..create_key_set(dir, YEARS)
    };
    Tls::load(files).expect("keys")
}

/// Connects and returns the client's result. The server rejects the client, but with TLS 1.3 the
/// client learns that later.
async fn connect(new_client: &Arc<Tls>, server: &Arc<Tls>) -> Result<(), HandshakeError> {
    let (client_socket, server_socket) = connected_sockets().await;
    let server = Arc::clone(server);
    tokio::spawn(async move { server.accept(server_socket, DEADLINE).await.map(drop) });
    let connected = new_client
        .connect("127.0.0.1", client_socket, DEADLINE)
        .await;
    connected.map(drop)
}

fn rejection(error: HandshakeError) -> CertificateRejection {
    match error {
        HandshakeError::Rejected(rejection) => rejection,
        other => panic!("{other}"),
    }
}

#[tokio::test]
async fn authority_is_bootstrapped_from_first_server() {
    let dir = tempfile::tempdir().expect("a directory");
    let at = |name: &str| dir.path().join(name);
    let server_authority = at("server/cacert");
    let server = server(&at("server"), None);
    let file = at("bootstrapped");
    let new_client = new_client(&at("new_client"), &file);
    assert!(new_client.current().is_awaiting_authority());
    // Of two concurrent connections, one creates the file.
    let (one, other) = tokio::join!(connect(&new_client, &server), connect(&new_client, &server));
    for result in [one, other] {
        let error = result.expect_err("dropped");
        assert!(matches!(error, HandshakeError::Bootstrapped), "{error}");
    }
    let pem = |path: &Path| fs::read_to_string(path).expect("read").replace('\r', "");
    assert_eq!(pem(&file), pem(&server_authority));
    let mode = fs::metadata(&file).expect("there").mode();
    assert_eq!(mode & 0o333, 0, "{mode:o}");
    assert!(!new_client.current().is_awaiting_authority());
    connect(&new_client, &server)
        .await
        .expect("the server's authority is trusted");
    let foreign = at("foreign/cacert");
    let foreign = self::server(&at("foreign"), Some(&foreign));
    let error = connect(&new_client, &foreign).await.expect_err("foreign");
    assert!(matches!(
        rejection(error),
        CertificateRejection::UntrustedAuthority { .. }
    ));
    assert_eq!(pem(&file), pem(&server_authority));
}

#[tokio::test]
async fn incoming_connections_are_rejected_before_bootstrap() {
    let dir = tempfile::tempdir().expect("a directory");
    let at = |name: &str| dir.path().join(name);
    let new_client = new_client(&at("new_client"), &at("bootstrapped"));
    let authority = at("new_client/cacert");
    // The connecting client presents all its certificates, and trusts the other side.
    let peer = Files {
        authorities: authority.clone(),
        ..create_key_set(&at("peer"), YEARS)
    };
    let peer_authorities = Some(at("peer/cacert"));
    let peer = Tls::load(Files {
        peer_authorities,
        ..peer
    })
    .expect("keys");
    let (client_socket, server_socket) = connected_sockets().await;
    tokio::spawn(async move {
        peer.connect("127.0.0.1", client_socket, DEADLINE)
            .await
            .map(drop)
    });
    let result = new_client.accept(server_socket, DEADLINE).await;
    let error = result.map(drop).expect_err("rejected");
    let said = error.to_string();
    assert!(
        matches!(
            rejection(error),
            CertificateRejection::NotBootstrapped { .. }
        ),
        "{said}"
    );
    assert!(said.contains("CN=chassis 1"), "{said}");
    assert!(!at("bootstrapped").exists());
}

#[tokio::test]
async fn chain_without_matching_ca_certificate_is_not_bootstrapped() {
    let dir = tempfile::tempdir().expect("a directory");
    let at = |name: &str| dir.path().join(name);
    let file = at("bootstrapped");
    let new_client = new_client(&at("new_client"), &file);
    // This server only trusts another authority, so it has no CA certificate to present.
    create_key_set(&at("others"), YEARS);
    let alone = Files {
        authorities: at("others/cacert"),
        ..create_key_set(&at("alone"), YEARS)
    };
    let alone = Tls::load(alone).expect("keys");
    let error = connect(&new_client, &alone)
        .await
        .expect_err("no authority");
    let said = error.to_string();
    assert!(
        said.contains("is not self-signed; it shows no other"),
        "{said}"
    );
    // The last certificate is the server's own.
    let own = at("twice/cert");
    create_key_set(&at("twice"), YEARS);
    let twice = Tls::load(Files {
        key: at("twice/key"),
        certificate: own.clone(),
        authorities: at("twice/cacert"),
        peer_authorities: Some(own),
        bootstrap: false,
    });
    let error = connect(&new_client, &twice.expect("keys")).await;
    let said = error.expect_err("no authority").to_string();
    assert!(said.ends_with("is not self-signed"), "{said}");
    // This CA certificate has not issued the server's own certificate.
    let misleading = server(&at("misleading"), Some(&at("alone/cacert")));
    let error = connect(&new_client, &misleading)
        .await
        .expect_err("another's");
    assert!(matches!(
        rejection(error),
        CertificateRejection::UntrustedAuthority { .. }
    ));
    assert!(new_client.current().is_awaiting_authority() && !file.exists());
}

#[tokio::test]
async fn bootstrap_fails_if_file_cannot_be_created() {
    let dir = tempfile::tempdir().expect("a directory");
    let at = |name: &str| dir.path().join(name);
    let server_authority = at("server/cacert");
    let server = server(&at("server"), Some(&server_authority));
    let link = at("link");
    symlink(at("nowhere"), &link).expect("a link");
    for (file, words) in [(at("none/file"), "No such file"), (link, "File exists")] {
        let new_client = new_client(&at("new_client"), &file);
        let error = connect(&new_client, &server).await.expect_err("not made");
        let said = error.to_string();
        let begin = format!("could not bootstrap CA cert: creating {}", file.display());
        assert!(said.starts_with(&begin) && said.contains(words), "{said}");
        assert!(new_client.current().is_awaiting_authority());
        assert!(!file.exists());
    }
    // Another process has created the file first.
    let file = at("bootstrapped");
    let new_client = new_client(&at("new_client"), &file);
    fs::copy(&server_authority, &file).expect("copied");
    let error = connect(&new_client, &server).await.expect_err("once more");
    assert!(matches!(error, HandshakeError::Bootstrapped), "{error}");
    connect(&new_client, &server).await.expect("checked");
    // An existing file is not replaced.
    fs::remove_file(&file).expect("removed");
    fs::write(&file, "").expect("written");
    let files = Files {
        authorities: file.clone(),
        bootstrap: true,
        ..create_key_set(&at("new_client"), YEARS)
    };
    let error = Tls::load(files).expect_err("nothing in it").to_string();
    assert!(error.contains("there is no certificate in it"), "{error}");
}
