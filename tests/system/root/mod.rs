//! Tests that also need root: real packets, network devices, and other users.

mod cluster;
pub mod days;
pub mod ovn_ctl;
pub mod packets;
pub mod program;
