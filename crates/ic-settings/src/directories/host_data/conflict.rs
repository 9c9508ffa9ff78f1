//! The message about databases that a start would overlook, with the commands for both ways out.

use std::fmt;
use std::path::{Path, PathBuf};

use ic_schemas::IcDatabase;
use jiff::Timestamp;
use ovsdb_util::text::shell_word;

use super::other_names::{self, OtherNames};
use super::{Contents, DISTRIBUTION_DIRECTORY, HostFile};
use crate::directories::Directories;

/// Where the printed command puts the files that are not to be used.
const UNUSED_DIRECTORY: &str = "/var/backups/ovn-unused";

/// Files that may have later data than the server's directory.
#[derive(Debug)]
pub struct Conflict {
    pub(super) directory: PathBuf,
    pub(super) has_directory: bool,
    pub(super) is_cluster: bool,
    /// Whether `ovn-ic-db-node start` takes the other files where they are.
    pub(super) can_serve_in_place: bool,
    pub(super) contents: Contents,
    /// The directory's databases, or else its auxiliary files.
    pub(super) own: Vec<HostFile>,
    pub(super) others: Vec<HostFile>,
    /// The databases that the directory itself has under other names. If there are any, the message is only about them.
    pub(super) other_names: Vec<OtherNames>,
}

/// Returns the paths of files with their dates, each on an indented line.
pub fn describe<'a>(files: impl IntoIterator<Item = &'a HostFile>) -> String {
    let describe_one = |file: &HostFile| {
        let date = Timestamp::try_from(file.modified).map_or("an unknown date".to_owned(), |it| {
            it.strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
        });
        format!("  {} ({date})", shell_word(&file.path))
    };
    Vec::from_iter(files.into_iter().map(describe_one)).join("\n")
}

/// Returns the lines that say how to tell databases apart.
pub fn comparison_advice<'a>(files: impl IntoIterator<Item = &'a HostFile>) -> String {
    format!(
        "A later date does not prove later data. To see how many rows each file has, run:\n  `ovn-ic-db check {}`",
        paths(files)
    )
}

/// Returns the command that moves files to where no server looks for them.
pub fn move_command<'a>(files: impl IntoIterator<Item = &'a HostFile>) -> String {
    let paths = paths(files);
    format!("mkdir -p {UNUSED_DIRECTORY} && mv --backup=numbered {paths} {UNUSED_DIRECTORY}/")
}

fn paths<'a>(files: impl IntoIterator<Item = &'a HostFile>) -> String {
    Vec::from_iter(files.into_iter().map(|it| shell_word(&it.path))).join(" ")
}

/// Returns the database that a file's name suggests, or `None` if it suggests neither or both.
fn suggested_database(file: &HostFile) -> Option<IcDatabase> {
    let name = file.name().to_lowercase();
    let has = |words: [&str; 2]| words.iter().any(|it| name.contains(it));
    match (has(["nb", "north"]), has(["sb", "south"])) {
        (true, false) => Some(IcDatabase::Northbound),
        (false, true) => Some(IcDatabase::Southbound),
        _ => None,
    }
}

impl Conflict {
    /// Returns the files to copy. They come from one directory. A file with the usual name is preferred to a newer one,
    /// which is likely a copy.
    fn sources(&self) -> Vec<(IcDatabase, &HostFile)> {
        let rank = |file: &&HostFile| (file.database().is_some(), file.modified);
        let named = self.others.iter();
        let named = named.filter(|it| suggested_database(it).is_some());
        let directory: Option<&Path> = named.clone().max_by_key(rank).map(HostFile::directory);
        let source_of = |database: IcDatabase| {
            let all = named.clone().filter(|it| {
                Some(it.directory()) == directory && suggested_database(it) == Some(database)
            });
            Some((database, all.max_by_key(rank)?))
        };
        IcDatabase::BOTH.into_iter().filter_map(source_of).collect()
    }

    /// Returns the command that copies the files with their dates, or `None` if their names do not tell the databases.
    fn copy_command(&self) -> Option<String> {
        let sources = self.sources();
        sources.first()?;
        let copy = |paths: String, name: &str| {
            let target = shell_word(self.directory.join(name));
            format!("cp --backup=numbered -p {paths} {target}")
        };
        let mut commands: Vec<String> = Vec::new();
        if !self.has_directory {
            commands.push(format!("mkdir -p {}", shell_word(&self.directory)));
        }
        if sources.iter().all(|(_, file)| file.database().is_some()) {
            commands.push(copy(paths(sources.iter().map(|it| it.1)), ""));
        } else {
            commands.extend(sources.iter().map(|(database, file)| {
                copy(paths([*file]), &Directories::database_name(*database))
            }));
        }
        Some(commands.join(" && "))
    }
}

impl fmt::Display for Conflict {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.other_names.is_empty() {
            return other_names::explain(out, &self.directory, &self.other_names);
        }
        let directory = shell_word(&self.directory);
        let (own, others) = (describe(&self.own), describe(&self.others));
        match self.contents {
            Contents::Nothing => writeln!(
                out,
                "{directory} has no databases under the server's names, but this host has:\n{others}"
            ),
            Contents::OnlyAuxiliary => writeln!(
                out,
                "{directory} has no databases, but this host has some that changed after this server last used it:\n\
                 {others}\nThis server last wrote:\n{own}"
            ),
            Contents::NewDatabases | Contents::UsedDatabases => writeln!(
                out,
                "this host has databases that may be newer than those in {directory}:\n{others}\nThe server has:\n{own}"
            ),
        }?;
        let own_databases = self.own.iter().filter(|it| it.database().is_some());
        writeln!(
            out,
            "Zones delete each transit switch that the server lacks, with its ports.\n{}",
            comparison_advice(self.others.iter().chain(own_databases))
        )?;
        if self.is_cluster && !self.can_serve_in_place {
            out.write_str("Do not copy the files if the other nodes have a quorum.\n")?;
        }
        out.write_str("To continue with the other files, stop the old servers and this one, ")?;
        match self.copy_command() {
            _ if self.can_serve_in_place => writeln!(
                out,
                "and run this command, which serves {DISTRIBUTION_DIRECTORY} with the old addresses and keys:"
            ),
            Some(command) => writeln!(out, "and run:\n  `{command}`"),
            None => {
                let [nb, sb] = IcDatabase::BOTH.map(Directories::database_name);
                writeln!(out, "copy them to {directory} as {nb} and {sb}, and run:")
            }
        }?;
        write!(
            out,
            "  `ovn-ic-db-node start`\nTo continue without them, stop the old servers, and run:\n  `{}`",
            move_command(&self.others)
        )
    }
}
