//! What browsers and programs read of the interconnection: the page, and the view and events as JSON.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ic_view::page;
use ovsdb_util::blocking::spawn_blocking_work;
use tokio::sync::Mutex;

use crate::view::{InterconnectionHandle, json};

/// Maximum age of a page that is served again. Ages and measured values change without an update.
const MAX_PAGE_AGE: Duration = Duration::from_secs(1);

/// The last page, with its update and its time. It is made for the first reader, and the others get the same bytes.
#[derive(Debug, Default)]
pub struct CachedPage(Arc<Mutex<Option<(u64, Instant, Bytes)>>>);

impl CachedPage {
    /// Returns the page of an update.
    ///
    /// # Errors
    /// If it cannot be made.
    pub async fn get(&self, update: u64, handle: &InterconnectionHandle) -> Result<Bytes, String> {
        // The thread keeps the lock, so a reader that disconnects does not cause a second rendering.
        let mut cached = Arc::clone(&self.0).lock_owned().await;
        if let Some((number, time, page)) = &*cached
            && *number >= update
            && time.elapsed() < MAX_PAGE_AGE
        {
            return Ok(page.clone());
        }
        let view = handle.view();
        let made = spawn_blocking_work(move || {
            let page = Bytes::from(page::render(&view));
            *cached = Some((update, Instant::now(), page.clone()));
            page
        });
        made.await.map_err(|error| error.to_string())
    }
}

/// What a program asks for.
#[derive(Debug, PartialEq, Eq)]
pub enum ApiRequest {
    /// The whole view.
    View,
    /// The view with all that belongs to one zone.
    Zone(String),
    /// The events with higher numbers.
    Events(u64),
}

impl ApiRequest {
    /// Reads a path and its query. Returns `None` for another path. Unknown parameters are ignored.
    pub fn parse(path: &str, query: &str) -> Option<Result<ApiRequest, String>> {
        let parameter = |wanted: &str| {
            let mut parameters = form_urlencoded::parse(query.as_bytes());
            let found = parameters.find(|(name, _)| name == wanted);
            found.map(|(_, value)| value.into_owned())
        };
        match path {
            "/api/v1/interconnection" => Some(Ok(match parameter("zone") {
                None => ApiRequest::View,
                Some(zone) => ApiRequest::Zone(zone),
            })),
            "/api/v1/events" => Some(match parameter("after") {
                None => Ok(ApiRequest::Events(0)),
                Some(after) => match after.parse() {
                    Ok(number) => Ok(ApiRequest::Events(number)),
                    Err(_) => Err("after must be the number of an event".to_owned()),
                },
            }),
            _ => None,
        }
    }

    /// Returns the answer as JSON text, or `None` if there is no such zone.
    ///
    /// # Errors
    /// If it cannot be made.
    pub async fn answer(self, handle: &InterconnectionHandle) -> Result<Option<Bytes>, String> {
        let handle = handle.clone();
        let made = spawn_blocking_work(move || match self {
            ApiRequest::View => handle.json().map(Some),
            ApiRequest::Zone(name) => handle.zone(&name).map(|view| json(&view)).transpose(),
            ApiRequest::Events(after) => json(&handle.events_after(after)).map(Some),
        });
        made.await.map_err(|error| error.to_string())?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_and_queries_are_read() {
        let parse = |path, query| ApiRequest::parse(path, query);
        let view = "/api/v1/interconnection";
        assert_eq!(parse(view, ""), Some(Ok(ApiRequest::View)));
        assert_eq!(parse(view, "x=1&y"), Some(Ok(ApiRequest::View)));
        let zone = |name: &str| Some(Ok(ApiRequest::Zone(name.to_owned())));
        assert_eq!(parse(view, "zone=az1"), zone("az1"));
        assert_eq!(parse(view, "zone=a%26b+c%C3%A9%"), zone("a&b cé%"));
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
        assert_eq!(parse("/api/v1/", ""), None);
        assert_eq!(parse("/api/v1/events/", ""), None);
    }
}
