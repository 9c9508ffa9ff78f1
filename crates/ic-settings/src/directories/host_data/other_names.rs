//! Finds interconnection databases that the server's directory has under other names than the server's.

use std::cmp::Reverse;
use std::fmt;
use std::path::Path;

use ic_schemas::IcDatabase;
use ovsdb::json::Document;
use ovsdb_file::{Disk, Reader};
use ovsdb_util::text::shell_word;

use super::{HostFile, HostFiles, comparison_advice, describe, move_command};
use crate::directories::Directories;

/// A database whose usual file is missing, although other files in the directory hold it.
#[derive(Debug)]
pub struct OtherNames {
    database: IcDatabase,
    /// Those files, the newest first.
    pub(super) files: Vec<HostFile>,
}

/// Returns the name of the database in a file, or `None` if its first record cannot be read. Blocks.
pub(super) fn read_schema_name(path: &Path) -> Option<String> {
    // Opening a named pipe would block.
    if !path.is_file() {
        return None;
    }
    let first = Reader::open(&Disk, path, None).ok()?.next_record().ok()??;
    // Both a schema and the header of a member's file have this member.
    let document = Document::parse(first.json).ok()?;
    Some(document.root().member("name")?.string()?.into_owned())
}

impl HostFiles {
    /// Returns the databases that a first start would create anew beside their files. Once this server has used the
    /// directory, such files are mere copies.
    pub(super) fn under_other_names(&self) -> Vec<OtherNames> {
        let mut missing = Vec::from(IcDatabase::BOTH);
        missing.retain(|it| self.own_databases().all(|own| own.database() != Some(*it)));
        if missing.is_empty() || self.auxiliary_files().next().is_some() {
            return Vec::new();
        }
        let mut candidates = Vec::from_iter(self.own());
        candidates.retain(|it| it.name().ends_with(".db") && it.database().is_none());
        candidates.sort_by_key(|it| Reverse(it.modified));
        let mut found = Vec::from_iter(missing.into_iter().map(|database| OtherNames {
            database,
            files: Vec::new(),
        }));
        for file in candidates {
            let name = (self.schema_name)(&file.path);
            for other in &mut found {
                if name.as_deref() == Some(other.database.database()) {
                    other.files.push(file.clone());
                }
            }
        }
        found.retain(|it| !it.files.is_empty());
        found
    }
}

/// Writes the refusal, with the commands for both ways out.
pub(super) fn explain(
    out: &mut fmt::Formatter<'_>,
    directory: &Path,
    all: &[OtherNames],
) -> fmt::Result {
    let files = || all.iter().flat_map(|it| &it.files);
    let mut renames = Vec::new();
    for other in all {
        let usual = Directories::database_name(other.database);
        writeln!(
            out,
            "{} has no {usual}, but has {} under another name:\n{}",
            shell_word(directory),
            other.database.database(),
            describe(&other.files)
        )?;
        let (newest, target) = (&other.files[0].path, directory.join(usual));
        renames.push(format!(
            "mv --no-clobber {} {}",
            shell_word(newest),
            shell_word(target)
        ));
    }
    writeln!(
        out,
        "The server would create an empty database, and zones delete each transit switch that it lacks, with its ports."
    )?;
    if all.iter().any(|it| it.files.len() > 1) {
        writeln!(
            out,
            "The command below renames the latest file of each database.\n{}",
            comparison_advice(files())
        )?;
    }
    write!(
        out,
        "To continue with these files, stop the old servers, and run:\n  `{}`\n\
         To continue without them, stop the old servers, and run:\n  `{}`\n\
         Then start again",
        renames.join(" && "),
        move_command(files())
    )
}
