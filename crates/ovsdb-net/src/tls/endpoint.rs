//! Establishes connections with the current keys.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::pki_types::{InvalidDnsNameError, ServerName};
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, Error, ServerConfig, SignatureScheme, SupportedProtocolVersion};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

use crate::failed_hosts::Caller;
use crate::tls::bootstrap;
use crate::tls::bootstrap::BootstrapError;
use crate::tls::certificate::Certificate;
use crate::tls::error_words::{describe, words};
use crate::tls::key_set::{Files, KeySet, LoadError, current_time};
use crate::tls::parameters::TlsParameters;
use crate::tls::rejection::CertificateRejection;
use crate::tls::security_level::SecurityLevel;
use crate::tls::verifier::PeerCheck;

const VERSIONS: &[&SupportedProtocolVersion] = &[&rustls::version::TLS13, &rustls::version::TLS12];
/// The maximum time for which data of a rejected peer is read and discarded. Closing a socket with
/// unread data would reset the connection, and the peer might not receive the TLS alert.
const DISCARD_TIMEOUT: Duration = Duration::from_millis(500);
/// The maximum number of bytes that are discarded.
const MAX_DISCARDED: u64 = 64 << 10;

/// The reason why a handshake failed. In the log, its text follows the peer's address.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The peer has presented no certificate.
    #[error("it shows no certificate")]
    NoCertificate,
    /// The peer's certificate was rejected.
    #[error(transparent)]
    Rejected(CertificateRejection),
    /// The peer does not use TLS.
    #[error("it does not speak TLS")]
    NotTls,
    /// The peer has rejected this side with a TLS alert.
    #[error("it refuses this side's certificate or settings (TLS alert: {0})")]
    Alert(String),
    /// The peer has closed the connection, possibly as it does not use TLS.
    #[error("it closed the connection during the TLS handshake (perhaps it does not speak TLS)")]
    Closed,
    /// The authority was bootstrapped from this peer. All connections are checked from now on, so
    /// this one must be established again.
    #[error("its CA certificate was bootstrapped; reconnecting to verify it")]
    Bootstrapped,
    /// The authority could not be bootstrapped from this peer.
    #[error(transparent)]
    NotBootstrapped(BootstrapError),
    #[error("the TLS handshake took longer than {} s", .0.as_secs_f32())]
    TimedOut(Duration),
    #[error("{0}")]
    Other(io::Error),
}

impl HandshakeError {
    /// Converts it to an I/O error.
    pub fn into_io(self) -> io::Error {
        let kind = match &self {
            HandshakeError::TimedOut(_) => io::ErrorKind::TimedOut,
            HandshakeError::Closed | HandshakeError::Bootstrapped => {
                io::ErrorKind::ConnectionAborted
            }
            HandshakeError::Other(error) => error.kind(),
            _ => io::ErrorKind::InvalidData,
        };
        io::Error::new(kind, self)
    }
}

/// Returns the peer's reason if an error of an established connection is a TLS alert. With TLS 1.3,
/// a client only learns after the handshake that the server has rejected it.
pub fn peer_refuses(error: &io::Error) -> Option<String> {
    let inner = error.get_ref()?;
    match inner.downcast_ref::<Error>()? {
        Error::AlertReceived(alert) => Some(format!(
            "refuses this side's certificate or settings (TLS alert: {})",
            words(alert)
        )),
        _ => None,
    }
}

/// Determines the cause of a connection's error.
pub(crate) fn classify_error(error: io::Error) -> HandshakeError {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref());
    match inner {
        Some(Error::NoCertificatesPresented) => HandshakeError::NoCertificate,
        Some(Error::InvalidMessage(_) | Error::InappropriateMessage { .. }) => {
            HandshakeError::NotTls
        }
        Some(Error::AlertReceived(alert)) => HandshakeError::Alert(words(alert)),
        _ if matches!(
            error.kind(),
            io::ErrorKind::UnexpectedEof
                | io::ErrorKind::ConnectionReset
                | io::ErrorKind::BrokenPipe
        ) =>
        {
            HandshakeError::Closed
        }
        _ => match inner.and_then(describe) {
            Some(text) => HandshakeError::Other(io::Error::new(error.kind(), text)),
            None => HandshakeError::Other(error),
        },
    }
}

