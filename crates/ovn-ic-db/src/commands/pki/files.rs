//! Creates a set of new files, either all or none, and replaces certificates. Keys are never replaced.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use ovsdb_file::{FirstOwner, replace_file};

/// The content of a file in PEM format, which determines the file's mode.
pub enum Content {
    /// A private key, only readable by its owner.
    Key(String),
    /// The server's private key. Its group can read it, too, so that `chgrp` can give it to a server of another user.
    ServerKey(String),
    /// A certificate, readable by everyone.
    Certificate(String),
}

/// A set of files to create.
pub struct NewFiles {
    directory: PathBuf,
    files: Vec<(PathBuf, Content)>,
}

impl NewFiles {
    /// Returns an empty set for files in `directory`.
    pub fn in_directory(directory: &Path) -> NewFiles {
        NewFiles {
            directory: directory.to_owned(),
            files: Vec::new(),
        }
    }

    /// Adds a file to the set.
    pub fn add(&mut self, name: &str, content: Content) {
        self.files.push((self.directory.join(name), content));
    }

    /// Creates the files, and the directory if necessary.
    ///
    /// # Errors
    /// If a file exists or cannot be created. No file is left behind then.
    pub fn write(self) -> anyhow::Result<()> {
        for (path, _) in &self.files {
            if path.symlink_metadata().is_ok() {
                bail!(
                    "{}: exists already and is not replaced; --client with a new name adds a zone, and --renew renews certificates",
                    path.display()
                );
            }
        }
        let directory = self.directory.display();
        DirBuilder::new()
            .recursive(true)
            .mode(0o750)
            .create(&self.directory)
            .with_context(|| format!("{directory}: cannot create the directory"))?;
        let mut created = Vec::new();
        for (path, content) in &self.files {
            let result = write(path, content);
            // Unless the file existed, it may have been created even if writing failed.
            let is_created =
                !matches!(&result, Err(error) if error.kind() == ErrorKind::AlreadyExists);
            if is_created {
                created.push(path);
            }
            if let Err(error) = result {
                for path in created {
                    let _ = fs::remove_file(path);
                }
                return Err(error)
                    .with_context(|| format!("{}: cannot create the file", path.display()));
            }
        }
        Ok(())
    }
}

fn write(path: &Path, content: &Content) -> std::io::Result<()> {
    let (text, mode) = match content {
        Content::Key(text) => (text, 0o600),
        Content::ServerKey(text) => (text, 0o640),
        Content::Certificate(text) => (text, 0o644),
    };
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

/// Replaces a certificate in one step, so that a server reads either the old or the new one. The file keeps its owner
/// and its mode, and a link keeps its target.
pub fn replace_certificate(path: &Path, text: &str) -> std::io::Result<()> {
    let path = fs::canonicalize(path)?;
    let old = fs::metadata(&path)?;
    replace_file(&path, FirstOwner::Process, 0o600, |file| {
        file.write_all(text.as_bytes())?;
        fchown(&*file, Some(old.uid()), Some(old.gid()))?;
        file.set_permissions(old.permissions())
    })
}
