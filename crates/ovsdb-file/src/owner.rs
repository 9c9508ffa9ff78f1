//! Ownership of new files. A process that runs as root gives them to the owner of their directory, as the programs that
//! share the directory may run as that user. Kube-OVN's `ovn-central` even exits unless it can `chmod` each file there.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{AtFlags, CWD, FileType, Gid, Mode, OFlags, Uid, chownat, fstat, openat};
use rustix::process::{getegid, geteuid};

use crate::parent_dir;

/// Creates a directory and its parents. Each new one gets the owner of its parent; existing ones are left as they are.
pub fn create_directory(directory: &Path) -> io::Result<()> {
    if directory.as_os_str().is_empty() || directory.is_dir() {
        return Ok(());
    }
    if let Some(parent) = directory.parent() {
        create_directory(parent)?;
    }
    match fs::create_dir(directory) {
        Ok(()) => chown_to_directory_owner(directory),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && directory.is_dir() => Ok(()),
        Err(error) => Err(error),
    }
}

/// Gives a new file to the owner of its directory, if that is not root. A failure is ignored, as the file is usable all
/// the same, and root may lack `CAP_CHOWN` in a container.
pub fn inherit(path: &Path) {
    if fs::metadata(parent_dir(path)).is_ok_and(|directory| directory.uid() != 0) {
        let _ = chown_to_directory_owner(path);
    }
}

/// Gives a file or directory that this process has just created to the owner of its directory. Does nothing unless
/// this process is root.
pub fn chown_to_directory_owner(path: &Path) -> io::Result<()> {
    if !geteuid().is_root() {
        return Ok(());
    }
    let directory = fs::metadata(parent_dir(path))?;
    if (directory.uid(), directory.gid()) == (0, 0) {
        return Ok(());
    }
    // The directory's owner may have replaced the file by a link to a file of root. So neither the target of a symbolic
    // link nor a file with several hard links is given away. Closing a descriptor with `O_PATH` releases no lock.
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let created = openat(CWD, path, flags, Mode::empty())?;
    let stat = fstat(&created)?;
    let is_own = (stat.st_uid, stat.st_gid) == (geteuid().as_raw(), getegid().as_raw());
    let has_one_link = match FileType::from_raw_mode(stat.st_mode) {
        FileType::RegularFile => stat.st_nlink == 1,
        kind => kind == FileType::Directory,
    };
    if is_own && has_one_link {
        let (user, group) = (
            Uid::from_raw(directory.uid()),
            Gid::from_raw(directory.gid()),
        );
        chownat(&created, "", Some(user), Some(group), AtFlags::EMPTY_PATH)?;
    }
    Ok(())
}
