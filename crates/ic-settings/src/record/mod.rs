//! The record, in which a node keeps what its take-over has found out, as the settings file may be overwritten.
//!
//! The settings file has a note for each recorded setting. A line that is gone while its note is there was deleted on
//! purpose. If both are gone, the record supplies the value. `docs/dev/containers.md` has the reasons for the rules.

use std::path::Path;

use anyhow::{Result, bail};
use ovsdb_daemon::settings::Sources;
use ovsdb_util::text;

use crate::config::{Config, DOCKER_FILE, PACKAGE_FILE, with_values};
use crate::directories::choice::{Choice, Origin};
use crate::directories::host_data::{DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY};
use crate::file::{SettingsFile, Values, store};
use crate::{tls_enabled, variables};

/// The record's file. The container and the service share it.
pub const RECORD_FILE: &str = "/etc/ovn/ovn-ic-db.derived";
const HEADING: &str = "# These settings apply where the settings file has been overwritten without them.\n\
                       # Change them with \"ovn-ic-db-node set\" and \"ovn-ic-db-node unset\".\n";

/// The setting by which a take-over names the directory of the databases.
pub const DIRECTORY: &str = "OVN_DBDIR";
/// The setting that names the same directory, and takes precedence.
pub const OWN_DIRECTORY: &str = "OVN_IC_DB_DB_DIR";
/// The note with the directory that a take-over has chosen. The record has it too, unless that is the default one.
pub(crate) const DIRECTORY_NOTE: &str = "derived-dbdir";
const LISTEN: &str = "OVN_IC_DB_LISTEN";
const PLAINTEXT: &str = "OVN_IC_DB_PLAINTEXT";
const RAFT_TLS: &str = "OVN_IC_DB_RAFT_TLS";
/// The settings that make a server a node of a cluster. The first needs one of the others, and they need the first.
const CLUSTER: [&str; 3] = ["NODE_IPS", "LOCAL_IP", "POD_IP"];
const KEYS: [&str; 3] = [
    "OVN_IC_DB_PRIVATE_KEY",
    "OVN_IC_DB_CERTIFICATE",
    "OVN_IC_DB_CA_CERT",
];

/// The settings for clients, each with the key of its note. That has the derived value, or is empty for the operator's.
pub const CLIENT_NOTES: [(&str, &str); 8] = [
    (LISTEN, "derived-listen"),
    (PLAINTEXT, "derived-plaintext"),
    ("ENABLE_SSL", "derived-enable-ssl"),
    (KEYS[0], "derived-private-key"),
    (KEYS[1], "derived-certificate"),
    (KEYS[2], "derived-ca-cert"),
    ("OVN_IC_DB_NB_PORT", "derived-nb-port"),
    ("OVN_IC_DB_SB_PORT", "derived-sb-port"),
];
/// The other recorded settings. Without `TS_NAME`, a node would add a switch that the old servers did not have.
const OTHER_NOTES: [(&str, &str); 9] = [
    (DIRECTORY, DIRECTORY_NOTE),
    ("NODE_IPS", "derived-node-ips"),
    ("POD_IP", "derived-pod-ip"),
    ("LOCAL_IP", "derived-local-ip"),
    ("ENABLE_BIND_LOCAL_IP", "derived-bind-local-ip"),
    ("OVN_IC_DB_NB_RAFT_PORT", "derived-nb-raft-port"),
    ("OVN_IC_DB_SB_RAFT_PORT", "derived-sb-raft-port"),
    (RAFT_TLS, "derived-raft-tls"),
    ("TS_NAME", "derived-ts-name"),
];
/// The note by which a stored file shows the take-over of a container that needed no setting for clients.
const ADOPTED_NOTE: &str = "adopted-pod-ip";
/// The record's note with the settings file whose change it has followed last.
const SOURCE_NOTE: &str = "changed-with";

fn notes() -> impl Iterator<Item = (&'static str, &'static str)> {
    CLIENT_NOTES.into_iter().chain(OTHER_NOTES)
}

/// Returns the name under which the record has a setting.
fn recorded_name(name: &str) -> &str {
    if name == OWN_DIRECTORY {
        DIRECTORY
    } else {
        name
    }
}

/// The record of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum SettingsRecord {
    /// The settings are not those of this machine's node.
    #[default]
    NotApplicable,
    /// The node has none.
    Absent,
    /// The file cannot be used, for this reason.
    Damaged(String),
    Present(SettingsFile),
}

