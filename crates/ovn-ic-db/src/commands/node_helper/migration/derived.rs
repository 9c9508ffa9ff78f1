//! Remembers which of the deciding settings a take-over has written, as those are no decision of the operator.
//!
//! They outlive a rollback or a failed start, and the old servers may have been restricted before the next take-over.

use ic_settings::file::{SettingsFile, Values};

use super::settings::{LISTEN, PLAINTEXT};

/// The deciding settings, each with the key of the note that has its derived value.
const NOTES: [(&str, &str); 2] = [(LISTEN, "derived-listen"), (PLAINTEXT, "derived-plaintext")];

/// The variables by which an old container selects its addresses, each with the key of the note that has its value.
const ADOPTED: [(&str, &str); 2] = [
    ("POD_IP", "adopted-pod-ip"),
    ("ENABLE_BIND_LOCAL_IP", "adopted-bind-local-ip"),
];

/// The note with the ID of the container from which they were derived.
const CONTAINER: &str = "derived-from";

/// Returns the value that a take-over gave `OVN_IC_DB_LISTEN`, if it still has that.
pub fn listen(file: &SettingsFile) -> Option<String> {
    let value = file.values().remove(LISTEN);
    value.filter(|it| is_derived(file, LISTEN, it))
}

/// Returns whether the last take-over concerned the container with this ID.
pub fn is_from(file: &SettingsFile, container: &str) -> bool {
    file.note(CONTAINER) == Some(container)
}

/// Returns whether a setting has the value that a take-over gave it.
pub fn is_derived(file: &SettingsFile, name: &str, value: &str) -> bool {
    NOTES
        .iter()
        .any(|(its, key)| *its == name && file.note(key) == Some(value))
}

/// Makes the value of a setting the operator's own.
pub fn confirm(file: &mut SettingsFile, name: &str) {
    for (_, key) in NOTES.iter().chain(&ADOPTED).filter(|(its, _)| *its == name) {
        file.unset_note(key);
    }
}

/// Gives the file the address variables of an old container in place of an earlier container's, which would otherwise
/// count as the operator's choice.
pub fn replace_adopted(file: &mut SettingsFile, variables: &Values) {
    let present = file.values();
    for (name, key) in ADOPTED {
        if present
            .get(name)
            .is_some_and(|it| file.note(key) != Some(it))
        {
            continue;
        }
        if let Some(value) = variables.get(name) {
            file.set(name, value);
            file.set_note(key, value);
        } else {
            file.unset(name);
            file.unset_note(key);
        }
    }
}

/// Records the `values` of a take-over that goes ahead, and removes the deciding settings that only an earlier one had.
pub fn record(file: &mut SettingsFile, values: &Values, container: Option<&str>) {
    match container.filter(|_| values.contains_key(LISTEN)) {
        Some(id) => file.set_note(CONTAINER, id),
        None => file.unset_note(CONTAINER),
    }
    let present = file.values();
    for (name, key) in NOTES {
        if let Some(value) = values.get(name) {
            file.set_note(key, value);
        } else if present
            .get(name)
            .is_some_and(|it| is_derived(file, name, it))
        {
            file.unset(name);
            file.unset_note(key);
        }
    }
}
