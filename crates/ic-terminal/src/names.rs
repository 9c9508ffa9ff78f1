//! Escapes user-supplied names, so that a terminal displays them and never interprets them as control sequences.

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
        let mut names = Vec::new();
        for zone in &view.zones {
            names.push(&zone.name);
            names.extend(zone.gateways.iter().map(|it| &it.host));
        }
        if let Some(tunnels) = &view.tunnels {
            names.extend(tunnels.other_gateways().map(|(_, it)| &it.gateway));
        }
        Names::new(names)
    }

    fn new<'a>(names: impl IntoIterator<Item = &'a String>) -> Names {
        let names = names
            .into_iter()
            .map(|whole| (ovsdb_util::text::line(whole).into_owned(), name(whole)))
            .filter(|(whole, shown)| whole != shown && !whole.is_empty());
        Names(names.collect())
    }

    /// Like [`sentence`], and also looks for these names.
    pub fn sentence<'a>(
        &self,
        text: &Text,
        subjects: impl IntoIterator<Item = &'a Subject>,
    ) -> String {
        let subjects = Names::new(subjects.into_iter().map(|subject| match subject {
            Subject::Zone(name) | Subject::Member(name) | Subject::Switch(name) => name,
            Subject::Subnet { zone, .. } | Subject::Port { zone, .. } => zone,
        }));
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
