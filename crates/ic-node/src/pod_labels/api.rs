//! Access to a pod through the Kubernetes API.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1;
use hyper::{Method, Request, StatusCode, header};
use hyper_util::rt::TokioIo;
use ic_settings::PodSettings;
use ovsdb_util::blocking::spawn_blocking_work;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use serde::Deserialize;
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio_rustls::TlsConnector;

use super::failure::Failure;
use super::leader_labels::LeaderLabels;

/// Time limit for one request, connecting included.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a response in bytes. A longer one is a failure.
const MAX_RESPONSE: usize = 4 << 20;

/// Requests only the metadata, as the rest of a pod can be large.
const METADATA_ONLY: &str = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1";
const MERGE_PATCH: &str = "application/merge-patch+json";

/// Reads and sets the labels of one pod. Each request has a connection of its own and reads the service account's
/// files again, as Kubernetes replaces them while the program runs.
pub struct PodApi {
    pod: PodSettings,
    /// Held while the files are read, so that a hung disk blocks only one thread.
    reading: Arc<Mutex<()>>,
}

/// The part of a pod that is needed here.
#[derive(Debug, Deserialize)]
struct Pod {
    metadata: Metadata,
}

#[derive(Debug, Deserialize)]
struct Metadata {
    #[serde(default)]
    labels: BTreeMap<String, String>,
}

impl PodApi {
    /// Creates the client. Nothing is sent yet.
    pub fn new(pod: PodSettings) -> PodApi {
        let reading = Arc::default();
        PodApi { pod, reading }
    }

    /// Reads the labels (`get`), or sets them (`patch`) and returns them as they are afterwards. Returns `None` if they
    /// are missing or invalid.
    pub async fn request(
        &self,
        patch: Option<LeaderLabels>,
    ) -> Result<Option<LeaderLabels>, Failure> {
        let exchange = self.exchange(patch);
        let body = tokio::time::timeout(REQUEST_TIMEOUT, exchange).await;
        let body = body.unwrap_or_else(|_| Err(Failure::slow(REQUEST_TIMEOUT)))?;
        let pod: Pod = serde_json::from_slice(&body).map_err(|_| Failure::not_a_pod())?;
        Ok(LeaderLabels::of_labels(&pod.metadata.labels))
    }

    async fn exchange(&self, patch: Option<LeaderLabels>) -> Result<Bytes, Failure> {
        let reading = Arc::clone(&self.reading).lock_owned().await;
        let pod = self.pod.clone();
        let account = spawn_blocking_work(move || {
            let _reading = reading;
            Account::read(&pod)
        });
        let account = account.await.map_err(Failure::account)??;
        let api = self.pod.api.as_deref().unwrap_or_default();
        let host = api.rsplit_once(':').map_or(api, |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let name = ServerName::try_from(host.to_owned())
            .map_err(|error| Failure::account(format_args!("{host}: {error}")))?;
        let request = request(api, &self.pod.name, &account, patch).map_err(Failure::account)?;
        let socket = TcpStream::connect(api).await;
        let socket = socket.map_err(|error| Failure::connection(&error))?;
        let connector = TlsConnector::from(Arc::new(account.tls));
        let stream = connector.connect(name, socket).await;
        let stream = stream.map_err(|error| Failure::connection(&error))?;
        send(TokioIo::new(stream), request).await
    }
}

/// The files of the pod's service account.
struct Account {
    namespace: String,
    token: String,
    tls: ClientConfig,
}

impl Account {
    fn read(pod: &PodSettings) -> Result<Account, Failure> {
        let text = |name: &str| {
            let path = pod.account.join(name);
            let text = fs::read_to_string(&path);
            text.map(|text| text.trim().to_owned())
                .map_err(|error| Failure::account(format_args!("{}: {error}", path.display())))
        };
        Ok(Account {
            namespace: match &pod.namespace {
                Some(namespace) => namespace.clone(),
                None => text("namespace")?,
            },
            token: text("token")?,
            tls: tls(&pod.account.join("ca.crt"))?,
        })
    }
}

/// Returns a TLS configuration that trusts only the Kubernetes cluster's CAs.
fn tls(authorities: &Path) -> Result<ClientConfig, Failure> {
    let failure = |why: &dyn std::fmt::Display| {
        Failure::account(format_args!("{}: {why}", authorities.display()))
    };
    let pem = fs::read(authorities).map_err(|error| failure(&error))?;
    let mut roots = RootCertStore::empty();
    // The errors of the parser are not logged, as they quote the file.
    for certificate in CertificateDer::pem_slice_iter(&pem) {
        let certificate = certificate.map_err(|_| failure(&"not a PEM certificate"))?;
        roots.add(certificate).map_err(|error| failure(&error))?;
    }
    if roots.is_empty() {
        return Err(failure(&"contains no certificate"));
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = config.map_err(|error| failure(&error))?;
    Ok(config.with_root_certificates(roots).with_no_client_auth())
}

fn request(
    api: &str,
    pod: &str,
    account: &Account,
    patch: Option<LeaderLabels>,
) -> hyper::http::Result<Request<Full<Bytes>>> {
    let mut token = header::HeaderValue::try_from(format!("Bearer {}", account.token))?;
    token.set_sensitive(true);
    let path = format!("/api/v1/namespaces/{}/pods/{pod}", account.namespace);
    let request = Request::builder()
        .header(header::HOST, api)
        .header(header::USER_AGENT, "ovn-ic-db")
        .header(header::ACCEPT, METADATA_ONLY)
        .header(header::AUTHORIZATION, token)
        .header(header::CONNECTION, "close");
    match patch {
        None => request.uri(path).body(Full::default()),
        Some(labels) => request
            .method(Method::PATCH)
            // Shown in the `managedFields` of the pod.
            .uri(format!("{path}?fieldManager=ovn-ic-db"))
            .header(header::CONTENT_TYPE, MERGE_PATCH)
            .body(labels.patch().to_string().into()),
    }
}

/// Sends one request and returns the response's body, or a failure for any other status than success.
async fn send(
    stream: TokioIo<tokio_rustls::client::TlsStream<TcpStream>>,
    request: Request<Full<Bytes>>,
) -> Result<Bytes, Failure> {
    let opened = http1::handshake(stream).await;
    let (mut sender, connection) = opened.map_err(|error| Failure::connection(&error))?;
    let mut connection = pin!(connection);
    let mut response = pin!(async {
        let response = sender.send_request(request).await;
        let response = response.map_err(|error| Failure::connection(&error))?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, MAX_RESPONSE).collect().await;
        let body = body.map_err(|error| Failure::connection(&*error))?;
        Ok((head, body.to_bytes()))
    });
    // The server may close the connection before the response has been read here.
    let (head, body) = tokio::select! {
        response = &mut response => response?,
        _ = &mut connection => response.await?,
    };
    match head.status {
        StatusCode::OK => Ok(body),
        status => {
            let retry_after = head.headers.get(header::RETRY_AFTER);
            let seconds =
                retry_after.and_then(|seconds| seconds.to_str().ok()?.trim().parse().ok());
            Err(Failure::refused(
                status,
                &body,
                seconds.map(Duration::from_secs),
            ))
        }
    }
}
