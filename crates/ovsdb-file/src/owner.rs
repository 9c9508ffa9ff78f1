//! Ownership of new files. A process that runs as root gives them to the owner of their directory, as the programs that
//! share the directory may run as that user. Kube-OVN's `ovn-central` even exits unless it can `chmod` each file there.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;

use rustix::fs::{AtFlags, CWD, FileType, Gid, Mode, OFlags, Stat, Uid, chownat, fstat, openat};
use rustix::process::{getegid, geteuid};

use crate::parent_dir;

/// Creates a directory and its parents. Each new one gets the owner of its parent, where `chown` is permitted. Existing
/// ones are left as they are.
pub fn create_directory(directory: &Path) -> io::Result<()> {
    if directory.as_os_str().is_empty() || directory.is_dir() {
        return Ok(());
    }
    if let Some(parent) = directory.parent() {
        create_directory(parent)?;
    }
    match fs::create_dir(directory) {
        Ok(()) => chown_to_directory_owner(directory).or(Ok(())),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && directory.is_dir() => Ok(()),
        Err(error) => Err(error),
    }
}

/// Returns the mode for a copy of a file, so that no more users can read the copy.
pub(crate) fn mode_of(original: &File) -> io::Result<u32> {
    Ok(original.metadata()?.mode() & 0o777)
}

/// Creates an empty file in place of any leftover with that name. The leftover may be a link, so it is never opened.
pub(crate) fn create_empty(path: &Path, mode: u32) -> io::Result<File> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    File::options()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(path)
}

/// Creates an empty file in place of any leftover with that name, and lets it [`inherit`] its owner.
pub fn create_replacing(path: &Path, mode: u32) -> io::Result<File> {
    let file = create_empty(path, mode)?;
    inherit(path);
    Ok(file)
}

/// Gives an empty file to the owner of its directory, if that is not root. A failure is ignored, as the file is usable
/// all the same, and root may lack `CAP_CHOWN` in a container.
pub fn inherit(path: &Path) {
    if fs::metadata(parent_dir(path)).is_ok_and(|directory| directory.uid() != 0) {
        let _ = chown_if_empty(path);
    }
}

/// Like [`chown_to_directory_owner`], for a file that may have existed before. If it has contents, it may be a private
/// file of root that the directory's owner has renamed, so it keeps its owner.
pub fn chown_if_empty(path: &Path) -> io::Result<()> {
    chown_if(path, |stat| stat.st_size == 0)
}

/// Gives a file or directory that this process has just created to the owner of its directory. Does nothing unless
/// this process is root.
pub fn chown_to_directory_owner(path: &Path) -> io::Result<()> {
    chown_if(path, |_| true)
}

fn chown_if(path: &Path, is_new: fn(&Stat) -> bool) -> io::Result<()> {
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
    // In a directory with the set-group-ID bit, a new file has the directory's group.
    let is_own = stat.st_uid == 0 && [getegid().as_raw(), directory.gid()].contains(&stat.st_gid);
    let has_one_link = match FileType::from_raw_mode(stat.st_mode) {
        FileType::RegularFile => stat.st_nlink == 1,
        kind => kind == FileType::Directory,
    };
    if is_own && has_one_link && is_new(&stat) {
        let (user, group) = (
            Uid::from_raw(directory.uid()),
            Gid::from_raw(directory.gid()),
        );
        chownat(&created, "", Some(user), Some(group), AtFlags::EMPTY_PATH)?;
    }
    Ok(())
}
