//! A client connection to an OVSDB server. The commands use it, and so does a member that asks the others for their
//! reports.

mod connection;
pub mod keys;
pub mod source;

pub use connection::{CallError, CallResult, Client, quoted};
