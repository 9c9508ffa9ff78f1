//! Failures of requests to the Kubernetes API.

use std::error::Error;
use std::fmt;
use std::time::Duration;

use hyper::StatusCode;
use serde::Deserialize;

/// Maximum number of characters of external text in a log line. Longer text is cut.
const MAX_QUOTED: usize = 300;

/// The kind of a failure. Each kind is logged once until a request succeeds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FailureKind {
    /// The files of the service account are unusable.
    Account,
    /// No response in time.
    Slow,
    /// No connection, or a response that cannot be parsed.
    Unreachable,
    /// An error response with this HTTP status.
    Refused(u16),
    /// An accepted patch that did not change the labels.
    Ignored,
}

#[derive(Debug)]
pub struct Failure {
    pub kind: FailureKind,
    /// The minimum delay before the next request (`Retry-After`), or `None` if the server does not set one.
    pub retry_after: Option<Duration>,
    text: String,
}

impl Failure {
    fn new(kind: FailureKind, text: impl Into<String>) -> Failure {
        Failure {
            kind,
            retry_after: None,
            text: text.into(),
        }
    }

    /// Creates the failure for unusable files of the service account.
    pub fn account(text: impl fmt::Display) -> Failure {
        Failure::new(FailureKind::Account, shortened(&text.to_string()))
    }

    /// Creates the failure for a request without a response within `limit`.
    pub fn slow(limit: Duration) -> Failure {
        let text = format!("the API server does not answer within {limit:?}");
        Failure::new(FailureKind::Slow, text)
    }

    /// Creates the failure for an accepted patch that did not change the labels.
    pub fn ignored() -> Failure {
        let text = "the API server accepted the patch but did not change the labels";
        Failure::new(FailureKind::Ignored, text)
    }

    /// Creates the failure for a response that is not a pod.
    pub fn not_a_pod() -> Failure {
        let text = "the API server's response does not describe a pod";
        Failure::new(FailureKind::Unreachable, text)
    }

    /// Creates the failure for a connection error.
    pub fn connection(error: &(dyn Error + 'static)) -> Failure {
        Failure::new(FailureKind::Unreachable, shortened(&chain(error)))
    }

    /// Creates the failure for an error response, whose body should be a `Status` object.
    pub fn refused(status: StatusCode, body: &[u8], retry_after: Option<Duration>) -> Failure {
        let code = status.as_u16();
        let advice = match code {
            401 | 403 => " (the service account needs the verbs get and patch on pods)",
            404 => " (no such pod: check POD_NAME and POD_NAMESPACE)",
            _ => "",
        };
        // The response may come from a proxy and have any body.
        let Status { reason, message } = serde_json::from_slice(body).unwrap_or_default();
        let text = shortened(&format!("{reason}: {message}"));
        let text = format!("the API server answers {code} {text}{advice}");
        Failure {
            retry_after,
            ..Failure::new(FailureKind::Refused(code), text)
        }
    }
}

/// The body of an error response.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Status {
    reason: String,
    message: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.text)
    }
}

/// Returns the text of an error and its causes. Causes that the text already contains are left out.
fn chain(error: &(dyn Error + 'static)) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let more = error.to_string();
        if !text.contains(&more) {
            text = format!("{text}: {more}");
        }
        cause = error.source();
    }
    text
}

fn shortened(text: &str) -> String {
    ovsdb_util::text::shortened(text, MAX_QUOTED).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_has_advice_and_bounded_text() {
        let body = serde_json::json!({"reason": "Forbidden", "message": "x".repeat(5000)});
        let failure = Failure::refused(StatusCode::FORBIDDEN, body.to_string().as_bytes(), None);
        assert_eq!(failure.kind, FailureKind::Refused(403));
        let text = failure.to_string();
        assert!(text.contains("403 Forbidden: xxx") && text.contains("get and patch"));
        assert!(text.len() < 500, "{text}");
    }

    #[test]
    fn refusal_may_have_any_body() {
        for body in ["", "<html>", "[]", r#"{"reason":7}"#] {
            let failure = Failure::refused(StatusCode::BAD_GATEWAY, body.as_bytes(), None);
            assert_eq!(failure.kind, FailureKind::Refused(502), "{body}");
        }
    }
}
