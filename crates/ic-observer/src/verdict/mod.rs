//! Turns issues into numbered findings, and sums them up.

pub mod acceptances;
pub mod causes;
mod ranking;
pub mod reservations;
pub mod sentence;
pub mod tracker;
