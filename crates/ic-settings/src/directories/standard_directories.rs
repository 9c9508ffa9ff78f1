//! Tells which of the two standard directories a node uses: the default one, or that of the distributions.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::host_data::{Contents, DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY, HostFiles};
use super::is_same_directory;
use crate::config::{Config, PACKAGE_MARKER, with_values};
use crate::{Environment, Settings};

/// Returns the standard directory that this machine's node uses if `directory` is the other one. Blocks.
pub fn used_instead_of(directory: &Path) -> Option<&'static str> {
    let file = Config::of_node().ok().flatten().map(|it| it.file.values());
    let named_by = |it: &Environment<'_>| Settings::database_folder(&None, it).ok().flatten();
    let named = named_by(&Environment::of_process());
    let named = named.or_else(|| with_values(file.as_ref()?, named_by));
    let has_served = |it: &str| {
        let files = HostFiles::read(Path::new(it));
        files.auxiliary_files().next().is_some()
    };
    // A variable of the unit can name the distribution's directory too. A machine without a node may restore for
    // `ovsdb-server`.
    let has_default = || {
        has_served(DEFAULT_DIRECTORY)
            || !has_served(DISTRIBUTION_DIRECTORY)
                && (file.is_some() || Path::new(PACKAGE_MARKER).exists())
    };
    let used = named.or_else(|| has_default().then(|| DEFAULT_DIRECTORY.into()))?;
    let standard = |path: &Path| {
        let mut both = [DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY].into_iter();
        both.find(|it| is_same_directory(path, it))
    };
    let (used, asked) = (standard(&used)?, standard(directory)?);
    (used != asked).then_some(used)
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
