//! The paths that packets take between zones, as far as the rows show them.
//!
//! Zone A can reach a subnet of zone B over switch S if all of these links exist:
//!
//! | Link | Checked by |
//! |---|---|
//! | B advertises the subnet on S | [`ic_rows::routes`] |
//! | the next hop is an address of B's port on S, and of no other port | `Topology::next_hop`, `Topology::clash` |
//! | A has a port on S in the network of the next hop | `TransitPort::accepts` |
//! | no other port of A's router has that network | `Topology::wrong_exit` |
//! | both ports are bound to a gateway of their zone | `Topology::gateway` |
//! | the gateways have a tunnel type and an address family in common | `links::common_tunnel` |
//! | that type carries the key of S | `Analysis::key_beyond_vxlan` |
//! | S has one datapath, and its key and those of the ports are unique | `Analysis::switch_fault`, `Topology::clash` |
//! | the longest prefix leads to B alone, or to all who announce it on purpose | `overlaps.rs` |
//! | the way back exists | the same links, from B to A |
//!
//! A trace applies these checks to one pair of zones. Findings and the verdict apply them to all zones without
//! iterating over pairs: zones with the same network or the same tunnels on a switch form a class, and the classes are
//! compared.
//!
//! | Term | Meaning |
//! |---|---|
//! | meeting | the zones that advertise a prefix or one that overlaps it |
//! | tenant | a transit switch, together with those that routers connect it with |
//! | stray | a port whose address is outside the network of the other ports of its switch |
//! | fleeting route | a route that was just deleted, and is expected back at once |

pub mod analysis;
pub mod findings;
mod links;
pub mod listing;
mod overlaps;
pub mod reach;
mod refresh;
mod rival_routes;
mod rivals;
pub mod selection;
mod survey;
#[cfg(test)]
mod tests;
mod topology;
mod trace;
mod tunnel_classes;
mod walk;

pub use trace::TraceRequest;
