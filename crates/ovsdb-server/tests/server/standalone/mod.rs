//! Standalone databases and their files, on working and on failing disks.

mod compaction;
mod completion_order;
mod disk_failures;
mod files;
mod hanging_disk;
mod overlap;
mod overlap_cases;
mod power_cut;
mod resume;
mod resume_steps;
mod resuming_client;
mod served_file;