/// The current keys, and the files from which they are reloaded. Existing connections keep the keys
/// with which they were established.
#[derive(Debug)]
pub struct Tls {
    pub(crate) files: Files,
    pub(crate) parameters: TlsParameters,
    pub(crate) current: ArcSwap<KeySet>,
    /// The last error of bootstrapping an authority, for logging it only once. The lock is held
    /// while an authority is bootstrapped.
    pub(crate) last_bootstrap_error: Mutex<Option<String>>,
}

/// Presents the same certificate to all peers.
#[derive(Debug)]
struct StaticCertificate(Arc<CertifiedKey>);

impl ResolvesServerCert for StaticCertificate {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.0))
    }
}

impl ResolvesClientCert for StaticCertificate {
    fn resolve(
        &self,
        _authorities: &[&[u8]],
        _schemes: &[SignatureScheme],
    ) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.0))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

impl Tls {
    /// Loads the files.
    ///
    /// # Errors
    /// Returns the reason why they cannot be used.
    pub fn load(files: Files) -> Result<Arc<Tls>, LoadError> {
        Tls::load_with(files, TlsParameters::default())
    }

    /// Loads the files, with a selection of protocol versions and ciphers.
    ///
    /// # Errors
    /// Returns the reason why the files cannot be used.
    pub fn load_with(files: Files, parameters: TlsParameters) -> Result<Arc<Tls>, LoadError> {
        let keys = KeySet::load(&files, &parameters)?;
        Ok(Tls::new(files, parameters, keys))
    }

    /// Loads the files like [`Tls::load_with`], but accepts a certificate or CA that has expired or is not valid yet.
    /// Handshakes check the dates as always.
    ///
    /// # Errors
    /// Returns any other reason why the files cannot be used.
    pub fn load_ignoring_dates(
        files: Files,
        parameters: TlsParameters,
    ) -> Result<Arc<Tls>, LoadError> {
        let keys = KeySet::read(&files, &parameters, current_time())?;
        Ok(Tls::new(files, parameters, keys))
    }

    fn new(files: Files, parameters: TlsParameters, keys: KeySet) -> Arc<Tls> {
        Arc::new(Tls {
            files,
            parameters,
            current: ArcSwap::from_pointee(keys),
            last_bootstrap_error: Mutex::new(None),
        })
    }

    /// Returns what has expired or is not valid yet, or `None` if the own certificate and an authority are valid.
    pub fn date_error(&self) -> Option<LoadError> {
        self.current()
            .check_dates(&self.files, current_time())
            .err()
    }

    /// Returns the subject of a certificate that the connections depend on and that is not valid yet, and when it
    /// becomes valid, in seconds since 1970. `None` if there is none.
    pub fn future_certificate(&self) -> Option<(String, i64)> {
        let keys = self.current();
        let certificate = keys.future_certificate(current_time())?;
        Some((certificate.subject.clone(), certificate.not_before))
    }

    /// Returns when an authority that the connections depend on expired, in seconds since 1970. `None` if none has.
    pub fn end_of_expired_authority(&self) -> Option<i64> {
        Some(self.current().expired_authority(current_time())?.not_after)
    }

    /// Returns the file of the own certificate.
    pub fn certificate_file(&self) -> &std::path::Path {
        &self.files.certificate
    }

    pub fn files(&self) -> &Files {
        &self.files
    }

    pub fn current(&self) -> Arc<KeySet> {
        self.current.load_full()
    }

