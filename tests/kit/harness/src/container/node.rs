//! The three directories of a node on the host, mounted as in Kube-OVN's guide.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::cluster::status::{Status, announced};
use crate::wait::Wait;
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

    /// Waits until both databases are connected to a quorum, or standalone. Unlike polling by `docker exec`, this
    /// starts no process.
    ///
    /// # Errors
    /// If they never are.
    pub fn wait_until_connected(&self) -> Result<()> {
        Side::BOTH.into_iter().try_for_each(|side| {
            let socket = self.socket(side);
            Wait::new(&socket.to_string_lossy()).until_ok(|| {
                ensure!(announced(&socket, side)?.connected, "not connected");
                Ok(())
            })
        })
    }

    /// Waits until both databases have this number of members in their configuration.
    ///
    /// # Errors
    /// If they never have.
    pub fn wait_for_members(&self, count: usize) -> Result<()> {
        let what = format!("{count} members at {}", self.dir.display());
        Side::BOTH.into_iter().try_for_each(|side| {
            Wait::new(&what).until_ok(|| {
                let status = self.status(side)?;
                ensure!(status.servers.len() == count, "{status:?}");
                Ok(())
            })
        })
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
