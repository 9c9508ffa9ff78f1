//! Tests TLS connections: handshakes, and the guarantees of non-blocking reads and writes.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ovsdb_fixtures::tls::{connected_sockets, create_key_set};
use ovsdb_net::tls::{
    Files, HandshakeError, KeySet, LoadError, Tls, TlsParameters, TlsSocket, peer_refuses,
};
use ovsdb_testkit::wait::DEADLINE;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};

fn tls(dir: &Path) -> Arc<Tls> {
    Tls::load(create_key_set(dir, (2020, 4000))).expect("keys")
}

async fn pair(tls: &Arc<Tls>) -> (TlsSocket, TlsSocket) {
    let (client_socket, server_socket) = connected_sockets().await;
    let connect = tls.connect("127.0.0.1", client_socket, DEADLINE);
    let accept = tls.accept(server_socket, DEADLINE);
    let (client, server) = tokio::join!(connect, accept);
    (
        client.expect("connected").into(),
        server.expect("accepted").into(),
    )
}

#[tokio::test]
async fn written_data_arrives_and_buffers_are_limited() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut client, server) = pair(&tls(dir.path())).await;
    assert_eq!(server.version().as_deref(), Some("TLSv1_3"));
    assert_eq!(
        server
            .peer_certificate()
            .and_then(|it| it.common_name)
            .as_deref(),
        Some("chassis 1")
    );
    assert_eq!(
        client
            .peer_certificate()
            .and_then(|it| it.common_name)
            .as_deref(),
        Some("chassis 1")
    );
    let all: Vec<u8> = (0..20_000_000u32).map(|n| (n % 251) as u8).collect();
    // The peer does not read, so the caller must keep the bytes.
    let mut sent = 0;
    loop {
        match server.try_write(&all[sent..]) {
            Ok(count) => sent += count,
            Err(error) if error.kind() == ErrorKind::WouldBlock => break,
            Err(error) => panic!("{error}"),
        }
    }
    assert!(sent < all.len());
    let expected = all.clone();
    let reader = tokio::spawn(async move {
        let mut got = vec![0; expected.len()];
        client.read_exact(&mut got).await.expect("all of it");
        assert!(got == expected);
        // The end of the stream, with close_notify.
        assert_eq!(client.read(&mut [0]).await.expect("the end"), 0);
        client
    });
    while sent < all.len() {
        match server.try_write(&all[sent..]) {
            Ok(count) => sent += count,
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                server.ready(Interest::WRITABLE).await.expect("ready");
            }
            Err(error) => panic!("{error}"),
        }
    }
    drop(server);
    reader.await.expect("the reader");
}

#[tokio::test]
async fn socket_is_ready_if_decrypted_data_is_buffered() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut client, server) = pair(&tls(dir.path())).await;
    client.write_all(b"abcdef").await.expect("written");
    let mut got = Vec::new();
    while got.len() < 6 {
        let ready = server.ready(Interest::READABLE).await.expect("ready");
        assert!(ready.is_readable());
        let mut one = [0];
        match server.try_read(&mut one) {
            Ok(count) => got.extend_from_slice(&one[..count]),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => panic!("{error}"),
        }
    }
    assert_eq!(got, b"abcdef");
    client.shutdown().await.expect("shut down");
    let ready = tokio::time::timeout(DEADLINE, server.ready(Interest::READABLE));
    ready.await.expect("in time").expect("ready");
    let mut rest = [0; 9];
    loop {
        match server.try_read(&mut rest) {
            Ok(count) => break assert_eq!(count, 0),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                server.ready(Interest::READABLE).await.expect("ready");
            }
            Err(error) => panic!("{error}"),
        }
    }
}

