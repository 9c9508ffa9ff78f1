//! Clusters on a network of their own, whose links can be cut. `docs/dev/cluster-tests.md` describes them.

mod far_behind;
mod hand_over;
mod ipv6;
mod links;
mod one_way;
pub mod partitions;
mod random_faults;
