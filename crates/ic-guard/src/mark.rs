//! The mark on a withheld route. It is stored data, so its key and value stay as they are.

/// The key in the `external_ids` of a withheld route or port. Its value is the name of its zone, which still sees it.
pub const MARK_KEY: &str = "guard.withheld";

/// Maximum number of routes that a zone may store, withheld ones included. A transaction that adds more is refused.
pub const MAX_STORED_ROUTES: usize = 100_000;

/// Maximum number of published routes with one prefix, switch and route table, for a zone that has a limit of prefixes.
/// Further ones are withheld.
pub const MAX_ROUTES_PER_PREFIX: usize = 16;

/// The key in `external_ids` of a global row from which all rules were removed. It tells such a database from one that
/// was lost, which gets the rules of the other database back. Earlier versions would take a `guard.` key for a broken rule.
pub const EMPTIED_KEY: &str = "ovn-ic-db-rules-removed";
