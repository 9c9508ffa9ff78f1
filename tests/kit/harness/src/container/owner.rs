//! The label by which a test's containers, networks and volumes are found and removed.

use std::path::Path;

use super::docker::docker;

/// The key of the label, and the start of all names. `tests/kit/setup/remove-images.sh` has it too.
const KEY: &str = "ovn-ic-db-test";

/// One value of the label. Dropping it removes everything with that value, and what killed tests have left.
#[derive(Debug)]
pub(super) struct Owner {
    /// The process ID, and a random number that separates the tests of one process.
    id: String,
}

impl Owner {
    pub(super) fn new() -> Self {
        let id = format!("{}-{:08x}", std::process::id(), fastrand::u32(..));
        Self { id }
    }

    /// Returns the value for Docker's option `--label`.
    pub(super) fn label(&self) -> String {
        format!("{KEY}={}", self.id)
    }

    /// Returns a name that no other test uses.
    pub(super) fn name(&self, name: &str) -> String {
        format!("{KEY}-{}-{name}", self.id)
    }

    fn remove(&self, list: &[&str], field: &str, remove: &[&str]) {
        let filter = format!("--filter=label={KEY}");
        let format = format!("--format={{{{.{field}}}}} {{{{.Label \"{KEY}\"}}}}");
        let listed = docker(&[list, &[&filter, &format]].concat()).unwrap_or_default();
        let objects = listed.lines().filter_map(|line| line.split_once(' '));
        let unused = objects.filter(|(_, id)| *id == self.id || has_exited(id));
        let names: Vec<_> = unused.map(|(name, _)| name).collect();
        if !names.is_empty() {
            // Another test may be removing some of them. Docker still removes the rest.
            let _ = docker(&[remove, &names].concat());
        }
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.remove(&["ps", "--all"], "ID", &["rm", "--force", "--volumes"]);
        self.remove(&["network", "ls"], "ID", &["network", "rm"]);
        self.remove(&["volume", "ls"], "Name", &["volume", "rm"]);
    }
}

/// Returns whether a name comes from [`Owner::name`] in a process that has exited.
pub(super) fn is_abandoned(name: &str) -> bool {
    name.strip_prefix(&format!("{KEY}-"))
        .is_some_and(has_exited)
}

fn has_exited(id: &str) -> bool {
    let process = id.split_once('-').map_or(id, |(process, _)| process);
    !Path::new("/proc").join(process).exists()
}
