//! Parses the manual into sections and their commands.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};

use crate::wait::eventually;

/// How much deeper than the text a block is.
const INDENT: &str = "    ";

/// A command, and where it is typed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// A host from `A` to `F`, or a zone such as `az1`.
    pub host: String,
    /// What is typed.
    pub command: String,
    /// Lines that it prints, with `...` for what differs.
    pub printed: Vec<String>,
    /// Its exit status.
    pub status: i32,
}

impl Step {
    /// Makes an attempt. Repeats a check, and a removal that was refused because other members are slow.
    ///
    /// # Errors
    /// Those of the last attempt.
    pub fn perform(&self, attempt: impl Fn() -> Result<()>) -> Result<()> {
        let is_refusal = |error: &anyhow::Error| {
            ["would lose its quorum", "reaches no quorum"]
                .iter()
                .any(|refusal| error.to_string().contains(refusal))
        };
        eventually(|| match attempt() {
            Err(error) if self.is_check() || is_refusal(&error) => Err(error),
            result => Ok(result),
        })?
    }

    /// Returns whether the command only looks. The manual tells the reader to repeat such a check if it fails at first.
    #[must_use]
    pub fn is_check(&self) -> bool {
        let prefixes = ["ENABLE_SSL=false ", "docker exec ovn-ic-db "];
        let command = prefixes
            .iter()
            .fold(self.command.as_str(), |command, prefix| {
                command.strip_prefix(prefix).unwrap_or(command)
            });
        matches!(
            Vec::from_iter(command.split_whitespace())[..],
            ["ovn-ic-db", "status" | "doctor" | "trace", ..]
                | ["ovn-ic-db", "zone", "show" | "list", ..]
                | ["ovn-ic-db", "cluster", "members"]
                | ["ovn-ic-db", "guard"]
                | ["ovn-ic-db", "guard", "suggest"]
                | ["ovn-ic-nbctl" | "ovn-ic-sbctl", .., "show"]
                | ["kubectl", "exec", _, "--", "ping", ..]
                | ["grep", ..]
        )
    }
}

/// A heading and what is typed below it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Section {
    /// The link to it, such as `upgrade.md#roll-back`.
    pub link: String,
    /// The commands, in order.
    pub steps: Vec<Step>,
}

/// Returns the root of the repository.
#[must_use]
pub fn root() -> PathBuf {
    crate::repository().to_owned()
}

fn read(page: &str) -> Result<String> {
    fs::read_to_string(root().join("docs/user").join(page)).with_context(|| page.to_owned())
}

/// Returns the anchor that GitHub gives a heading.
#[must_use]
pub fn anchor(heading: &str) -> String {
    let mut anchor = heading.to_lowercase().replace(' ', "-");
    anchor.retain(|letter| letter.is_alphanumeric() || "-_".contains(letter));
    anchor
}

/// Returns the sections of a page in docs/user in which something is typed.
///
/// # Errors
/// If the page cannot be read, or a block is malformed.
pub fn sections(page: &str) -> Result<Vec<Section>> {
    parse(page, &read(page)?)
}

/// Returns the steps of the section with this link.
///
/// # Errors
/// If there is no such section, or nothing is typed in it.
pub fn steps(link: &str) -> Result<Vec<Step>> {
    let (page, _) = link.split_once('#').context("a link needs an anchor")?;
    let section = sections(page)?.into_iter().find(|it| it.link == link);
    Ok(section
        .with_context(|| format!("no steps at {link}"))?
        .steps)
}

/// Returns the first file that a page shows in a fenced block of this language.
///
/// # Errors
/// If the page has none.
pub fn example(page: &str, language: &str) -> Result<String> {
    let text = read(page)?;
    let block = text
        .split_once(&format!("```{language}\n"))
        .and_then(|(_, rest)| rest.split_once("```"));
    let (block, _) = block.with_context(|| format!("{page} has no {language}"))?;
    Ok(block.to_owned())
}

fn parse(page: &str, text: &str) -> Result<Vec<Section>> {
    let mut sections: Vec<Section> = Vec::new();
    let mut link = page.to_owned();
    let mut block: Vec<&str> = Vec::new();
    // As in Markdown, only text ends a block, not an empty line. The appended line ends the last block.
    for line in text.lines().filter(|line| !line.is_empty()).chain([""]) {
        if let Some(line) = line.strip_prefix(INDENT) {
            block.push(line);
            continue;
        }
        let steps = typed(&block).with_context(|| link.clone())?;
        block.clear();
        match sections.last_mut() {
            Some(last) if last.link == link => last.steps.extend(steps),
            _ if steps.is_empty() => {}
            _ => sections.push(Section {
                link: link.clone(),
                steps,
            }),
        }
        if line.starts_with('#') {
            link = format!("{page}#{}", anchor(line.trim_start_matches(['#', ' '])));
        }
    }
    Ok(sections)
}

