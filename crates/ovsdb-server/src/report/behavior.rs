//! Records client behavior that helps to identify the client's program and to diagnose its problems.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Instant;

use ovsdb::json::{Document, Json};

use super::CertificateReport;

/// Maximum length of a comment or an error's text that is kept, in bytes. The rest is cut off.
const MAX_TEXT: usize = 2048;
/// Maximum number of [`Behavior::comments`], and their length together in bytes. The oldest ones are dropped.
const MAX_COMMENTS: usize = 64;
const MAX_COMMENT_BYTES: usize = 2 * MAX_TEXT;

/// What a client has done in its session.
///
/// The registry also keeps this for many ended sessions, so the large parts that most sessions lack are boxed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Behavior {
    /// Host of the follower that handed the session over, or `None` if the client connected directly.
    pub via: Option<String>,
    /// The address of this server to which the client has connected. `None` for a Unix socket, and if a follower has
    /// handed the session over.
    pub server_address: Option<SocketAddr>,
    /// The user ID of a client on a Unix socket. `None` for other clients, and if it is unknown.
    pub uid: Option<u32>,
    /// When the leader told the client to try its next address, if it has.
    pub moved_at: Option<Instant>,
    /// The common name of its certificate. `None` if it has shown none.
    pub certificate: Option<String>,
    pub certificate_report: Option<Box<CertificateReport>>,
    /// The last monitor per database that was requested in the style of Open vSwitch's client library.
    pub monitors: Vec<LibraryMonitor>,
    /// Whether the client has enabled `set_db_change_aware`, as daemons do and commands do not.
    pub is_change_aware: bool,
    /// Whether the client has ever requested a lock.
    pub has_requested_lock: bool,
    /// Whether the client continued after first reading the server's role. `None` until the session ends, and also if
    /// the client did not begin by reading the role.
    pub has_accepted_role: Option<bool>,
    /// The comment of its last writing transaction. Only kept for change-aware clients of that library.
    pub comment: String,
    /// Recent comments, kept for every kind of client. Each applies to the commits after its sequence number.
    pub comments: VecDeque<(u64, String)>,
    /// Why its last writing transaction has failed. `None` if it has succeeded, or if there was none.
    pub rejection: Option<Box<Rejection>>,
}

/// A monitor with the ID `["monid", DATABASE]`, which Open vSwitch's C library uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LibraryMonitor {
    pub database: String,
    /// The tables whose columns the request lists. A relay lists none.
    pub tables: Vec<String>,
    /// Whether the request lists the column `nb_ic_cfg`, which indicates the release of an `ovn-ic`.
    pub has_counter: bool,
}

/// A session's latest failed write transaction, and the run of consecutive failures that it belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    /// The error string, such as `constraint violation`.
    pub error: String,
    pub details: String,
    /// Number of transactions that have failed in a row.
    pub count: u64,
    /// When the first of them failed.
    pub first: Instant,
    /// When the last of them failed.
    pub last: Instant,
}

impl Behavior {
    /// Returns the library's monitor of a database, or `None` if there was none.
    pub fn monitor(&self, database: &str) -> Option<&LibraryMonitor> {
        self.monitors.iter().find(|it| it.database == database)
    }

    /// Returns the comment of the session's commit with a sequence number. Empty if it has none, or if that is unknown.
    pub fn comment_of(&self, sequence: u64) -> &str {
        let found = self.comments.iter().rfind(|(after, _)| *after < sequence);
        found.map_or("", |(_, comment)| comment)
    }

    pub(crate) fn add_comment(&mut self, sequence: u64, comment: &str) {
        let comments = &mut self.comments;
        comments.push_back((sequence, comment.to_owned()));
        while comments.len() > MAX_COMMENTS
            || comments.iter().map(|(_, it)| it.len()).sum::<usize>() > MAX_COMMENT_BYTES
        {
            comments.pop_front();
        }
    }

    pub(crate) fn add_monitor(&mut self, monitor: LibraryMonitor) {
        self.monitors.retain(|it| it.database != monitor.database);
        self.monitors.push(monitor);
    }

