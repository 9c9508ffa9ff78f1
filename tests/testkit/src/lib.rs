//! What the tests of several crates share.

pub mod client;
mod message_reader;
mod scripts;

pub use message_reader::MessageReader;
pub use scripts::{Line, check_directory};
