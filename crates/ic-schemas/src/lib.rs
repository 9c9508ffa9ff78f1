//! The two databases of OVN interconnection: names, ports, schemas and schema versions.

mod policy;
mod release;

use std::fmt;

pub use policy::{Direction, SchemaId, SchemaPolicy};
pub use release::Release;

/// One of the two databases of OVN interconnection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum IcDatabase {
    /// `OVN_IC_Northbound`.
    Northbound,
    /// `OVN_IC_Southbound`.
    Southbound,
}

impl IcDatabase {
    /// Both databases, in the order of their ports.
    pub const BOTH: [IcDatabase; 2] = [IcDatabase::Northbound, IcDatabase::Southbound];

    /// Returns the short name `nb` or `sb`, for file names and the field `db` of log events.
    pub fn short(self) -> &'static str {
        match self {
            IcDatabase::Northbound => "nb",
            IcDatabase::Southbound => "sb",
        }
    }

    /// Returns the name in the schema, which clients use.
    pub fn database(self) -> &'static str {
        match self {
            IcDatabase::Northbound => "OVN_IC_Northbound",
            IcDatabase::Southbound => "OVN_IC_Southbound",
        }
    }

    /// Returns the table that holds the database's single global row.
    pub fn global_table(self) -> &'static str {
        match self {
            IcDatabase::Northbound => "IC_NB_Global",
            IcDatabase::Southbound => "IC_SB_Global",
        }
    }

    /// Returns the default port for clients.
    pub fn default_port(self) -> u16 {
        match self {
            IcDatabase::Northbound => 6645,
            IcDatabase::Southbound => 6646,
        }
    }

    /// Returns the default schema, as JSON text.
    pub fn schema(self) -> &'static str {
        Release::Compatible.schema(self)
    }
}

/// A schema's version, ordered by its numbers (RFC 7047 3.2: `x.y.z`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SchemaVersion {
    numbers: [u64; 3],
}

impl SchemaVersion {
    /// Reads `x.y.z`. Returns `None` for any other text, but 0.0.0 for an empty one: very old files have no version.
    pub fn parse(text: &str) -> Option<Self> {
        let mut numbers = [0; 3];
        if text.is_empty() {
            return Some(SchemaVersion { numbers });
        }
        let mut parts = text.split('.');
        for number in &mut numbers {
            let part = parts.next()?;
            if !part.bytes().all(|byte| byte.is_ascii_digit()) {
                return None;
            }
            *number = part.parse().ok()?;
        }
        parts.next().is_none().then_some(SchemaVersion { numbers })
    }
}

impl fmt::Display for SchemaVersion {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [major, minor, patch] = self.numbers;
        write!(out, "{major}.{minor}.{patch}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_compare_by_number() {
        let version = |text| SchemaVersion::parse(text).expect("a version");
        assert!(version("1.9.0") < version("1.10.0"));
        assert!(version("") < version("1.0.0"));
        assert!(version("1.99.99") < version("2.0.0"));
        for wrong in ["1.0", "1.0.0.0", "1..0", "a.b.c", "+1.0.0", "1.0.-1"] {
            assert_eq!(SchemaVersion::parse(wrong), None, "{wrong}");
        }
        let text = SchemaVersion::parse("1.20.3").map(|version| version.to_string());
        assert_eq!(text.as_deref(), Some("1.20.3"));
    }
}
