//! The basic elements of the page. All user-supplied text passes through this module.

use std::borrow::Cow;

use ic_view::format;
use ic_view::text::{Span, Text};
use ic_view::view::{Timestamp, View};
use jiff::civil::DateTime;
use maud::{Markup, Render, html};

use crate::commands;

/// Maximum width of a name in a text, in columns. Any name of Kubernetes fits. A longer one loses its middle.
pub const NAME_COLUMNS: usize = 64;
/// Maximum length of a name that a tooltip or a zone's details show whole.
const WHOLE_NAME: usize = 300;

/// Returns a text as one line, in which invisible characters are visible.
pub fn visible(text: &str) -> Cow<'_, str> {
    // Most texts are short and plain, and there are thousands of them.
    if text.len() <= WHOLE_NAME && text.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
        Cow::Borrowed(text)
    } else {
        ovsdb_util::text::line(text)
    }
}

/// Returns a name that a user has chosen.
pub fn name(name: &str) -> Markup {
    name_within(name, NAME_COLUMNS)
}

/// Returns a name in a number of columns. If it is cut, its tooltip has all of it.
pub fn name_within(name: &str, columns: usize) -> Markup {
    if let Cow::Borrowed(plain) = visible(name)
        && plain.len() <= columns
        && is_plain(plain)
    {
        return html! { (plain) };
    }
    let (short, whole) = (format::cut_name(&visible(name), columns), whole_name(name));
    html! {
        @if short != whole { bdi title=(whole) { (short) } }
        @else if is_plain(&short) { (short) }
        @else { bdi { (short) } }
    }
}

/// Returns whether a name needs no element of its own. That isolates the direction of its letters, and keeps the spaces
/// that a browser would drop.
fn is_plain(name: &str) -> bool {
    name.is_ascii() && name.trim() == name && !name.contains("  ")
}

/// Returns a whole name, unless it is very long.
pub fn whole_name(name: &str) -> String {
    format::cut_name(&visible(name), WHOLE_NAME)
}

/// Returns an address or subnet.
pub fn address(address: &str) -> Address<'_> {
    Address(address)
}

/// An address or subnet. It is written straight into the page, as it is the most frequent part of it.
pub struct Address<'a>(&'a str);

impl Render for Address<'_> {
    fn render_to(&self, out: &mut String) {
        out.push_str("<span class=\"addr\">");
        visible(self.0).render_to(out);
        out.push_str("</span>");
    }
}

/// Returns a text with its parts marked up.
pub fn text(text: &Text) -> Markup {
    html! { @for span in &text.0 { (part(span)) } }
}

/// Returns a text for a title or an attribute, with its names as [`name`] shows them.
pub fn unmarked(text: &Text) -> String {
    let parts = text.0.iter().map(|span| match span {
        Span::Name(name) => Cow::Owned(format::cut_name(&visible(name), NAME_COLUMNS)),
        other => visible(other.text()),
    });
    parts.collect()
}

fn part(span: &Span) -> Markup {
    match span {
        Span::Plain(text) => html! { (visible(text)) },
        Span::Code(text) => commands::code(text),
        Span::Name(text) => name(text),
        Span::Address(text) => html! { (address(text)) },
    }
}

/// Returns a text as a sentence: with a capital letter and a full stop.
pub fn sentence(sentence: &Text) -> Markup {
    let mut sentence = sentence.clone();
    if let Some(Span::Plain(first)) = sentence.0.first_mut() {
        let mut letters = first.chars();
        if let Some(letter) = letters.next() {
            *first = letter.to_uppercase().chain(letters).collect();
        }
    }
    html! { (text(&sentence)) "." }
}

/// Returns a time that is shown in some way, such as its age. The whole time is its title.
pub fn time(time: Timestamp, shown: impl Render) -> Markup {
    let at = format::utc(time);
    html! { time datetime=(DateAndTime(at)) title=(LongDate(at)) { (shown) } }
}

/// A time as programs read it: `2026-12-18T14:07:32Z`. Written without `strftime`, as a page has thousands of times.
struct DateAndTime(DateTime);

impl Render for DateAndTime {
    fn render_to(&self, out: &mut String) {
        let at = self.0;
        let century = at.year() / 100;
        for (number, end) in [
            (century, ""),
            (at.year() % 100, "-"),
            (at.month().into(), "-"),
            (at.day().into(), "T"),
        ] {
            push_two_digits(out, number);
            out.push_str(end);
        }
        push_time_of_day(out, at);
        out.push('Z');
    }
}

/// A time as people read it: `18 Dec 2026, 14:07:32 UTC`.
struct LongDate(DateTime);

impl Render for LongDate {
    fn render_to(&self, out: &mut String) {
        let at = self.0;
        push_two_digits(out, at.day().into());
        let month = usize::try_from(at.month()).unwrap_or_default();
        out.push_str(MONTHS.get(month.saturating_sub(1)).unwrap_or(&" "));
        push_two_digits(out, at.year() / 100);
        push_two_digits(out, at.year() % 100);
        out.push_str(", ");
        push_time_of_day(out, at);
        out.push_str(" UTC");
    }
}

const MONTHS: [&str; 12] = [
    " Jan ", " Feb ", " Mar ", " Apr ", " May ", " Jun ", " Jul ", " Aug ", " Sep ", " Oct ",
    " Nov ", " Dec ",
];

fn push_time_of_day(out: &mut String, at: DateTime) {
    push_two_digits(out, at.hour().into());
    out.push(':');
    push_two_digits(out, at.minute().into());
    out.push(':');
    push_two_digits(out, at.second().into());
}

fn push_two_digits(out: &mut String, number: i16) {
    for digit in [number / 10 % 10, number % 10] {
        out.push(char::from(b'0' + u8::try_from(digit).unwrap_or_default()));
    }
}

/// Returns how long ago something was when the view was made.
pub fn age(view: &View, since: Timestamp) -> Markup {
    time(since, format::age(view.time, since))
}

/// Returns how long ago something was, as part of a sentence: `5 h ago`, or `now`.
pub fn ago(view: &View, since: Timestamp) -> Markup {
    if view.time.saturating_sub(since) < 1000 {
        time(since, "now")
    } else {
        html! { (age(view, since)) " ago" }
    }
}

/// Returns a time of the day, with the date if it is another day than the view's.
pub fn day_time(view: &View, at: Timestamp) -> Markup {
    let format = if utc(view.time, "%F") == utc(at, "%F") {
        "%H:%M:%S"
    } else {
        "%-d %b %H:%M"
    };
    time(at, utc(at, format))
}

/// Returns a time as text by a format of `strftime`. A time beyond the calendar is the calendar's end.
pub fn utc(time: Timestamp, format: &str) -> String {
    format::utc(time).strftime(format).to_string()
}

/// Returns parts with commas between them.
pub fn list(parts: impl IntoIterator<Item = impl Render>) -> Markup {
    html! {
        @for (index, part) in parts.into_iter().enumerate() {
            @if index > 0 { ", " }
            (part)
        }
    }
}

/// Returns how many are not shown. Nothing if all are.
pub fn more(count: usize) -> Markup {
    html! { @if count > 0 { " " span.soft { "+" (format::count(count as u64)) } } }
}
