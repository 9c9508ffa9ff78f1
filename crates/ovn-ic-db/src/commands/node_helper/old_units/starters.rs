//! Finds units that are tied to a container by its ID, as those of `podman generate systemd` are. It performs no I/O.
//!
//! Such a unit starts the old container beside ours. Or it waits in vain for that container's pid file, and then stops
//! the container that has the name now.

use anyhow::{Result, ensure};
use ovsdb_util::text::shell_word;

use super::survey::Record;
use crate::commands::node_helper::container::Container;
use crate::commands::node_helper::service::unit::values;

/// Fails if a unit is tied to the old container. Returns a warning if one is tied to ours, and otherwise an empty text.
pub fn check(records: &[Record<'_>]) -> Result<String> {
    let mut warning = String::new();
    for record in records.iter().filter(|it| it.has("container")) {
        let Some(container) = Container::parse(record.text.as_bytes())? else {
            continue;
        };
        let tied = records
            .iter()
            .filter(|it| is_tied(it, container.text("/Id")));
        let units =
            Vec::from_iter(tied.map(|it| shell_word(format!("{}.service", it.name)))).join(" ");
        if units.is_empty() {
            continue;
        }
        let disable = format!("\n  systemctl disable --now {units}\n");
        ensure!(
            record.name == "ovn-ic-db",
            "a unit has the ID of the container ovn-ic-db-old, so it can start the old server or stop this one. Run:\
             {disable}That can also stop this server, so repeat this command at once. Nothing was stopped"
        );
        ensure!(
            container.is_own() || container.is_managed(),
            "a unit has the ID of the old container, so it would start that container again, or stop the new one. \
             Run:{disable}and repeat this command. Disabling stops the old server, and `systemctl enable --now \
             {units}` brings it back. Nothing was stopped"
        );
        warning = format!(
            "a unit has the ID of the container ovn-ic-db, and can stop any container that replaces it. Run:\
             {disable}That stops this server, so repeat this command at once"
        );
    }
    Ok(warning)
}

/// A disabled unit that is still active runs its stop commands as soon as its container ends.
fn is_tied(unit: &Record<'_>, id: &str) -> bool {
    let can_run = unit.has("enabled") || unit.has("enabled-runtime") || unit.is_active();
    can_run && !id.is_empty() && values(unit.text, "").iter().any(|it| it.contains(id))
}
