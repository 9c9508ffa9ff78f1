//! Counting errors by kind.

use memchr::memmem;
use ovsdb::Tag;
use ovsdb::json::{Document, Json};
use ovsdb_util::counters::CounterLabel;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    Ovsdb(Tag),
    /// Another error string, as for an unknown method or monitor.
    Other,
}

const COUNT: usize = Tag::ALL.len() + 1;

const ALL: [ErrorKind; COUNT] = {
    let mut all = [ErrorKind::Other; COUNT];
    let mut place = 0;
    while place < Tag::ALL.len() {
        all[place] = ErrorKind::Ovsdb(Tag::ALL[place]);
        place += 1;
    }
    all
};

impl CounterLabel for ErrorKind {
    const ALL: &'static [ErrorKind] = &ALL;

    fn index(self) -> usize {
        match self {
            ErrorKind::Ovsdb(tag) => tag as usize,
            ErrorKind::Other => COUNT - 1,
        }
    }

    fn name(self) -> &'static str {
        match self {
            ErrorKind::Ovsdb(tag) => tag.name(),
            ErrorKind::Other => "other",
        }
    }
}

/// Returns the error among a transaction's results, or `None` if it has succeeded.
///
/// Results may come from other servers, so only their text is available. A byte search avoids parsing most of them:
/// quotation marks inside strings are escaped, so it matches only a member named `error`. That can also be a column of
/// a selected row, so a match is confirmed by parsing.
pub(crate) fn error_of(results: &[u8]) -> Option<ErrorKind> {
    memmem::find(results, br#""error":""#)?;
    let document = Document::parse(results).ok()?;
    let error = document
        .root()
        .elements()
        .find_map(|result| result.member("error").and_then(Json::string))?;
    // All of this server's own errors have known tags.
    Some(Tag::from_name(&error).map_or(ErrorKind::Other, ErrorKind::Ovsdb))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_index_matches_position_in_all() {
        for (place, kind) in ErrorKind::ALL.iter().enumerate() {
            assert_eq!(kind.index(), place, "{}", kind.name());
        }
    }

    #[test]
    fn error_is_found_in_results_of_failed_transaction() {
        let cases: [(&str, Option<ErrorKind>); 7] = [
            ("[]", None),
            (r#"[{"count":1},{}]"#, None),
            (
                r#"[{},{"details":"x \"y\"","error":"timed out"},null]"#,
                Some(ErrorKind::Ovsdb(Tag::TimedOut)),
            ),
            (
                r#"[{"count":1},{"error":"constraint violation","syntax":"z"}]"#,
                Some(ErrorKind::Ovsdb(Tag::ConstraintViolation)),
            ),
            (r#"[{"error":"not yet invented"}]"#, Some(ErrorKind::Other)),
            (r#"[{"rows":[{"a":"\"error\":\"timed out\""}]}]"#, None),
            (r#"[{"rows":[{"error":"timed out"}]}]"#, None),
        ];
        for (results, kind) in cases {
            assert_eq!(error_of(results.as_bytes()), kind, "{results}");
        }
    }
}
