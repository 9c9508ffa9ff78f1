//! Pods of three zones ping each other through real OVN and Open vSwitch. See `docs/dev/packets.md`.

mod catalogue;
mod entry;
mod evidence;
mod guard;
mod guard_year;
mod hand_over;
mod hosts;
mod judge;
mod manual;
mod stories;
mod traffic;
mod zones;
