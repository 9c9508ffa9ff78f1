//! Escapes user-supplied names, so that a terminal displays them and never interprets them as control sequences.

use std::collections::{BTreeSet, HashSet};

use ic_view::format::short_name;
use ic_view::text::{Span, Text};
use ic_view::view::{Subject, View};

/// Maximum number of names that are looked for in a text.
const MAX_NAMES: usize = 50;
/// Begins an enclosed text: FIRST STRONG ISOLATE.
const BEGIN: char = '\u{2068}';
/// Ends an enclosed text: POP DIRECTIONAL ISOLATE.
const END: char = '\u{2069}';

/// Returns a name as a terminal shows it: escaped, cut, and in order with the text around it.
pub fn name(text: &str) -> String {
    isolate(&short_name(&without_finding_sign(text)))
}

/// Returns a name like [`name`], without cutting it.
pub fn whole_name(text: &str) -> String {
    isolate(&ovsdb_util::text::line(&without_finding_sign(text)))
}

/// Escapes each `!` that is a word of its own. At the beginning of a line it would look like a finding.
fn without_finding_sign(text: &str) -> String {
    let words = text
        .split(' ')
        .map(|word| if word == "!" { r"\u{21}" } else { word });
    words.collect::<Vec<_>>().join(" ")
}

/// Returns a text as a terminal shows it. Texts that were sent as JSON do not say which of their parts are names, so
/// the names of `subjects` are looked for.
pub fn sentence<'a>(text: &Text, subjects: impl IntoIterator<Item = &'a Subject>) -> String {
    Names::default().sentence(text, subjects)
}

/// The names that a terminal does not show as they are, each with what it shows.
#[derive(Debug, Default)]
pub(crate) struct Names(Vec<(String, String)>);

impl Names {
    /// Returns the names of all zones and gateways. A text about tunnels can have any of them.
    pub fn of(view: &View) -> Names {
        Names::new(names_in(view))
    }

    /// Returns the names that the verdict can have: also those of the findings' subjects.
    pub fn of_verdict(view: &View) -> Names {
        Names::new(names_in(view).chain(verdict_names(view)))
    }

    fn new<'a>(names: impl IntoIterator<Item = &'a String>) -> Names {
        Names(
            names
                .into_iter()
                .filter_map(|name| replacement(name))
                .collect(),
        )
    }

    /// Like [`sentence`], and also looks for these names.
    pub fn sentence<'a>(
        &self,
        text: &Text,
        subjects: impl IntoIterator<Item = &'a Subject>,
    ) -> String {
        let subjects = Names::new(subjects.into_iter().map(name_of));
        let whole_text = ovsdb_util::text::line(&text.to_string()).into_owned();
        let names = self.0.iter().chain(&subjects.0);
        let names = names.filter(|(whole, _)| whole_text.contains(whole.as_str()));
        let mut names = Vec::from_iter(names.cloned());
        // A name can contain another one, so the longest ones come first.
        names.sort_by(|(left, _), (right, _)| {
            right.len().cmp(&left.len()).then_with(|| left.cmp(right))
        });
        names.dedup();
        names.truncate(MAX_NAMES);
        let parts = text.0.iter().map(|span| match span {
            Span::Name(text) => name(text),
            span => replace(&ovsdb_util::text::line(span.text()), &names),
        });
        parts.collect()
    }
}

/// Returns the names of all zones and gateways, or those that an excerpt needs.
pub(crate) fn names_in(view: &View) -> impl Iterator<Item = &String> {
    let of_zones = view.zones.iter().flat_map(|zone| {
        let hosts = zone.gateways.iter().map(|gateway| &gateway.host);
        hosts.chain([&zone.name])
    });
    let others = view
        .tunnels
        .iter()
        .flat_map(|tunnels| tunnels.other_gateways());
    of_zones
        .chain(others.map(|(_, other)| &other.gateway))
        .chain(view.excerpt.iter().flat_map(|excerpt| &excerpt.names))
}

/// Returns the names of all findings' subjects, or those that an excerpt needs.
pub(crate) fn verdict_names(view: &View) -> impl Iterator<Item = &String> {
    let subjects = view.findings.iter().flat_map(|finding| &finding.subjects);
    let unlisted = view
        .excerpt
        .iter()
        .flat_map(|excerpt| &excerpt.verdict_names);
    subjects.map(name_of).chain(unlisted)
}

