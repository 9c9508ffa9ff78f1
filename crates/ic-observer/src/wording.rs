//! Helpers for formatting times, counts and authors.

use ic_view::format::{count, utc};
use ic_view::text::{Text, text};
use ic_view::view::{LocalAuthor, Timestamp};

use crate::reports::clients::ClientChange;

/// Formats a time of day, with the date if it differs from that of `now`: `13:58`, `18 Dec, 09:03`.
pub fn clock_time(now: Timestamp, time: Timestamp) -> String {
    let day = 86_400_000;
    let format = if now / day == time / day {
        "%H:%M"
    } else {
        "%-d %b, %H:%M"
    };
    utc(time).strftime(format).to_string()
}

/// Returns `1 entry` or `5,000 entries`.
pub fn entries(number: u64) -> String {
    match number {
        1 => "1 entry".to_owned(),
        _ => format!("{} entries", count(number)),
    }
}

/// Cuts a text after a number of characters, with `…` in place of the rest.
pub fn shorten(text: &mut String, max: usize) {
    if let Some((end, _)) = text.char_indices().nth(max) {
        text.truncate(end);
        text.push('…');
    }
}

/// Returns the suffix for a sentence about a local client: its node and user, as far as they are known.
pub fn authorship(author: &LocalAuthor) -> Text {
    match (&author.node, author.uid) {
        (None, _) => Text::new(),
        (Some(node), None) => text!(" (on {:address})", node),
        (Some(node), Some(uid)) => text!(" (on {:address}, uid {})", node, uid.to_string()),
    }
}

/// Returns the suffix for a sentence about a change: the client's certificate or user, and its command line, if any.
pub fn means(change: &ClientChange) -> Text {
    let client = match change.certificate.as_str() {
        "" => authorship(&change.author),
        name => text!(" (certificate {:name})", name),
    };
    match change.command.as_str() {
        "" => client,
        command => text!("{}: {:code}", client, command),
    }
}
