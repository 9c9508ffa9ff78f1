//! What a running server shows of itself and of the interconnection.
//!
//! [`interconnection`] follows both databases and the other members, keeps the view current, and answers the methods of
//! `ovn-ic-db status`. [`http`] serves the page, the API, metrics and probes.

pub mod http;
pub mod interconnection;
pub mod observed_server;
mod open_files;
