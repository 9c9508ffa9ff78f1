//! The paths that packets take between zones, as far as the rows show them.
//!
//! A subnet of zone B is reached from zone A over switch S if each of these links is there:
//!
//! | Link | Checked by |
//! |---|---|
//! | B advertises the subnet on S | `routes.rs` of the parent module |
//! | the next hop is an address of B's port on S, and of no other port | [`Topology::next_hop`], [`Topology::clash`] |
//! | A has a port on S in the network of the next hop | [`TransitPort::accepts`] |
//! | no other port of A's router has that network | [`Topology::wrong_exit`] |
//! | both ports are bound to a gateway of their zone | [`Topology::gateway`] |
//! | the gateways have a tunnel type and an address family in common | [`links::common_tunnel`] |
//! | that type carries the key of S | [`super::analysis::Analysis::key_beyond_vxlan`] |
//! | S has one datapath, and its key and those of the ports are unique | [`super::analysis::Analysis::switch_fault`], [`Topology::clash`] |
//! | the longest prefix leads to B alone, or to all who announce it on purpose | `overlaps.rs` of the parent module |
//! | the way back exists | the same links, from B to A |
//!
//! A trace applies these checks to one pair of zones. Findings and the verdict apply them to all, without looking at
//! pairs: zones with the same network or the same tunnels on a switch form a class, and classes are compared.

mod by_hand;
mod causes;
mod endpoint;
mod legs;
pub mod links;
pub mod reach;
mod rival_routes;
pub mod survey;
pub mod topology;
mod trace;
pub mod tunnel_classes;
mod walk;
mod wording;