    /// Performs the handshake of an incoming connection. The peer must present a certificate.
    ///
    /// # Errors
    /// Returns the reason if the handshake takes longer than `timeout`, or if the peer is rejected.
    /// A rejected peer receives a TLS alert, and is among the [failed hosts](crate::failed_hosts).
    pub async fn accept(
        &self,
        socket: TcpStream,
        timeout: Duration,
    ) -> Result<server::TlsStream<TcpStream>, HandshakeError> {
        // Members accept each other this way. A level that their keys do not meet would end the quorum, and the row
        // that sets it could then not be corrected.
        let (restriction, level) = (TlsParameters::default(), SecurityLevel::default());
        self.handshake(socket, timeout, &restriction, level).await
    }

    /// Does the same with only those protocol versions and ciphers that `restriction` allows too. The peer's
    /// certificates must meet the security level of both lists of ciphers.
    ///
    /// # Errors
    /// Like [`Tls::accept`].
    pub async fn accept_restricted(
        &self,
        socket: TcpStream,
        timeout: Duration,
        restriction: &TlsParameters,
    ) -> Result<server::TlsStream<TcpStream>, HandshakeError> {
        let level = self.parameters.level.max(restriction.level);
        self.handshake(socket, timeout, restriction, level).await
    }

    async fn handshake(
        &self,
        socket: TcpStream,
        timeout: Duration,
        restriction: &TlsParameters,
        level: SecurityLevel,
    ) -> Result<server::TlsStream<TcpStream>, HandshakeError> {
        let (config, check) =
            server_config(&self.current(), restriction, level).map_err(config_error)?;
        let caller = Caller::of(&socket);
        let accept = TlsAcceptor::from(Arc::new(config))
            .accept(socket)
            .into_fallible();
        let error = match tokio::time::timeout(timeout, accept).await {
            Err(_) => HandshakeError::TimedOut(timeout),
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err((error, socket))) => {
                close_rejected(socket).await;
                handshake_error(error, &check)
            }
        };
        // Probes of load balancers connect and close.
        if let Some(caller) = caller.filter(|_| !matches!(error, HandshakeError::Closed)) {
            caller.failed(&format!("TLS handshake failed ({error})"));
        }
        Err(error)
    }

    /// Performs the handshake of an incoming connection without asking for a certificate, which
    /// browsers and probes do not have. The caller limits the time.
    ///
    /// # Errors
    /// If the handshake fails.
    pub async fn accept_anonymous<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        socket: S,
    ) -> io::Result<server::TlsStream<S>> {
        let keys = self.current();
        let config = ServerConfig::builder_with_provider(Arc::clone(&keys.provider))
            .with_protocol_versions(VERSIONS)
            .map_err(io::Error::other)?
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(StaticCertificate(Arc::clone(&keys.certified))));
        TlsAcceptor::from(Arc::new(config)).accept(socket).await
    }

    /// Performs the handshake of an outgoing connection. `host` is the name or address of the peer,
    /// which its certificate need not have. With TLS 1.3, a rejection by the peer is only reported
    /// by the first read.
    ///
    /// # Errors
    /// Like [`Tls::accept`]. Also returns an error if the authority was to be bootstrapped from
    /// this peer, whether that succeeded or not.
    pub async fn connect(
        self: &Arc<Self>,
        host: &str,
        socket: TcpStream,
        timeout: Duration,
    ) -> Result<client::TlsStream<TcpStream>, HandshakeError> {
        let (config, check) = client_config(&self.current()).map_err(config_error)?;
        // A name that is invalid in DNS is not sent, like an address.
        let name = server_name(host).unwrap_or_else(|_| IpAddr::from([0, 0, 0, 0]).into());
        let connect = TlsConnector::from(Arc::new(config))
            .connect(name, socket)
            .into_fallible();
        match tokio::time::timeout(timeout, connect).await {
            Err(_) => Err(HandshakeError::TimedOut(timeout)),
            // Only a completed handshake proves that the peer has its certificate's key.
            Ok(Ok(stream)) => match check.bootstrapped_authority() {
                None => Ok(stream),
                Some(authority) => {
                    drop(stream);
                    let result = self.trust_authority(authority.clone()).await;
                    result.map_err(HandshakeError::NotBootstrapped)?;
                    Err(HandshakeError::Bootstrapped)
                }
            },
            Ok(Err((error, socket))) => {
                close_rejected(socket).await;
                Err(handshake_error(error, &check))
            }
        }
    }

    /// Trusts the authority that a server has presented, unless there is one already.
    async fn trust_authority(
        self: &Arc<Self>,
        authority: Certificate,
    ) -> Result<(), BootstrapError> {
        let tls = Arc::clone(self);
        let task = tokio::task::spawn_blocking(move || tls.trust_authority_blocking(&authority));
        task.await.unwrap_or_else(|error| {
            Err(BootstrapError::Write {
                path: self.files.authorities.clone(),
                error: io::Error::other(error),
            })
        })
    }

    fn trust_authority_blocking(&self, authority: &Certificate) -> Result<(), BootstrapError> {
        // Connections to several servers can bootstrap at the same time.
        let mut last_error = self.last_bootstrap_error.lock();
        if !self.current().is_awaiting_authority() {
            return Ok(());
        }
        let result = bootstrap::create_and_load(&self.files, &self.parameters, authority)
            .map(|keys| self.current.store(Arc::new(keys)));
        let why = result.as_ref().err().map(BootstrapError::to_string);
        if let Some(why) = &why
            && *last_error != Some(why.clone())
        {
            tracing::error!("TLS: {why}");
        }
        *last_error = why;
        result
    }
}

