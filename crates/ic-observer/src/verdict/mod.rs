//! Turns issues into numbered findings, and summarizes them.

pub mod acceptances;
pub mod causes;
pub mod lapses;
pub mod protection;
mod ranking;
pub mod reservations;
pub mod sentence;
pub mod tracker;
