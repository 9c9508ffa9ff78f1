//! The syntax of one assignment. It covers what Docker's `--env-file`, systemd's `EnvironmentFile` and a shell accept,
//! but expands nothing.

use crate::misspelled::intended_in_file;
use crate::variables;

const QUOTES: [(char, char); 4] = [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’')];

/// What a line says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Statement {
    /// A comment or an empty line.
    Comment,
    Assignment {
        name: String,
        value: String,
    },
    /// `name` is the setting that the line seems to be about. `reason` never quotes the line, which may be a secret.
    Invalid {
        name: Option<String>,
        reason: String,
    },
}

/// A statement, and whether it continues on the next line if that is not an assignment itself.
pub(super) struct Parsed {
    pub statement: Statement,
    pub is_open: bool,
}

fn trim(text: &str) -> &str {
    text.trim_matches(|it: char| it.is_whitespace() || "\u{feff}\u{200b}".contains(it))
}

pub(super) fn parse(line: &str) -> Parsed {
    let closed = |statement| Parsed {
        statement,
        is_open: false,
    };
    let line = trim(line);
    if line.is_empty() || line.starts_with(['#', ';']) {
        return closed(Statement::Comment);
    }
    let exported = line
        .strip_prefix("export")
        .filter(|rest| rest.starts_with(char::is_whitespace));
    let line = exported.map_or(line, trim);
    let end = line.find(|it: char| !it.is_ascii_alphanumeric() && !"_-.".contains(it));
    let (name, rest) = line.split_at(end.unwrap_or(line.len()));
    let Some(rest) = trim(rest).strip_prefix('=').filter(|_| !name.is_empty()) else {
        let name = intended_in_file(name);
        return closed(Statement::Invalid {
            reason: format!("not an assignment; write {}=VALUE", name.unwrap_or("NAME")),
            name: name.map(str::to_owned),
        });
    };
    let name = name.to_owned();
    match value(rest) {
        Ok(value) => closed(Statement::Assignment { name, value }),
        Err(fault) => Parsed {
            is_open: matches!(fault, Fault::OpenQuote | Fault::Backslash),
            statement: Statement::Invalid {
                reason: format!("the value of {name} {}", fault.text()),
                name: Some(name),
            },
        },
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    OpenQuote,
    Backslash,
    AfterQuote,
    SecondAssignment,
    NotText,
}

impl Fault {
    fn text(self) -> &'static str {
        match self {
            Fault::OpenQuote => "has no closing quotation mark",
            Fault::Backslash => "ends with a backslash",
            Fault::AfterQuote => "continues after its closing quotation mark",
            Fault::SecondAssignment => "contains another setting; write one on each line",
            Fault::NotText => "is not text in UTF-8",
        }
    }
}

/// Reads the text after the equals sign.
fn value(text: &str) -> Result<String, Fault> {
    let mut quotes = QUOTES.iter();
    let quoted = quotes.find_map(|(open, close)| Some((trim(text).strip_prefix(*open)?, *close)));
    let value = match quoted {
        Some((rest, close)) => until_quote(rest, close)?,
        None => until_comment(text)?,
    };
    if value.contains(['\0', char::REPLACEMENT_CHARACTER]) {
        Err(Fault::NotText)
    } else {
        Ok(trim(&value).to_owned())
    }
}

fn until_quote(text: &str, close: char) -> Result<String, Fault> {
    let (mut value, mut rest) = (String::new(), text.chars());
    loop {
        match rest.next().ok_or(Fault::OpenQuote)? {
            '\\' if close == '"' && rest.as_str().starts_with(['"', '\\', '$', '`']) => {
                value.extend(rest.next())
            }
            letter if letter == close => break,
            letter => value.push(letter),
        }
    }
    match trim(rest.as_str()).chars().next() {
        None | Some('#') => Ok(value),
        Some(_) => Err(Fault::AfterQuote),
    }
}

fn until_comment(text: &str) -> Result<String, Fault> {
    let mut marks = text.match_indices('#').map(|(at, _)| &text[..at]);
    let text = marks
        .find(|before| before.ends_with(char::is_whitespace))
        .unwrap_or(text);
    let mut names = text
        .split(char::is_whitespace)
        .skip(1)
        .filter_map(|word| word.split_once('='));
    if names.any(|(name, _)| variables::find(name).is_some()) {
        return Err(Fault::SecondAssignment);
    }
    if text.ends_with('\\') {
        Err(Fault::Backslash)
    } else {
        Ok(text.replace("\\ ", " "))
    }
}

/// Returns the line of an assignment. It has quotation marks only if it needs them, as Docker would keep them.
pub fn assignment(name: &str, text: &str) -> String {
    if value(text).as_deref() == Ok(text) {
        format!("{name}={text}")
    } else {
        format!(
            "{name}=\"{}\"",
            text.replace('\\', r"\\").replace('"', "\\\"")
        )
    }
}