fn config_error(error: Error) -> HandshakeError {
    HandshakeError::Other(io::Error::other(error))
}

fn handshake_error(error: io::Error, check: &PeerCheck) -> HandshakeError {
    match check.rejection() {
        Some(rejection) => HandshakeError::Rejected(rejection.clone()),
        None => classify_error(error),
    }
}

fn server_name(host: &str) -> Result<ServerName<'static>, InvalidDnsNameError> {
    match host.parse::<IpAddr>() {
        Ok(ip) => Ok(ip.into()),
        Err(_) => ServerName::try_from(host.to_owned()),
    }
}

/// Closes the connection of a rejected peer so that it receives the TLS alert.
async fn close_rejected(mut socket: TcpStream) {
    let _ = socket.shutdown().await;
    let mut rest = socket.take(MAX_DISCARDED);
    let mut sink = tokio::io::sink();
    let _ = tokio::time::timeout(DISCARD_TIMEOUT, tokio::io::copy(&mut rest, &mut sink)).await;
}

fn server_config(
    keys: &KeySet,
    restriction: &TlsParameters,
    level: SecurityLevel,
) -> Result<(ServerConfig, Arc<PeerCheck>), Error> {
    let check = Arc::new(PeerCheck::new(keys, level));
    let mut provider = (*keys.provider).clone();
    provider.cipher_suites.retain(|it| restriction.allows(it));
    let mut config = ServerConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(VERSIONS)?
        .with_client_cert_verifier(Arc::clone(&check) as _)
        .with_cert_resolver(Arc::new(StaticCertificate(Arc::clone(&keys.certified))));
    // A resumed connection would not present a certificate, so sessions cannot be resumed.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok((config, check))
}

fn client_config(keys: &KeySet) -> Result<(ClientConfig, Arc<PeerCheck>), Error> {
    let check = Arc::new(PeerCheck::new(keys, SecurityLevel::default()));
    let mut config = ClientConfig::builder_with_provider(Arc::clone(&keys.provider))
        .with_protocol_versions(VERSIONS)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::clone(&check) as _)
        .with_client_cert_resolver(Arc::new(StaticCertificate(Arc::clone(&keys.certified))));
    config.resumption = Resumption::disabled();
    Ok((config, check))
}
