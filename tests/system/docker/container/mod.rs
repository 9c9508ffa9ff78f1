//! The image in containers, started as in Kube-OVN's guide and by Kubernetes.

mod cluster;
mod compose;
pub mod kubernetes;
mod single;
mod takeover;
