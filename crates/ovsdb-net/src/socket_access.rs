//! Lets the owner of a directory connect to a new socket in it.
//!
//! `ovn-ctl` gives the run directory to the user of OVN's daemons, and a local `ovn-ic` connects as that user. It could
//! replace the socket anyway.

use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;

use rustix::fs::{self, AtFlags, FileType, Gid, Mode, OFlags, Uid, XattrFlags};
use rustix::process::geteuid;

/// Gives the socket to that user. Without the privilege for that, adds the user to the socket's access control list.
pub fn admit_directory_owner(path: &Path) -> io::Result<()> {
    let directory = fs::stat(path.with_file_name("."))?;
    let own_user = geteuid().as_raw();
    if [0, own_user].contains(&directory.st_uid) {
        return Ok(());
    }
    // That user may have replaced the socket by a link to another file.
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let socket = fs::open(path, flags, Mode::empty())?;
    let found = fs::fstat(&socket)?;
    let kind = FileType::from_raw_mode(found.st_mode);
    if (kind, found.st_nlink, found.st_uid) != (FileType::Socket, 1, own_user) {
        return Ok(());
    }
    let user = Some(Uid::from_raw(directory.st_uid));
    // A group that may connect keeps that right, and no other group gets it.
    let group = (found.st_mode & 0o020 == 0).then(|| Gid::from_raw(directory.st_gid));
    if fs::chownat(&socket, "", user, group, AtFlags::EMPTY_PATH).is_ok() {
        return Ok(());
    }
    Ok(fs::setxattr(
        format!("/proc/self/fd/{}", socket.as_raw_fd()),
        "system.posix_acl_access",
        &access_list(found.st_mode, directory.st_uid),
        XattrFlags::empty(),
    )?)
}

/// Returns a list in the format of Linux that grants the rights of `mode`, and lets `user` read and write.
fn access_list(mode: u32, user: u32) -> Vec<u8> {
    const VERSION: u32 = 2;
    const NO_ID: u32 = u32::MAX;
    // The tags stand for the owner, a named user, the group, the mask of the previous two, and all others.
    let entries: [(u32, u32, u32); 5] = [
        (0x01, mode >> 6, NO_ID),
        (0x02, 0o6, user),
        (0x04, mode >> 3, NO_ID),
        (0x10, 0o7, NO_ID),
        (0x20, mode, NO_ID),
    ];
    let entries = entries.map(|(tag, rights, id)| [tag | ((rights & 0o7) << 16), id]);
    let words = [VERSION].into_iter().chain(entries.into_iter().flatten());
    words.flat_map(u32::to_le_bytes).collect()
}
