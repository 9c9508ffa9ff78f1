//! The patterns of log lines, as `vlog/set PATTERN:...` sets them (ovs-appctl(8)).

use std::fmt::Write;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::logging::names::{Facility, Level};

/// The default pattern of `ovsdb-server` for syslog.
pub(crate) const SYSLOG: &str = "ovs|%05N|%c%T|%p|%m";
/// The default pattern of `ovsdb-server` for the console.
pub(crate) const CONSOLE: &str = "%D{%Y-%m-%dT%H:%M:%SZ}|%05N|%c%T|%p|%m";
/// The default pattern of `ovsdb-server` for log files.
pub(crate) const FILE: &str = "%D{%Y-%m-%dT%H:%M:%S.###Z}|%05N|%c%T|%p|%m";

/// The time format of `%d` and `%D` without braces.
const DEFAULT_TIME_FORMAT: &str = "%Y-%m-%d %H:%M:%S.###";
/// Maximum field width, in characters. A larger width in a pattern is reduced to it.
const MAX_WIDTH: usize = 1000;

/// A parsed pattern.
#[derive(Debug, Clone)]
pub(crate) struct Pattern {
    text: String,
    parts: Vec<Part>,
}

#[derive(Debug, Clone)]
enum Part {
    Text(String),
    Value {
        value: Value,
        /// The minimum width, in characters.
        width: usize,
        /// Whether the value is left-justified.
        left: bool,
        /// Whether the padding is zeros instead of spaces.
        zeros: bool,
    },
}

#[derive(Debug, Clone)]
enum Value {
    Program,
    Priority,
    Module,
    Time {
        utc: bool,
        format: String,
    },
    Host,
    Message,
    Number,
    LineEnd,
    Level,
    Process,
    Age,
    Thread,
    ThreadIfNotMain,
    /// The character after a `%` that starts no known conversion.
    Literal(char),
}

/// The values for the conversions of a pattern, except for the message.
pub(crate) struct EventDetails<'a> {
    pub(crate) program: &'a str,
    /// The name of the process if it is not the main one, such as `monitor`; otherwise empty.
    pub(crate) subprogram: &'a str,
    pub(crate) host: &'a str,
    pub(crate) facility: Option<Facility>,
    pub(crate) module: &'a str,
    pub(crate) level: Level,
    pub(crate) number: u64,
    pub(crate) now: Timestamp,
    /// Time since the start of the program, in milliseconds.
    pub(crate) age: u128,
}

impl Pattern {
    /// Reads a pattern. It cannot fail: unknown conversions are literal text.
    pub(crate) fn parse(text: &str) -> Pattern {
        let mut parts = Vec::new();
        let mut rest = text;
        while !rest.is_empty() {
            let (plain, conversion) = rest.split_once('%').unwrap_or((rest, ""));
            let mut plain = plain.to_owned();
            let (part, after) = parse_conversion(conversion);
            if part.is_none() && plain.len() < rest.len() {
                // A `%` without a conversion at the end of the pattern is literal.
                plain.push('%');
            }
            if !plain.is_empty() {
                parts.push(Part::Text(plain));
            }
            parts.extend(part);
            rest = after;
        }
        let text = text.to_owned();
        Pattern { text, parts }
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    /// Returns the line of an event, without a line end.
    pub(crate) fn line(&self, details: &EventDetails<'_>, message: &str) -> String {
        let mut line = String::with_capacity(message.len() + 96);
        for part in &self.parts {
            match part {
                Part::Text(text) => line.push_str(text),
                Part::Value {
                    value,
                    width,
                    left,
                    zeros,
                } => {
                    let begin = line.len();
                    value.put(&mut line, details, message);
                    if *width > 0 {
                        let length = line[begin..].chars().count();
                        let pad = if *zeros { "0" } else { " " };
                        let pad = pad.repeat(width.saturating_sub(length));
                        let at = if *left { line.len() } else { begin };
                        line.insert_str(at, &pad);
                    }
                }
            }
        }
        line
    }
}

/// Reads the conversion after a `%`. Returns it with the rest of the text, or `None` if the text ends before the
/// conversion's letter.
fn parse_conversion(text: &str) -> (Option<Part>, &str) {
    let (left, text) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text),
    };
    let (zeros, text) = match text.strip_prefix('0') {
        Some(rest) => (true, rest),
        None => (false, text),
    };
    let digits = text.len() - text.trim_start_matches(|c: char| c.is_ascii_digit()).len();
    // A number that overflows is too large as well; without digits, the width is 0.
    let width = text[..digits]
        .parse()
        .unwrap_or(MAX_WIDTH * usize::from(digits > 0));
    let text = &text[digits..];
    let mut characters = text.chars();
    let Some(letter) = characters.next() else {
        return (None, "");
    };
    let text = characters.as_str();
    let (value, text) = match letter {
        'A' => (Value::Program, text),
        'B' => (Value::Priority, text),
        'c' => (Value::Module, braces(text).1),
        'd' | 'D' => {
            let (format, text) = braces(text);
            let format = format.unwrap_or(DEFAULT_TIME_FORMAT).to_owned();
            let utc = letter == 'D';
            (Value::Time { utc, format }, text)
        }
        'E' => (Value::Host, text),
        'm' => (Value::Message, text),
        'N' => (Value::Number, text),
        'n' => (Value::LineEnd, text),
        'p' => (Value::Level, text),
        'P' => (Value::Process, text),
        'r' => (Value::Age, text),
        't' => (Value::Thread, text),
        'T' => (Value::ThreadIfNotMain, text),
        other => (Value::Literal(other), text),
    };
    let part = Part::Value {
        value,
        width: width.min(MAX_WIDTH),
        left,
        zeros,
    };
    (Some(part), text)
}