impl SettingsRecord {
    /// Reads the record that belongs to a settings file. Blocks.
    pub(crate) fn of(settings_file: &Path) -> SettingsRecord {
        if ![DOCKER_FILE, PACKAGE_FILE]
            .map(Path::new)
            .contains(&settings_file)
        {
            return SettingsRecord::NotApplicable;
        }
        if Path::new(RECORD_FILE).symlink_metadata().is_err() {
            return SettingsRecord::Absent;
        }
        match store::read(Path::new(RECORD_FILE)) {
            Ok(Some(file)) => SettingsRecord::parsed(file),
            Ok(None) => SettingsRecord::Absent,
            Err(error) => SettingsRecord::Damaged(error.to_string()),
        }
    }

    fn parsed(file: SettingsFile) -> SettingsRecord {
        let error = file.errors().next();
        match error {
            Some((line, reason)) => {
                SettingsRecord::Damaged(format!("{RECORD_FILE}, line {line}: {reason}"))
            }
            None => SettingsRecord::Present(file),
        }
    }

    /// Returns its contents, or `None` if there are no valid ones.
    pub fn file(&self) -> Option<&SettingsFile> {
        match self {
            SettingsRecord::Present(file) => Some(file),
            _ => None,
        }
    }
}

/// Returns the values of a file that count as set.
fn set_values(file: &SettingsFile) -> Values {
    let mut values = file.values();
    values.retain(|name, value| !value.trim().is_empty() || variables::may_be_empty(name));
    values
}

/// Returns the address at which a cluster's node with these settings serves clients, or `None` for all.
fn bound_address(values: &Values) -> Option<&String> {
    let binds = with_values(values, |environment| {
        Sources { environment }.boolean("ENABLE_BIND_LOCAL_IP")
    });
    match binds {
        Ok(Some(false)) => None,
        Ok(Some(true)) => values.get("POD_IP").or(values.get("LOCAL_IP")),
        _ => values.get("POD_IP"),
    }
}

impl Config {
    /// Returns the values of the file, and below them those of the record.
    pub fn values(&self) -> Values {
        let mut values = self.file.values();
        values.extend(self.recorded());
        values
    }

    /// Returns the values that the record supplies, as the file has lost them.
    pub fn recorded(&self) -> Values {
        let Some(record) = self.record.file() else {
            return Values::new();
        };
        let own = set_values(&self.file);
        let mut values = set_values(record);
        values.retain(|name, _| {
            !own.contains_key(name)
                && notes().any(|(its, key)| its == name && self.file.note(key).is_none())
        });
        // A recorded value must neither contradict the operator's settings, nor be invalid beside them.
        if own.contains_key(OWN_DIRECTORY) {
            values.remove(DIRECTORY);
        }
        if own.contains_key("TS_CIDR") {
            values.remove("TS_NAME");
        }
        if own.contains_key("ENABLE_SSL") && with_values(&own, tls_enabled) == Ok(false) {
            values.retain(|name, value| {
                let needs_tls = name == PLAINTEXT && !value.eq_ignore_ascii_case("allow");
                !needs_tls && name != RAFT_TLS && !KEYS.contains(&name.as_str())
            });
        }
        // The record completes the settings of a cluster's node, but makes no server such a node.
        if own.contains_key("POD_IP") {
            values.remove("LOCAL_IP");
        }
        if !CLUSTER.iter().any(|it| own.contains_key(*it)) {
            // A member also starts without these settings, but then only this one can restrict its address.
            let mut all = values.clone();
            all.extend(own);
            if let Some(address) = bound_address(&all)
                && !all.contains_key(LISTEN)
            {
                values.insert(LISTEN.to_owned(), address.clone());
            }
            values.retain(|name, _| !CLUSTER.contains(&name.as_str()));
        }
        values
    }

    /// Returns whether the record has a value for a setting, even one that does not apply.
    pub fn has_recorded(&self, name: &str) -> bool {
        let record = self.record.file();
        record.is_some_and(|it| it.line_of(name).is_some())
    }

    /// Fails if the record is damaged, unless the file still has its notes, and thus needs none.
    pub(crate) fn check_record(&self) -> Result<()> {
        if let SettingsRecord::Damaged(reason) = &self.record
            && !self.has_notes()
        {
            bail!(
                "{reason}. That file has the directory, addresses and keys of the old servers: correct it, or put them \
                 into {} and remove it",
                text::path(&self.path)
            );
        }
        Ok(())
    }

