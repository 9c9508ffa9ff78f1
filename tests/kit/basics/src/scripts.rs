//! Runs scripted tests of state machines.
//!
//! A line of a script is an event, and the indented lines after it are its expected output. Lines with `#` are
//! comments. With `UPDATE_EXPECT=1`, a test replaces the expected output by the actual one.

use std::fs;

use expect_test::expect_file;

/// An event of a script. Its methods panic if the line lacks a word, or has a malformed number.
#[derive(Debug, Clone, Copy)]
pub struct Line<'a>(pub &'a str);

impl<'a> Line<'a> {
    /// Returns the word at a position, from 0.
    pub fn word(self, position: usize) -> &'a str {
        self.0.split_whitespace().nth(position).expect(self.0)
    }

    /// Returns the number at a position.
    pub fn number(self, position: usize) -> u64 {
        self.word(position).parse().expect(self.0)
    }

    /// Returns whether the line contains a word.
    pub fn has(self, word: &str) -> bool {
        self.0.split_whitespace().any(|other| other == word)
    }

    /// Returns the numbers of `NAME=1,2,3`, or `None` if the line has no such word.
    pub fn list(self, name: &str) -> Option<Vec<u64>> {
        let mut words = self.0.split_whitespace();
        let list = words.find_map(|word| word.strip_prefix(name)?.strip_prefix('='))?;
        Some(
            list.split(',')
                .map(|number| number.parse().expect(self.0))
                .collect(),
        )
    }

    /// Returns the number of `NAME=1`, or `None` if the line has no such word.
    pub fn value(self, name: &str) -> Option<u64> {
        self.list(name)?.pop()
    }
}

/// Runs all scripts of a directory. `handle` returns the lines of output for an event.
///
/// # Panics
/// If there is no script, or if the output is not the expected one.
pub fn check_directory(directory: &str, mut handle: impl FnMut(Line<'_>) -> Vec<String>) {
    let entries = fs::read_dir(directory).expect(directory);
    let mut paths: Vec<_> = entries
        .map(|entry| entry.expect(directory).path())
        .collect();
    paths.sort();
    assert!(!paths.is_empty(), "no scripts in {directory}");
    for path in paths {
        let script = fs::read_to_string(&path).expect("a script");
        let mut actual = Vec::new();
        for line in script.lines().filter(|line| !line.starts_with(' ')) {
            actual.push(line.to_owned());
            if !line.is_empty() && !line.starts_with('#') {
                actual.extend(
                    handle(Line(line))
                        .iter()
                        .map(|output| format!("    {output}")),
                );
            }
        }
        // The difference does not name the file. A failed test shows this line before it.
        println!("{}", path.display());
        let path = std::path::absolute(path).expect("a working directory");
        expect_file![path].assert_eq(&(actual.join("\n") + "\n"));
    }
}
