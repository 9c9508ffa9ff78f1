//! Log events as lines of JSON.

use serde_json::{Map, Value};
use tracing::Level;

use crate::logging::line::{Parts, max_length, now};

/// The members that every line can have. Fields of an event with these names are omitted.
const STANDARD_MEMBERS: [&str; 5] = ["time", "level", "db", "module", "message"];

impl Parts {
    /// Returns the line: an object with the members of [`STANDARD_MEMBERS`] in their order, followed by the event's
    /// fields.
    pub(crate) fn json_line(&self, module: &str, level: Level) -> String {
        let mut line = String::with_capacity(256);
        line.push('{');
        let mut member = |name: &str, value: &Value| {
            if line.len() > 1 {
                line.push(',');
            }
            line.push_str(&Value::from(name).to_string());
            line.push(':');
            line.push_str(&value.to_string());
        };
        member("time", &now().into());
        member("level", &level_name(level).into());
        if let Some(db) = self.tag.name() {
            member("db", &truncated(db, level));
        }
        member("module", &module.into());
        member("message", &truncated(&self.message, level));
        let mut fields = Map::new();
        for (name, value) in &self.fields {
            if !STANDARD_MEMBERS.contains(name) {
                let value = match value {
                    Value::String(text) => truncated(text, level),
                    other => other.clone(),
                };
                fields.insert((*name).to_owned(), value);
            }
        }
        for (name, value) in &fields {
            member(name, value);
        }
        line.push('}');
        ovsdb_util::text::json(line)
    }
}

fn truncated(text: &str, level: Level) -> Value {
    Value::from(ovsdb_util::text::shortened(text, max_length(level)))
}

fn level_name(level: Level) -> &'static str {
    match level {
        Level::ERROR => "error",
        Level::WARN => "warn",
        Level::INFO => "info",
        Level::DEBUG => "debug",
        Level::TRACE => "trace",
    }
}
