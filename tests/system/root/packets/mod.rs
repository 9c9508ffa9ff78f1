//! Pods of three zones ping each other through real OVN and Open vSwitch. See `docs/dev/packets.md`.

pub mod catalogue;
pub mod entry;
pub mod evidence;
pub mod guard;
mod guard_year;
pub mod hand_over;
pub mod hosts;
mod judge;
pub mod manual;
mod production;
mod scenarios;
mod sessions;
mod shut_out;
pub mod traffic;
pub mod tunnels;
pub mod zones;
