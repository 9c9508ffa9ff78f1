//! A small HTTPS server with the part of the Kubernetes API that ovn-ic-db uses: pods with labels, a service account,
//! and failures that a test selects. Also the project's manifests for Kubernetes.

mod http;
mod identity;
mod manifest;
mod server;
mod state;

pub use manifest::{Manifest, PUBLISHER_MANIFEST, publisher_pod};
pub use server::ApiServer;
pub use state::{Behaviour, Seen};
