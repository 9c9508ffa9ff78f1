//! Sorts the words of an `ovn-ctl` command into those that the migration reads, harmless ones, and unknown ones.
//!
//! The lists cover OVN from 22.03 to its main branch of August 2026. In an option's name, `DB` stands for `nb` and `sb`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use ic_schemas::IcDatabase;
use ovsdb_util::text;

use super::kube_ovn::Script;

pub const INSECURE_REMOTE: &str = "db-ic-DB-create-insecure-remote";
pub const USE_ROWS: &str = "db-ic-DB-use-remote-in-db";
pub const ADDRESS: &str = "db-ic-DB-addr";
pub const PORT: &str = "db-ic-DB-port";
pub const FILE: &str = "db-ic-DB-file";
/// The option whose file names the listeners, in place of other options and the rows.
pub const CONFIG_FILE: &str = "db-ic-DB-config-file";
pub const SYNC_FROM: &str = "db-ic-DB-sync-from-addr";
/// The options with the private key, the certificate and the CA.
pub const KEY_FILES: [&str; 3] = [
    "ovn-ic-DB-db-ssl-key",
    "ovn-ic-DB-db-ssl-cert",
    "ovn-ic-DB-db-ssl-ca-cert",
];
pub const TLS_PARAMETERS: [&str; 3] = [
    "ovn-ic-DB-db-ssl-protocols",
    "ovn-ic-DB-db-ssl-ciphers",
    "ovn-ic-DB-db-ssl-ciphersuites",
];
/// The option whose words `ovn-ctl` passes to `ovsdb-server`, whatever they are.
const LOG: &str = "ovn-ic-DB-log";

/// Options that do not decide who can connect. The Raft addresses are taken from the files, as `ovsdb-server` does.
const HARMLESS: &str = "db-cluster-schema-upgrade db-ic-DB-cluster-* db-ic-DB-ctrl-sock db-ic-DB-detach \
    db-ic-DB-election-timer db-ic-DB-pidfile db-ic-DB-schema db-ic-DB-sock db-ic-DB-sync-from-port \
    db-ic-DB-sync-from-proto monitor ovn-ic-DB-db-ssl-server-name ovn-ic-DB-logfile ovn-manage-ovsdb ovn-rundir \
    ovn-user ovs-rundir ovs-user ovsdb-DB-wrapper ovsdb-disable-file-column-diff restart";
/// Options that never reach these two servers.
const OTHER_DAEMONS: &str = "db-DB-* db-conf-file db-ovnbr-* db-sock ovn-DB-* ovn-controller-* ovn-ic-DB-db ovn-ic-log \
    ovn-ic-logfile ovn-ic-priority ovn-ic-ssl-* ovn-ic-wrapper ovn-northd-* ovn-ovnbr-* ovnbr-*";
/// The commands that start the servers. The last is that of the RPM's template unit.
const START_COMMANDS: &str = "start_ic_ovsdb start_ic_DB_ovsdb run_ic_DB_ovsdb restart_ic_ovsdb \
    restart_ic_DB_ovsdb start_%i_ovsdb";

/// What is known of the command that started the old servers.
#[derive(Debug, Default)]
pub struct Options {
    /// The options that the migration reads, by name, without the leading dashes.
    values: BTreeMap<String, String>,
    /// A sentence for each part that is not known to be harmless.
    pub unknown: BTreeSet<String>,
    /// Whether the servers may have run with other options than these.
    pub is_guess: bool,
    /// Whether an unknown part looks as if it concerned TLS.
    pub may_hide_tls: bool,
    /// The effect of Kube-OVN's script, if that ran them.
    pub script: Option<Script>,
    /// The directory of the databases, or `None` if no variable changes it.
    pub directory: Option<PathBuf>,
}

impl Options {
    /// Returns the value of an option of one database, even an empty one.
    pub fn given(&self, database: IcDatabase, name: &str) -> Option<&str> {
        self.values
            .get(&name_for(database, name))
            .map(String::as_str)
    }

    /// Returns the value of an option of one database, or `None` if it is empty.
    pub fn get(&self, database: IcDatabase, name: &str) -> Option<&str> {
        self.given(database, name).filter(|it| !it.is_empty())
    }

