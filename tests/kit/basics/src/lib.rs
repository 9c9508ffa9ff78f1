//! The part of the test kit that starts no program: waiting, scripts, and a raw client.

pub mod client;
mod message_reader;
mod scripts;
pub mod wait;

pub use message_reader::MessageReader;
pub use scripts::{Line, check_directory};
