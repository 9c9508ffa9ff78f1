//! The flags of `doctor`.

use clap::Args;

use super::QueryFlags;

/// The flags of `doctor`.
#[derive(Debug, Clone, Args)]
pub struct DoctorFlags {
    /// The servers and the format.
    #[command(flatten)]
    pub query: QueryFlags,
}
