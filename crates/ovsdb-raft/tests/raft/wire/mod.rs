//! The messages and the connections between members.

mod announcements;
mod bad_input;
mod delivery;
mod log;
mod memory_network;
mod messages;
mod random_messages;
mod transport;
