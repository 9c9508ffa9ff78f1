//! Reads the options of `ovn-ctl` from Debian's `/etc/default/ovn-ic`, or from where OVN's RPM unit gets them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ic_schemas::IcDatabase;

const DEBIAN_VARIABLE: &str = "OVN_CTL_OPTS";
const RPM_VARIABLE: &str = "OVN_IC_DB_OPTS";
/// The start of the line that `tail --verbose` prints before a file.
const HEADER: &str = "==> ";

/// The options by name, without the leading dashes.
#[derive(Debug, Default)]
pub struct Options {
    values: BTreeMap<String, String>,
    /// Whether they refer to other variables or to commands, so that some may be unknown.
    pub has_expansions: bool,
    /// Whether the host has the settings of OVN's RPM packages.
    pub is_rpm_host: bool,
    /// The directory of the databases, or `None` if no variable changes it.
    pub directory: Option<PathBuf>,
}

impl Options {
    /// Reads one file, or several with a header each.
    pub fn parse(text: &str) -> Options {
        let lines = text
            .lines()
            .map(|it| it.trim_start_matches('\u{feff}').trim());
        let lines: Vec<&str> = lines.filter(|it| !it.starts_with(['#', ';'])).collect();
        let text = lines.join("\n");
        let is_rpm_host =
            text.contains(RPM_VARIABLE) || text.contains(&format!("{HEADER}/etc/sysconfig/"));
        // The last assignment counts. If it uses others, the options of all of them do.
        let last = &last_assignment(&lines, RPM_VARIABLE)
            .or_else(|| last_assignment(&lines, DEBIAN_VARIABLE))
            .unwrap_or_default();
        let has_expansions = last.contains(['$', '`']);
        let text: &str = if has_expansions { &text } else { last };
        let text = text.replace("=--", " --").replace(['"', '\''], "");
        let words = text.split(|it: char| it.is_whitespace() || it == '\\');
        let option = |word: &str| {
            let (_, word) = word.split_once("--")?;
            let (name, value) = match (word.split_once('='), word.strip_prefix("no-")) {
                (Some(pair), _) => pair,
                (None, Some(name)) => (name, "no"),
                (None, None) => (word, "yes"),
            };
            Some((name.to_owned(), value.to_owned()))
        };
        Options {
            values: words.filter_map(option).collect(),
            has_expansions,
            is_rpm_host,
            directory: last_path(&lines, "OVN_DBDIR")
                .or_else(|| Some(last_path(&lines, "OVN_SYSCONFDIR")?.join("ovn"))),
        }
    }

    /// Returns the value of an option of one database, in whose name `DB` stands for `nb` or `sb`.
    pub fn get(&self, database: IcDatabase, name: &str) -> Option<&str> {
        let value: &String = self.values.get(&name.replace("DB", database.short()))?;
        (!value.is_empty()).then_some(value)
    }
}

/// Returns the text from the last assignment of a variable to the next assignment or file.
fn last_assignment(lines: &[&str], variable: &str) -> Option<String> {
    let is_in_name = |it: char| it.is_ascii_alphanumeric() || it == '_';
    let (at, value) = lines.iter().enumerate().rev().find_map(|(at, line)| {
        let (before, after) = line.split_once(variable)?;
        let value = after.trim_start().strip_prefix('=')?;
        (!before.ends_with(is_in_name)).then_some((at, value))
    })?;
    let is_next =
        |line: &str| line.starts_with(HEADER) || line.starts_with(is_in_name) && line.contains('=');
    let rest = lines[at + 1..].iter().take_while(|it| !is_next(it));
    Some(rest.fold(value.to_owned(), |text, line| text + "\n" + line))
}

/// Returns the first word of a variable's last value, or `None` if it is unset or empty.
fn last_path(lines: &[&str], variable: &str) -> Option<PathBuf> {
    let value = last_assignment(lines, variable)?.replace(['"', '\'', ';'], " ");
    let word = value.lines().next()?.split_whitespace().next()?;
    Some(Path::new(word).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_is_read_from_files_and_units() {
        for (text, expected) in [
            (
                "\u{feff}export OVN_DBDIR = '/srv/' # ours\r\n",
                Some("/srv"),
            ),
            (
                "Environment=\"A=b\" \"OVN_DBDIR=/srv\" C=d\nExecStartPre=chown ${OVN_DBDIR}",
                Some("/srv"),
            ),
            (
                "Environment=OVN_DBDIR=/a\n==> /etc/sysconfig/ovn <==\nOVN_DBDIR=/b",
                Some("/b"),
            ),
            ("OVN_SYSCONFDIR=/etc", Some("/etc/ovn")),
            (
                "OVN_DBDIR=\"\"\n[Install]\n#OVN_DBDIR=/a\nMY_OVN_DBDIR=/b",
                None,
            ),
        ] {
            assert_eq!(
                Options::parse(text).directory,
                expected.map(PathBuf::from),
                "{text}"
            );
        }
    }

    #[test]
    fn options_are_read_as_people_save_them() {
        for text in [
            "OVN_CTL_OPTS=--db-ic-nb-addr=10.0.0.1",
            "\u{feff}OVN_CTL_OPTS=\"--a \\\r\n  --db-ic-nb-addr=10.0.0.1\"\r\n",
            "export OVN_CTL_OPTS='--db-ic-nb-addr=\"10.0.0.1\"'\n# OVN_CTL_OPTS=--db-ic-nb-addr=10.0.0.2",
            "OVN_CTL_OPTS=--db-ic-nb-port=1\nOVN_CTL_OPTS=\"\n--db-ic-nb-addr=10.0.0.1\n\"",
            "OVN_IC_DB_OPTS=--db-ic-nb-addr=10.0.0.1\n==> /etc/sysconfig/ovn <==\nOTHER=$A",
            "OVN_IC_DB_OPTS=--db-ic-nb-port=1\n==> /etc/sysconfig/ovn-ic-db <==\n\u{feff}OVN_IC_DB_OPTS = \
             \"--db-ic-nb-addr=10.0.0.1\"\nOLD_OVN_IC_DB_OPTS=--db-ic-nb-addr=0.0.0.0",
        ] {
            let options = Options::parse(text);
            let get = |name| options.get(IcDatabase::Northbound, name);
            let found = (get("db-ic-DB-addr"), get("db-ic-DB-port"));
            assert_eq!(found, (Some("10.0.0.1"), None), "{text}");
            assert!(!options.has_expansions);
            assert_eq!(options.is_rpm_host, text.contains("sysconfig"));
        }
        assert!(Options::parse("A=--b\nOVN_CTL_OPTS=\"$A\"").has_expansions);
    }
}
