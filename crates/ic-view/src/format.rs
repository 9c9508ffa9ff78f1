//! Texts that the terminal and the page have in common: ages, sizes, numbers and names.

use std::net::IpAddr;

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

use crate::view::{Port, Timestamp};

/// Columns that a name of a user has at most, the sign of omission included.
pub const NAME_COLUMNS: usize = 24;
/// Characters that are shown for each column at most, as combining characters have no width and pile up.
const CHARACTERS_PER_COLUMN: usize = 4;

/// Formats the time since an event as a whole number of the largest unit: `8 s`, `11 min`, `5 h`, `12 d`.
pub fn age(now: Timestamp, since: Timestamp) -> String {
    let seconds = now.saturating_sub(since) / 1000;
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3600 => format!("{} min", seconds / 60),
        3600..86_400 => format!("{} h", seconds / 3600),
        _ => format!("{} d", seconds / 86_400),
    }
}

/// Formats milliseconds like an age, with a decimal below ten seconds: `0.1 s`, `6 min`.
pub fn duration(milliseconds: u64) -> String {
    match milliseconds {
        // Rounded down, so that 9.96 s is not 10.0 s.
        0..10_000 => format!("{}.{} s", milliseconds / 1000, milliseconds / 100 % 10),
        _ => age(milliseconds, 0),
    }
}

/// Formats a number of bytes: `0`, `950 KiB`, `3.4 GiB`, `38 GiB`.
pub fn size(bytes: u64) -> String {
    const UNITS: [&str; 5] = ["B", "KiB", "MiB", "GiB", "TiB"];
    let mut size = bytes as f64;
    let mut unit = "";
    for next in UNITS {
        unit = next;
        // 1,023.5 would be rounded to 1,024.
        if size < 1023.5 || next == "TiB" {
            break;
        }
        size /= 1024.0;
    }
    match bytes {
        0 => "0".to_owned(),
        1024.. if size < 9.95 => format!("{size:.1} {unit}"),
        _ => format!("{size:.0} {unit}"),
    }
}

