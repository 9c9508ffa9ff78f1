//! The TLS keys of a service, which can be set, replaced and removed while it runs.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::{ArcSwap, ArcSwapOption};

use crate::tls::endpoint::Tls;
use crate::tls::parameters::{FALLBACK_WARNING, TlsParameters};

/// TLS keys that several parts of the program share.
#[derive(Debug, Clone, Default)]
pub struct SharedTls {
    keys: Arc<ArcSwapOption<Tls>>,
    restriction: Arc<ArcSwap<TlsParameters>>,
    /// Whether the log says that the ciphers of the restriction are ignored.
    has_warned: Arc<AtomicBool>,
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
    pub fn restrict(&self, parameters: TlsParameters) {
        if **self.restriction.load() != parameters {
            self.restriction.store(Arc::new(parameters));
            self.has_warned.store(false, Ordering::Relaxed);
        }
        // Any warning should follow the change, and not wait for the next client.
        self.warn_of_fallback(self.fallback(&self.restriction.load()).is_some());
    }

    /// Returns the limits for a new client. They depend on the kind of the key, which any reload can change.
    pub fn restriction(&self) -> Arc<TlsParameters> {
        let configured = self.restriction.load_full();
        let fallback = self.fallback(&configured);
        self.warn_of_fallback(fallback.is_some());
        fallback.map_or(configured, Arc::new)
    }

    /// Returns the limits that replace `configured` for the current key, or `None` if that can use them.
    fn fallback(&self, configured: &TlsParameters) -> Option<TlsParameters> {
        configured.fallback(self.current()?.current().certified.key.algorithm())
    }

    /// Logs a warning once each time that a fallback comes into use.
    fn warn_of_fallback(&self, is_in_use: bool) {
        let has_warned = self.has_warned.swap(is_in_use, Ordering::Relaxed);
        if is_in_use && !has_warned {
            tracing::warn!("TLS: {FALLBACK_WARNING}");
        }
    }
}

impl From<Arc<Tls>> for SharedTls {
    fn from(tls: Arc<Tls>) -> SharedTls {
        SharedTls {
            keys: Arc::new(ArcSwapOption::from(Some(tls))),
            ..SharedTls::default()
        }
    }
}
