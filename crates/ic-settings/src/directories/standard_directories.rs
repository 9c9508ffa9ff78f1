//! Tells which of the two standard directories a node uses: the default one, or that of the distributions.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::choice::{Choice, Origin, choose};
use super::host_data::{Contents, DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY, HostFiles};
use super::is_same_directory;
use crate::config::{Config, PACKAGE_MARKER};
use crate::{Environment, RunFlags};

/// Returns the standard directory that this machine's node uses if `directory` is the other one. Blocks.
pub fn used_instead_of(directory: &Path) -> Option<&'static str> {
    let config = Config::of_node().ok().flatten();
    let (flags, variables) = (RunFlags::default(), Environment::of_process());
    let choice = choose(&flags, &variables, config.as_ref(), &HostFiles::read).ok()?;
    let has_node = config.is_some() || Path::new(PACKAGE_MARKER).exists();
    if !is_certain(&choice, has_node) {
        return None;
    }
    let standard = |path: &Path| {
        let mut both = [DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY].into_iter();
        both.find(|it| is_same_directory(path, it))
    };
    let (used, asked) = (standard(choice.directory())?, standard(directory)?);
    (used != asked).then_some(used)
}

/// Returns whether a command's choice is also the server's. A variable of the unit, which commands lack, can name the
/// distribution's directory. A machine without a node may restore for `ovsdb-server`. Blocks.
fn is_certain(choice: &Choice, has_node: bool) -> bool {
    if choice.origin != Origin::Default || choice.has_served() {
        return true;
    }
    let other = HostFiles::read(Path::new(DISTRIBUTION_DIRECTORY));
    has_node && other.auxiliary_files().next().is_none()
}

/// Returns whether a server has the default directory, while that of the distributions is on another file system and
/// has outdated databases. A host that is rebuilt around that file system would serve those. Blocks.
pub fn has_left_volume(directory: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).map(|it| it.dev()).ok();
    let volume = Path::new(DISTRIBUTION_DIRECTORY);
    if directory != Path::new(DEFAULT_DIRECTORY)
        || [None, device(directory)].contains(&device(volume))
    {
        return false;
    }
    let (own, old) = (HostFiles::read(directory), HostFiles::read(volume));
    let newest = |files: &HostFiles| files.own_databases().map(|it| it.modified).max();
    // Links can make the files the same.
    let is_linked = old
        .own_databases()
        .any(|old| own.own_databases().any(|own| own.id == old.id));
    own.contents() == Contents::UsedDatabases
        && !is_linked
        && newest(&old).is_some_and(|it| Some(it) <= newest(&own))
}
