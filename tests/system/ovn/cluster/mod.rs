//! Clusters of real processes with faults, while clients write and monitor.
//! `docs/dev/cluster-tests.md` describes them.

mod bad_input;
mod clients;
mod clock;
mod conversion;
mod copies;
pub mod enforcement;
mod failure_test;
pub mod far_behind;
mod faults;
mod files;
mod five;
mod founding;
mod greedy;
mod guard_upgrade;
pub mod hand_over;
pub mod hold;
mod lost_reply;
mod membership;
pub mod old_follower;
mod pod_labels;
mod rejoin;
mod schema;
mod slow_disks;
mod snapshot;
mod status;
mod survivor;
pub mod takeover;
pub mod world;
