//! An in-memory model of the rows of both interconnection databases.
//!
//! [`contents::Contents`] indexes the rows and follows each commit. [`listing::Listing`] is a snapshot for commands.
//! An *entrance* is the way into a zone that a route names: a switch, a route table, a next hop and a tag.

pub mod claims;
pub mod contents;
pub mod listing;
pub mod network;
pub mod reader;
pub mod routes;
pub mod row;
pub mod shrink;
pub mod switches;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod tunnels;