/// Formats a number with a comma after each three digits: `53,200`.
pub fn count(number: u64) -> String {
    let digits = number.to_string();
    let mut out = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.char_indices() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// Formats a quantity of a load series: `0`, `<0.1`, `0.4`, `1.8`, `140`.
pub fn quantity(value: f64) -> String {
    match value {
        value if value >= 9.95 => count(value.round() as u64),
        value if value >= 0.05 => {
            let text = format!("{value:.1}");
            text.strip_suffix(".0").unwrap_or(&text).to_owned()
        }
        value if value > 0.0 => "<0.1".to_owned(),
        _ => "0".to_owned(),
    }
}

/// Formats a number with its noun: `1 gateway`, `2 gateways`.
pub fn counted(number: usize, noun: &str) -> String {
    let plural = if number == 1 { "" } else { "s" };
    format!("{} {noun}{plural}", count(number as u64))
}

/// Returns what follows the shown part of a list: ` +2`, or nothing if nothing is hidden.
pub fn more(hidden: usize) -> String {
    match hidden {
        0 => String::new(),
        hidden => format!(" +{}", count(hidden as u64)),
    }
}

/// Joins names as in a sentence: `az1, az2 and az4`.
pub fn sentence_list<T: AsRef<str>>(names: &[T]) -> String {
    let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
    match names.as_slice() {
        [] => String::new(),
        [name] => (*name).to_owned(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}

/// Returns the date and time in UTC. Times that no calendar has become the last one that it has.
pub fn utc(time: Timestamp) -> jiff::civil::DateTime {
    let time = i64::try_from(time)
        .ok()
        .and_then(|time| jiff::Timestamp::from_millisecond(time).ok());
    jiff::tz::Offset::UTC.to_datetime(time.unwrap_or(jiff::Timestamp::MAX))
}

/// Returns the end of a port's address: `.41` for `169.254.100.41`, `:29` for `fe80:a9fe:64::29`. A port with both has
/// that of its IPv4 address, and one without an address has an empty one.
pub fn port_end(port: &Port) -> String {
    let addresses = || port.addresses.iter().filter_map(|text| text.parse().ok());
    let address = addresses()
        .find(IpAddr::is_ipv4)
        .or_else(|| addresses().next());
    match address {
        Some(IpAddr::V4(address)) => format!(".{}", address.octets()[3]),
        Some(IpAddr::V6(address)) => format!(":{:x}", address.segments()[7]),
        None => String::new(),
    }
}

/// Returns a name as it is shown in a list: with escapes for invisible characters, and cut at [`NAME_COLUMNS`].
pub fn short_name(name: &str) -> String {
    cut_name(&ovsdb_util::text::line(name), NAME_COLUMNS)
}

/// Cuts a name like [`cut`], but keeps its end in a third of the columns: names often differ only in a final number.
pub fn cut_name(name: &str, columns: usize) -> String {
    let shown = cut(name, columns);
    if shown == name {
        return shown;
    }
    let room = columns / 3;
    let starts = name.char_indices().rev().take(room);
    let ends = starts.filter_map(|(start, _)| name.get(start..));
    let end = ends.take_while(|end| end.width() <= room).last();
    // A combining character would attach itself to the sign of omission.
    let end = end.unwrap_or_default().trim_start_matches(is_zero_width);
    cut(name, columns - end.width()) + end
}

fn is_zero_width(c: char) -> bool {
    c.width() == Some(0)
}

/// Cuts a text at a number of columns. What is left out is replaced by `…`.
pub fn cut(text: &str, columns: usize) -> String {
    if text.len() <= columns && text.is_ascii() {
        return text.to_owned();
    }
    // Emoji can consist of several characters, which are narrower together.
    let few = columns.saturating_mul(CHARACTERS_PER_COLUMN);
    if text.width() <= columns && text.chars().nth(few).is_none() {
        return text.to_owned();
    }
    let (start, _) = split_at_columns(text, columns.saturating_sub(1));
    format!("{start}…")
}

/// Splits a text after the characters that fit into a number of columns.
pub fn split_at_columns(text: &str, columns: usize) -> (&str, &str) {
    let (mut used, mut characters) = (0, 0);
    let end = text.char_indices().find(|(_, c)| {
        // A variation selector can make the character before it wider.
        let selector = matches!(c, '\u{fe00}'..='\u{fe0f}');
        used += c.width().unwrap_or(0) + usize::from(selector);
        characters += 1;
        used > columns || characters > columns.saturating_mul(CHARACTERS_PER_COLUMN)
    });
    text.split_at(end.map_or(text.len(), |(index, _)| index))
}

/// Returns the sentence that counts the broken ones among several equal-cost paths.
pub fn broken_paths(broken: usize, all: usize) -> String {
    let verb = if broken == 1 { "is" } else { "are" };
    format!("{broken} of {all} equal-cost paths {verb} broken.")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SECOND: u64 = 1000;
    const HOUR: u64 = 3600 * SECOND;

    #[test]
    fn ages_are_whole_numbers_of_the_largest_unit() {
        for (milliseconds, text) in [
            (0, "0 s"),
            (59_999, "59 s"),
            (60_000, "1 min"),
            (HOUR - 1, "59 min"),
            (2 * HOUR - 1, "1 h"),
            (24 * HOUR - 1, "23 h"),
            (13 * 24 * HOUR - 1, "12 d"),
        ] {
            assert_eq!(age(milliseconds, 0), text);
        }
        assert_eq!(age(1, 2), "0 s", "a clock that is behind");
        let durations = [100, 9_999, 10_000, 380_000].map(duration);
        assert_eq!(durations, ["0.1 s", "9.9 s", "10 s", "6 min"]);
    }

    #[test]
    fn numbers_are_short() {
        let sizes = [0, 512, 1024, 1_048_575, 38 << 30, u64::MAX].map(size);
        let expected = ["0", "512 B", "1.0 KiB", "1.0 MiB", "38 GiB", "16777216 TiB"];
        assert_eq!(sizes, expected);
        assert_eq!(
            [7, 1204, 53_200, 1_000_000].map(count),
            ["7", "1,204", "53,200", "1,000,000"]
        );
        let quantities = [0.0, 0.01, 0.1, 0.96, 1.8, 9.96, 140.4, f64::NAN, -1.0].map(quantity);
        assert_eq!(
            quantities,
            ["0", "<0.1", "0.1", "1", "1.8", "10", "140", "0", "0"]
        );
    }

    #[test]
    fn a_port_is_known_by_the_end_of_its_address() {
        let end = |addresses: &[&str]| {
            port_end(&Port {
                addresses: addresses.iter().map(|text| (*text).to_owned()).collect(),
                ..Port::default()
            })
        };
        assert_eq!(end(&["169.254.100.41"]), ".41");
        assert_eq!(end(&["fe80:a9fe:64::29"]), ":29");
        assert_eq!(end(&["fe80:a9fe:64::29", "169.254.100.41"]), ".41");
        assert_eq!(end(&["router"]), "");
    }

    #[test]
    fn names_are_cut_by_their_width() {
        for (name, short) in [
            (
                "<script>alert(\"az\")</script>",
                "<script>alert(\"…/script>",
            ),
            ("az-very-long-name-very-l", "az-very-long-name-very-l"),
            ("可用区可用区可用区可用区可用区", "可用区可用区可…区可用区"),
            ("staging-eu-central-cluster-07", "staging-eu-cent…uster-07"),
            ("a\u{202e}b\n", "a\\u{202e}b\\n"),
        ] {
            assert_eq!(short_name(name), short);
        }
    }

    proptest! {
        #[test]
        fn names_are_never_wider_than_their_column(name in "\\PC{0,60}", columns in 1_usize..40) {
            prop_assert!(cut(&name, columns).width() <= columns);
            prop_assert!(cut_name(&name, columns).width() <= columns);
        }
    }
}
