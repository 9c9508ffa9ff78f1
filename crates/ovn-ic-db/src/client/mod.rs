//! OVSDB client of the subcommands: selects servers, connects to them and fetches data.

mod fetch;
mod leader;
mod membership;
mod nodes;
mod remotes;
mod transaction_outcome;

pub use fetch::{Fetched, fetch, fetch_for_update};
pub use leader::{LeaderAccess, LeaderRequirement, ServerConnection, forwarding_operation};
pub use membership::{Membership, query_membership};
pub use ovsdb_net::client::keys::share as share_keys;
pub use ovsdb_net::client::{CallError, Client, quoted};
pub use remotes::ServerAddresses;
pub use transaction_outcome::{TransactionOutcome, read_results};
