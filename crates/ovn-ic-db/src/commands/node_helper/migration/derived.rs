//! Remembers which of the settings for clients a take-over has written, as those are no decision of the operator.
//!
//! They outlive a rollback or a failed start, and the old servers may have been restricted before the next take-over.

use ic_settings::file::{SettingsFile, Values};
use ic_settings::is_listen_by_rows;
use ovsdb_util::text::{self, shell_word};

use super::settings::{ENABLE_SSL, KEYS, LISTEN, Migration, PLAINTEXT, PORTS};
use crate::commands::node_helper::container::TAKEN_FROM;

/// The settings for clients, each with the key of the note that has its derived value.
const NOTES: [(&str, &str); 8] = [
    (LISTEN, "derived-listen"),
    (PLAINTEXT, "derived-plaintext"),
    (ENABLE_SSL, "derived-enable-ssl"),
    (KEYS[0], "derived-private-key"),
    (KEYS[1], "derived-certificate"),
    (KEYS[2], "derived-ca-cert"),
    (PORTS[0], "derived-nb-port"),
    (PORTS[1], "derived-sb-port"),
];

/// The variables by which an old container selects its addresses, each with the key of the note that has its value.
const ADOPTED: [(&str, &str); 2] = [
    ("POD_IP", "adopted-pod-ip"),
    ("ENABLE_BIND_LOCAL_IP", "adopted-bind-local-ip"),
];

/// The value of such a note if the variable is the operator's, or unset. Stored files may lack the note.
const NOT_ADOPTED: &str = "none";

/// The note with the ID of the container from which they were derived.
const CONTAINER: &str = "derived-from";

/// The note with the ID of a container whose servers were found at all addresses, which needs no setting.
const EVERYWHERE: &str = "found-everywhere";

/// Returns the addresses that a take-over gave `OVN_IC_DB_LISTEN`, if it still has those, or else the ones that it has
/// found for the container with this ID.
pub fn listen(file: &SettingsFile, container: &str) -> Option<String> {
    match file.values().remove(LISTEN) {
        Some(value) if is_listen_by_rows(&value) => None,
        Some(value) => is_derived(file, LISTEN, &value).then_some(value),
        None => (file.note(EVERYWHERE) == Some(container)).then(|| "::".to_owned()),
    }
}

/// Returns the keys that a take-over has derived, with the settings that make clients use them.
pub fn tls(file: &SettingsFile) -> Values {
    let mut values = file.values();
    values.retain(|name, value| {
        let is_tls = name == ENABLE_SSL || KEYS.contains(&&**name) || value == "refuse";
        is_tls && is_derived(file, name, value)
    });
    values
}

/// Returns whether the last take-over concerned the container with this ID.
pub fn is_from(file: &SettingsFile, container: &str) -> bool {
    [CONTAINER, EVERYWHERE]
        .iter()
        .any(|it| file.note(it) == Some(container))
}

/// Returns whether a setting has the value that a take-over gave it.
pub fn is_derived(file: &SettingsFile, name: &str, value: &str) -> bool {
    // No take-over derives keys for the operator's own `ENABLE_SSL`, so that keeps those which it has.
    let has_own_tls = || {
        let value = file.values().remove(ENABLE_SSL);
        value.is_some_and(|it| !is_derived(file, ENABLE_SSL, &it))
    };
    NOTES
        .iter()
        .any(|(its, key)| *its == name && file.note(key) == Some(value))
        && !(KEYS.contains(&name) && has_own_tls())
}

/// Makes the value of a setting the operator's own.
pub fn confirm(file: &mut SettingsFile, name: &str) {
    for (_, key) in NOTES.iter().filter(|(its, _)| *its == name) {
        file.unset_note(key);
    }
    if file.note(TAKEN_FROM).is_some() {
        for (_, key) in ADOPTED.iter().filter(|(its, _)| *its == name) {
            file.set_note(key, NOT_ADOPTED);
        }
    }
}

/// Makes room for the variables of an old container, as what an earlier one has left would count as the operator's
/// choice. Returns a warning for each lost value that may have been that.
pub fn replace_adopted(file: &mut SettingsFile, variables: &Values) -> Vec<String> {
    remove_derived(file, |name| {
        variables.contains_key(name) || KEYS.contains(&name) && variables.contains_key(ENABLE_SSL)
    });
    let (present, mut warnings) = (file.values(), Vec::new());
    for (name, key) in ADOPTED {
        let value = variables.get(name);
        if let Some(earlier) = present.get(name) {
            let is_unmarked = file.note(key).is_none() && file.note(TAKEN_FROM).is_some();
            if !is_unmarked && file.note(key) != Some(earlier) {
                file.set_note(key, NOT_ADOPTED);
                continue;
            }
            if is_unmarked && value != Some(earlier) {
                let setting = shell_word(format!("{name}={}", text::value(earlier)));
                warnings.push(format!(
                    "dropping {setting}, which may come from an earlier container; to keep it: ovn-ic-db-node set {setting}"
                ));
            }
        }
        match value {
            Some(value) => file.set(name, value),
            None => file.unset(name),
        }
        file.set_note(key, value.map_or(NOT_ADOPTED, String::as_str));
    }
    warnings
}

/// Records the settings of a take-over that goes ahead, and removes the settings that only an earlier one had.
pub fn record(file: &mut SettingsFile, migration: &Migration, container: Option<&str>) {
    let values = &migration.values;
    let has_listen = values.contains_key(LISTEN);
    let is_everywhere = !has_listen && migration.has_found_script_everywhere();
    for (key, applies) in [(CONTAINER, has_listen), (EVERYWHERE, is_everywhere)] {
        match container.filter(|_| applies) {
            Some(id) => file.set_note(key, id),
            None => file.unset_note(key),
        }
    }
    for (name, key) in NOTES {
        // A note has only one line.
        if let Some(value) = values.get(name).filter(|it| !it.contains(['\n', '\r'])) {
            file.set_note(key, value);
        }
    }
    remove_derived(file, |name| !values.contains_key(name));
}

fn remove_derived(file: &mut SettingsFile, is_outdated: impl Fn(&str) -> bool) {
    let mut outdated = file.values();
    outdated.retain(|name, value| is_outdated(name) && is_derived(file, name, value));
    for (name, key) in NOTES.iter().filter(|(it, _)| outdated.contains_key(*it)) {
        file.unset(name);
        file.unset_note(key);
    }
}
