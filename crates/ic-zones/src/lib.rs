//! Compares the zones' own databases with the interconnection databases, for `doctor --zone` and `trace --zone`.
//!
//! This crate does no I/O. The caller reads the rows that [`tables`] lists, and runs `ovn-trace` through a [`Tracer`].

mod collisions;
mod doctor;
mod fault;
mod filters;
pub mod interconnection;
mod journey;
mod missing_routes;
mod ovn_trace;
mod ports;
mod probe;
mod report;
mod routes;
mod routing;
mod selection;
mod sites;
mod southbound;
pub mod tables;
mod tag_overlaps;
mod tags;
mod tenants;
mod trace;
mod tracer;
mod tunnel_keys;
mod ways_out;
pub mod zone;

pub use doctor::examine;
pub use ovn_trace::Packet;
pub use report::{Examination, is_from_zones};
pub use trace::refine_trace;
pub use tracer::{TraceOutput, Tracer};

use ic_view::text::Text;
use ic_view::view::Platform;
use interconnection::{Interconnection, TransitPort};
use zone::{Router, RouterPort, Zone};

/// The rows of the interconnection, and those of the zones that have answered.
#[derive(Debug, Default)]
pub struct Evidence {
    pub interconnection: Interconnection,
    pub zones: Vec<Zone>,
    /// A sentence for each database that was asked for, and could not be read.
    pub failures: Vec<Text>,
}

impl Evidence {
    /// Returns whether the databases differ in a way that `ovn-ic` or `ovn-northd` may be about to resolve.
    pub fn may_be_in_progress(&self) -> bool {
        let mut faults = self.zones.iter().flat_map(|it| self.row_faults(it));
        faults.any(|it| it.kind.may_pass())
    }

    /// Disregards what has changed since an earlier reading, as a busy zone always has some change in progress.
    pub fn ignore_changes_since(&mut self, earlier: &Evidence) {
        for zone in &mut self.zones {
            if let Some(earlier) = earlier.zone(&zone.name) {
                zone.southbound.ignore_changes_since(&earlier.southbound);
                zone.ignore_key_changes_since(earlier);
            }
        }
    }

    fn platform(&self, zone: &str) -> Platform {
        self.zone(zone).map(Zone::platform).unwrap_or_default()
    }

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
