//! The documents served over HTTP: the status page, and the view and events as JSON.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ic_view::view::View;
use ovsdb_util::ThreadLimit;
use ovsdb_util::panics::catch_blocking;
use tokio::sync::Mutex;

use super::encoding::Encoding;
use crate::view::{InterconnectionHandle, json};

/// Maximum age of the cached page. Ages and measurements on the page change even without an update.
const MAX_PAGE_AGE: Duration = Duration::from_secs(1);

/// The threads for traces and API requests. Most of these lock the observer, so further threads would only wait.
static THREADS: ThreadLimit = ThreadLimit::new(2);

/// The last rendered page. The first reader renders it, the first one that accepts gzip compresses it, and the others
/// get the same bytes.
#[derive(Debug, Default)]
pub struct CachedPage(Arc<Mutex<Option<Rendering>>>);

#[derive(Debug)]
struct Rendering {
    update: u64,
    time: Instant,
    html: Bytes,
    gzip: Option<Bytes>,
}

impl CachedPage {
    /// Returns the page for an update number, from the cache if possible. `view` returns the current view.
    ///
    /// # Errors
    /// If it cannot be made.
    pub async fn get(
        &self,
        update: u64,
        view: impl FnOnce() -> Arc<View>,
        encoding: Encoding,
    ) -> Result<Bytes, String> {
        // The thread keeps the lock, so a reader that disconnects does not cause a second rendering.
        let mut cached = Arc::clone(&self.0).lock_owned().await;
        cached.take_if(|page| page.update < update || page.time.elapsed() >= MAX_PAGE_AGE);
        let ready = cached.as_ref().and_then(|page| match encoding {
            Encoding::Identity => Some(page.html.clone()),
            Encoding::Gzip => page.gzip.clone(),
        });
        if let Some(body) = ready {
            return Ok(body);
        }
        let view = view();
        let made = catch_blocking(move || {
            let page = cached.get_or_insert_with(|| Rendering {
                update,
                time: Instant::now(),
                html: ic_page::render(&view).into(),
                gzip: None,
            });
            let body = encoding.encode(page.html.clone())?;
            if encoding == Encoding::Gzip {
                page.gzip = Some(body.clone());
            }
            // The age counts from here, so that the readers who have waited get these bytes, however long they took.
            page.time = Instant::now();
            Ok(body)
        });
        made.await?
    }
}

/// The endpoints of a trace, as the user entered them.
#[derive(Debug, PartialEq, Eq)]
pub struct TraceRequest {
    from: String,
    to: String,
    switch: Option<String>,
}

impl TraceRequest {
    /// Parses a query string. Returns `None` if it has neither endpoint.
    pub fn parse(query: &str) -> Option<TraceRequest> {
        let (from, to) = (parameter(query, "from"), parameter(query, "to"));
        (from.is_some() || to.is_some()).then(|| TraceRequest {
            from: from.unwrap_or_default(),
            to: to.unwrap_or_default(),
            switch: selected_switch(query),
        })
    }

    /// Returns a page with the trace in it.
    ///
    /// # Errors
    /// If it cannot be made.
    pub async fn add_to(
        self,
        html: Bytes,
        handle: &InterconnectionHandle,
        encoding: Encoding,
    ) -> Result<Bytes, String> {
        let (TraceRequest { from, to, switch }, handle) = (self, handle.clone());
        let made = THREADS.catch_blocking(move || {
            let result = handle.trace(&from, &to, switch.as_deref());
            let query = ic_page::TraceQuery {
                from,
                to,
                switch,
                result,
            };
            encoding.encode(ic_page::with_trace(&String::from_utf8_lossy(&html), &query).into())
        });
        made.await?
    }
}

/// Returns the transit switch that a query string selects. The form sends an empty one for none.
pub fn selected_switch(query: &str) -> Option<String> {
    parameter(query, "switch").filter(|name| !name.trim().is_empty())
}

/// Returns the page of one transit switch. It is not cached, as few readers share it.
///
/// # Errors
/// If it cannot be made.
pub async fn page_of_switch(
    name: String,
    handle: &InterconnectionHandle,
    encoding: Encoding,
) -> Result<Bytes, String> {
    let handle = handle.clone();
    THREADS
        .catch_blocking(move || encoding.encode(ic_page::render(&handle.switch(&name)).into()))
        .await?
}

fn parameter(query: &str, wanted: &str) -> Option<String> {
    let mut parameters = form_urlencoded::parse(query.as_bytes());
    let found = parameters.find(|(name, _)| name == wanted);
    found.map(|(_, value)| value.into_owned())
}

/// The response to an API request.
pub enum ApiAnswer {
    Json(Bytes),
    /// What does not exist.
    NotFound(String),
    /// Why the request is not valid.
    Invalid(String),
}

/// A request to `/api/v1/`.
#[derive(Debug, PartialEq, Eq)]
pub enum ApiRequest {
    /// The whole view.
    View,
    /// The view with the full details of one zone.
    Zone(String),
    /// The view of one transit switch.
    Switch(String),
    /// The events after this event number.
    Events(u64),
    /// The paths between two endpoints.
    Trace(TraceRequest),
}