#[tokio::test]
async fn peers_with_untrusted_certificates_receive_an_alert() {
    let dir = tempfile::tempdir().expect("a directory");
    let server_tls = tls(&dir.path().join("server"));
    let client_tls = tls(&dir.path().join("client"));
    // This client trusts the server, but its certificate is of an authority that the server does
    // not trust.
    let mixed = Tls::load(Files {
        authorities: dir.path().join("server/cacert"),
        peer_authorities: None,
        ..create_key_set(&dir.path().join("mixed"), (2020, 4000))
    })
    .expect("keys");
    let (client_socket, server_socket) = connected_sockets().await;
    let connect = client_tls.connect("127.0.0.1", client_socket, DEADLINE);
    let (client, server) = tokio::join!(connect, server_tls.accept(server_socket, DEADLINE));
    let client = client.expect_err("foreign").to_string();
    assert!(client.contains("not trusted here"), "{client}");
    let server = server.expect_err("rejected");
    assert!(matches!(server, HandshakeError::Alert(_)), "{server}");

    let (client_socket, server_socket) = connected_sockets().await;
    let connect = mixed.connect("a name without DNS rules", client_socket, DEADLINE);
    let server =
        tokio::spawn(async move { server_tls.accept(server_socket, DEADLINE).await.map(drop) });
    let mut client = TlsSocket::from(connect.await.expect("the client accepts the server"));
    let error = client.read(&mut [0]).await.expect_err("rejected");
    assert!(error.to_string().contains("TLS alert"), "{error}");
    let server = server.await.expect("no panic").expect_err("foreign");
    assert!(matches!(server, HandshakeError::Rejected(_)), "{server}");
    assert!(peer_refuses(&std::io::Error::other("x")).is_none());
}

#[tokio::test]
async fn handshake_fails_without_tls_and_after_timeout() {
    let dir = tempfile::tempdir().expect("a directory");
    let tls = tls(dir.path());
    let (mut client_socket, server_socket) = connected_sockets().await;
    client_socket
        .write_all(b"{\"method\":1}")
        .await
        .expect("written");
    let error = tls
        .accept(server_socket, DEADLINE)
        .await
        .expect_err("no TLS");
    assert!(matches!(error, HandshakeError::NotTls), "{error}");
    let (_client_socket, server_socket) = connected_sockets().await;
    let short = Duration::from_millis(20);
    let error = tls.accept(server_socket, short).await.expect_err("silence");
    assert!(matches!(error, HandshakeError::TimedOut(_)), "{error}");
    let (client_socket, server_socket) = connected_sockets().await;
    drop(client_socket);
    let error = tls.accept(server_socket, DEADLINE).await.expect_err("gone");
    assert!(matches!(error, HandshakeError::Closed), "{error}");
}

#[test]
fn authority_none_is_refused_by_name() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut files = create_key_set(dir.path(), (2020, 2120));
    files.authorities = "none".into();
    for bootstrap in [false, true] {
        files.bootstrap = bootstrap;
        let error = KeySet::load(&files, &TlsParameters::default()).expect_err("no CA");
        assert!(matches!(error, LoadError::NoAuthority), "{error}");
    }
}

#[test]
fn key_sets_are_only_loaded_while_valid() {
    let dir = tempfile::tempdir().expect("a directory");
    let year = 31_557_600;
    let files = create_key_set(dir.path(), (2020, 2021));
    let error = KeySet::load(&files, &TlsParameters::default()).expect_err("over");
    assert!(matches!(error, LoadError::Expired { .. }), "{error}");
    let before =
        KeySet::load_at(&files, &TlsParameters::default(), 45 * year).expect_err("not yet");
    assert!(matches!(before, LoadError::NotYetValid { .. }), "{before}");
    let keys = KeySet::load_at(&files, &TlsParameters::default(), 50 * year + year / 2)
        .expect("valid then");
    assert!(keys.to_string().contains("valid until Jan  1"), "{keys}");
    fs::write(&files.authorities, "\n").expect("written");
    let error = KeySet::load(&files, &TlsParameters::default())
        .expect_err("empty")
        .to_string();
    assert!(error.contains("there is no certificate in it"), "{error}");
}
