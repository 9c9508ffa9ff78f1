//! Unix sockets at paths of any length. A socket that is in use by another server is never
//! replaced.

use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use rustix::fs::Mode;
use socket2::{Domain, SockAddr, Socket, Type};
use tokio::net::{UnixListener, UnixStream};

use crate::{runtime_files, socket_access};

/// The length of `sockaddr_un.sun_path` in bytes, without the terminating zero.
const MAX_SUN_PATH: usize = 107;

/// The file of a listening socket. Dropping it removes the file, unless another file has taken its
/// place.
#[derive(Debug)]
pub struct SocketFile {
    path: PathBuf,
    /// The file's device and inode.
    id: (u64, u64),
}

impl SocketFile {
    /// Returns whether the file is neither removed nor replaced.
    pub(crate) fn is_in_place(&self) -> bool {
        runtime_files::is_in_place(&self.path, self.id)
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        runtime_files::remove(&self.path, self.id);
    }
}

/// Listens at a path. `backlog` is the maximum number of connections that wait to be accepted. A
/// socket that an earlier server has left behind is replaced. Must be called in a tokio runtime.
///
/// # Errors
/// [`io::ErrorKind::AddrInUse`] if a running server uses the socket, or if the path is not a socket;
/// the system's error otherwise.
pub fn listen(path: &Path, backlog: i32) -> io::Result<(UnixListener, SocketFile)> {
    remove_stale(path)?;
    let socket = new_nonblocking_socket()?;
    // On Linux the file gets the socket's mode less the umask: access for user and group, as in
    // `ovsdb-server`.
    rustix::fs::fchmod(&socket, Mode::RWXU | Mode::RWXG)?;
    with_address(path, |address| socket.bind(address))?;
    let file = SocketFile {
        id: runtime_files::file_id(path)?,
        path: path.to_path_buf(),
    };
    runtime_files::register(path, file.id);
    if let Err(error) = socket_access::admit_directory_owner(path) {
        tracing::info!(
            "{}: cannot admit the owner of its directory ({error}); clients of that user may have to use TCP",
            path.display()
        );
    }
    socket.listen(backlog)?;
    Ok((UnixListener::from_std(socket.into())?, file))
}

/// Connects to a server's socket without blocking. Must be called in a tokio runtime.
///
/// # Errors
/// [`io::ErrorKind::WouldBlock`] if the server's backlog is full; the system's error otherwise.
pub fn connect(path: &Path) -> io::Result<UnixStream> {
    let socket = new_nonblocking_socket()?;
    with_address(path, |address| socket.connect(address))?;
    UnixStream::from_std(socket.into())
}

fn new_nonblocking_socket() -> io::Result<Socket> {
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// Removes a socket on which no server listens. Any other file at the path is an error.
fn remove_stale(path: &Path) -> io::Result<()> {
    let found = match std::fs::symlink_metadata(path) {
        Ok(found) => found,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(e) => return Err(e),
    };
    let in_use = |why| Err(io::Error::new(io::ErrorKind::AddrInUse, why));
    if !found.file_type().is_socket() {
        return in_use("exists and is not a socket");
    }
    let socket = new_nonblocking_socket()?;
    match with_address(path, |address| socket.connect(address)) {
        Ok(()) => in_use("in use by a live server"),
        Err(e) if e.kind() == io::ErrorKind::ConnectionRefused => std::fs::remove_file(path),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        // The server's backlog is full.
        Err(e) if e.kind() == io::ErrorKind::WouldBlock => in_use("in use by a live server"),
        Err(e) => Err(e),
    }
}

/// Calls `action` with a path's socket address. A path that is too long for an address is opened
/// through its directory, as `/proc/self/fd/N/NAME`.
fn with_address<T>(path: &Path, action: impl FnOnce(&SockAddr) -> io::Result<T>) -> io::Result<T> {
    if path.as_os_str().len() <= MAX_SUN_PATH {
        return action(&SockAddr::unix(path)?);
    }
    let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
        return Err(io::ErrorKind::InvalidFilename.into());
    };
    let directory = std::fs::File::open(parent)?;
    let short = Path::new("/proc/self/fd")
        .join(directory.as_raw_fd().to_string())
        .join(name);
    action(&SockAddr::unix(short)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ovsdb_testkit::environment::short_temp_dir;
    use std::os::unix::fs::PermissionsExt;

    #[tokio::test]
    async fn socket_in_use_is_kept_and_stale_one_is_replaced() {
        let directory = tempfile::tempdir_in(short_temp_dir()).expect("directory");
        let path = directory.path().join("db.sock");
        drop(std::os::unix::net::UnixListener::bind(&path).expect("bind"));
        let (listener, file) = listen(&path, 5).expect("stale");
        let mode = std::fs::metadata(&path).expect("file").permissions().mode();
        assert_eq!(mode & 0o007, 0);
        let error = listen(&path, 5).expect_err("live");
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
        let _client = connect(&path).expect("connect");
        listener
            .accept()
            .await
            .expect("connection of the second listen()");
        listener.accept().await.expect("connection of the client");
        drop((listener, file));
        assert!(!path.exists());
        let error = connect(&path).expect_err("no server");
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
    }

    #[tokio::test]
    async fn replaced_file_is_not_removed() {
        let directory = tempfile::tempdir().expect("directory");
        let path = directory.path().join("db.sock");
        let (_listener, file) = listen(&path, 5).expect("listen");
        std::fs::remove_file(&path).expect("remove");
        std::fs::write(&path, "data").expect("write");
        drop(file);
        let error = listen(&path, 5).expect_err("a file");
        assert!(error.to_string().contains("not a socket"), "{error}");
        assert_eq!(std::fs::read(&path).expect("read"), b"data");
    }

    #[tokio::test]
    async fn socket_works_at_path_longer_than_an_address() {
        let directory = tempfile::tempdir().expect("directory");
        let deep = directory.path().join("d".repeat(120));
        std::fs::create_dir(&deep).expect("create");
        let path = deep.join("db.sock");
        let (listener, file) = listen(&path, 5).expect("listen");
        let _client = connect(&path).expect("connect");
        listener.accept().await.expect("accept");
        drop(file);
        assert!(!path.exists());
    }
}
