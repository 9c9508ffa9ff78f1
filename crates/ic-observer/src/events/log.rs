//! The log of recent events.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use ic_view::format;
use ic_view::text::Text;
use ic_view::view::{Event, LocalAuthor, Timestamp};

use super::history::{History, MAX_EVENTS, shorten_author, shorten_event};
use super::starts;
use crate::clock_step::ClockStep;
use crate::time::Time;

/// Maximum number of events per subject within [`LIMIT_TIME`]. Further ones are counted and summarized in one event.
const MAX_PER_SUBJECT: u32 = 30;

/// See [`MAX_PER_SUBJECT`].
const LIMIT_TIME: Duration = Duration::from_secs(600);

/// Maximum number of subjects with their own rate limit. All further subjects share one.
const MAX_SUBJECTS: usize = 2_000;

/// Maximum difference between the times of an event and its repetition.
const REPETITION_TOLERANCE: Duration = Duration::from_secs(1);

/// The recent events. Takes observer times, and stores wall-clock times.
#[derive(Debug, Default)]
pub struct EventLog {
    events: VecDeque<Event>,
    last_number: u64,
    /// The number up to which [`EventLog::take_new`] has returned events.
    taken: u64,
    /// The number up to which [`EventLog::take_unsaved`] has returned events.
    saved: u64,
    /// The number of the last event of a former observer in this process, or 0 if there was none.
    inherited: u64,
    /// The number of the last event from the previous run, or 0 if there was none.
    restored: u64,
    /// Whether events have been moved in time or replaced since [`EventLog::take_is_revised`] was last called.
    is_revised: bool,
    pub(crate) step: ClockStep,
    limits: BTreeMap<String, Limit>,
}

/// The rate limit state for one subject.
#[derive(Debug)]
struct Limit {
    began: Timestamp,
    recorded: u32,
    left_out: u32,
}

impl EventLog {
    /// Creates a log with the events from the previous run, which have already been logged and saved.
    pub fn with_history(history: &History) -> EventLog {
        let last_number = history.events.back().map_or(0, |event| event.number);
        EventLog {
            events: history.events.clone(),
            last_number,
            taken: last_number,
            saved: last_number,
            restored: last_number,
            ..EventLog::default()
        }
    }

    /// Shifts this run's events by the clock step, so that they keep their ages and order. Events from earlier runs are
    /// not shifted: a clock that was wrong at startup says nothing about them.
    pub fn set_clock_step(&mut self, step: ClockStep) {
        let change = ClockStep(step.0.saturating_sub(self.step.0));
        self.step = step;
        if change.0 != 0 {
            for event in self
                .events
                .iter_mut()
                .filter(|it| it.number > self.restored)
            {
                event.time = change.apply(event.time);
                self.is_revised = true;
            }
        }
    }

    /// Returns whether events have been moved in time or replaced since the last call.
    pub fn take_is_revised(&mut self) -> bool {
        std::mem::take(&mut self.is_revised)
    }

    /// Records that the observer restarts. It will reread the last commits, which must not produce duplicate events.
    pub fn start_again(&mut self) {
        self.inherited = self.last_number;
    }

    /// Adds an event about changed rows, unless there are too many about its subject. Returns whether it was added.
    pub fn add_limited(
        &mut self,
        now: Timestamp,
        time: Timestamp,
        subject: &str,
        what: Text,
    ) -> bool {
        let time_of_day = self.step.apply(time);
        let is_same = |event: &Event| {
            event.number <= self.inherited
                && event.time.apart(time_of_day) <= REPETITION_TOLERANCE
                && (event.subject.as_str(), &event.what) == (subject, &what)
        };
        // Event numbers are timestamps, so a change after the last inherited event cannot be a duplicate.
        if time_of_day <= self.inherited && self.events.iter().any(is_same) {
            return false;
        }
        let key = if self.limits.len() < MAX_SUBJECTS || self.limits.contains_key(subject) {
            subject
        } else {
            ""
        };
        let limit = self.limits.entry(key.to_owned()).or_insert(Limit {
            began: now,
            recorded: 0,
            left_out: 0,
        });
        if limit.recorded >= MAX_PER_SUBJECT {
            limit.left_out = limit.left_out.saturating_add(1);
            return false;
        }
        limit.recorded += 1;
        self.add(now, time, subject, what);
        true
    }

