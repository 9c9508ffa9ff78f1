//! Finds the options of `ovn-ctl` in the units and environment files of Debian's service and of OVN's RPM.
//!
//! Only what these packages do is interpreted. Any other way to influence the servers is named as unknown.

use std::path::{Path, PathBuf};

use ovsdb_util::text;

use super::options::{Options, is_listed, program_name};
use super::sources::{self, Line, Source};
use crate::commands::node_helper::SCRIPT;
use crate::commands::node_helper::service::unit::is_own_command;

const DEBIAN_VARIABLE: &str = "OVN_CTL_OPTS";
const RPM_VARIABLE: &str = "OVN_IC_DB_OPTS";
/// The variables of the RPM's template unit `ovn-db@`.
const TEMPLATE_VARIABLES: &str = "OPTIONS ovn_ic_opts ovn_ic_DB_opts ovn_%i_opts";
const DEBIAN_FILE: &str = "/etc/default/ovn-ic";
const RPM_FILES: &str = "/etc/sysconfig/ovn /etc/sysconfig/ovn-ic-db /etc/sysconfig/ovn-%i";
/// The part of a path that marks the unit whose name ours shares, and its drop-ins.
const SHARED_UNIT: &str = "/ovn-ic-db.service";
/// The settings of the section `Service` that do not decide who can connect.
const HARMLESS_SETTINGS: &str = "AmbientCapabilities CPU* CacheDirectory* CapabilityBoundingSet \
    ConfigurationDirectory* ExecCondition ExecReload ExecStop* Group GuessMainPID IO* InaccessiblePaths Kill* Limit* \
    Log* Memory* Nice NoNewPrivileges OOM* PIDFile PrivateDevices PrivateTmp Protect* ReadOnlyPaths ReadWritePaths \
    RemainAfterExit Restart* RuntimeDirectory* Standard* StartLimit* StateDirectory* SuccessExitStatus \
    SupplementaryGroups Syslog* Tasks* Timeout* Type UMask User WorkingDirectory";
const HARMLESS_PROGRAMS: &str = "chmod chown find install mkdir rm sleep touch true";

/// An assignment to a variable.
struct Assignment<'a> {
    path: &'a str,
    is_in_unit: bool,
    name: String,
    value: String,
}

impl Assignment<'_> {
    /// Returns whether a packaged unit passes it to `ovn-ctl`. A rollback's listing of the units has no paths.
    fn is_usual(&self) -> bool {
        let is_in = |files| self.path.is_empty() || is_listed(files, self.path);
        match self.name.as_str() {
            DEBIAN_VARIABLE => self.is_in_unit || is_in(DEBIAN_FILE),
            RPM_VARIABLE => self.path.contains(SHARED_UNIT) || is_in(RPM_FILES),
            _ => false,
        }
    }

    fn is_harmless(&self) -> bool {
        self.words().is_some_and(|it| Options::are_harmless(&it))
    }

    /// Returns the value's words, or `None` if it has an open quotation mark or needs a shell.
    fn words(&self) -> Option<Vec<String>> {
        shlex::split(&self.value).filter(|words| !words.iter().any(|it| it.contains(['$', '`'])))
    }

    fn unknown(&self) -> String {
        unknown(&self.name, self.path)
    }
}

impl Options {
    /// Reads one file, or several with a header each.
    pub fn parse(text: &str) -> Options {
        let mut sources: Vec<Source> = sources::parse(text);
        let directory = directory(&assignments(&sources));
        remove_own_unit(&mut sources);
        let mut options = Options::default();
        let has_options = add_variables(&mut options, &assignments(&sources));
        sources
            .iter()
            .for_each(|it| check_source(&mut options, it, has_options));
        options.directory = directory;
        options
    }
}

fn unknown(what: &str, path: &str) -> String {
    let place = if path.is_empty() {
        "the old service"
    } else {
        path
    };
    format!(
        "the effect of {} in {} is unknown",
        text::value(what),
        text::value(place)
    )
}

/// Returns the name of the program that a unit's command runs, without systemd's prefixes.
fn program(command: &str) -> &str {
    let first = command.split_whitespace().next().unwrap_or_default();
    program_name(first.trim_matches(['-', '+', '!', '"', '\'']))
}

/// Removes our unit. Its drop-ins go too, unless an old unit of that name ran the servers, which Debian's does not.
fn remove_own_unit(sources: &mut Vec<Source>) {
    let is_shared = |it: &Source| it.path.contains(SHARED_UNIT);
    let is_own = |command: &str| is_own_command(command) || program(command) == SCRIPT;
    sources.retain(|it| !(is_shared(it) && it.settings("ExecStart").any(is_own)));
    let runs_servers = |it: &Source| {
        it.settings("ExecStart")
            .any(|it| !["", "true"].contains(&program(it)))
    };
    let has_rpm_options = assignments(sources)
        .iter()
        .any(|it| it.name == RPM_VARIABLE);
    if !has_rpm_options && !sources.iter().any(|it| is_shared(it) && runs_servers(it)) {
        sources.retain(|it| !is_shared(it));
    }
}