    /// Returns whether the file shows a take-over.
    pub(crate) fn was_migrated(&self) -> bool {
        self.has_notes() || self.file.note(ADOPTED_NOTE).is_some()
    }

    fn has_notes(&self) -> bool {
        notes().any(|(_, key)| self.file.note(key).is_some())
    }

    /// Changes the settings file and the record, while other changes wait. Nothing is written if `change` fails.
    pub fn edit<T>(path: &Path, change: impl FnOnce(&mut Config) -> Result<T>) -> Result<T> {
        store::edit(path, |file| {
            let mut config = Config::of_file(path, file.clone());
            let before = config.record.clone();
            let result = config.change(change)?;
            if let Some(record) = config.record.file()
                && config.record != before
            {
                let path = Path::new(RECORD_FILE);
                std::fs::create_dir_all(DEFAULT_DIRECTORY)?;
                store::write(path, &record.to_bytes(), None)?;
            }
            *file = config.file;
            Ok(result)
        })
    }

    /// Applies a change in memory. It keeps the note of each recorded setting, as the file has not been overwritten.
    pub fn change<T>(&mut self, change: impl FnOnce(&mut Config) -> T) -> T {
        let noted = Vec::from_iter(notes().filter(|(_, key)| self.file.note(key).is_some()));
        let before = self.record.clone();
        let result = change(self);
        if self.record != before
            && let SettingsRecord::Present(record) = &mut self.record
        {
            record.set_note(SOURCE_NOTE, &self.path.to_string_lossy());
        }
        for (name, key) in noted {
            if self.has_recorded(name) && self.file.note(key).is_none() {
                self.file.set_note(key, "");
            }
        }
        result
    }

    /// Gives a setting a value of the operator, in the file and in any record.
    pub fn set(&mut self, name: &str, value: &str) {
        self.file.set(name, value);
        let name = recorded_name(name);
        if let Some((_, key)) = notes().find(|(its, _)| *its == name) {
            self.copy_to_record(name);
            if self.has_recorded(name) || self.file.note(key).is_some() {
                self.file.set_note(key, "");
            }
        }
    }

    /// Gives the record the file's value of a setting, if it has one.
    fn copy_to_record(&mut self, name: &str) {
        let values = set_values(&self.file);
        let preferred = values.get(OWN_DIRECTORY).filter(|_| name == DIRECTORY);
        if let SettingsRecord::Present(record) = &mut self.record
            && let Some(value) = preferred.or(values.get(name))
        {
            record.set(name, value);
        }
    }

    /// Removes a setting from the file and from the record.
    pub fn unset(&mut self, name: &str) {
        self.file.unset(name);
        if let SettingsRecord::Present(record) = &mut self.record {
            record.unset(recorded_name(name));
        }
        // The directory's other setting may remain.
        if recorded_name(name) == DIRECTORY {
            self.copy_to_record(DIRECTORY);
        }
        // The address may stand for the recorded one of a cluster's node.
        if name == LISTEN
            && self.recorded().contains_key(LISTEN)
            && let SettingsRecord::Present(record) = &mut self.record
        {
            record.set("ENABLE_BIND_LOCAL_IP", "false");
        }
    }

    /// Leaves only these settings, in the file and in any record.
    pub fn set_all(&mut self, values: &Values) {
        // A directory that only the record names must not turn into the operator's choice.
        if let Some(directory) = self.recorded().get(DIRECTORY)
            && values.get(DIRECTORY) == Some(directory)
        {
            self.derive_directory(Path::new(directory));
        }
        self.file.set_all(values);
        self.remember_all();
    }

    fn remember_all(&mut self) {
        if let SettingsRecord::Present(record) = &mut self.record {
            record.set_all(&Values::new());
        }
        for (name, key) in notes() {
            self.copy_to_record(name);
            if self.has_recorded(name) && self.file.note(key).is_none() {
                self.file.set_note(key, "");
            }
        }
    }

    /// Updates the record after a start that has succeeded. It leaves the file alone, which a template may own.
    fn refresh_record(&mut self) {
        let own = set_values(&self.file);
        for (name, key) in notes() {
            let has_note = self.file.note(key).is_some();
            // The operator has deleted the line, so a later template must not bring its value back.
            if has_note
                && !own.contains_key(name)
                && let SettingsRecord::Present(record) = &mut self.record
            {
                record.unset(name);
            }
            // The note also shows that a line which was deleted and written again belongs in the record.
            if has_note || name == DIRECTORY || self.has_recorded(name) {
                self.copy_to_record(name);
            }
        }
    }

