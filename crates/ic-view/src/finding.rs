//! Issues, which are findings that have no number or start time yet, and the keys that identify them.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};

use crate::extent;
use crate::hashes::{digest, fnv};
use crate::text::{Span, Text};
use crate::view::{Command, Finding, FindingKind, Severity, Subject, Timestamp};

/// Maximum length of a name in a key. Longer names are replaced by the beginning of their row's UUID.
const MAX_KEY_NAME: usize = 64;
/// Maximum number of hashes in a fingerprint. More are replaced by one hash of all of them.
const MAX_HASHES: usize = 64;
/// Maximum number of sentences in a remedy. Only the report of a failed connection may precede them.
pub const MAX_SENTENCES: usize = 3;

/// Something that is wrong now. It becomes a [`crate::view::Finding`] once it has lasted for `grace`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Issue {
    pub kind: FindingKind,
    /// What it is about, such as `gone-az3`. It stays the same while the issue lasts, and no other issue has it.
    pub key: String,
    /// How bad it is.
    pub severity: Severity,
    /// What: a short sentence without a full stop.
    pub what: Text,
    /// What to do, in at most [`MAX_SENTENCES`] sentences.
    pub remedy: Text,
    /// What it means for traffic. Empty if it means nothing.
    pub effect: Text,
    /// How it is known.
    pub evidence: Text,
    /// Commands that help.
    pub commands: Vec<Command>,
    /// What it is about. The first one is the main one.
    pub subjects: Vec<Subject>,
    /// See [`Finding::switches`]. They are not part of the fingerprint.
    pub switches: Vec<String>,
    /// How many of the zones in `subjects` it does not affect, if it is not known which ones it does.
    pub unaffected: usize,
    /// What tells it from another trouble with the same key, beyond its subjects and the names and addresses in `what`.
    /// An acceptance does not cover a detail that the issue did not have.
    pub details: Vec<String>,
    /// Like `details`, for those that can be many. Each is an [`extent::part`].
    pub extent: Vec<u32>,
    /// How long it must last before it counts.
    pub grace: Duration,
    /// When it began. `None` if it began when it was first seen.
    pub since: Option<Timestamp>,
}

impl Issue {
    /// Creates an issue with the two texts that are always shown. The other members are empty.
    pub fn new(
        kind: FindingKind,
        severity: Severity,
        key: String,
        what: Text,
        remedy: Text,
    ) -> Issue {
        Issue {
            kind,
            key,
            severity,
            what,
            remedy,
            effect: Text::new(),
            evidence: Text::new(),
            commands: Vec::new(),
            subjects: Vec::new(),
            switches: Vec::new(),
            unaffected: 0,
            details: Vec::new(),
            extent: Vec::new(),
            grace: Duration::ZERO,
            since: None,
        }
    }

    /// Creates a critical issue.
    pub fn critical(kind: FindingKind, key: String, what: Text, remedy: Text) -> Issue {
        Issue::new(kind, Severity::Critical, key, what, remedy)
    }

    /// Creates a warning.
    pub fn warning(kind: FindingKind, key: String, what: Text, remedy: Text) -> Issue {
        Issue::new(kind, Severity::Warning, key, what, remedy)
    }

    /// Returns the finding, which has no number yet.
    pub fn into_finding(self, since: Timestamp) -> Finding {
        Finding {
            fingerprint: fingerprint(&self),
            key: self.key,
            number: 0,
            kind: self.kind,
            severity: self.severity,
            since,
            what: self.what,
            remedy: self.remedy,
            effect: self.effect,
            evidence: self.evidence,
            commands: printable(self.commands),
            subjects: self.subjects,
            switches: self.switches,
        }
    }

    /// Limits the issue to some transit switches.
    pub fn set_switches<'a>(&mut self, switches: impl IntoIterator<Item = &'a str>) {
        let switches: BTreeSet<&str> = switches.into_iter().collect();
        self.switches = switches.into_iter().map(str::to_owned).collect();
    }
}

impl Finding {
    /// Returns whether it is an overlap between different route tags, which the zones' rules may keep apart.
    pub fn is_overlap_of_tags(&self) -> bool {
        self.kind == FindingKind::SubnetOverlap && self.severity == Severity::Warning
    }

    /// Returns the fingerprint that an overlap of tags has once the zones confirm it.
    pub fn confirmed_fingerprint(&self) -> Vec<String> {
        let mut issue = Issue::critical(self.kind, String::new(), self.what.clone(), Text::new());
        issue.subjects.clone_from(&self.subjects);
        fingerprint(&issue)
    }
}