fn assignments(sources: &[Source]) -> Vec<Assignment<'_>> {
    let mut all = Vec::new();
    for Source { path, lines } in sources {
        let mut add = |is_in_unit, name: &str, value: &str| {
            all.push(Assignment {
                path,
                is_in_unit,
                name: name.to_owned(),
                value: value.to_owned(),
            })
        };
        for line in lines {
            match line {
                Line::Variable(name, value) | Line::Exported(name, value) => {
                    add(false, name, value)
                }
                Line::Setting(name, value) if name == "Environment" => {
                    let words = shlex::split(value).unwrap_or_default();
                    let pairs = words.iter().filter_map(|it| it.split_once('='));
                    pairs.for_each(|(name, value)| add(true, name, value));
                }
                _ => {}
            }
        }
    }
    all
}

fn directory(all: &[Assignment]) -> Option<PathBuf> {
    let last = |name: &str| {
        let value: &str = &all.iter().rfind(|it| it.name == name)?.value;
        Some(Path::new(value.split(';').next()?.split_whitespace().next()?).to_owned())
    };
    last("OVN_DBDIR").or_else(|| Some(last("OVN_SYSCONFDIR")?.join("ovn")))
}

/// Reads the variables with options. Returns whether those of the packaged units have any that matter.
fn add_variables(options: &mut Options, all: &[Assignment]) -> bool {
    // Environment files come after the units, and systemd also gives them precedence.
    let last = |name: &str| all.iter().rfind(|it| it.name == name && it.is_usual());
    let in_effect: Vec<&Assignment> = [DEBIAN_VARIABLE, RPM_VARIABLE]
        .into_iter()
        .filter_map(last)
        .collect();
    let matter: Vec<_> = in_effect.iter().filter(|it| !it.is_harmless()).collect();
    for assignment in &matter {
        let is_certain = matter.iter().all(|it| it.value == assignment.value)
            && reaches_both_servers(assignment, all);
        match assignment.words() {
            Some(words) if is_certain => options.add_words(&words),
            Some(_) => options.add_unread(assignment.unknown(), &assignment.value),
            None => {
                let used = all.iter().filter(|it| assignment.value.contains(&it.name));
                let texts: Vec<&str> = used
                    .map(|it| &*it.value)
                    .chain([&*assignment.value])
                    .collect();
                let cause = format!(
                    "{}, as it has variables, commands or an open quotation mark",
                    assignment.unknown()
                );
                options.add_unread(cause, &texts.join(" "));
            }
        }
    }
    for other in all.iter().filter(|it| !it.is_harmless()) {
        let has_options = [DEBIAN_VARIABLE, RPM_VARIABLE].contains(&&*other.name)
            || is_listed(TEMPLATE_VARIABLES, &other.name);
        // One unit's variable does not replace that of the other unit.
        let is_contradicted = other.is_in_unit
            && in_effect
                .iter()
                .any(|it| it.is_in_unit && it.name == other.name && it.value != other.value);
        if has_options && !other.is_usual() || is_contradicted {
            options.add_unread(other.unknown(), &other.value);
        }
    }
    !matter.is_empty()
}

/// Debian has a unit for each server, so a variable in a drop-in may concern only one.
fn reaches_both_servers(assignment: &Assignment, all: &[Assignment]) -> bool {
    let is_set_for = |unit: &&str| {
        let last = all
            .iter()
            .rfind(|it| it.name == assignment.name && it.path.contains(unit));
        last.is_some_and(|it| it.value == assignment.value)
    };
    !assignment.is_in_unit
        || assignment.name == RPM_VARIABLE
        || ["-nb.service", "-sb.service"].iter().all(is_set_for)
}

/// Names the lines of a file that are not known to be harmless.
fn check_source(options: &mut Options, source: &Source, has_options: bool) {
    let path: &str = &source.path;
    let is_usual_file = |path: &str| path == DEBIAN_FILE || is_listed(RPM_FILES, path);
    for line in &source.lines {
        match line {
            Line::Setting(name, value) => {
                let is_harmless = match name.as_str() {
                    "Environment" => shlex::split(value).is_some_and(|it| {
                        !it.is_empty() && !it.iter().any(|it| it.starts_with('-'))
                    }),
                    "EnvironmentFile" => is_usual_file(value.trim_start_matches('-')),
                    "ExecStart" | "ExecStartPre" | "ExecStartPost" => {
                        is_usual_command(value, has_options)
                    }
                    _ => is_listed(HARMLESS_SETTINGS, name),
                };
                if !is_harmless {
                    options.add_unread(unknown(name, path), value);
                }
            }
            Line::Exported(name, value)
                if [DEBIAN_VARIABLE, RPM_VARIABLE].contains(&name.as_str()) =>
            {
                let cause = unknown(&format!("export {name}"), path);
                options.add_unread(format!("{cause}, as systemd ignores that line"), value);
            }
            Line::Invalid(number, text)
                if is_usual_file(path) || text.contains("-ic-") && text.contains("--") =>
            {
                options.add_unread(unknown(&format!("line {number}"), path), text);
            }
            _ => {}
        }
    }
    let lacks_file = source.settings("EnvironmentFile").next().is_none();
    // A unit without the file has not seen its options. The service can also get them from a drop-in, so
    // it is doubted only if it has options of its own.
    let setting = if path.contains(SHARED_UNIT) {
        "Environment"
    } else {
        "ExecStart"
    };
    let reads_options = source
        .settings(setting)
        .any(|it| it.contains(DEBIAN_VARIABLE) || it.contains(RPM_VARIABLE));
    if has_options && lacks_file && reads_options && path.ends_with(".service") {
        options.add_unread(unknown("the missing EnvironmentFile", path), "");
    }
}

