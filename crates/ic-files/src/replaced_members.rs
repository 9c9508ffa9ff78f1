//! The file `FILE.old-members`, in which `cluster recover` lists the other members of the cluster that it replaces.
//!
//! Such a member stops serving its old data once it learns the new cluster's ID, so the guard must tell it even if no
//! setting or rule names its host. Each line is `CLUSTER HOST`, the newest last. This is a persistent format.

use std::fs;
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use ovsdb::Uuid;
use ovsdb_file::{FirstOwner, replace_file, resolve};
use ovsdb_net::address::Host;

/// Maximum number of members in the file. Those of the oldest recoveries are dropped.
const MAX_MEMBERS: usize = 64;

/// A host that had a member of a replaced cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplacedMember {
    pub cluster: Uuid,
    pub host: Host,
}

/// Returns the path of the list that belongs to a database file.
pub fn path(file: &Path) -> PathBuf {
    resolve(file).with_added_extension("old-members")
}

/// Returns the members that are listed for a database file. A line that cannot be parsed lists none. Blocks.
pub fn read(file: &Path) -> io::Result<Vec<ReplacedMember>> {
    let bytes = match fs::read(path(file)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        bytes => bytes?,
    };
    let member = |line: &str| {
        let mut words = line.split_whitespace();
        let cluster = words.next()?.parse().ok()?;
        let host = Host::parse(words.next()?)?;
        Some(ReplacedMember { cluster, host })
    };
    let text = String::from_utf8_lossy(&bytes);
    Ok(text.lines().filter_map(member).take(MAX_MEMBERS).collect())
}

/// Adds members to the list, atomically and durably. Those of earlier recoveries stay, as they too can return. Blocks.
pub fn add(file: &Path, new: &[ReplacedMember]) -> io::Result<()> {
    if new.is_empty() {
        return Ok(());
    }
    let mut members = read(file)?;
    members.retain(|it| !new.contains(it));
    members.extend_from_slice(new);
    let kept = &members[members.len().saturating_sub(MAX_MEMBERS)..];
    let lines = kept
        .iter()
        .map(|it| format!("{} {}\n", it.cluster, it.host));
    replace_file(&path(file), FirstOwner::Directory, 0o644, |out| {
        out.write_all(String::from_iter(lines).as_bytes())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_form_is_read_and_survives_the_next_recovery() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        let file = directory.path().join("a.db");
        let member = |cluster, host| ReplacedMember {
            cluster: Uuid::from_u128(cluster),
            host: Host::parse(host).expect("a host"),
        };
        assert_eq!(read(&file)?, []);
        let stored = "00000000-0000-0000-0000-000000000001 10.0.0.2\r\n10.0.0.3\n";
        fs::write(directory.path().join("a.db.old-members"), stored)?;
        let new = [member(2, "fd00::4"), member(2, "db5.example")];
        add(&file, &new)?;
        add(&file, &new)?;
        assert_eq!(read(&file)?, [&[member(1, "10.0.0.2")], &new[..]].concat());
        Ok(())
    }
}
