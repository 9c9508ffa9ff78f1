//! `ovn-ic-db ping`: echoes through the tunnels between zones, as a gateway sends them. Nothing here does I/O.
//!
//! [`plan`] finds the targets in the rows, [`packet`] builds and reads the packets, [`search`] decides which sizes are
//! sent, and [`report`] has the result.

pub mod packet;
pub mod plan;
pub mod report;
pub mod search;
