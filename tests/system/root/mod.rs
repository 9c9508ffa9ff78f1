//! Tests that also need root: real packets, network devices, and other users.

pub mod chaos;
mod cluster;
pub mod ovn_ctl;
pub mod packets;
pub mod program;
