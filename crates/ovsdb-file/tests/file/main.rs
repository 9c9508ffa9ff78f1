//! The record log, on working and on failing disks. `tests/system/ovn/files` compares it with Open vSwitch.

mod commit_permit;
mod damage;
mod faults;
mod placement;
mod power_cut;
mod reading;
mod scheduler;
mod writing;
