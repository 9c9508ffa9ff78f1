//! Tests that also need root: real packets, network devices, and other users.

pub mod packets;
