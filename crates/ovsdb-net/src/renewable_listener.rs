//! A listening Unix socket that can be created again after another program has removed its file.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::net::unix::SocketAddr;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::watch;

use crate::unix::{self, SocketFile};

/// A listening Unix socket. Dropping it removes its file, unless another file has taken its place.
#[derive(Debug)]
pub struct RenewableListener {
    path: PathBuf,
    backlog: i32,
    current: watch::Sender<Arc<BoundSocket>>,
}

#[derive(Debug)]
struct BoundSocket {
    /// The first field, as fields are dropped in order: while the socket is open, no other file gets its inode.
    file: SocketFile,
    listener: UnixListener,
}

impl BoundSocket {
    fn open(path: &Path, backlog: i32) -> io::Result<Arc<BoundSocket>> {
        let (listener, file) = unix::listen(path, backlog)?;
        Ok(Arc::new(BoundSocket { file, listener }))
    }
}

impl RenewableListener {
    /// Listens at a path, as [`unix::listen`] does.
    ///
    /// # Errors
    /// As [`unix::listen`].
    pub fn open(path: &Path, backlog: i32) -> io::Result<RenewableListener> {
        Ok(RenewableListener {
            path: path.to_owned(),
            backlog,
            current: watch::Sender::new(BoundSocket::open(path, backlog)?),
        })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Accepts the next client, also on a socket that is created meanwhile. Cancel safe.
    ///
    /// # Errors
    /// The system's error.
    pub async fn accept(&self) -> io::Result<(UnixStream, SocketAddr)> {
        let mut renewals = self.current.subscribe();
        loop {
            let socket = Arc::clone(&renewals.borrow_and_update());
            tokio::select! {
                biased;
                accepted = socket.listener.accept() => return accepted,
                _ = renewals.changed() => {}
            }
        }
    }

    /// Creates the socket again unless its file is in place, and returns whether it did. Accepted connections stay
    /// open. Must be called in a tokio runtime.
    ///
    /// # Errors
    /// As [`unix::listen`]: a socket of another running server is not replaced.
    pub fn renew(&self) -> io::Result<bool> {
        let socket = Arc::clone(&self.current.borrow());
        if socket.file.is_in_place() {
            return Ok(false);
        }
        let renewed = BoundSocket::open(&self.path, self.backlog)?;
        self.current.send_replace(renewed);
        Ok(true)
    }
}