    /// Returns whether all these arguments of `ovn-ctl` are harmless.
    pub fn are_harmless(words: &[String]) -> bool {
        let mut options = Options::default();
        options.add_words(words);
        options.values.is_empty() && options.unknown.is_empty()
    }

    /// Reads arguments of `ovn-ctl`.
    pub fn add_words(&mut self, words: &[String]) {
        let mut is_for_server = false;
        let mut may_be_value = false;
        for word in words {
            let is_known = match word.as_str() {
                _ if is_for_server => is_log_option(word),
                "--" => {
                    is_for_server = true;
                    true
                }
                _ => is_listed(START_COMMANDS, word) || self.add_option(word),
            };
            // A value may be a secret, so only its option is named.
            if !is_known && (word.starts_with('-') || !may_be_value) {
                let program = if is_for_server {
                    "ovsdb-server"
                } else {
                    "ovn-ctl"
                };
                let name = text::value(word.split('=').next().unwrap_or_default());
                self.unknown.insert(format!(
                    "the effect of {program}'s argument {name} is unknown"
                ));
            }
            self.may_hide_tls |= !is_known && mentions_tls(word);
            may_be_value = !is_known && word.starts_with('-') && !word.contains('=');
        }
    }

    /// Records a command or file that is not interpreted. The options that appear in its `text` only improve the advice.
    pub fn add_unread(&mut self, cause: String, text: &str) {
        self.unknown.insert(cause);
        self.is_guess = true;
        let text = text.replace("=--", " --").replace(['"', '\''], "");
        for word in text.split(|it: char| it.is_whitespace() || "\\;&".contains(it)) {
            let is_known = self.add_option(word);
            self.may_hide_tls |= !is_known && mentions_tls(word);
        }
    }

    /// Returns whether a word is a known option with a value that is understood.
    fn add_option(&mut self, word: &str) -> bool {
        let word = word.strip_prefix("--");
        let Some(word) = word.filter(|it| it.starts_with(|it: char| it.is_ascii_lowercase()))
        else {
            return false;
        };
        let (name, value) = match (word.split_once('='), word.strip_prefix("no-")) {
            (Some(pair), _) => pair,
            (None, Some(name)) => (name, "no"),
            (None, None) => (word, "yes"),
        };
        // The script turns a name into that of a shell variable, so these spellings are the same option.
        let name = name.to_ascii_lowercase().replace('_', "-");
        let is_any = |lists: &[&str]| lists.iter().any(|it| is_listed(it, &name));
        if is_any(&[OTHER_DAEMONS]) {
            return true;
        }
        if is_any(&[LOG]) {
            return value.split_whitespace().all(is_log_option);
        }
        // The script does not quote its values, so a space starts another argument of the server.
        if value.contains(char::is_whitespace) {
            return false;
        }
        let is_read = if is_any(&[INSECURE_REMOTE, USE_ROWS]) {
            ["yes", "no"].contains(&value)
        } else {
            word.contains('=')
                && (is_any(&[ADDRESS, PORT, FILE, CONFIG_FILE, SYNC_FROM])
                    || is_any(&KEY_FILES)
                    || is_any(&TLS_PARAMETERS))
        };
        if !is_read {
            return is_any(&[HARMLESS]);
        }
        self.values.insert(name, value.to_owned());
        true
    }
}

pub fn name_for(database: IcDatabase, name: &str) -> String {
    name.replace("DB", database.short())
}

/// Returns whether a list of words has a name. A final `*` stands for any text.
pub fn is_listed(list: &str, name: &str) -> bool {
    let patterns = list.split_whitespace();
    let mut patterns =
        patterns.flat_map(|it| IcDatabase::BOTH.map(|database| name_for(database, it)));
    patterns.any(|it| {
        it.strip_suffix('*')
            .map_or(it == name, |start| name.starts_with(start))
    })
}

/// Returns the last part of a program's path.
pub fn program_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

fn is_log_option(word: &str) -> bool {
    is_listed(
        "-v* --verbose --verbose=* --log-file=* --syslog-method=* --syslog-target=*",
        word,
    ) && !word.contains(char::is_whitespace)
}

fn mentions_tls(word: &str) -> bool {
    let lower = word.to_ascii_lowercase();
    ["ssl", "tls", "cert", "private-key", "config-file"]
        .iter()
        .any(|it| lower.contains(it))
        || is_listed("-p/* -c/* -C*", word)
}
