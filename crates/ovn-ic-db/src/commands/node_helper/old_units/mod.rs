//! `old-units`: keeps the systemd units of the old servers from serving outdated databases.
//!
//! Each unit gets a drop-in with which it cannot start while our directory has an auxiliary file of this server. Unlike
//! a mask, that ends by itself when any rollback moves our files. The helper may run in a container, so it prints a
//! shell script that the caller runs on the host.

mod active;
mod operators;
pub mod survey;
#[cfg(test)]
mod tests;

use std::path::{Component, Path, PathBuf};

use anyhow::{Context, Result};
use ic_settings::directories::host_data::{AUXILIARY_PATTERNS, DISTRIBUTION_DIRECTORY};

use super::ThisHost;
use super::migration::sources;

const FUNCTIONS: &str = include_str!("install.sh");
const SERVICE: &str = "ovn-ic-db";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum UnitKind {
    /// The service of Debian and of OVN's RPM, which has the name of ours.
    Service,
    /// One of the two servers that Debian's service starts.
    DebianServer,
    /// An instance of the RPM's template.
    Instance,
}

const UNITS: [(&str, UnitKind); 6] = [
    (SERVICE, UnitKind::Service),
    ("ovn-ovsdb-server-ic-nb", UnitKind::DebianServer),
    ("ovn-ovsdb-server-ic-sb", UnitKind::DebianServer),
    ("ovn-db@ic", UnitKind::Instance),
    ("ovn-db@ic_nb", UnitKind::Instance),
    ("ovn-db@ic_sb", UnitKind::Instance),
];

/// Returns the script that writes the drop-ins for a server with these settings. On a host with `dpkg`, Debian's units
/// get them even while they are absent, as installing them starts them at once.
pub fn block(host: &ThisHost) -> Result<String> {
    let choice = host.choose(&host.config()?)?;
    let mut directory: PathBuf = Path::new("/").join(choice.directory());
    // systemd ignores an assertion whose path has `..`.
    if directory.components().any(|it| it == Component::ParentDir) {
        let resolved = directory.canonicalize();
        directory = resolved.with_context(|| directory.display().to_string())?;
    }
    Ok(block_for(&directory))
}

fn block_for(directory: &Path) -> String {
    script(UNITS.map(|(unit, kind)| {
        let text = drop_in(unit, kind, directory).replace('\'', r"'\''");
        let even_if_absent = if kind == UnitKind::Instance {
            "false"
        } else {
            "has_dpkg"
        };
        format!("block {unit} '{text}' {even_if_absent}")
    }))
}

/// Returns the script that removes the drop-ins.
pub fn unblock() -> String {
    script(UNITS.map(|(unit, _)| format!("unblock {unit}")))
}

fn script(calls: impl IntoIterator<Item = String>) -> String {
    format!("{FUNCTIONS}\n{}\nfinish", Vec::from_iter(calls).join("\n"))
}

/// Returns whether this is the text of Debian's service, which only starts the units of the two servers.
fn wants_debians_servers(text: &str) -> bool {
    sources::values(text, "Wants=")
        .concat()
        .contains("ovn-ovsdb-server-ic-")
}

/// Returns a pattern for a directory. systemd and the shell quote in different ways, so `?` stands for each character
/// that either of them could interpret.
fn pattern(directory: &Path) -> String {
    let is_special = |it: char| it.is_ascii() && !it.is_alphanumeric() && !"/._-".contains(it);
    let directory: PathBuf = directory.components().collect();
    directory.to_string_lossy().replace(is_special, "?")
}

/// Returns the comment on the way back without our tools, which `apt` removes when it installs Debian's package.
/// `directory` is a [`pattern`].
fn way_back(unit: &str, kind: UnitKind, directory: &str) -> String {
    let (remark, copy) = if directory == DISTRIBUTION_DIRECTORY {
        (String::new(), String::new())
    } else {
        (
            format!(
                "# They assume that the old servers' directory is {DISTRIBUTION_DIRECTORY}. If it is {directory}, omit cp.\n"
            ),
            format!("cp --backup=numbered -p ovn_ic_?b_db.db {DISTRIBUTION_DIRECTORY}/ && "),
        )
    };
    let auxiliary = AUXILIARY_PATTERNS.join(" ");
    let service = if kind == UnitKind::Instance {
        unit
    } else {
        SERVICE
    };
    // The assertion fails until the auxiliary files are gone, so the second line cannot follow a failed copy.
    format!(
        "# Without that command, stop ovn-ic-db cleanly, keep it from starting at boot, and run the following lines.\n\
         {remark}\
         #   cd {directory} && {copy}mv $(ls -d {auxiliary} 2>/dev/null) $(mktemp -d moved-XXXX)\n\
         #   systemctl enable --now {service}"
    )
}

/// Returns the text of a drop-in. The uninstallers read the pattern of its assertion.
fn drop_in(unit: &str, kind: UnitKind, directory: &Path) -> String {
    let directory = pattern(directory);
    let auxiliary = format!("{directory}/{{{}}}", AUXILIARY_PATTERNS.join(","));
    let settings = match kind {
        UnitKind::Service => format!(
            "AssertPathExistsGlob=|!{auxiliary}\n\
             # The unit of ovn-ic-db itself has the same name.\n\
             AssertFileIsExecutable=|/usr/bin/ovn-ic-db"
        ),
        UnitKind::DebianServer => format!(
            "AssertPathExistsGlob=!{auxiliary}\n\n\
             [Service]\n\
             # Automatic restarts skip assertions.\n\
             ExecCondition=/bin/sh -c '! ls -d {} 2>/dev/null | grep -q .'",
            AUXILIARY_PATTERNS
                .map(|it| format!("{directory}/{it}"))
                .join(" ")
        ),
        UnitKind::Instance => format!("AssertPathExistsGlob=!{auxiliary}"),
    };
    let way_back = way_back(unit, kind, &directory);
    format!(
        "# Written by ovn-ic-db, which has the current databases in {directory}. The old servers would serve\n\
         # outdated ones, and the zones would delete all newer transit switches with their ports.\n\
         # If apt has removed the package ovn-ic-db-server by mistake, run \"apt install ./FILE.deb\" with its file.\n\
         # To go back to the old servers, run \"ovn-ic-db-node roll-back\".\n\
         {way_back}\n\
         # If you write a unit of this name that runs the container of ovn-ic-db, run\n\
         # \"ovn-ic-db-node start --if-changed\", which removes this file.\n\
         [Unit]\n{settings}"
    )
}
