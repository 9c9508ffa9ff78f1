//! The three directories of a node on the host, mounted as in Kube-OVN's guide.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::cluster::status::Status;
use crate::world::interconnect::Side;

/// The directories of one node.
#[derive(Clone, Debug)]
pub struct Place {
    dir: PathBuf,
}

/// The subdirectories of a node, and their paths in a container.
const MOUNTS: [(&str, &str); 3] = [
    ("etc", "/etc/ovn"),
    ("run", "/var/run/ovn"),
    ("log", "/var/log/ovn"),
];

impl Place {
    /// Creates the directories.
    pub(super) fn make(dir: PathBuf) -> Result<Place> {
        for (name, _) in MOUNTS {
            fs::create_dir_all(dir.join(name))?;
        }
        Ok(Place { dir })
    }

    /// Returns the options of `docker run` that mount the directories.
    #[must_use]
    pub fn volumes(&self) -> Vec<String> {
        let mounts = MOUNTS.iter().flat_map(|(name, inside)| {
            let from = self.dir.join(name);
            ["-v".to_owned(), format!("{}:{inside}", from.display())]
        });
        mounts.collect()
    }

    /// Returns the options of `ctr run` that mount the directories.
    #[must_use]
    pub fn binds(&self) -> Vec<String> {
        let mounts = MOUNTS.iter().flat_map(|(name, inside)| {
            let from = self.dir.join(name);
            let mount = format!(
                "type=bind,src={},dst={inside},options=rbind:rw",
                from.display()
            );
            ["--mount".to_owned(), mount]
        });
        mounts.collect()
    }

    /// Changes the owner of the directories.
    ///
    /// # Errors
    /// If this process may not change the owner.
    pub fn give_to(&self, user: u32) -> Result<()> {
        for (name, _) in MOUNTS {
            std::os::unix::fs::chown(self.dir.join(name), Some(user), Some(user))?;
        }
        Ok(())
    }

    /// Returns the file of a database.
    #[must_use]
    pub fn file(&self, side: Side) -> PathBuf {
        self.dir.join(format!("etc/{}.db", side.file_stem()))
    }

    /// Returns the Unix socket for clients of a database.
    #[must_use]
    pub fn socket(&self, side: Side) -> PathBuf {
        self.dir.join(format!("run/{}.sock", side.file_stem()))
    }

    /// Returns the `cluster/status` of the member.
    ///
    /// # Errors
    /// If the member does not reply.
    pub fn status(&self, side: Side) -> Result<Status> {
        let socket = self.dir.join(format!("run/{}.ctl", side.file_stem()));
        Status::ask(&socket, side)
    }

    /// Returns the text of a log file, for `nb` or `sb`.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn log(&self, short: &str) -> Result<String> {
        let path = self.dir.join(format!("log/ovsdb-server-ic-{short}.log"));
        fs::read_to_string(&path).with_context(|| path.display().to_string())
    }

    /// Returns the sorted names of the files in `etc`, `run` or `log`.
    ///
    /// # Errors
    /// If the directory cannot be read.
    pub fn names(&self, dir: &str) -> Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(self.dir.join(dir))? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.sort();
        Ok(names)
    }

    /// Returns the node's directory on the host.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.dir
    }
}
