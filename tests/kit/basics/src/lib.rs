//! The part of the test kit that starts no program: waiting, scripts, reference tables and a raw client.

pub mod client;
pub mod environment;
mod message_reader;
pub mod reference;
mod scripts;
pub mod wait;

pub use message_reader::MessageReader;
pub use scripts::{Line, check_directory};
