//! The mark on a withheld route. It is stored in the database, so its key and value must not change.

/// The key in the `external_ids` of a withheld route or port. Its value is the name of its zone, which still sees it.
pub const MARK_KEY: &str = "guard.withheld";

/// Maximum number of routes that a zone may store, withheld ones included. A transaction that adds more is refused.
pub const MAX_STORED_ROUTES: usize = 100_000;

/// Maximum number of published routes with the same prefix, switch and route table, for a zone that has a prefix limit.
/// Further ones are withheld.
pub const MAX_ROUTES_PER_PREFIX: usize = 16;

/// The `external_ids` key that marks a global row whose rules were all removed. It distinguishes such a database from a
/// recreated one, which gets the other database's rules. It has no `guard.` prefix, because version 0.1.0 would
/// report that as a broken rule.
pub const EMPTIED_KEY: &str = "ovn-ic-db-rules-removed";
