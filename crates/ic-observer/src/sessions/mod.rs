//! Works out which session belongs to which zone, and which zones are connected.

pub mod contests;
pub mod counting;
pub mod location;
pub mod northbound;
mod pairs;
pub mod presence;
pub mod shortages;
mod twins;
pub mod writers;
pub mod written;
pub mod zone_list;
