//! Databases, sessions and clusters that run in the test process.

mod busy_queue;
mod clustered;
mod database;
mod delivery;
mod in_memory_client;
mod jobs;
mod local_server;
mod pipelining;
mod pressure;
mod protocol;
mod standalone;
