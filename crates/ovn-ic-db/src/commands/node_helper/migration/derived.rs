//! Remembers which of the settings for clients a take-over has written, as those are no decision of the operator.
//!
//! They outlive a rollback or a failed start, and the old servers may have been restricted before the next take-over.

use ic_settings::file::{SettingsFile, Values};
use ic_settings::is_listen_by_rows;
use ic_settings::record::CLIENT_NOTES as NOTES;

use super::settings::{ENABLE_SSL, KEYS, LISTEN, Migration};

/// The note with the ID of the container from which they were derived.
const CONTAINER: &str = "derived-from";

/// The note with the ID of a container and its servers' addresses, if those need no setting.
const FOUND_AT: &str = "found-at";

/// In stored files, the note with the ID of a container whose servers were found at all addresses.
const EVERYWHERE: &str = "found-everywhere";

/// Returns the addresses that a take-over has found for the container with this ID, or `None` if it has seen none of it.
pub fn listen(file: &SettingsFile, container: &str) -> Option<String> {
    if file.note(CONTAINER) == Some(container) {
        let value = file.values().remove(LISTEN);
        return value.filter(|it| is_derived(file, LISTEN, it) && !is_listen_by_rows(it));
    }
    if file.note(EVERYWHERE) == Some(container) {
        return Some("::".to_owned());
    }
    let (id, addresses) = file.note(FOUND_AT)?.split_once(' ')?;
    (id == container).then(|| addresses.to_owned())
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

/// Returns whether a setting has the value that a take-over gave it.
pub fn is_derived(file: &SettingsFile, name: &str, value: &str) -> bool {
    // No take-over derives keys for the operator's own `ENABLE_SSL`, so that keeps those which it has.
    let has_own_tls = || {
        let value = file.values().remove(ENABLE_SSL);
        value.is_some_and(|it| !is_derived(file, ENABLE_SSL, &it))
    };
    // An empty note marks the operator's value.
    !value.is_empty()
        && NOTES
            .iter()
            .any(|(its, key)| *its == name && file.note(key) == Some(value))
        && !(KEYS.contains(&name) && has_own_tls())
}

/// Makes the value of a setting the operator's own.
pub fn confirm(file: &mut SettingsFile, name: &str) {
    for (_, key) in NOTES.iter().filter(|(its, _)| *its == name) {
        file.unset_note(key);
    }
}

/// Removes the derived settings that the variables of an old container replace.
pub fn make_room(file: &mut SettingsFile, variables: &Values) {
    remove_derived(file, |name| {
        variables.contains_key(name) || KEYS.contains(&name) && variables.contains_key(ENABLE_SSL)
    });
}

/// Records the settings of a take-over that goes ahead, and removes the settings that only an earlier one had.
pub fn record(file: &mut SettingsFile, migration: &Migration, container: Option<&str>) {
    let values = &migration.values;
    for key in [CONTAINER, FOUND_AT, EVERYWHERE] {
        file.unset_note(key);
    }
    match (container, migration.found_addresses()) {
        (Some(id), _) if values.contains_key(LISTEN) => file.set_note(CONTAINER, id),
        (Some(id), Some(addresses)) => file.set_note(FOUND_AT, &format!("{id} {addresses}")),
        _ => {}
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
