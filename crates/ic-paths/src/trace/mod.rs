//! `ovn-ic-db trace`: follows the path between two endpoints, and describes it.

mod causes;
mod endpoint;
mod ends;
mod journey;
mod legs;
mod sources;
mod static_routes;
mod subnets;
mod tenants;
mod wording;

pub use tenants::TraceRequest;