    /// Puts the recorded settings for clients back into the file as derived ones, so that a take-over can derive them
    /// again, or keep them if the old servers no longer show them.
    pub fn restore_derived(&mut self) {
        let recorded = self.recorded();
        for (name, key) in CLIENT_NOTES {
            if let Some(value) = recorded.get(name) {
                self.file.set(name, value);
                self.file.set_note(key, value);
            }
        }
    }

    /// Replaces the derived settings for clients by the recorded ones. It is for a file that is older than the record,
    /// as that of the container after the service has repeated the take-over. An earlier copy of the record's own file
    /// stays as it is, as the operator has put it back.
    pub fn catch_up(&mut self) {
        let is_of_other =
            |it: &&SettingsFile| it.note(SOURCE_NOTE).map(Path::new) != Some(&self.path);
        let Some(recorded) = self.record.file().filter(is_of_other).map(set_values) else {
            return;
        };
        let own = set_values(&self.file);
        for (name, key) in CLIENT_NOTES {
            let is_derived = own
                .get(name)
                .is_some_and(|it| self.file.note(key) == Some(it));
            if is_derived && let Some(value) = recorded.get(name) {
                self.file.set(name, value);
                self.file.set_note(key, value);
            }
        }
    }

    /// Names the directory of the databases as a derived one.
    pub fn derive_directory(&mut self, directory: &Path) {
        let directory = directory.to_string_lossy();
        self.file.set(DIRECTORY, &directory);
        self.file.set_note(DIRECTORY_NOTE, &directory);
        self.copy_to_record(DIRECTORY);
    }

    /// Records the settings of a take-over that has passed, also those by which the operator has decided it.
    ///
    /// `is_migration` is false if the databases come from a backup, which gives a node no record.
    pub fn record_take_over(&mut self, choice: &Choice, is_service: bool, is_migration: bool) {
        // The take-over has derived the old service's directory by now.
        let old_directory = (choice.origin == Origin::TakeOver).then(|| choice.directory());
        self.keep_directory(choice, old_directory, is_service);
        if is_migration || self.record.file().is_some() {
            self.create_record();
        }
    }

    fn create_record(&mut self) {
        for (name, value) in self.recorded() {
            if name == DIRECTORY {
                self.derive_directory(Path::new(&value));
            } else {
                self.file.set(&name, &value);
            }
        }
        if matches!(
            self.record,
            SettingsRecord::Absent | SettingsRecord::Damaged(_)
        ) {
            self.record = SettingsRecord::Present(SettingsFile::parse(HEADING.as_bytes()));
        }
        self.remember_all();
    }

    /// Secures the directory of a node that has served, before a start or an installation, and after a start that
    /// `has_started` the server. `old_directory` is the one that the old service names, if any.
    pub fn keep(
        &mut self,
        choice: &Choice,
        old_directory: Option<&Path>,
        is_service: bool,
        has_started: bool,
    ) {
        // After a start, a new setting would make the next `start --if-changed` restart the server.
        if choice.has_served() {
            self.keep_directory(choice, old_directory, is_service && !has_started);
        }
        if has_started {
            self.refresh_record();
        }
    }

    /// Marks the directory as derived, and creates the record of a node that was migrated without one.
    fn keep_directory(
        &mut self,
        choice: &Choice,
        old_directory: Option<&Path>,
        may_name_default: bool,
    ) {
        let directory = choice.directory();
        let is_in_place = !choice.is_overridden
            && directory != Path::new(DEFAULT_DIRECTORY)
            && (old_directory == Some(directory) || directory == Path::new(DISTRIBUTION_DIRECTORY));
        // Without its volume, the default directory would look unused, and the outdated databases would be taken over.
        // A container's settings are on that volume, and it refuses to start without them.
        let needs_name =
            may_name_default && choice.origin == Origin::Default && choice.has_other_databases();
        let has_record = self.record.file().is_some();
        if needs_name || is_in_place && !has_record {
            self.derive_directory(directory);
        }
        if !has_record && (self.was_migrated() || is_in_place) {
            self.create_record();
        }
        if is_in_place && let SettingsRecord::Present(record) = &mut self.record {
            record.set_note(DIRECTORY_NOTE, &directory.to_string_lossy());
        }
    }
}

#[cfg(test)]
mod tests;
