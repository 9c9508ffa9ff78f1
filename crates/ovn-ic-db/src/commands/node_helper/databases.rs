//! Describes the database files for `ovn-ic-db-node`, and implements `set-aside`.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ovsdb_daemon::program;
use ovsdb_file::{Lock, sync_parent_dir};
use ovsdb_util::text::shell_word;

use super::ThisHost;
use crate::preflight::files::ExistingFile;

/// Returns a line for each file with data, which changes if a server converts the file.
pub fn formats(directory: &Path) -> Vec<String> {
    let format = |file: ExistingFile| {
        let contents = file.contents.ok()?;
        let model = contents.member.map_or("standalone", |_| "clustered");
        let schema = contents.version.as_ref()?.schema();
        Some(format!(
            "{} {model} {} {:?}",
            schema.name, schema.version, schema.cksum
        ))
    };
    ExistingFile::all(directory)
        .into_iter()
        .filter_map(format)
        .collect()
}

/// Moves the server's files into a new subdirectory, and prints the command that undoes it.
pub fn set_aside(host: &ThisHost) -> Result<()> {
    let directory = &host.directory()?;
    if host.choose(&host.config()?)?.is_missing() {
        // The empty subdirectory is an auxiliary file, with which the server starts.
        fs::create_dir_all(directory)?;
        sync_parent_dir(&super::create_dated_directory(directory, "aside")?)?;
    }
    let mut names = Vec::new();
    if directory.try_exists()? {
        for entry in fs::read_dir(directory)? {
            names.push(entry?.file_name());
        }
    }
    names.retain(|it| it.as_encoded_bytes().starts_with(b"ovn_ic_"));
    let Some(last) = names.iter().max() else {
        program::print(&format!("{} has no databases.\n", directory.display()));
        return Ok(());
    };
    // A server that was started in another way may still use them.
    let locks =
        IcDatabase::BOTH.map(|it| Lock::acquire(&directory.join(Directories::database_name(it))));
    let _locks = locks.into_iter().collect::<Result<Vec<_>, _>>()?;
    let target = super::create_dated_directory(directory, "aside")?;
    for name in &names {
        let path = directory.join(name);
        fs::rename(&path, target.join(name)).with_context(|| {
            format!(
                "{}: cannot be moved to {}",
                path.display(),
                target.display()
            )
        })?;
    }
    sync_parent_dir(&target.join(last))?;
    sync_parent_dir(&target)?;
    // The command also works after a start has created new files, and does nothing when it is repeated.
    let [last, target, directory] = [&target.join(last), &target, directory].map(shell_word);
    program::print(&format!(
        "The files are now in {target}. To undo this:\n  \
         test -e {last} && ovn-ic-db-node set-aside && mv {target}/* {directory}/ && ovn-ic-db-node start\n"
    ));
    Ok(())
}
