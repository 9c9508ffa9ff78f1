//! Parsing of command line flags and environment variables.

mod client_memory;
mod environment;
mod setting;

pub use client_memory::{client_memory, client_memory_limit};
pub use environment::{Environment, is_service_address};
pub use setting::{
    Given, SettingError, Sources, addresses, hosts, level, log_shape, own_address, sync_policy,
};