    /// Reports how many events were suppressed, once their rate limit period has ended.
    pub fn tick(&mut self, now: Timestamp) {
        let is_over = |limit: &Limit| now.since(limit.began) >= LIMIT_TIME;
        let mut over = Vec::new();
        self.limits.retain(|subject, limit| {
            if is_over(limit) && limit.left_out > 0 {
                over.push((subject.clone(), limit.left_out));
            }
            !is_over(limit)
        });
        for (subject, count) in over {
            let count = format::count(u64::from(count));
            let what = format!("{count} more events in 10 min, which are not listed");
            self.add(now, now, &subject, Text::from(what.as_str()));
        }
    }

    /// Adds an event that is not rate-limited: a command, or a change to a connection or a member.
    pub fn add(&mut self, now: Timestamp, time: Timestamp, subject: &str, mut what: Text) {
        let mut subject = subject.to_owned();
        shorten_event(&mut subject, &mut what);
        // Numbers also increase across a restart, so that a client that asks for later events misses none.
        let next = self.last_number.saturating_add(1);
        self.last_number = next.max(self.step.apply(now));
        self.events.push_back(Event {
            number: self.last_number,
            time: self.step.apply(time),
            subject,
            what,
            author: LocalAuthor::default(),
        });
        if self.events.len() > MAX_EVENTS {
            self.events.pop_front();
        }
    }

    /// Adds the event that the server has started at `time`. It may replace that of the previous start.
    pub fn add_start(&mut self, now: Timestamp, time: Timestamp, host: &str, program: &str) {
        let start = starts::describe(&self.events, self.step.apply(time), program);
        if let Some(number) = start.replaces {
            self.events.retain(|event| event.number != number);
            self.is_revised = true;
        }
        self.add(now, time, host, start.what);
    }

    /// Sets the author of the event that has just been added.
    pub fn attribute_last(&mut self, mut author: LocalAuthor) {
        shorten_author(&mut author);
        if let Some(event) = self.events.back_mut() {
            event.author = author;
        }
    }

    /// Returns the events since the last call.
    pub fn take_new(&mut self) -> Vec<Event> {
        let after = std::mem::replace(&mut self.taken, self.last_number);
        self.after(after)
    }

    /// Returns the events since the last call, for the file.
    pub fn take_unsaved(&mut self) -> Vec<Event> {
        let after = std::mem::replace(&mut self.saved, self.last_number);
        self.after(after)
    }

    /// Returns the events after `number`.
    pub fn after(&self, number: u64) -> Vec<Event> {
        let events = self.events.iter();
        events
            .filter(|event| event.number > number)
            .cloned()
            .collect()
    }

    /// Returns all events sorted by time, so that an event that was noticed late appears where it happened.
    pub fn by_time(&self) -> Vec<Event> {
        let mut events = self.after(0);
        events.sort_by_key(|event| (event.time, event.number));
        events
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::history::MAX_WHOLE_TEXT;

    #[test]
    fn many_events_about_a_subject_are_counted() {
        let mut events = EventLog::default();
        for second in 0..100 {
            events.add_limited(
                second * 1000,
                second * 1000,
                "az1",
                Text::from("advertises"),
            );
        }
        events.add_limited(100_000, 100_000, "az2", Text::from("advertises"));
        assert_eq!(events.take_new().len(), 31);
        let end = 0.plus(LIMIT_TIME);
        events.tick(end);
        let [event] = events.take_new().try_into().expect("an event");
        assert_eq!(event.subject, "az1");
        let text = "70 more events in 10 min, which are not listed";
        assert_eq!(event.what.to_string(), text);
        events.add_limited(end, end, "az1", Text::from("advertises"));
        assert_eq!(events.take_new().len(), 1);
    }

    #[test]
    fn numbers_grow_and_old_events_are_dropped() {
        let mut events = EventLog::default();
        for number in 0..1000 {
            let subject = format!("az{number}");
            events.add_limited(
                5,
                1000 - number,
                &subject,
                Text::from("x".repeat(1000).as_str()),
            );
        }
        let all = events.after(0);
        assert_eq!(all.len(), MAX_EVENTS);
        assert!(all.is_sorted_by(|a, b| a.number < b.number));
        assert!(events.by_time().is_sorted_by(|a, b| a.time < b.time));
        assert_eq!(all[0].what.to_string().chars().count(), MAX_WHOLE_TEXT + 1);
    }

    #[test]
    fn commit_that_is_read_again_is_no_second_event() {
        let mut events = EventLog::default();
        events.add_limited(7_000, 5_000, "az1", Text::from("registered"));
        events.start_again();
        events.add_limited(9_000, 5_003, "az1", Text::from("registered"));
        assert_eq!(events.take_new().len(), 1);
        events.add_limited(11_000, 9_000, "az1", Text::from("registered"));
        assert_eq!(events.take_new().len(), 1);
    }
}