/// Returns the text in braces at the beginning of `text`, if any, and the rest.
fn braces(text: &str) -> (Option<&str>, &str) {
    match text.strip_prefix('{') {
        Some(inner) => {
            let (inside, rest) = inner.split_once('}').unwrap_or((inner, ""));
            (Some(inside), rest)
        }
        None => (None, text),
    }
}

impl Value {
    fn put(&self, line: &mut String, details: &EventDetails<'_>, message: &str) {
        // A write to a string cannot fail.
        let _ = match self {
            Value::Program => line.write_str(details.program),
            Value::Priority => {
                let facility = details.facility.unwrap_or(Facility::LOCAL0);
                write!(line, "{}", facility.priority(details.level))
            }
            Value::Module => line.write_str(details.module),
            Value::Time { utc, format } => line.write_str(&time(details.now, *utc, format)),
            Value::Host => line.write_str(details.host),
            Value::Message => line.write_str(message.trim_end_matches('\n')),
            Value::Number => write!(line, "{}", details.number),
            Value::LineEnd => line.write_char('\n'),
            Value::Level => line.write_str(details.level.name()),
            Value::Process => write!(line, "{}", std::process::id()),
            Value::Age => write!(line, "{}", details.age),
            Value::Thread => line.write_str(match details.subprogram {
                "" => "main",
                name => name,
            }),
            Value::ThreadIfNotMain => match details.subprogram {
                "" => Ok(()),
                name => write!(line, "({name})"),
            },
            Value::Literal(c) => line.write_char(*c),
        };
    }
}

/// Formats a time as strftime(3), with `#` for the digits of the second's fraction. Returns an invalid format
/// unchanged.
pub(crate) fn time(now: Timestamp, utc: bool, format: &str) -> String {
    let zone = if utc {
        TimeZone::UTC
    } else {
        TimeZone::system()
    };
    let formatted = jiff::fmt::strtime::format(format, &now.to_zoned_datetime(zone));
    let text = formatted.unwrap_or_else(|_| format.to_owned());
    let Some(begin) = text.find('#') else {
        return text;
    };
    let digit_count = text[begin..].len() - text[begin..].trim_start_matches('#').len();
    let millis = now.as_millisecond().rem_euclid(1000);
    let mut digits = format!("{millis:03}");
    digits.truncate(digit_count);
    let digits = format!("{digits:0<digit_count$}");
    format!("{}{digits}{}", &text[..begin], &text[begin + digit_count..])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(pattern: &str) -> String {
        let details = EventDetails {
            program: "program",
            subprogram: "",
            host: "host",
            facility: None,
            module: "module",
            level: Level::Warning,
            number: 7,
            now: Timestamp::from_millisecond(1_767_225_600_045).expect("a time"),
            age: 5,
        };
        Pattern::parse(pattern).line(&details, "message\n")
    }

    #[test]
    fn patterns_are_formatted_as_by_ovsdb_server() {
        for (pattern, expected) in [
            ("%p|%m", "WARN|message"),
            (FILE, "2026-01-01T00:00:00.045Z|00007|module|WARN|message"),
            (CONSOLE, "2026-01-01T00:00:00Z|00007|module|WARN|message"),
            (SYSLOG, "ovs|00007|module|WARN|message"),
            ("%D", "2026-01-01 00:00:00.045"),
            ("%D{%H:%M:%S.#####}", "00:00:00.04500"),
            ("%D{%H", "00"),
            ("%D{%!}", "%!"),
            ("%A %B %c{x}%E %n%r", "program 132 modulehost \n5"),
            ("[%-8p|%8p|%-08p|%2p]", "[WARN    |    WARN|WARN0000|WARN]"),
            ("%t%T%%%z%", "main%z%"),
            ("%", "%"),
            ("", ""),
            ("%-", "%"),
        ] {
            assert_eq!(line(pattern), expected, "{pattern}");
        }
        let long = line("%99999999999999999999999999p");
        assert_eq!(long.len(), MAX_WIDTH);
        assert_eq!(line("%P"), std::process::id().to_string());
    }

    #[test]
    fn subprogram_is_thread_name() {
        let details = EventDetails {
            program: "",
            subprogram: "monitor",
            host: "",
            facility: Some(Facility::DAEMON),
            module: "",
            level: Level::Error,
            number: 0,
            now: Timestamp::UNIX_EPOCH,
            age: 0,
        };
        let line = Pattern::parse("%t|%T|%B").line(&details, "");
        assert_eq!(line, "monitor|(monitor)|27");
    }
}
