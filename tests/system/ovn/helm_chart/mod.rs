//! The Helm chart: what Helm renders of it, and what a real control plane of Kubernetes makes of that.

mod control_plane;
mod kubelet;
mod release;
// The Python package with Helm exists for this CPU only.
#[cfg(target_arch = "x86_64")]
mod rendering;
mod stories;

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../packaging/chart");
