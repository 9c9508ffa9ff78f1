//! The screen of `events`.

use std::fmt::Write;

use ic_view::format::utc;
use ic_view::view::{Event, Subject};
use jiff::civil::Date;
use unicode_width::UnicodeWidthStr;

use crate::names::{name, sentence};
use crate::style::{DIM, paint};
use crate::width;
use crate::wrap::wrap;

/// Width of the time and the spaces after it.
const TIME: usize = 10;
/// Least number of columns beside the subjects. With fewer, texts stand below their subjects.
const MIN_ROOM: usize = 30;

/// Returns events as lines, oldest first.
pub fn events(events: &[Event]) -> String {
    match events {
        [] => "No events.\n".to_owned(),
        events => EventLog::default().lines(events),
    }
}

/// Turns events into lines as they happen. The columns stay where they are, and each day is named once.
#[derive(Debug, Default)]
pub struct EventLog {
    date: Option<Date>,
    /// The widest subject so far.
    width: usize,
}

impl EventLog {
    /// Returns the lines for the next events.
    pub fn lines(&mut self, events: &[Event]) -> String {
        let mut out = String::new();
        let subjects: Vec<String> = events.iter().map(|event| name(&event.subject)).collect();
        let widest = subjects.iter().map(|subject| subject.width()).max();
        self.width = self.width.max(widest.unwrap_or(0));
        for (event, subject) in events.iter().zip(subjects) {
            let time = utc(event.time);
            if self.date != Some(time.date()) {
                self.date = Some(time.date());
                let _ = writeln!(out, "{}", paint(&format!("{}, UTC", time.date()), DIM));
            }
            let time = paint(&time.strftime("%H:%M:%S").to_string(), DIM);
            let _ = write!(out, "{time}  {subject}");
            let mut indent = TIME + self.width + 2;
            let _ = if indent + MIN_ROOM <= width() {
                write!(out, "{:1$}", "", indent - TIME - subject.width())
            } else {
                indent = 2;
                write!(out, "\n{:indent$}", "")
            };
            let named = Subject::Zone(event.subject.clone());
            let lines = wrap(&sentence(&event.what, &[named]), width() - indent);
            let _ = writeln!(out, "{}", lines.join(&format!("\n{:indent$}", "")));
        }
        out
    }
}
