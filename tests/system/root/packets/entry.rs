//! Parses the catalogue entries in `catalogue/*.txt`. `docs/dev/packets.md` explains the format.

use anyhow::{Context, Result, bail, ensure};
use test_harness::packets::Ovn;

use crate::root::packets::production::Scenario;

const FILES: [(Class, &str); 5] = [
    (Class::Mistake, include_str!("catalogue/kube-ovn.txt")),
    (Class::Mistake, include_str!("catalogue/mistakes.txt")),
    (Class::Unseen, include_str!("catalogue/unseen.txt")),
    (Class::Healthy, include_str!("catalogue/healthy.txt")),
    (Class::Production, include_str!("catalogue/production.txt")),
];

/// The file of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    Mistake,
    Unseen,
    Healthy,
    Production,
}

/// An entry whose zone is not chosen yet.
#[derive(Clone, Debug)]
pub struct Entry {
    pub name: &'static str,
    pub class: Class,
    /// Whether `make test` plays it.
    pub is_quick: bool,
    /// Whether it needs all zones, and so is in no pair.
    pub is_alone: bool,
    /// The only releases of OVN that behave so. Empty if all do.
    pub releases: Vec<Ovn>,
    /// What manages the zones, in each world that it is played in.
    pub managers: Vec<Manager>,
    /// Whether it needs three nodes.
    pub needs_cluster: bool,
    pub lines: Vec<&'static str>,
}

/// What manages the zones, which decides the commands that are typed there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Manager {
    #[default]
    Operator,
    /// The model of Kube-OVN's controller, with its release line.
    KubeOvn(&'static str),
}

const MANAGERS: [(&str, Manager); 4] = [
    ("plain", Manager::Operator),
    ("kube-ovn", Manager::KubeOvn("1.16")),
    ("kube-ovn-1.14", Manager::KubeOvn("1.14")),
    ("kube-ovn-1.17", Manager::KubeOvn("1.17")),
];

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
    pub manager: Manager,
    /// The two zones between which another tenant has a switch of its own, such as `1 2`.
    pub tenant: Option<String>,
    /// The pods and addresses whose pings must all be answered while the remedy is typed.
    pub bystanders: Vec<(String, String)>,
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
    /// For each entry that says so, the kind of finding that publishers raise, or `nothing`.
    pub publishers_see: Vec<String>,
    /// What the operator does by hand after commands that only look.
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
            let managers = MANAGERS.iter().filter(|(mark, _)| marks.contains(mark));
            let mut managers: Vec<_> = managers.map(|(_, manager)| *manager).collect();
            if managers.is_empty() {
                managers.push(Manager::Operator);
            }
            let is_known = |mark: &&str| {
                ["quick", "alone", "cluster"].contains(mark)
                    || Ovn::parse(mark).is_ok()
                    || MANAGERS.iter().any(|(known, _)| known == mark)
            };
            ensure!(marks.iter().all(is_known), "unknown mark in: {line}");
            ensure!(entries.iter().all(|it| it.name != name), "{name} twice");
            entries.push(Entry {
                name,
                class,
                is_quick: marks.contains(&"quick"),
                is_alone: marks.contains(&"alone") || class == Class::Production,
                releases: marks.iter().filter_map(|it| Ovn::parse(it).ok()).collect(),
                managers,
                needs_cluster: marks.contains(&"cluster"),
                lines: Vec::new(),
            });
        }
    }
    Ok(entries)
}

impl Script {
    /// Returns the script of one entry, which happens to az2, or of two, which happen to az2 and az3.
    pub fn of(entries: &[&Entry], manager: Manager) -> Result<Self> {
        let mut script = Self {
            manager,
            ..Self::default()
        };
        for (entry, number) in entries.iter().zip(2..) {
            for line in &entry.lines {
                let line = line
                    .replace("{N}", &number.to_string())
                    .replace("{NET}", &format!("10.{}", 15 + number));
                script
                    .add(&line)
                    .with_context(|| format!("{}: {line}", entry.name))?;
            }
        }
        if matches!(entries, [entry] if !entry.is_alone) {
            script.add("passes pod1 10.18.0.2")?;
        }
        // The other entry of a pair may cut the tenant off.
        script.tenant.take_if(|_| entries.len() > 1);
        if let Some((from, to)) = script.tenant.as_deref().map(two_words).transpose()? {
            script.add(&format!("spares tenant{from} 10.11{to}.0.2"))?;
        }
        let passing = script.probes.iter().filter(|probe| probe.passes);
        script
            .bystanders
            .extend(passing.map(|probe| probe.pings[0].clone()));
        Ok(script)
    }

    /// Returns whether a finding must explain the lost pings.
    pub fn has_finding(&self) -> bool {
        !self.blamed.is_empty() || self.kind.is_some()
    }

    fn add(&mut self, line: &str) -> Result<()> {
        let (word, rest) = line.split_once(' ').context("one word")?;
        let words = || rest.split(' ').map(str::to_owned);
        let (passes, answers): (bool, &[Answer]) = match word {
            "passes" => (true, &[Answer::Path]),
            "unknown" => (true, &[Answer::Unknown]),
            "untraced" => (true, &[Answer::Path, Answer::NoPath, Answer::Unknown]),
            "lost" | "unrouted" => (false, &[Answer::NoPath]),
            "lost-unknown" | "unseen-unknown" => (false, &[Answer::Unknown]),
            "lost-unseen" => (false, &[Answer::Path, Answer::NoPath, Answer::Unknown]),
            "flaps" => (false, &[Answer::NoPath, Answer::Unknown]),
            "unseen" => (false, &[Answer::Path]),
            _ => {
                match word {
                    "blames" => self.blamed.extend(words()),
                    "by" => self.kind = Some(rest.to_owned()),
                    "at" => self.typed_at = Some(rest.to_owned()),
                    "tolerates" => self.tolerated.extend(words()),
                    "tenant" => self.tenant = Some(rest.to_owned()),
                    "spares" => self.bystanders.push(two_words(rest)?),
                    "fill" => self.placeholders.push(two_words(rest)?),
                    "publishers-see" => self.publishers_see.push(rest.to_owned()),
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
            is_blamed: matches!(word, "lost" | "lost-unknown" | "lost-unseen" | "flaps"),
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
    pub fn parse(text: &str) -> Result<Self> {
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
        if entry.class == Class::Production {
            Scenario::of(&entry)?;
            continue;
        }
        let script = Script::of(&[&entry], entry.managers[0])?;
        let loses = script.probes.iter().any(|probe| !probe.passes);
        let name = entry.name;
        assert!(!script.steps.is_empty(), "{name}");
        assert_eq!(loses, entry.class != Class::Healthy, "{name}");
        let is_mistake = entry.class == Class::Mistake;
        assert_eq!(script.has_finding(), is_mistake, "{name}");
        assert!(!is_mistake || !script.bystanders.is_empty(), "{name}");
        // A remedy that changes anything has to do all of it.
        assert!(script.mends.is_empty() || script.only_looks, "{name}");
    }
    Ok(())
}
