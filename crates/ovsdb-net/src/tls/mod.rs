//! TLS as OVSDB uses it (ovsdb(7), ovsdb-server(1) "Public Key Infrastructure Options").
//!
//! Both sides present a certificate. Each side checks the other's chain and validity period against its own trusted
//! CAs, but never checks the host name: certificates from `ovs-pki` have no suitable names, and may be X.509 version 1.
//!
//! * [`certificate`] parses certificates, and [`chain`] checks them.
//! * [`key_set`] reads the three files: key, certificate and authorities.
//! * [`endpoint`] establishes connections and loads new files while the program runs. [`SharedTls`]
//!   shares them between services.
//! * [`socket`] is an established connection with non-blocking reads and writes.

mod bootstrap;
pub mod certificate;
pub mod chain;
mod chain_warnings;
pub mod cipher_list;
pub mod endpoint;
pub mod error_words;
mod expiry;
pub mod key_set;
mod parameters;
mod peer_chain;
mod pem_text;
mod pending_connections;
mod rejection;
mod security_level;
mod shared_tls;
pub mod socket;
mod verifier;
mod watch;

pub use bootstrap::BootstrapError;
pub use endpoint::{HandshakeError, Tls, peer_refuses};
pub use key_set::{Files, KeySet, LoadError};
pub use parameters::TlsParameters;
pub use pending_connections::PendingConnections;
pub use rejection::CertificateRejection;
pub use shared_tls::SharedTls;
pub use socket::TlsSocket;
