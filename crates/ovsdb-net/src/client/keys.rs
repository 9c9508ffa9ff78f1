//! The TLS files of this process's client connections. All connections use the same files.

use std::sync::{Arc, OnceLock};

use crate::tls::{Files, LoadError, Tls};

/// The loaded files. Set at most once, before the first connection to an `ssl:` address.
static KEYS: OnceLock<Arc<Tls>> = OnceLock::new();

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

/// Returns the loaded files, or `None` if none are loaded.
pub(crate) fn get() -> Option<&'static Arc<Tls>> {
    KEYS.get()
}
