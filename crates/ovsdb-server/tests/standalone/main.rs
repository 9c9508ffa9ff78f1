//! Standalone databases and their files, on working and on failing disks.

mod compaction;
mod completion_order;
mod disk_failures;
mod failing_disk;
mod files;
mod ovsdb_compatibility;
mod power_cut;
mod resume;
mod resuming_client;
mod writer;