/// Returns the hosts of a prompt, and the command behind it.
fn prompt(line: &str) -> Option<(Vec<String>, &str)> {
    let (hosts, command) = line.split_once("# ")?;
    if matches!(
        hosts.as_bytes(),
        [b'a', b'z', b'1'..=b'9'] | [b'a', b'z', b'1'..=b'9', b'b']
    ) {
        return Some((vec![hosts.to_owned()], command));
    }
    let are_nodes = !hosts.is_empty() && hosts.chars().all(|name| ('A'..='F').contains(&name));
    are_nodes.then(|| (hosts.chars().map(String::from).collect(), command))
}

/// Returns the steps of one block. Consecutive commands with the prompt `AB#` all run on A, and then all on B.
fn typed(block: &[&str]) -> Result<Vec<Step>> {
    let mut groups: Vec<(Vec<String>, Vec<Step>)> = Vec::new();
    let mut is_continued = false;
    for line in block {
        let start = prompt(line).filter(|_| !is_continued);
        let last = groups.last_mut().and_then(|(_, steps)| steps.last_mut());
        if let Some((hosts, command)) = start {
            let step = Step {
                host: String::new(),
                command: command.to_owned(),
                printed: Vec::new(),
                status: 0,
            };
            match groups.last_mut() {
                Some((last, steps)) if *last == hosts => steps.push(step),
                _ => groups.push((hosts, vec![step])),
            }
        } else if let Some(step) = last {
            let status = line
                .strip_prefix("[status ")
                .and_then(|it| it.strip_suffix(']'));
            match status {
                _ if is_continued => step.command += &format!("\n{line}"),
                Some(status) => step.status = status.parse().context((*line).to_owned())?,
                None if step.status != 0 => bail!("{line:?} behind the status"),
                None => step.printed.push((*line).to_owned()),
            }
        } else {
            // A block without a prompt is only to be read.
            return Ok(Vec::new());
        }
        is_continued = line.ends_with('\\');
    }
    ensure!(!is_continued, "the last line of a block is continued");
    let mut all = Vec::new();
    for (hosts, steps) in groups {
        for host in hosts {
            all.extend(steps.iter().map(|step| Step {
                host: host.clone(),
                ..step.clone()
            }));
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(host: &str, command: &str, printed: &[&str], status: i32) -> Step {
        Step {
            host: host.to_owned(),
            command: command.to_owned(),
            printed: printed.iter().map(|line| (*line).to_owned()).collect(),
            status,
        }
    }

    #[test]
    fn page_is_read_as_sections_with_steps() -> Result<()> {
        let text = "\
# Title

## Step: one

    A# first \\
      and more
    prints ...
      two
    az1# second  # comment
    [status 1]

### Back

    AB# a
    x

    AB# b

When both hosts have finished:

    AB# c

## Nothing

    only to look at
    A# this, too
";
        let sections = parse("p.md", text)?;
        let links: Vec<_> = sections.iter().map(|it| it.link.as_str()).collect();
        assert_eq!(links, ["p.md#step-one", "p.md#back"]);
        let one = [
            step("A", "first \\\n  and more", &["prints ...", "  two"], 0),
            step("az1", "second  # comment", &[], 1),
        ];
        assert_eq!(sections[0].steps, one);
        let back = [
            step("A", "a", &["x"], 0),
            step("A", "b", &[], 0),
            step("B", "a", &["x"], 0),
            step("B", "b", &[], 0),
            step("A", "c", &[], 0),
            step("B", "c", &[], 0),
        ];
        assert_eq!(sections[1].steps, back);
        assert!(parse("p.md", "## x\n\n    A# a \\\n").is_err());
        assert!(parse("p.md", "## x\n\n    A# a\n    [status x]\n").is_err());
        Ok(())
    }

    #[test]
    fn only_commands_that_look_are_checks() {
        for (command, is_check) in [
            ("docker exec ovn-ic-db ovn-ic-db status", true),
            ("ovn-ic-db guard suggest", true),
            ("ovn-ic-db guard suggest | sh", false),
            ("ovn-ic-db cluster remove 192.168.65.5", false),
            ("ovn-ic-db-node start", false),
        ] {
            assert_eq!(step("A", command, &[], 0).is_check(), is_check, "{command}");
        }
    }
}
