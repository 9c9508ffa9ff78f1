//! A node's settings file in parsed form. Editing a setting preserves all other lines.

pub mod store;
mod syntax;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use ovsdb_util::text;

use crate::misspelled::intended_in_file;
use crate::variables;
use syntax::Statement;
pub use syntax::assignment;

/// Maximum number of lines that continue one value. A longer one is an error.
const MAX_CONTINUATIONS: usize = 100;

/// Variables with their values.
pub type Values = BTreeMap<String, String>;

/// The contents of a settings file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SettingsFile {
    entries: Vec<Entry>,
}

/// A line, with those that continue it.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Entry {
    /// The text with its line feeds. A comment may have any encoding.
    bytes: Vec<u8>,
    statement: Statement,
}

impl Entry {
    fn new(line: &str) -> Entry {
        Entry {
            bytes: format!("{line}\n").into_bytes(),
            statement: syntax::parse(line).statement,
        }
    }

    fn name(&self) -> Option<&str> {
        match &self.statement {
            Statement::Comment => None,
            Statement::Assignment { name, .. } => Some(name),
            Statement::Invalid { name, .. } => name.as_deref(),
        }
    }

    fn note(&self, key: &str) -> Option<&str> {
        let comment = str::from_utf8(&self.bytes)
            .ok()?
            .trim()
            .strip_prefix("# ")?;
        comment.strip_prefix(key)?.strip_prefix('=')
    }
}

impl SettingsFile {
    /// Reads any bytes. [`SettingsFile::errors`] names the lines that make no sense.
    pub fn parse(bytes: &[u8]) -> SettingsFile {
        let bytes = text::to_utf8(bytes);
        let lines = bytes.split_inclusive(|it| *it == b'\n');
        let mut lines = lines
            .flat_map(|line| line.trim_ascii_end().split(|it| *it == b'\r'))
            .peekable();
        let mut entries = Vec::new();
        while let Some(first) = lines.next() {
            let mut bytes = [first, b"\n"].concat();
            let mut line = String::from_utf8_lossy(first).into_owned();
            let mut parsed = syntax::parse(&line);
            for _ in 0..MAX_CONTINUATIONS {
                // A stray quotation mark must not swallow the next setting.
                let Some(next) = lines.next_if(|it| parsed.is_open && !it.contains(&b'=')) else {
                    break;
                };
                bytes.extend([next, b"\n"].concat());
                line = line
                    .strip_suffix('\\')
                    .map_or(format!("{line} "), str::to_owned);
                line += &String::from_utf8_lossy(next);
                parsed = syntax::parse(&line);
            }
            entries.push(Entry {
                bytes,
                statement: parsed.statement,
            });
        }
        SettingsFile { entries }
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        self.entries
            .iter()
            .flat_map(|it| &it.bytes)
            .copied()
            .collect()
    }

    /// Returns the entries with the numbers of their first lines.
    fn numbered(&self) -> impl Iterator<Item = (usize, &Entry)> {
        self.entries.iter().scan(1, |next, entry| {
            let number = *next;
            *next += memchr::memchr_iter(b'\n', &entry.bytes).count();
            Some((number, entry))
        })
    }

    /// Returns all assignments. Of several with one name, the last one counts.
    pub fn values(&self) -> Values {
        let pair = |entry: &Entry| match &entry.statement {
            Statement::Assignment { name, value } => Some((name.clone(), value.clone())),
            _ => None,
        };
        self.entries.iter().filter_map(pair).collect()
    }

    /// Returns whether the file has only comments.
    pub fn is_empty(&self) -> bool {
        self.entries
            .iter()
            .all(|it| it.statement == Statement::Comment)
    }

    /// Returns the number of the last line that is about a variable.
    pub fn line_of(&self, name: &str) -> Option<usize> {
        let lines = self.numbered().filter(|(_, it)| it.name() == Some(name));
        lines.last().map(|(number, _)| number)
    }

    /// Returns the numbers of the invalid lines, with the reasons.
    pub fn errors(&self) -> impl Iterator<Item = (usize, String)> {
        self.numbered()
            .filter_map(|(number, entry)| match &entry.statement {
                Statement::Invalid { reason, .. } => Some((number, reason.clone())),
                _ => None,
            })
    }

    /// Returns the numbers of the assignments that have no effect, with the reasons.
    pub fn warnings(&self) -> impl Iterator<Item = (usize, String)> {
        let values = self.values();
        self.numbered().filter_map(move |(number, entry)| {
            let Statement::Assignment { name, value } = &entry.statement else {
                return None;
            };
            if variables::has_effect(name) {
                let is_replaced = values.get(name) != Some(value);
                return is_replaced.then(|| {
                    (
                        number,
                        format!("has no effect, as a later line sets {name} again"),
                    )
                });
            }
            let hint = intended_in_file(name).map(|it| format!("; the setting is named {it}"));
            let hint = hint.unwrap_or_default();
            Some((
                number,
                format!("unknown setting {name} has no effect{hint}"),
            ))
        })
    }

    /// Replaces the entries that match by one line, at the place of the first, or else appends the line.
    fn replace(&mut self, matches: impl Fn(&Entry) -> bool, line: Option<String>) {
        let first = self.entries.iter().position(&matches);
        self.entries.retain(|it| !matches(it));
        if let Some(line) = line {
            self.entries.insert(
                first.unwrap_or(self.entries.len()),
                Entry::new(&line.replace(['\n', '\r'], " ")),
            );
        }
    }

    /// Sets a variable. Invalid lines about it are replaced, too.
    pub fn set(&mut self, name: &str, value: &str) {
        let mut present = self.entries.iter().filter(|it| it.name() == Some(name));
        let is_set = present.next().is_some_and(
            |it| matches!(&it.statement, Statement::Assignment { value: old, .. } if old == value),
        );
        if !is_set || present.next().is_some() {
            self.replace(|it| it.name() == Some(name), Some(assignment(name, value)));
        }
    }

    pub fn unset(&mut self, name: &str) {
        self.replace(|it| it.name() == Some(name), None);
    }

    /// Leaves only the comments and these variables.
    pub fn set_all(&mut self, values: &Values) {
        self.entries.retain(|it| {
            it.statement == Statement::Comment
                || it.name().is_some_and(|it| values.contains_key(it))
        });
        for (name, value) in values {
            self.set(name, value);
        }
    }

    /// Returns the value of a comment `# KEY=VALUE`, in which `ovn-ic-db-node` remembers something.
    pub fn note(&self, key: &str) -> Option<&str> {
        self.entries.iter().rev().find_map(|it| it.note(key))
    }

    pub fn set_note(&mut self, key: &str, value: &str) {
        self.replace(
            |it| it.note(key).is_some(),
            Some(format!("# {key}={value}")),
        );
    }

    pub fn unset_note(&mut self, key: &str) {
        self.replace(|it| it.note(key).is_some(), None);
    }
}
