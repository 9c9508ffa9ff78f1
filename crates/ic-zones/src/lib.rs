//! Compares the zones' own databases with the interconnection databases, for `doctor --zone` and `trace --zone`.
//!
//! Nothing here does I/O. The program reads the rows that [`tables`] names, and runs `ovn-trace` as a [`Tracer`].

mod collisions;
mod doctor;
mod fault;
mod filters;
pub mod interconnection;
mod journey;
mod ovn_trace;
mod routes;
mod routing;
pub mod tables;
mod trace;
pub mod zone;

pub use doctor::{Examination, examine};
pub use ovn_trace::{Packet, Tracer};
pub use trace::refine_trace;

use interconnection::{Interconnection, TransitPort};
use zone::{Router, RouterPort, Zone};

/// The rows of the interconnection, and those of the zones that have answered.
#[derive(Debug, Default)]
pub struct Evidence {
    pub interconnection: Interconnection,
    pub zones: Vec<Zone>,
}

impl Evidence {
    fn zone(&self, name: &str) -> Option<&Zone> {
        self.zones.iter().find(|zone| zone.name == name)
    }

    /// Returns the ports that a zone has on transit switches, each with the router and the router's port behind it.
    fn attachments<'a>(
        &'a self,
        zone: &'a Zone,
    ) -> impl Iterator<Item = (&'a TransitPort, &'a Router, &'a RouterPort)> {
        self.interconnection
            .ports_of(&zone.name)
            .filter_map(|port| {
                let (router, router_port) = zone.router_behind(&port.name)?;
                Some((port, router, router_port))
            })
    }
}
