//! The tests of `make soak`. They take long, or need an earlier release or Kubernetes, so each is marked `#[ignore]`.

mod archive;
mod catalogue;
mod chaos;
mod current_ovn;
mod differential;
mod engines;
mod kube_ovn;
mod kubernetes;
mod large_database;
mod node_script;
mod package;
mod packets;
mod publisher;
mod rollback;
mod shared_tunnels;
mod standbys;
mod takeover;
mod tunnel_results;
mod tunnels;
mod upgrade;
mod whole_ovn;
