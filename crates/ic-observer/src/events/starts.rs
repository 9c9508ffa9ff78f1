//! The event for a server's start. After an outage of all servers, it is the only trace, as no server saw the outage.
//!
//! A server in a crash loop must not push out the events that explain the loop. So the starts in a row are counted, and
//! all but the first ones share one event. The count is read back from the event's text, which keeps it in a form that
//! every version stores.

use std::collections::VecDeque;
use std::time::Duration;

use ic_view::text::{Text, text};
use ic_view::view::{Event, Timestamp};

use crate::time::Time;

/// Maximum time between two starts that count as in a row.
const MAX_GAP: Duration = Duration::from_secs(600);
/// Maximum number of events for starts in a row. A further start replaces the last one.
const MAX_LISTED: u64 = 5;

const BEGINNING: &str = "server started (";
const COUNT_END: &str = " times in quick succession";

/// The event for a start.
pub struct Start {
    pub what: Text,
    /// The number of the event that this one replaces, or `None` if all are kept.
    pub replaces: Option<u64>,
}

/// Returns the event for a start of `program` at a wall-clock time.
pub fn describe(events: &VecDeque<Event>, time: Timestamp, program: &str) -> Start {
    let mut earlier = events.iter().rev();
    let last = earlier.find_map(|event| Some((event, starts_in_a_row(event)?)));
    let what = text!("{}{})", BEGINNING, program);
    match last.filter(|(event, _)| event.time.apart(time) <= MAX_GAP) {
        None => Start {
            what,
            replaces: None,
        },
        Some((event, count)) => Start {
            what: text!("{}, {}{}", what, count.saturating_add(1), COUNT_END),
            replaces: (count >= MAX_LISTED).then_some(event.number),
        },
    }
}

/// Returns the count of a start's event, or `None` for any other event.
fn starts_in_a_row(event: &Event) -> Option<u64> {
    let what = event.what.to_string();
    match what.strip_prefix(BEGINNING)?.strip_suffix(COUNT_END) {
        Some(rest) => rest.rsplit(' ').next()?.parse().ok(),
        None => Some(1),
    }
}

#[cfg(test)]
mod tests {
    use ic_view::view::LocalAuthor;

    use crate::events::history::{History, HistoryChange};
    use crate::observer::Observer;

    /// Starts a server on a history, and applies what it saves as it is read from a file.
    fn start(history: &mut History, second: u64, act: impl FnOnce(&mut Observer)) {
        let mut observer = Observer::new("a".to_owned());
        observer.restore_history(history);
        observer.server_started(second * 1000, second * 1000, "p 1");
        act(&mut observer);
        let change = observer.take_history_change();
        let stored = serde_json::to_string(&change).expect("JSON");
        history.apply(HistoryChange {
            is_whole: change.is_whole,
            ..serde_json::from_str(&stored).expect("a change")
        });
    }

    #[test]
    fn crash_loop_keeps_the_other_events_and_shows_its_first_and_last_start() {
        let mut history = History::default();
        start(&mut history, 1, |observer| {
            observer.record(1_500, "b", "restored".into(), LocalAuthor::default());
        });
        for second in (2..=1000).chain([1601]) {
            start(&mut history, second, |_| {});
        }
        let events = history.events.iter();
        let events: Vec<_> = events
            .map(|it| format!("{} {}", it.time, it.what))
            .collect();
        let expected = [
            "1000 server started (p 1)",
            "1500 restored",
            "2000 server started (p 1), 2 times in quick succession",
            "3000 server started (p 1), 3 times in quick succession",
            "4000 server started (p 1), 4 times in quick succession",
            "1000000 server started (p 1), 1000 times in quick succession",
            "1601000 server started (p 1)",
        ];
        assert_eq!(events, expected);
    }
}
