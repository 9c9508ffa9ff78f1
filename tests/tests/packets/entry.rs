//! The entries of the catalogue, as `catalogue/*.txt` has them. `docs/dev/packets.md` explains the lines.

use anyhow::{Context, Result, bail, ensure};
use ovn_ic_db_tests::packets::Ovn;

const FILES: [(Class, &str); 3] = [
    (Class::Mistake, include_str!("catalogue/mistakes.txt")),
    (Class::Unseen, include_str!("catalogue/unseen.txt")),
    (Class::Healthy, include_str!("catalogue/healthy.txt")),
];

/// The file of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    Mistake,
    Unseen,
    Healthy,
}

/// An entry whose zone is not chosen yet.
#[derive(Clone, Debug)]
pub struct Entry {
    pub name: &'static str,
    pub class: Class,
    /// Whether `make test` plays it.
    pub is_quick: bool,
    /// Whether it needs all three zones, and so is in no pair.
    pub is_alone: bool,
    /// The only release of OVN that behaves so, or `None` if both do.
    pub release: Option<Ovn>,
    lines: Vec<&'static str>,
}

/// A command line, and the host where it is typed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub host: String,
    pub line: String,
}

/// An answer of `trace`, by its exit status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    Path = 0,
    NoPath = 1,
    Unknown = 3,
}

/// Pings from a pod, and what is expected of them.
#[derive(Clone, Debug)]
pub struct Probe {
    /// Pods, each with the arguments of `ping`, of which the last one is the address. There are several where chance
    /// decides which of them lose their pings. `trace` and the remedy are judged by the first.
    pub pings: Vec<(String, String)>,
    /// Whether all of them are answered.
    pub passes: bool,
    /// The answers of `trace` that agree with them.
    pub answers: &'static [Answer],
    /// Whether the pings are lost for a cause that has a finding, whose remedy must bring them back.
    pub is_blamed: bool,
}

/// What is done to a world and expected of it: one entry, or a pair.
#[derive(Clone, Debug, Default)]
pub struct Script {
    pub steps: Vec<Step>,
    pub probes: Vec<Probe>,
    /// The zones that a critical finding must name.
    pub blamed: Vec<String>,
    /// The kind of that finding, or `None` for any that is about paths.
    pub kind: Option<String>,
    /// The host for all of a remedy's commands in a zone, or `None` if they name it.
    pub typed_at: Option<String>,
    /// The kinds of findings that are true, although they do not explain the pings.
    pub tolerated: Vec<String>,
    /// Values for the words in capitals of a remedy's commands.
    pub placeholders: Vec<(String, String)>,
    /// Whether the remedy's commands only look, so that pings and findings must stay as they are.
    pub only_looks: bool,
    /// What a remedy asks for in words, as no command could do it everywhere.
    pub mends: Vec<Step>,
}

/// Returns all entries.
pub fn catalogue() -> Result<Vec<Entry>> {
    let mut entries: Vec<Entry> = Vec::new();
    for (class, text) in FILES {
        let lines = text.lines();
        for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let Some(head) = line.strip_prefix("== ") else {
                let entry = entries.last_mut().context("a line before any entry")?;
                entry.lines.push(line);
                continue;
            };
            let (name, marks) = head.split_once(' ').unwrap_or((head, ""));
            let marks: Vec<&str> = marks.split_whitespace().collect();
            let is_known = |mark: &&str| ["quick", "alone", "23.03", "25.03"].contains(mark);
            ensure!(marks.iter().all(is_known), "unknown mark in: {line}");
            ensure!(entries.iter().all(|it| it.name != name), "{name} twice");
            entries.push(Entry {
                name,
                class,
                is_quick: marks.contains(&"quick"),
                is_alone: marks.contains(&"alone"),
                release: marks.iter().find_map(|mark| Ovn::parse(mark).ok()),
                lines: Vec::new(),
            });
        }
    }
    Ok(entries)
}

impl Script {
    /// Returns the script of one entry, which happens to az2, or of two, which happen to az2 and az3.
    pub fn of(entries: &[&Entry]) -> Result<Self> {
        let mut script = Self::default();
        for (entry, number) in entries.iter().zip(2..) {
            for line in &entry.lines {
                let line = (line.replace("{N}", &number.to_string()))
                    .replace("{NET}", &format!("10.{}", 15 + number));
                (script.add(&line)).with_context(|| format!("{}: {line}", entry.name))?;
            }
        }
        if matches!(entries, [entry] if !entry.is_alone) {
            script.add("passes pod1 10.18.0.2")?;
        }
        Ok(script)
    }

    fn add(&mut self, line: &str) -> Result<()> {
        let (word, rest) = line.split_once(' ').context("one word")?;
        let words = || rest.split(' ').map(str::to_owned);
        let (passes, answers): (bool, &[Answer]) = match word {
            "passes" => (true, &[Answer::Path]),
            "unknown" => (true, &[Answer::Unknown]),
            "untraced" => (true, &[Answer::Path, Answer::NoPath, Answer::Unknown]),
            "lost" | "unrouted" => (false, &[Answer::NoPath]),
            "lost-unknown" => (false, &[Answer::Unknown]),
            "flaps" => (false, &[Answer::NoPath, Answer::Unknown]),
            "unseen" => (false, &[Answer::Path]),
            _ => {
                match word {
                    "blames" => self.blamed.extend(words()),
                    "by" => self.kind = Some(rest.to_owned()),
                    "at" => self.typed_at = Some(rest.to_owned()),
                    "tolerates" => self.tolerated.extend(words()),
                    "fill" => self.placeholders.push(two_words(rest)?),
                    "remedy" if rest == "looks" => self.only_looks = true,
                    "mend" => self.mends.push(Step::parse(rest)?),
                    _ => self.steps.push(Step::parse(line)?),
                }
                return Ok(());
            }
        };
        let pings = rest.split(" or ").map(two_words).collect::<Result<_>>()?;
        self.probes.push(Probe {
            pings,
            passes,
            answers,
            is_blamed: matches!(word, "lost" | "lost-unknown" | "flaps"),
        });
        Ok(())
    }
}

/// Splits a text after its first word.
fn two_words(text: &str) -> Result<(String, String)> {
    let (first, rest) = text.split_once(' ').context("too few words")?;
    Ok((first.to_owned(), rest.to_owned()))
}

impl Step {
    fn parse(text: &str) -> Result<Self> {
        match text.split_once("$ ") {
            Some((host, line)) if !host.contains(' ') => Ok(Self {
                host: host.to_owned(),
                line: line.to_owned(),
            }),
            _ => bail!("expected a keyword, or HOST$ COMMAND"),
        }
    }
}

#[test]
fn each_entry_expects_what_its_class_means() -> Result<()> {
    for entry in catalogue()? {
        let script = Script::of(&[&entry])?;
        let loses = script.probes.iter().any(|probe| !probe.passes);
        let name = entry.name;
        assert!(!script.steps.is_empty(), "{name}");
        assert_eq!(loses, entry.class != Class::Healthy, "{name}");
        assert_eq!(
            script.blamed.is_empty(),
            entry.class != Class::Mistake,
            "{name}"
        );
    }
    Ok(())
}
