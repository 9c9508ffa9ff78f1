//! The two databases of OVN interconnection: names, ports, schemas and schema versions.

use std::fmt;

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

    /// Returns the default port for clients.
    pub fn default_port(self) -> u16 {
        match self {
            IcDatabase::Northbound => 6645,
            IcDatabase::Southbound => 6646,
        }
    }

    /// Returns the newest schema, as JSON text.
    pub fn schema(self) -> &'static str {
        match self {
            IcDatabase::Northbound => include_str!("../../../schemas/ovn-ic-nb.ovsschema"),
            IcDatabase::Southbound => include_str!("../../../schemas/ovn-ic-sb.ovsschema"),
        }
    }
}

/// Which schema databases have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SchemaPolicy {
    /// The newest schema. Databases with an older one are converted to it.
    Newest,
    /// For new databases, a schema that works with every version of `ovn-ic`. Other databases are not converted.
    Compatible,
}

impl SchemaPolicy {
    /// Returns the schema of a new database, as JSON text.
    pub fn of_new_database(self, database: IcDatabase) -> &'static str {
        match (self, database) {
            (SchemaPolicy::Newest, database) => database.schema(),
            (SchemaPolicy::Compatible, IcDatabase::Northbound) => {
                include_str!("../../../schemas/ovn-22.09/ovn-ic-nb.ovsschema")
            }
            // The next version has a unique index on routes, which `ovn-ic` before 22.12 violates.
            (SchemaPolicy::Compatible, IcDatabase::Southbound) => {
                include_str!("../../../schemas/ovn-22.09/ovn-ic-sb.ovsschema")
            }
        }
    }

    /// Returns whether a database with schema version `present` is to be converted to version `newest`.
    pub fn converts(self, present: &str, newest: &str) -> bool {
        self == SchemaPolicy::Newest && is_older(present, newest)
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

/// Returns whether schema version `present` is older than `newest`, so that the database can be converted. A newer
/// database must keep its schema, as a conversion to an older one would lose columns. Returns `false` if one of them is
/// not a valid version.
pub fn is_older(present: &str, newest: &str) -> bool {
    match (SchemaVersion::parse(present), SchemaVersion::parse(newest)) {
        (Some(present), Some(newest)) => present < newest,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_compare_by_number() {
        assert!(is_older("1.9.0", "1.10.0"));
        assert!(is_older("", "1.0.0"));
        assert!(is_older("1.1.1", "2.0.0"));
        assert!(!is_older("2.0.0", "1.99.99"));
        assert!(!is_older("1.0.0", "1.0.0"));
        for wrong in ["1.0", "1.0.0.0", "1..0", "a.b.c", "+1.0.0", "1.0.-1"] {
            assert_eq!(SchemaVersion::parse(wrong), None, "{wrong}");
            assert!(!is_older(wrong, "9.0.0"), "{wrong}");
        }
        let text = SchemaVersion::parse("1.20.3").map(|version| version.to_string());
        assert_eq!(text.as_deref(), Some("1.20.3"));
    }

    #[test]
    fn schemas_have_database_name_and_valid_version() {
        for database in IcDatabase::BOTH {
            let parse = |text: &str| ovsdb::Schema::from_text(text.as_bytes()).expect("a schema");
            let newest = parse(database.schema());
            let compatible = parse(SchemaPolicy::Compatible.of_new_database(database));
            for schema in [&newest, &compatible] {
                assert_eq!(&*schema.name, database.database());
                assert!(SchemaVersion::parse(&schema.version).is_some());
                assert!(schema.find("Connection").is_some(), "{database:?}");
            }
            let (old, new) = (&compatible.version, &newest.version);
            assert!(SchemaPolicy::Newest.converts(old, new));
            assert!(!SchemaPolicy::Compatible.converts(old, new));
        }
    }

    /// `ovn-ic` before 22.12 may write the same route twice.
    #[test]
    fn compatible_schema_has_no_unique_index_on_routes() {
        let text = SchemaPolicy::Compatible.of_new_database(IcDatabase::Southbound);
        let schema = ovsdb::Schema::from_text(text.as_bytes()).expect("a schema");
        let routes = schema.table(schema.find("Route").expect("routes"));
        assert_eq!(routes.indexes.len(), 0);
    }
}