/// Returns whether a command is harmless, or runs `ovn-ctl` as the packaged units do. With `has_options`, it must pass
/// their variable: otherwise the migration would open a port that only this variable asks for.
fn is_usual_command(command: &str, has_options: bool) -> bool {
    let Some(words) = shlex::split(command).filter(|it| !it.iter().any(|it| it == ";")) else {
        return false;
    };
    // A program of that name in another place may be a wrapper that adds options.
    if !words
        .first()
        .is_some_and(|it| it.ends_with("/scripts/ovn-ctl"))
    {
        return words.is_empty() || is_listed(HARMLESS_PROGRAMS, program(command));
    }
    let (variables, others): (Vec<String>, Vec<String>) = words
        .into_iter()
        .skip(1)
        .partition(|it| it.starts_with('$'));
    let is_packaged = |word: &String| [DEBIAN_VARIABLE, RPM_VARIABLE].contains(&&word[1..]);
    Options::are_harmless(&others)
        && variables
            .iter()
            .all(|it| is_packaged(it) || is_listed(TEMPLATE_VARIABLES, &it[1..]))
        && (!has_options || variables.iter().any(is_packaged))
}

#[cfg(test)]
mod tests {
    use ic_schemas::IcDatabase;

    use super::*;

    #[test]
    fn directory_is_read_from_files_and_units() {
        for (text, expected) in [
            (
                "\u{feff}export OVN_DBDIR = '/srv/' # ours\r\n",
                Some("/srv"),
            ),
            (
                "[Service]\nEnvironment=\"A=b\" \"OVN_DBDIR=/srv\" C=d\nExecStartPre=chown ${OVN_DBDIR}",
                Some("/srv"),
            ),
            (
                "[Service]\nEnvironment=OVN_DBDIR=/a\n==> /etc/sysconfig/ovn <==\nOVN_DBDIR=/b",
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
            "OVN_CTL_OPTS='--db-ic-nb-addr=\"10.0.0.1\"'\n# OVN_CTL_OPTS=--db-ic-nb-addr=10.0.0.2",
            "OVN_CTL_OPTS=--db-ic-nb-port=1\nOVN_CTL_OPTS=\"\n--db-ic-nb-addr=10.0.0.1\n\"",
            "OVN_IC_DB_OPTS=--db-ic-nb-addr=10.0.0.1\n==> /etc/sysconfig/ovn <==\nOTHER=$A",
            "OVN_IC_DB_OPTS=--db-ic-nb-port=1\n==> /etc/sysconfig/ovn-ic-db <==\n\u{feff}OVN_IC_DB_OPTS = \
             \"--db-ic-nb-addr=10.0.0.1\"\nOLD_OVN_IC_DB_OPTS=--db-ic-nb-addr=0.0.0.0",
        ] {
            let options = Options::parse(text);
            let get = |name| options.get(IcDatabase::Northbound, name);
            let found = (get("db-ic-DB-addr"), get("db-ic-DB-port"));
            assert_eq!(found, (Some("10.0.0.1"), None), "{text}");
            assert!(!options.is_guess, "{text}");
        }
        for text in [
            "export OVN_CTL_OPTS=--db-ic-nb-create-insecure-remote",
            "A=--b\nOVN_CTL_OPTS=\"$A\"",
            "OVN_CTL_OPTS=\"--db-ic-nb-port=1",
            "==> /etc/default/ovn-ic <==\n. /etc/site",
            "==> /etc/sysconfig/ovn <==\nOVN_CTL_OPTS=--db-ic-nb-port=1",
            "OVN_CTL_OPTS=--db-ic-nb-port=1\nOVN_IC_DB_OPTS=--db-ic-nb-port=2",
            "==> /a-nb.service.d/a <==\n[Service]\nEnvironment=OVN_CTL_OPTS=--db-ic-sb-port=1",
        ] {
            assert!(Options::parse(text).is_guess, "{text}");
        }
    }
}
