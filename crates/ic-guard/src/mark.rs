//! The mark on a withheld route. It is stored data, so its key and values stay as they are.

/// The key in a route's `external_ids`. A route that has it is withheld, whatever the value.
pub const MARK_KEY: &str = "guard.withheld";

/// The reason why a route is withheld.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mark {
    /// The route's zone may not advertise the prefix.
    Prefix,
    /// The zone advertises as many prefixes as it may.
    Limit,
    /// The zone has no rule, or one that does not parse.
    NoRule,
}

impl Mark {
    /// Returns the value that is stored under [`MARK_KEY`].
    pub fn as_str(self) -> &'static str {
        match self {
            Mark::Prefix => "prefix",
            Mark::Limit => "limit",
            Mark::NoRule => "no-rule",
        }
    }

    /// Reads a stored value. `None` for one that this version does not know.
    pub fn parse(value: &str) -> Option<Mark> {
        [Mark::Prefix, Mark::Limit, Mark::NoRule]
            .into_iter()
            .find(|mark| mark.as_str() == value)
    }
}
