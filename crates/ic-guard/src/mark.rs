//! The mark on a withheld route. It is stored data, so its key and value stay as they are.

/// The key in the `external_ids` of a withheld route. Its value is the name of the route's zone, which still sees it.
pub const MARK_KEY: &str = "guard.withheld";

/// Maximum number of routes that a zone may store, withheld ones included. A transaction that adds more is refused.
pub const MAX_STORED_ROUTES: usize = 100_000;
