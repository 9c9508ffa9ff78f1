//! OVSDB client of the subcommands: selects servers, connects to them and fetches data.

mod access;
mod call;
mod early_search;
pub mod exit;
mod export;
mod fetch;
pub mod flags;
mod global_external_ids;
mod leader;
mod nodes;
mod port_monitor;
mod remotes;
pub mod server_status;
mod target;
mod time_limit;
mod transact;
mod transaction_outcome;
pub mod view_query;
pub mod waiting;
pub mod zones;

pub use call::{call_once, database_status};
pub use early_search::EarlySearch;
pub use export::{Export, Purpose};
pub use fetch::{Fetched, fetch};
pub use global_external_ids::GlobalExternalIds;
pub use leader::{LeaderAccess, LeaderRequirement, ServerConnection, forwarding_operation};
pub use port_monitor::PortMonitor;
pub use remotes::{ServerAddresses, local_socket};
pub use time_limit::{REUSE_TIMEOUT, TimedOut, within};
pub use transaction_outcome::{TransactionOutcome, read_results};