/// Returns a hash for each fact that makes an issue this one: its kind, that it is critical, its subjects, its details,
/// and the names and addresses in its first sentence. Other words do not count, as they have ages and are reworded.
/// Its [`extent`] follows.
pub fn fingerprint(issue: &Issue) -> Vec<String> {
    let mut hashes = facts(issue);
    hashes.extend(extent::element(issue.extent.clone()));
    hashes
}

fn facts(issue: &Issue) -> Vec<String> {
    let mut hashes = BTreeSet::from([hash(["kind", &issue.kind.name()])]);
    // Their extents have all gateways. Which of them the sentence names changes when one of them returns.
    if matches!(
        issue.kind,
        FindingKind::GatewaySilent | FindingKind::GatewayCutOff
    ) {
        return hashes.iter().map(|hash| format!("{hash:08x}")).collect();
    }
    if issue.severity == Severity::Critical {
        hashes.insert(hash(["critical"]));
    }
    for subject in &issue.subjects {
        match subject {
            Subject::Zone(name) | Subject::Member(name) | Subject::Switch(name) => {
                hashes.insert(hash(["name", name]));
            }
            Subject::Subnet { zone, network } => hashes.extend([
                hash(["name", zone]),
                hash(["name", network]),
                hash(["subnet", zone, network]),
            ]),
            Subject::Port { zone, switch } => hashes.extend([
                hash(["name", zone]),
                hash(["name", switch]),
                hash(["port", zone, switch]),
            ]),
        }
    }
    for span in &issue.what.0 {
        if let Span::Name(name) | Span::Address(name) = span {
            hashes.insert(hash(["name", name]));
        }
    }
    hashes.extend(issue.details.iter().map(|detail| hash(["detail", detail])));
    let hashes: Vec<String> = hashes.iter().map(|hash| format!("{hash:08x}")).collect();
    if hashes.len() <= MAX_HASHES {
        hashes
    } else {
        vec![format!("{:08x}", hash([hashes.concat().as_str()]))]
    }
}

/// Returns the hash of texts, each followed by a zero byte.
pub(crate) fn hash<const N: usize>(texts: [&str; N]) -> u32 {
    fnv(texts.iter().flat_map(|text| text.bytes().chain([0])))
}

/// Returns a name as a part of a key, which is also the address of a place in a page: the name itself if it has only
/// letters, digits, dashes and dots, otherwise the beginning of its row's UUID.
pub fn key_name(name: &str, id: u128) -> String {
    let is_plain = (1..=MAX_KEY_NAME).contains(&name.len())
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'.')
        // Two dashes separate names in a key.
        && !name.starts_with('-')
        && !name.ends_with('-')
        && !name.contains("--");
    if is_plain {
        name.to_owned()
    } else {
        format!("{:08x}", id >> 96)
    }
}

/// Returns the key of an issue about the given names, which [`key_name`] has made: `overlap-az1-az4`. Names with
/// dashes are separated by two, so that `a-b`, `c` and `a`, `b-c` have different keys.
pub fn key(about: &str, names: &[String]) -> String {
    let separator = if names.len() > 1 && names.iter().any(|name| name.contains('-')) {
        "--"
    } else {
        "-"
    };
    format!("{about}-{}", names.join(separator))
}

/// Returns `COLUMN=VALUE` as a shell argument of `ovn-nbctl` and its relatives, which need quotes of their own.
pub fn column_argument(column: &str, value: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./".contains(c);
    if !value.is_empty() && value.chars().all(is_plain) {
        return format!("{column}={value}");
    }
    shell_argument(&format!("{column}={}", json!(value)))
}

/// Returns a name as a shell argument of a command of `ovn-nbctl` and its relatives. They take all that follows the
/// command's name literally, except for `--`, which begins the next command.
pub fn tool_argument(name: &str) -> String {
    match name {
        "--" => NO_ARGUMENT.to_owned(),
        _ => ovsdb_util::text::shell_word(name),
    }
}

/// Stands for a name that a program cannot be given. It cannot be printed, so [`printable`] drops its commands.
const NO_ARGUMENT: &str = "\0";

