//! The TLS files of this process's client connections. Each port can use different files, because each database has its
//! own `SSL` row.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use crate::address::Address;
use crate::tls::{Files, LoadError, SharedTls, Tls};

/// The loaded files. Set at most once, before the first connection to an `ssl:` address.
static KEYS: OnceLock<Arc<Tls>> = OnceLock::new();
/// The files that take precedence for connections to a port.
static KEYS_BY_PORT: Mutex<BTreeMap<u16, SharedTls>> = Mutex::new(BTreeMap::new());

/// Loads the files for connections to `ssl:` addresses. Has no effect if files are loaded already.
///
/// # Errors
/// If a file cannot be read or used.
pub fn load(files: Files) -> Result<(), LoadError> {
    let tls = Tls::load(files)?;
    let _ = KEYS.set(tls);
    Ok(())
}

/// Makes client connections use the TLS files of the server in this process.
pub fn share(tls: &Arc<Tls>) {
    let _ = KEYS.set(Arc::clone(tls));
}

/// Makes client connections to a port use these files.
pub fn share_for_port(port: u16, keys: SharedTls) {
    KEYS_BY_PORT.lock().insert(port, keys);
}

/// Returns the files that were shared for a port, or `None` if it has none of its own.
pub fn of_port(port: u16) -> Option<Arc<Tls>> {
    KEYS_BY_PORT.lock().get(&port)?.current()
}

/// Returns the files for a connection to `remote`, or `None` if none are loaded.
pub fn of(remote: &Address) -> Option<Arc<Tls>> {
    match remote {
        Address::Network { port, .. } => of_port(*port).or_else(|| KEYS.get().cloned()),
        Address::Unix(_) => None,
    }
}
