//! The TLS keys of a service, which can be set, replaced and removed while it runs.

use std::sync::Arc;

use arc_swap::{ArcSwap, ArcSwapOption};

use crate::tls::endpoint::Tls;
use crate::tls::parameters::TlsParameters;

/// TLS keys that several parts of the program share.
#[derive(Debug, Clone, Default)]
pub struct SharedTls {
    keys: Arc<ArcSwapOption<Tls>>,
    restriction: Arc<ArcSwap<TlsParameters>>,
}

impl SharedTls {
    /// Creates it without keys.
    pub fn none() -> SharedTls {
        SharedTls::default()
    }

    /// Returns the current keys; `None` if there are none.
    pub fn current(&self) -> Option<Arc<Tls>> {
        self.keys.load_full()
    }

    /// Sets the keys for new connections; `None` removes them.
    pub fn set(&self, tls: Option<Arc<Tls>>) {
        self.keys.store(tls);
    }

    /// Limits the protocol versions and ciphers of new clients, but not those of other services with the same keys.
    pub fn restrict(&self, mut parameters: TlsParameters) {
        // A list that was written for OpenSSL must not lock all clients out.
        if parameters.drop_unusable_ciphers() {
            tracing::warn!(
                "TLS: the SSL row selects no supported cipher; using the default ciphers"
            );
        }
        self.restriction.store(Arc::new(parameters));
    }

    pub fn restriction(&self) -> Arc<TlsParameters> {
        self.restriction.load_full()
    }
}

impl From<Arc<Tls>> for SharedTls {
    fn from(tls: Arc<Tls>) -> SharedTls {
        SharedTls {
            keys: Arc::new(ArcSwapOption::from(Some(tls))),
            restriction: Arc::default(),
        }
    }
}
