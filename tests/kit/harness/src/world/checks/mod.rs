//! The checks of the sequence, one file for each topic.

pub mod commands;
pub mod departure;
pub mod faults;
pub mod registration;
pub mod reset;
pub mod routes;
pub mod status;
pub mod tunnel_keys;
pub mod upgrade;