impl ApiRequest {
    /// Parses a path and its query string. Returns `None` if it is not an API path. Ignores unknown parameters.
    pub fn parse(path: &str, query: &str) -> Option<Result<ApiRequest, String>> {
        let parameter = |wanted| parameter(query, wanted);
        match path {
            "/api/v1/interconnection" => Some(Ok(match parameter("zone") {
                None => selected_switch(query).map_or(ApiRequest::View, ApiRequest::Switch),
                Some(zone) => ApiRequest::Zone(zone),
            })),
            "/api/v1/events" => Some(match parameter("after") {
                None => Ok(ApiRequest::Events(0)),
                Some(after) => match after.parse() {
                    Ok(number) => Ok(ApiRequest::Events(number)),
                    Err(_) => Err("after must be the number of an event".to_owned()),
                },
            }),
            "/api/v1/trace" => {
                let request = TraceRequest::parse(query).map(ApiRequest::Trace);
                Some(request.ok_or_else(|| "from and to are needed".to_owned()))
            }
            _ => None,
        }
    }

    /// Returns the answer.
    ///
    /// # Errors
    /// If it cannot be made.
    pub async fn answer(self, handle: &InterconnectionHandle) -> Result<ApiAnswer, String> {
        let handle = handle.clone();
        let made = THREADS.catch_blocking(move || match self {
            ApiRequest::View => handle.json().map(ApiAnswer::Json),
            ApiRequest::Zone(name) => match handle.zone(&name) {
                Some(view) => json(&view).map(ApiAnswer::Json),
                None => Ok(ApiAnswer::NotFound("no such zone".to_owned())),
            },
            ApiRequest::Switch(name) => {
                let view = handle.switch(&name);
                match view.selection_error() {
                    Some(why) => Ok(ApiAnswer::NotFound(
                        ovsdb_util::text::line(&why.to_string()).into_owned(),
                    )),
                    None => json(&view).map(ApiAnswer::Json),
                }
            }
            ApiRequest::Events(after) => json(&handle.events_after(after)).map(ApiAnswer::Json),
            ApiRequest::Trace(TraceRequest { from, to, switch }) => {
                match handle.trace(&from, &to, switch.as_deref()) {
                    Ok(trace) => json(&trace).map(ApiAnswer::Json),
                    Err(why) => Ok(ApiAnswer::Invalid(
                        ovsdb_util::text::line(&why.to_string()).into_owned(),
                    )),
                }
            }
        });
        made.await?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn page_is_compressed_once_for_each_rendering() {
        let cache = CachedPage::default();
        let get = async |update, encoding| {
            if let Some(page) = cache.0.lock().await.as_mut() {
                // A stalled test must not let the page expire.
                page.time = Instant::now() + Duration::from_secs(3600);
            }
            cache
                .get(update, Arc::default, encoding)
                .await
                .expect("a page")
        };
        let first = get(1, Encoding::Gzip).await;
        let html = get(1, Encoding::Identity).await;
        assert!(html.starts_with(b"<!DOCTYPE html>"));
        assert_eq!(Encoding::Gzip.encode(html).as_ref(), Ok(&first));
        assert_eq!(get(1, Encoding::Gzip).await.as_ptr(), first.as_ptr());
        get(2, Encoding::Identity).await;
        assert_ne!(get(2, Encoding::Gzip).await.as_ptr(), first.as_ptr());
    }

    #[test]
    fn paths_and_queries_are_read() {
        let parse = |path, query| ApiRequest::parse(path, query);
        let view = "/api/v1/interconnection";
        assert_eq!(parse(view, ""), Some(Ok(ApiRequest::View)));
        assert_eq!(parse(view, "x=1&y"), Some(Ok(ApiRequest::View)));
        let zone = |name: &str| Some(Ok(ApiRequest::Zone(name.to_owned())));
        assert_eq!(parse(view, "zone=az1"), zone("az1"));
        assert_eq!(parse(view, "zone=a%26b+c%C3%A9%"), zone("a&b cé%"));
        assert_eq!(
            parse(view, "switch=a+b"),
            Some(Ok(ApiRequest::Switch("a b".to_owned())))
        );
        assert_eq!(parse(view, "switch=+"), Some(Ok(ApiRequest::View)));
        let events = "/api/v1/events";
        assert_eq!(parse(events, ""), Some(Ok(ApiRequest::Events(0))));
        assert_eq!(parse(events, "after=7"), Some(Ok(ApiRequest::Events(7))));
        for wrong in [
            "after=",
            "after=-1",
            "after=x",
            "after=99999999999999999999",
        ] {
            assert!(matches!(parse(events, wrong), Some(Err(_))), "{wrong}");
        }
        let (from, to) = ("[fd00::1]".to_owned(), String::new());
        let trace = ApiRequest::Trace(TraceRequest {
            from,
            to,
            switch: None,
        });
        assert_eq!(
            parse("/api/v1/trace", "from=%5Bfd00::1%5D"),
            Some(Ok(trace))
        );
        assert!(matches!(parse("/api/v1/trace", ""), Some(Err(_))));
        assert_eq!(parse("/api/v1/", ""), None);
        assert_eq!(parse("/api/v1/events/", ""), None);
    }
}
