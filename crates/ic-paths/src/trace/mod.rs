//! `ovn-ic-db trace`: follows the path between two endpoints, and describes it.

mod causes;
mod endpoint;
mod journey;
mod legs;
mod static_routes;
mod wording;
