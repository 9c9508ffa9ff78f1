//! The Helm chart on a real Kubernetes control plane.

mod control_plane;
mod kubelet;
mod manual;
mod neighbours;
mod release;
mod scenarios;

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../packaging/chart");