/// Returns the commands, or none if printing would change one, and with it the name that it means. They are often steps
/// that do harm without each other.
pub fn printable(mut commands: Vec<Command>) -> Vec<Command> {
    let is_changed = |it: &Command| ovsdb_util::text::line(&it.line) != it.line;
    if commands.iter().any(is_changed) {
        commands.clear();
    }
    commands
}

/// Returns the command that sets a column of a named row in the northbound database. It is for the tables that the
/// `ovn-ic-nbctl` beside the server may be too old for.
pub fn update_command(table: &str, name: &str, column: &str, values: &[String]) -> Command {
    let value: Value = match values {
        [value] => json!(value),
        _ => json!(["set", values]),
    };
    let update: Value = json!({"op": "update", "table": table, "where": [["name", "==", name]], "row": {column: value}});
    transact_command([update])
}

/// Returns the command that adds a named row to the northbound database, for the same tables as [`update_command`].
pub fn insert_command(table: &str, name: &str) -> Command {
    transact_command([json!({"op": "insert", "table": table, "row": {"name": name}})])
}

/// Returns the command that sends operations to the northbound database with `ovsdb-client`.
pub fn transact_command(operations: impl IntoIterator<Item = Value>) -> Command {
    let params = std::iter::once(json!("OVN_IC_Northbound")).chain(operations);
    let transaction = shell_argument(&Value::from_iter(params).to_string());
    let socket = "unix:${OVN_RUNDIR:-/var/run/ovn}/ovn_ic_nb_db.sock";
    let line = format!("ovsdb-client --no-leader-only transact {socket} {transaction}");
    Command::new("", line)
}

/// Returns a name as the last argument of a shell command with the usual flags. What a user has chosen is never a command or a flag.
pub fn shell_argument(name: &str) -> String {
    let word = ovsdb_util::text::shell_word(name);
    if name.starts_with('-') {
        format!("-- {word}")
    } else {
        word
    }
}

/// Returns the key of an issue about a name that has no row.
pub fn key_of(about: &str, name: &str) -> String {
    key(about, &[key_name(name, digest([name]))])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn column_values_are_quoted_for_shell_and_tool() {
        assert_eq!(column_argument("a", "10.0.0.0/8"), "a=10.0.0.0/8");
        assert_eq!(column_argument("a", "fd00::/64"), r#"'a="fd00::/64"'"#);
        assert_eq!(column_argument("a", "$(x)\""), r#"'a="$(x)\""'"#);
    }

    #[test]
    fn name_that_cannot_be_given_or_printed_leaves_no_command() {
        let count = |name: &str| {
            let lines = [
                "stop".to_owned(),
                format!("lsp-del {}", tool_argument(name)),
            ];
            printable(lines.map(|it| Command::new("", it)).into()).len()
        };
        let like_a_key = format!("MI{}", "x".repeat(60));
        assert_eq!(
            ["-a", "a\u{200b}", "--", &like_a_key].map(count),
            [2, 2, 0, 0]
        );
    }

    const ID: u128 = 0x5e3c_91d7_0000_4000_8000_0000_0000_0001;

    #[test]
    fn keys_have_only_characters_that_need_no_escapes() {
        let names = [
            "az3", "az-3.b", "", "-a", "a-", "a--b", "<b>", "az 3", "אזור",
        ];
        let names: Vec<String> = names.iter().map(|name| key_name(name, ID)).collect();
        assert_eq!(
            names.join(" "),
            "az3 az-3.b 5e3c91d7 5e3c91d7 5e3c91d7 5e3c91d7 5e3c91d7 5e3c91d7 5e3c91d7"
        );
        assert_eq!(key_name(&"a".repeat(65), ID), "5e3c91d7");
        assert_eq!(key("gone", &names[..1]), "gone-az3");
    }

    #[test]
    fn different_names_have_different_keys() {
        let key = |names: &[&str]| {
            let names: Vec<String> = names.iter().map(|name| key_name(name, ID)).collect();
            super::key("overlap", &names)
        };
        assert_eq!(key(&["az1", "az4"]), "overlap-az1-az4");
        assert_eq!(key(&["a-b", "c"]), "overlap-a-b--c");
        assert_eq!(key(&["a", "b-c"]), "overlap-a--b-c");
    }

    #[test]
    fn names_are_single_arguments_in_a_shell() {
        let names = ["az3", "", "a b", "$(reboot)", "it's", "-a"].map(shell_argument);
        assert_eq!(names.join(" "), r"az3 '' 'a b' '$(reboot)' 'it'\''s' -- -a");
    }
}
