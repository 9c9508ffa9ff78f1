//! Findings about zones and clients that only show over time. Members, the guard and the hold have their own.

pub mod counters;
pub mod deleted_switches;
pub mod disconnected_zones;
pub mod duplicate_zones;
pub mod elections;
pub mod failures;
pub mod former_subnets;
mod gateway_moves;
pub mod lock_owner;
pub mod registrations;
pub mod rejected_zones;
pub mod rejections;
mod stale_data;
pub mod visits;
pub mod withdrawals;
pub mod write_loops;
pub mod zone_certificates;
