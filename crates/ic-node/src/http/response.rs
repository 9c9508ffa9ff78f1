//! Responses to HTTP requests.

use std::convert::Infallible;
use std::pin::Pin;

use bytes::Bytes;
use futures_util::Stream;
use http_body_util::{Either, Full, StreamBody};
use hyper::body::Frame;
use hyper::header::{
    ALLOW, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HOST,
    HeaderName, HeaderValue, REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
};
use hyper::http::request::Parts;
use hyper::{Method, Response, StatusCode};
use prometheus::TEXT_FORMAT;

use super::client::Client;
use super::documents::{ApiAnswer, ApiRequest, TraceRequest, page_of_switch, selected_switch};
use super::encoding::Encoding;
use super::{HttpState, metrics, readiness};
use crate::view::InterconnectionHandle;

const PLAIN: &str = "text/plain; charset=utf-8";
const HTML: &str = "text/html; charset=utf-8";
const JSON: &str = "application/json";
const EVENTS: &str = "text/event-stream";

type EventStream = Pin<Box<dyn Stream<Item = Result<Frame<Bytes>, Infallible>> + Send>>;
/// A response body: fixed text, or an endless event stream.
pub type Body = Either<Full<Bytes>, StreamBody<EventStream>>;

/// Returns the response to a request.
pub async fn respond(request: &Parts, client: Client, state: &HttpState) -> Response<Body> {
    if request.method != Method::GET && request.method != Method::HEAD {
        let status = StatusCode::METHOD_NOT_ALLOWED;
        let response = text_response(status, PLAIN, "only GET and HEAD are supported\n");
        return with_header(response, ALLOW, "GET, HEAD");
    }
    let context = &state.context;
    match request.uri.path() {
        // Prometheus may know a node's address by any name. Only a browser or its tunnel brings one to loopback.
        "/metrics" if client.uses_loopback() && !has_allowed_host(request, state) => foreign_host(),
        "/metrics" => match metrics::text(context) {
            Ok(text) => text_response(StatusCode::OK, TEXT_FORMAT, text),
            Err(error) => error_response(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()),
        },
        "/healthz" => probe_response(readiness::check_liveness(context)),
        "/readyz" => probe_response(readiness::check_readiness(context)),
        path => match &context.interconnection {
            Some(handle) => respond_to_reader(request, client, path, state, handle).await,
            None => not_found(),
        },
    }
}

/// Responds to a request for the status page, `/live` or the API. The client may be a browser.
async fn respond_to_reader(
    request: &Parts,
    client: Client,
    path: &str,
    state: &HttpState,
    handle: &InterconnectionHandle,
) -> Response<Body> {
    let query = request.uri.query().unwrap_or_default();
    let api = ApiRequest::parse(path, query);
    if api.is_none() && path != "/" && path != "/live" {
        return not_found();
    }
    if !has_allowed_host(request, state) {
        return foreign_host();
    }
    if let Some((status, why)) = client.refusal(&state.context) {
        return error_response(status, &why);
    }
    if let Err(why) = handle.check_current() {
        return error_response(StatusCode::SERVICE_UNAVAILABLE, &why);
    }
    match api {
        Some(Ok(api)) => match api.answer(handle).await {
            Ok(ApiAnswer::Json(json)) => text_response(StatusCode::OK, JSON, json),
            Ok(ApiAnswer::Invalid(why)) => error_response(StatusCode::BAD_REQUEST, &why),
            Ok(ApiAnswer::NotFound(what)) => error_response(StatusCode::NOT_FOUND, &what),
            Err(error) => error_response(StatusCode::INTERNAL_SERVER_ERROR, &error),
        },
        Some(Err(error)) => error_response(StatusCode::BAD_REQUEST, &error),
        None if path == "/live" => {
            let events: EventStream = Box::pin(state.updates.events());
            let mut response = text_response(StatusCode::OK, EVENTS, "");
            if request.method == Method::GET {
                *response.body_mut() = Either::Right(StreamBody::new(events));
            }
            response
        }
        None => {
            let encoding = Encoding::accepted_by(&request.headers);
            match page(query, state, handle, encoding).await {
                Ok(body) => page_response(body, encoding),
                Err(error) => error_response(StatusCode::INTERNAL_SERVER_ERROR, &error),
            }
        }
    }
}

fn has_allowed_host(request: &Parts, state: &HttpState) -> bool {
    // A `Host` header that is not valid text becomes empty, and is rejected.
    let host = request.headers.get(HOST);
    state
        .hosts
        .allow(host.map(|host| host.to_str().unwrap_or_default()))
}

fn foreign_host() -> Response<Body> {
    let why = "this host name is not allowed: use the IP address, or add the name to OVN_IC_DB_HTTP_NAMES";
    error_response(StatusCode::FORBIDDEN, why)
}

/// Returns the page, with the switch and the trace that the query asks for.
async fn page(
    query: &str,
    state: &HttpState,
    handle: &InterconnectionHandle,
    encoding: Encoding,
) -> Result<Bytes, String> {
    let without_trace = |encoding| async move {
        match selected_switch(query) {
            Some(name) => page_of_switch(name, handle, encoding).await,
            None => {
                state
                    .page
                    .get(state.updates.current(), || handle.view(), encoding)
                    .await
            }
        }
    };
    match TraceRequest::parse(query) {
        Some(trace) => {
            let html = without_trace(Encoding::Identity).await?;
            trace.add_to(html, handle, encoding).await
        }
        None => without_trace(encoding).await,
    }
}

fn page_response(body: Bytes, encoding: Encoding) -> Response<Body> {
    let response = text_response(StatusCode::OK, HTML, body);
    let response = with_header(response, REFERRER_POLICY, "no-referrer");
    let response = with_header(response, CONTENT_SECURITY_POLICY, ic_page::content_policy());
    let response = with_header(response, VARY, "Accept-Encoding");
    match encoding {
        Encoding::Identity => response,
        Encoding::Gzip => with_header(response, CONTENT_ENCODING, "gzip"),
    }
}

/// Returns one line for each database. The status is 503 if one of them is not ready.
fn probe_response(databases: Vec<readiness::Readiness>) -> Response<Body> {
    let status = if databases.iter().all(|database| database.ready) {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    let lines = databases.iter().map(|database| {
        // The text may contain newlines from other servers, which are escaped.
        let state = ovsdb_util::text::line(&database.state);
        format!("{}: {state}\n", database.database)
    });
    text_response(status, PLAIN, lines.collect::<String>())
}

fn not_found() -> Response<Body> {
    let text = "not found; available: /, /metrics, /healthz, /readyz, /api/v1/interconnection, /api/v1/trace and /api/v1/events\n";
    text_response(StatusCode::NOT_FOUND, PLAIN, text)
}

fn error_response(status: StatusCode, why: &str) -> Response<Body> {
    text_response(status, PLAIN, format!("{why}\n"))
}

fn text_response(status: StatusCode, kind: &'static str, text: impl Into<Bytes>) -> Response<Body> {
    let mut response = Response::new(Either::Left(Full::new(text.into())));
    *response.status_mut() = status;
    let response = with_header(response, CONTENT_TYPE, kind);
    let response = with_header(response, X_CONTENT_TYPE_OPTIONS, "nosniff");
    with_header(response, CACHE_CONTROL, "no-store")
}

fn with_header(
    mut response: Response<Body>,
    name: HeaderName,
    value: &'static str,
) -> Response<Body> {
    let value = HeaderValue::from_static(value);
    response.headers_mut().insert(name, value);
    response
}