    /// Records a failed transaction, given its results.
    pub(crate) fn add_rejection(&mut self, now: Instant, results: &[u8]) {
        let Ok(document) = Document::parse(results) else {
            return;
        };
        let mut results = document.root().elements();
        let Some(failure) = results.find(|result| result.member("error").is_some()) else {
            return;
        };
        let text = |name| {
            let text = failure.member(name).and_then(Json::string);
            bounded(&text.unwrap_or_default()).to_owned()
        };
        let former = self.rejection.take();
        let (count, first) = former.map_or((0, now), |former| (former.count, former.first));
        self.rejection = Some(Box::new(Rejection {
            error: text("error"),
            details: text("details"),
            count: count.saturating_add(1),
            first,
            last: now,
        }));
    }
}

impl LibraryMonitor {
    /// Reads the parameters of a valid monitor request. Returns `None` if its ID is not that of the library.
    pub(crate) fn parse(params: Json<'_>) -> Option<LibraryMonitor> {
        let (database, id) = (params.element(0)?.string()?, params.element(1)?);
        if !(id.element(0)?.is_string("monid") && id.element(1)?.is_string(&database)) {
            return None;
        }
        let lists_columns = |requests: Json<'_>| {
            let first = requests.element(0);
            first.is_some_and(|request| request.member("columns").is_some())
        };
        let tables = params.element(2)?.members();
        let tables = tables.filter(|(_, requests)| lists_columns(*requests));
        let mut has_counter = false;
        let mut tables: Vec<String> = tables
            .filter_map(|(name, requests)| {
                let mut columns = requests.element(0)?.member("columns")?.elements();
                has_counter |= columns.any(|column| column.is_string("nb_ic_cfg"));
                Some(name.string()?.into_owned())
            })
            .collect();
        // A valid request names only tables of the schema, but may name each of them many times.
        tables.sort_unstable();
        tables.dedup();
        tables.shrink_to_fit();
        Some(LibraryMonitor {
            database: database.into_owned(),
            tables,
            has_counter,
        })
    }
}

/// Truncates a text to at most `MAX_TEXT` bytes, at a character boundary.
pub(crate) fn bounded(text: &str) -> &str {
    let ends = (0..=text.len().min(MAX_TEXT)).rev();
    ends.filter_map(|end| text.get(..end)).next().unwrap_or("")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_monitors_of_the_library_are_read() {
        let tables = |params: &str| {
            let document = Document::parse(params.as_bytes()).expect("JSON");
            LibraryMonitor::parse(document.root()).map(|monitor| monitor.tables.join(" "))
        };
        let daemon = r#"["D",["monid","D"],{"B":[{"columns":[]}],"A":[{"columns":["a"]}]}]"#;
        assert_eq!(tables(daemon).as_deref(), Some("A B"));
        let relay = r#"["D",["monid","D"],{"A":[{}]}]"#;
        assert_eq!(tables(relay).as_deref(), Some(""));
        for id in [
            "null",
            "7",
            r#""monid""#,
            r#"{"id":"monid"}"#,
            r#"["monid"]"#,
        ] {
            let params = format!(r#"["D",{id},{{"A":[{{"columns":["a"]}}]}}]"#);
            assert_eq!(tables(&params), None, "{id}");
        }
    }

    #[test]
    fn commit_has_the_last_comment_before_it_while_that_is_kept() {
        let mut behavior = Behavior::default();
        for (sequence, comment) in [(3, "failed"), (3, "a"), (7, "b")] {
            behavior.add_comment(sequence, comment);
        }
        assert_eq!(
            [3, 4, 7, 8].map(|it| behavior.comment_of(it)),
            ["", "a", "a", "b"]
        );
        for sequence in [8, 9] {
            behavior.add_comment(sequence, &"c".repeat(MAX_TEXT));
        }
        assert_eq!((behavior.comment_of(8), behavior.comments.len()), ("", 2));
    }

    #[test]
    fn rejections_in_a_row_are_counted_and_their_text_is_bounded() {
        let (mut behavior, first) = (Behavior::default(), Instant::now());
        let last = first + Duration::from_secs(5);
        behavior.add_rejection(first, br#"[{"error":"timed out"},null]"#);
        let long = format!("a{}", "é".repeat(MAX_TEXT));
        let results = format!(r#"[{{}},{{"error":"constraint violation","details":"{long}"}}]"#);
        behavior.add_rejection(last, results.as_bytes());
        let expected = Rejection {
            error: "constraint violation".to_owned(),
            details: long[..MAX_TEXT - 1].to_owned(),
            count: 2,
            first,
            last,
        };
        assert_eq!(behavior.rejection, Some(Box::new(expected)));
    }
}
