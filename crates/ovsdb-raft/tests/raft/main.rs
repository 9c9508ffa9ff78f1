//! Tests of clustered files, of the messages between members, and of one member with scripted peers. The comparisons
//! with Open vSwitch's programs are in `tests/system/ovn/raft`.

mod file;
mod member;
mod wire;
