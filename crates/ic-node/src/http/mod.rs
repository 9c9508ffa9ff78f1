//! HTTP server: the status page for browsers, `/api/v1/` for programs, `/metrics` for Prometheus, `/healthz` and
//! `/readyz` for probes.
//!
//! A connection serves one request. The response is made from the current state without waiting for the databases, and
//! the databases never wait for the HTTP server. Connections have a deadline, and requests a maximum size. If there are
//! too many connections, the oldest one is closed. Event streams have no deadline and a limit of their own, so that
//! open pages never displace scrapes and probes.

mod allowed_hosts;
mod client;
mod documents;
mod encoding;
mod metrics;
mod readiness;
mod response;
mod updates;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::Either;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use ic_schemas::IcDatabase;
use ovsdb_net::stream::Stream;
use ovsdb_net::tls::{PendingConnections, Tls};
use ovsdb_server::listener::Listener;
use ovsdb_server::remote::Remote;
use ovsdb_util::panics;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Notify;
use tokio_util::task::AbortOnDropHandle;

use self::allowed_hosts::AllowedHosts;
use self::client::Client;
use self::documents::CachedPage;
use self::updates::Updates;
use crate::observed_server::ObservedServer;
use crate::view::InterconnectionHandle;

/// Timeout for receiving the headers of a request.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum duration of a connection, except for event streams.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of a request's headers, in bytes. This is the lowest value that hyper accepts.
const MAX_HEADER_BYTES: usize = 8 << 10;
/// Maximum number of headers of a request.
const MAX_HEADERS: usize = 64;

/// The state that responses are made from.
pub struct HttpContext {
    /// The databases with their servers.
    pub databases: Vec<(IcDatabase, Arc<ObservedServer>)>,
    /// The TLS files of the databases' servers, or `None` if TLS is off.
    pub tls: Option<Arc<Tls>>,
    pub interconnection: Option<InterconnectionHandle>,
    /// Host names under which browsers may use the server.
    pub names: Vec<String>,
}

/// State shared by all connections.
struct HttpState {
    context: Arc<HttpContext>,
    hosts: AllowedHosts,
    /// The TLS keys, or `None` for plain HTTP.
    tls: Option<Arc<Tls>>,
    updates: Updates,
    page: CachedPage,
}

/// A connection with or without TLS.
trait HttpStream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> HttpStream for T {}

/// A connection that stays open to stream events.
type EventConnection = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The listener of the HTTP server.
pub struct HttpServer {
    listener: Listener,
    address: SocketAddr,
    has_tls: bool,
}

impl HttpServer {
    /// Listens on an address. Port 0 selects a free port. Must be called in a tokio runtime.
    ///
    /// # Errors
    /// If the address cannot be used.
    pub fn open(address: SocketAddr, has_tls: bool) -> std::io::Result<HttpServer> {
        let listener = Listener::open(&Remote::Tcp(address))?;
        let port = listener.port().unwrap_or(address.port());
        let address = SocketAddr::new(address.ip(), port);
        let scheme = if has_tls { "https" } else { "http" };
        tracing::info!("HTTP: {scheme}://{address} serves /, /metrics, /healthz and /readyz");
        Ok(HttpServer {
            listener,
            address,
            has_tls,
        })
    }

    /// Returns the scheme of URLs, and the address with its actual port.
    pub fn origin(&self) -> (&'static str, SocketAddr) {
        (if self.has_tls { "https" } else { "http" }, self.address)
    }

    /// Accepts connections and responds to requests, until the returned task is dropped.
    pub fn start(self, context: HttpContext) -> AbortOnDropHandle<()> {
        let context = Arc::new(context);
        AbortOnDropHandle::new(tokio::spawn(async move {
            panics::restart_after_panic(|| self.serve(Arc::clone(&context))).await;
        }))
    }

    async fn serve(&self, context: Arc<HttpContext>) {
        let state = Arc::new(HttpState {
            hosts: AllowedHosts::new(&context.names),
            tls: context.tls.clone().filter(|_| self.has_tls),
            updates: Updates::new(),
            page: CachedPage::default(),
            context,
        });
        let updates = async {
            match &state.context.interconnection {
                Some(handle) => state.updates.run(handle.changes()).await,
                None => std::future::pending().await,
            }
        };
        tokio::pin!(updates);
        // At the limit, a new connection evicts the oldest. A browser reopens its event stream after a few seconds.
        let shares = ovsdb_util::descriptors::shares();
        let mut connections = PendingConnections::<EventConnection>::new(shares.http);
        let mut streams = PendingConnections::<Infallible>::new(shares.event_streams);
        let mut is_listening = true;
        loop {
            tokio::select! {
                accepted = self.listener.accept(), if is_listening => match accepted {
                    Ok(connection) => {
                        connections.add(accept(connection.stream, Arc::clone(&state)));
                        // In a burst, connections would displace each other before their requests are read.
                        tokio::task::yield_now().await;
                    }
                    Err(error) => {
                        let address = self.address;
                        tracing::error!("HTTP: http://{address}: listener failed: {error}");
                        // The remaining connections are served until they end.
                        is_listening = false;
                    }
                },
                stream = connections.next() => streams.add(async {
                    stream.await;
                    None
                }),
                never = streams.next() => match never {},
                never = &mut updates => match never {},
            }
        }
    }
}

/// Serves a connection, after the handshake if TLS is on.
async fn accept(stream: Stream, state: Arc<HttpState>) -> Option<EventConnection> {
    let client = Client::of(&stream)?;
    let Some(tls) = &state.tls else {
        return serve_connection(Box::new(stream), client, state).await;
    };
    let handshake = tokio::time::timeout(HEADER_TIMEOUT, tls.accept_anonymous(stream)).await;
    serve_connection(Box::new(handshake.ok()?.ok()?), client, state).await
}

/// Responds to the request of a connection. Returns the connection if the response is a stream of events.
async fn serve_connection(
    stream: Box<dyn HttpStream>,
    client: Client,
    state: Arc<HttpState>,
) -> Option<EventConnection> {
    let has_events = Arc::new(Notify::new());
    let notify = Arc::clone(&has_events);
    let service = service_fn(move |request: Request<Incoming>| {
        let (state, notify) = (Arc::clone(&state), Arc::clone(&notify));
        async move {
            let (request, _) = request.into_parts();
            let response = response::respond(&request, client, &state).await;
            if matches!(response.body(), Either::Right(_)) {
                notify.notify_one();
            }
            Ok::<_, Infallible>(response)
        }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(MAX_HEADER_BYTES)
        .max_headers(MAX_HEADERS)
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection: EventConnection = Box::pin(async move {
        // Failed connections are not logged, so that clients cannot fill the log.
        let _ = connection.await;
    });
    let served = async {
        tokio::select! {
            () = &mut connection => false,
            () = has_events.notified() => true,
        }
    };
    let goes_on = tokio::time::timeout(CONNECTION_TIMEOUT, served).await;
    (goes_on == Ok(true)).then_some(connection)
}
