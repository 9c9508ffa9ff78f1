//! The TLS keys of a service, which can be set, replaced and removed while it runs.

use std::sync::Arc;

use arc_swap::ArcSwapOption;

use crate::tls::endpoint::Tls;

/// TLS keys that several parts of the program share.
#[derive(Debug, Clone, Default)]
pub struct SharedTls(Arc<ArcSwapOption<Tls>>);

impl SharedTls {
    /// Creates it without keys.
    pub fn none() -> SharedTls {
        SharedTls::default()
    }

    /// Returns the current keys; `None` if there are none.
    pub fn current(&self) -> Option<Arc<Tls>> {
        self.0.load_full()
    }

    /// Sets the keys for new connections; `None` removes them.
    pub fn set(&self, tls: Option<Arc<Tls>>) {
        self.0.store(tls);
    }
}

impl From<Arc<Tls>> for SharedTls {
    fn from(tls: Arc<Tls>) -> SharedTls {
        SharedTls(Arc::new(ArcSwapOption::from(Some(tls))))
    }
}
