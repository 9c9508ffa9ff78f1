//! Bootstraps the CA certificate from the first server to which this program connects (ovsdb-server(1),
//! `--bootstrap-ca-cert`).
//!
//! While the CA file is missing, a server is trusted if the last certificate that it presents is a CA certificate to
//! which its own certificate chains. That CA certificate is written to the file, and the connection is closed. From
//! then on, all peers are verified against it. Until then, incoming connections are rejected.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use pem::{EncodeConfig, LineEnding, Pem};
use rustls::crypto::aws_lc_rs::cipher_suite::TLS13_AES_128_GCM_SHA256;

use crate::tls::certificate::Certificate;
use crate::tls::key_set::{Files, KeySet, LoadError};
use crate::tls::parameters::TlsParameters;

/// The mode of the file: readable for all users, and protected from accidental changes. The umask
/// applies, too.
const FILE_MODE: u32 = 0o444;

/// The reason why the authority that a server has presented is not in use.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    /// The file cannot be created.
    #[error("could not bootstrap CA cert: creating {} failed: {error}", path.display())]
    Write { path: PathBuf, error: io::Error },
    /// The file was created, by this server or by another process, but cannot be used.
    #[error("could not bootstrap CA cert: {0}")]
    Load(LoadError),
}

/// Returns the SHA-256 fingerprint of a certificate in the format of `openssl x509 -fingerprint
/// -sha256`.
fn fingerprint(certificate: &Certificate) -> String {
    let suite = TLS13_AES_128_GCM_SHA256.tls13();
    let hash = suite.map(|suite| suite.common.hash_provider.hash(&certificate.der));
    let hash = hash.as_ref().map_or(&[][..], |hash| hash.as_ref());
    let bytes: Vec<String> = hash.iter().map(|byte| format!("{byte:02X}")).collect();
    bytes.join(":")
}

/// Creates the file of a CA certificate. Fails if the file exists, and leaves no incomplete file.
fn create_file(path: &Path, certificate: &Certificate) -> io::Result<()> {
    let pem = Pem::new("CERTIFICATE", certificate.der.to_vec());
    let text = pem::encode_config(&pem, EncodeConfig::new().set_line_ending(LineEnding::LF));
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(FILE_MODE);
    let mut file = options.open(path)?;
    let written = file
        .write_all(text.as_bytes())
        .and_then(|()| file.sync_all());
    if written.is_err() {
        // The file was created above, so it belongs to this process.
        let _ = std::fs::remove_file(path);
    }
    written
}

/// Creates the file of an authority, and loads all files.
pub(crate) fn create_and_load(
    files: &Files,
    parameters: &TlsParameters,
    authority: &Certificate,
) -> Result<KeySet, BootstrapError> {
    let path = &files.authorities;
    let failed = |error| BootstrapError::Write {
        path: path.clone(),
        error,
    };
    let existing = match create_file(path, authority) {
        Ok(()) => None,
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Some(error),
        Err(error) => return Err(failed(error)),
    };
    let keys = KeySet::load(files, parameters).map_err(BootstrapError::Load)?;
    let path = path.display();
    match existing {
        // The path is a dangling link.
        Some(error) if keys.is_awaiting_authority() => return Err(failed(error)),
        Some(_) => tracing::info!("TLS: reading CA cert {path} created by another process"),
        None => tracing::info!(
            "TLS: successfully bootstrapped CA cert to {path}: \"{}\", SHA-256 fingerprint {}",
            authority.subject,
            fingerprint(authority)
        ),
    }
    Ok(keys)
}
