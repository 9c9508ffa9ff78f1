//! The ports that the northbound database asks for: those of transit routers, and those of `tsp-add`.

use super::Contents;
use crate::row::{Row, RowId};

/// A borrowed [`Row::PortRequest`].
#[derive(Debug, Clone, Copy)]
pub struct RequestedPort<'a> {
    pub name: &'a str,
    pub chassis: &'a str,
    pub networks: &'a str,
    pub router: Option<RowId>,
}

impl RequestedPort<'_> {
    /// Returns the table of its row.
    pub fn table(&self) -> &'static str {
        match self.router {
            Some(_) => "Transit_Router_Port",
            None => "Transit_Switch_Port",
        }
    }
}

impl Contents {
    /// Returns all requested ports, sorted by name.
    pub fn requested_ports(&self) -> impl Iterator<Item = RequestedPort<'_>> {
        let ids = self.port_requests.iter();
        ids.filter_map(|(_, id)| self.request_at(*id))
    }

    /// Returns the request for a port, or `None` if the northbound database does not have the port.
    pub fn requested_port(&self, name: &str) -> Option<RequestedPort<'_>> {
        let (_, id) = self.port_requests.range((name.to_owned(), 0)..).next()?;
        self.request_at(*id).filter(|it| it.name == name)
    }

    fn request_at(&self, id: RowId) -> Option<RequestedPort<'_>> {
        match self.rows.get(&id)? {
            Row::PortRequest {
                name,
                chassis,
                networks,
                router,
            } => Some(RequestedPort {
                name,
                chassis,
                networks,
                router: *router,
            }),
            _ => None,
        }
    }
}
