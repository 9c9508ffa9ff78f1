//! Clusters of real processes with faults, while clients write and monitor.
//! `docs/dev/cluster-tests.md` describes them.

mod bad_input;
mod clients;
mod clock;
mod conversion;
mod copies;
mod enforcement;
mod failure_test;
mod far_behind;
mod far_sites;
mod faults;
mod files;
mod five;
mod founding;
mod greedy;
mod guard_upgrade;
mod hand_over;
mod ipv6;
mod lost_reply;
mod membership;
mod partitions;
mod pod_labels;
mod schema;
mod snapshot;
mod soak;
mod status;
mod survivor;
mod takeover;
mod world;
