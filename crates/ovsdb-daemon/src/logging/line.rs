//! The text of log lines.

use std::fmt;

use serde_json::Value;
use tracing::field::{Field, Visit};
use tracing::{Event, Level};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};

use crate::logging::DatabaseName;

/// Maximum length of a line's message, in characters. A longer message is truncated.
pub(crate) const MAX_LENGTH: usize = 8000;
/// Maximum length of a message at level debug, where messages contain the JSON of clients.
const MAX_DEBUG_LENGTH: usize = 65536;

/// Returns the maximum length of a message at a level, in characters.
pub(crate) fn max_length(level: Level) -> usize {
    if level > Level::INFO {
        MAX_DEBUG_LENGTH
    } else {
        MAX_LENGTH
    }
}

/// The parts of an event that its line contains.
#[derive(Default)]
pub(crate) struct Parts {
    pub(crate) message: String,
    /// The fields of the event other than `message` and `db`, in their order.
    pub(crate) fields: Vec<(&'static str, Value)>,
    pub(crate) tag: DatabaseTag,
    /// Whether the text must equal that of `ovsdb-server`, and the database's name is not added to it.
    pub(crate) verbatim: bool,
}

/// The database that an event or a span is about.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct DatabaseTag {
    /// The database whose log file the event goes to; `None` for the log files of both.
    pub(crate) database: Option<DatabaseName>,
    /// The name of any other database.
    pub(crate) other: Option<String>,
}

impl DatabaseTag {
    /// Stores the value of the field `db`.
    fn set(&mut self, name: &str) {
        self.other = Some(name.to_owned());
    }

    /// Looks the stored name up among the short and the full names of the databases that can have a log file.
    pub(crate) fn resolve(&mut self, databases: [DatabaseName; 2]) {
        let name: Option<&str> = self.other.as_deref();
        let has_name = |it: &DatabaseName| name == Some(it.short) || name == Some(it.full);
        self.database = databases.into_iter().find(has_name);
        if self.database.is_some() {
            self.other = None;
        }
    }

    /// Returns whether no database is set.
    pub(crate) fn is_empty(&self) -> bool {
        self.database.is_none() && self.other.is_none()
    }

    /// Returns the name for the member `db` of a JSON line, or `None` if no database is set.
    pub(crate) fn name(&self) -> Option<&str> {
        let short = self.database.map(|it| it.short);
        short.or(self.other.as_deref())
    }
}

impl Parts {
    pub(crate) fn of(event: &Event<'_>) -> Parts {
        let mut parts = Parts::default();
        event.record(&mut parts);
        // Lines about changed rows have the format of `ovsdb-server`.
        parts.verbatim = event.metadata().target() == "transaction";
        parts
    }

    /// Returns the text of a line for a destination with the lines of both databases: it names the database.
    pub(crate) fn named_text(&self, max_length: usize) -> String {
        let mut text = self.text(max_length);
        if let Some(database) = self.tag.database
            && !self.verbatim
            && !self.message.starts_with(database.full)
        {
            text.push_str(" db=");
            text.push_str(database.short);
        }
        text
    }

    /// Returns the message and the fields on one line, truncated to `max_length` characters.
    pub(crate) fn text(&self, max_length: usize) -> String {
        let mut text = String::with_capacity(128);
        // Text of a client may contain line ends. Escaped, they cannot forge log lines.
        let mut push = |part: &str| text.push_str(&ovsdb_util::text::line(part));
        push(&self.message);
        if let Some(other) = &self.tag.other
            && !self.verbatim
            && !self.message.starts_with(other.as_str())
        {
            push(&format!(" db={other}"));
        }
        for (name, value) in &self.fields {
            match value {
                Value::String(value) => push(&format!(" {name}={value}")),
                value => push(&format!(" {name}={value}")),
            }
        }
        ovsdb_util::text::shortened(&text, max_length).into_owned()
    }
}

/// Returns the current time in UTC with milliseconds (RFC 3339).
pub(crate) fn now() -> String {
    let mut time = String::with_capacity(128);
    // It fails only if the clock does. The line is written without a time then.
    let _ = SystemTime.format_time(&mut Writer::new(&mut time));
    if let Some(point) = time.find('.') {
        time.truncate(point + 4);
        time.push('Z');
    }
    time
}

impl Parts {
    fn push(&mut self, field: &Field, value: Value) {
        self.fields.push((field.name(), value));
    }
}

impl Visit for Parts {
    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            "db" => self.tag.set(value),
            "message" => value.clone_into(&mut self.message),
            _ => self.push(field, value.into()),
        }
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.push(field, value.into());
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.push(field, value.into());
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.push(field, value.into());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.push(field, value.into());
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}

impl Visit for DatabaseTag {
    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "db" {
            self.set(value);
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}
