//! The Helm chart and the publishers on a real Kubernetes control plane.

mod control_plane;
mod kubelet;
mod manual;
mod neighbours;
mod publisher;
mod release;
mod scenarios;
mod secrets;
mod three_containers;

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../packaging/chart");
