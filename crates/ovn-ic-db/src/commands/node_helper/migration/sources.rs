//! Splits the output of `old-settings.sh` into files, and reads the syntax of units and of environment files.

/// The script that prints the files.
pub const SCRIPT: &str = include_str!("old-settings.sh");

/// A unit, a drop-in or an environment file.
#[derive(Debug, Default)]
pub struct Source {
    /// The path, which is empty for the text before the first header.
    pub path: String,
    pub lines: Vec<Line>,
}

/// A line, with those that continue it.
#[derive(Debug)]
pub enum Line {
    /// The name and the unquoted value of a variable in an environment file.
    Variable(String, String),
    /// The same after `export`. systemd ignores such a line, but an init script does not.
    Exported(String, String),
    /// The name and the value of a setting in a unit's section `Service`.
    Setting(String, String),
    /// The same in any other section.
    OtherSetting(String, String),
    /// The number and the text of a line that is no assignment.
    Invalid(usize, String),
}

impl Source {
    /// Returns the values of a unit's setting.
    pub fn settings<'a>(&'a self, wanted: &'a str) -> impl Iterator<Item = &'a str> {
        self.lines.iter().filter_map(move |line| match line {
            Line::Setting(name, value) if name == wanted => Some(value.as_str()),
            _ => None,
        })
    }
}

/// Returns the variables that systemd takes from an environment file.
pub fn variables(text: &str) -> impl Iterator<Item = (String, String)> {
    let lines = parse(text).into_iter().flat_map(|it| it.lines);
    lines.filter_map(|line| match line {
        Line::Variable(name, value) => Some((name, value)),
        _ => None,
    })
}

/// Returns the values of those settings in all sections of a unit whose names, with their `=`, start with `prefix`.
pub fn values(unit: &str, prefix: &str) -> Vec<String> {
    // Without a section, the text would count as an environment file.
    let sources = parse(&format!("[Service]\n{unit}"));
    let lines = sources.into_iter().flat_map(|it| it.lines);
    let named = lines.filter_map(|line| match line {
        Line::Setting(name, value) | Line::OtherSetting(name, value) => {
            format!("{name}=").starts_with(prefix).then_some(value)
        }
        _ => None,
    });
    named.collect()
}

/// Returns the path in a line that `tail --verbose` prints before a file.
pub fn header(line: &str) -> Option<&str> {
    line.strip_prefix("==> ")?.strip_suffix(" <==")
}

pub fn parse(text: &str) -> Vec<Source> {
    let mut files: Vec<(&str, Vec<&str>)> = vec![("", Vec::new())];
    for line in text.lines().flat_map(|it| it.split('\r')) {
        if let Some(path) = header(line) {
            files.push((path, Vec::new()));
        } else if let Some((_, lines)) = files.last_mut() {
            lines.push(line.trim_start_matches('\u{feff}').trim());
        }
    }
    let source = |(path, lines): (&str, Vec<&str>)| Source {
        path: path.to_owned(),
        lines: parse_file(&lines),
    };
    files.into_iter().map(source).collect()
}

fn parse_file(lines: &[&str]) -> Vec<Line> {
    let mut lines = (1..)
        .zip(lines.iter().copied())
        .filter(|it| !it.1.starts_with(['#', ';']));
    let (mut parsed, mut section) = (Vec::new(), None);
    while let Some((number, first)) = lines.next() {
        let name = first.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
        if let Some(name) = name.filter(|it| !it.contains(' ')) {
            section = Some(name);
            continue;
        }
        let mut line = first.to_owned();
        let mut is_open =
            section.is_none() && assignment(first).is_some_and(|it| unquote(it.1).is_none());
        while (is_open || line.ends_with('\\'))
            && let Some((_, next)) = lines.next()
        {
            line.truncate(line.trim_end_matches('\\').len());
            line.extend([" ", next]);
            is_open &= !next.contains(['"', '\''])
                || assignment(&line).is_some_and(|it| unquote(it.1).is_none());
        }
        let known = match (section, assignment(&line)) {
            _ if line.is_empty() => continue,
            (Some("Service"), pair) => {
                pair.map(|(name, value)| Line::Setting(name.to_owned(), value.to_owned()))
            }
            (Some(_), Some((name, value))) => {
                Some(Line::OtherSetting(name.to_owned(), value.to_owned()))
            }
            (Some(_), None) => continue,
            (None, pair) if line.starts_with("export ") => pair
                .and_then(|(name, value)| Some(Line::Exported(name.to_owned(), unquote(value)?))),
            (None, pair) => pair
                .and_then(|(name, value)| Some(Line::Variable(name.to_owned(), unquote(value)?))),
        };
        parsed.push(known.unwrap_or(Line::Invalid(number, line)));
    }
    parsed
}

fn assignment(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line
        .strip_prefix("export ")
        .unwrap_or(line)
        .split_once('=')?;
    let name = name.trim();
    let is_name = !name.is_empty()
        && name
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || it == '_');
    is_name.then_some((name, value.trim()))
}

/// Removes the quotation marks with which a value starts, as systemd does. Returns `None` if the second one is missing.
fn unquote(value: &str) -> Option<String> {
    let mut rest = value.chars();
    let Some(quote @ ('"' | '\'')) = rest.next() else {
        return Some(value.to_owned());
    };
    let mut text = String::new();
    loop {
        match rest.next()? {
            '\\' if quote == '"' => text.extend(rest.next()),
            letter if letter == quote => return Some(text + rest.as_str()),
            letter => text.push(letter),
        }
    }
}