/// Returns the name that is looked for in the texts about a subject.
pub(crate) fn name_of(subject: &Subject) -> &String {
    match subject {
        Subject::Zone(name) | Subject::Member(name) | Subject::Switch(name) => name,
        Subject::Subnet { zone, .. } | Subject::Port { zone, .. } => zone,
    }
}

/// Returns a name as an escaped text has it, and what is shown in its place. `None` if these are the same.
fn replacement(whole: &str) -> Option<(String, String)> {
    let (escaped, shown) = (ovsdb_util::text::line(whole), name(whole));
    (escaped != shown && !escaped.is_empty()).then(|| (escaped.into_owned(), shown))
}

/// Returns those of the names that change how one of the texts is shown.
pub(crate) fn replaced_in<'a, 'b>(
    names: impl IntoIterator<Item = &'a String>,
    texts: impl IntoIterator<Item = &'b Text>,
) -> BTreeSet<String> {
    let mut candidates = Vec::new();
    for name in HashSet::<&String>::from_iter(names) {
        candidates.extend(replacement(name).map(|(escaped, _)| (name, escaped)));
    }
    // Searching all texts for each name would take time in the square of the number of zones.
    let mut absent: HashSet<&[u8]> = candidates
        .iter()
        .map(|(_, escaped)| escaped.as_bytes())
        .collect();
    let lengths: BTreeSet<usize> = absent.iter().map(|escaped| escaped.len()).collect();
    for text in texts {
        if absent.is_empty() {
            break;
        }
        let text = ovsdb_util::text::line(&text.to_string()).into_owned();
        for part in lengths
            .iter()
            .flat_map(|length| text.as_bytes().windows(*length))
        {
            absent.remove(part);
        }
    }
    let present = candidates
        .iter()
        .filter(|(_, escaped)| !absent.contains(escaped.as_bytes()));
    present.map(|(name, _)| (*name).clone()).collect()
}

/// Replaces names by what is shown of them.
fn replace(text: &str, names: &[(String, String)]) -> String {
    let Some(((whole, shown), others)) = names.split_first() else {
        let words: Vec<String> = text.split(' ').map(isolate).collect();
        return words.join(" ");
    };
    let parts: Vec<String> = text
        .split(whole.as_str())
        .map(|part| replace(part, others))
        .collect();
    parts.join(shown)
}

/// Encloses a text with right-to-left letters in marks that keep it from moving the text around it.
fn isolate(text: &str) -> String {
    if text.contains(is_right_to_left) {
        format!("{BEGIN}{text}{END}")
    } else {
        text.to_owned()
    }
}

/// Encloses both parts of what was enclosed before the lines of a text were cut or broken.
pub fn isolate_lines(lines: &mut [String]) {
    let mut is_open = false;
    for line in lines {
        if is_open {
            line.insert(0, BEGIN);
        }
        is_open = line
            .rfind([BEGIN, END])
            .is_some_and(|mark| line[mark..].starts_with(BEGIN));
        if is_open {
            line.push(END);
        }
    }
}

/// Returns whether a character is in one of the blocks for scripts that are written from right to left.
fn is_right_to_left(c: char) -> bool {
    matches!(
        c,
        '\u{590}'..='\u{8ff}'
            | '\u{fb1d}'..='\u{fdff}'
            | '\u{fe70}'..='\u{fefe}'
            | '\u{10800}'..='\u{10fff}'
            | '\u{1e800}'..='\u{1efff}'
    )
}

#[cfg(test)]
mod tests {
    use ic_view::text::text;

    use super::*;

    #[test]
    fn name_does_not_look_like_a_finding() {
        assert_eq!(name("! 1  az!"), r"\u{21} 1  az!");
        assert_eq!(whole_name("אזור"), "\u{2068}אזור\u{2069}");
    }

    #[test]
    fn names_in_a_sentence_are_shortened_whether_it_has_parts_or_not() {
        let long = "very-".repeat(60);
        let hebrew = "אזור";
        let subjects = [&long, hebrew, "az1"].map(|name| Subject::Zone(name.to_owned()));
        let text = text!("{:name} and {:name} overlap\n", long, hebrew);
        let expected = "very-very-very-…ry-very- and \u{2068}אזור\u{2069} overlap\\n";
        assert_eq!(sentence(&text, &subjects), expected);
        let plain = Text::from(text.to_string().as_str());
        assert_eq!(sentence(&plain, &subjects), expected);
        assert_eq!(
            sentence(&"over אב to".into(), &[]),
            "over \u{2068}אב\u{2069} to"
        );
    }
}
