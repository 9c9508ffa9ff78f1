//! The releases of OVN whose schemas are compiled in.

use crate::IcDatabase;

/// A release of OVN, as far as its schemas are concerned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Release {
    /// The last one without a unique index on routes, which `ovn-ic` before 22.12 violates.
    V22_09,
    V23_03,
    V24_03,
    V25_03,
    /// The newest schemas that this program has.
    Latest,
}

macro_rules! schema_file {
    ($path:literal) => {
        include_str!(concat!("../../../schemas/", $path, ".ovsschema"))
    };
}

impl Release {
    /// All releases, the oldest first.
    pub const ALL: [Release; 5] = [
        Release::V22_09,
        Release::V23_03,
        Release::V24_03,
        Release::V25_03,
        Release::Latest,
    ];

    /// The newest one that Incus opens. Its OVSDB library fails on an index over a column that its model lacks, and
    /// `Datapath_Binding` of the latest schema has one over `nb_ic_uuid`.
    pub const FOR_INCUS: Release = Release::V25_03;

    /// Returns the name, as `--schema` takes it.
    pub fn name(self) -> &'static str {
        match self {
            Release::V22_09 => "22.09",
            Release::V23_03 => "23.03",
            Release::V24_03 => "24.03",
            Release::V25_03 => "25.03",
            Release::Latest => "latest",
        }
    }

    /// Reads a name. Also accepts a tag or a version of OVN, such as `v25.03.1`: all have their release's schemas.
    pub fn parse(text: &str) -> Option<Release> {
        let text = text.to_ascii_lowercase();
        let text = text.strip_prefix('v').unwrap_or(&text);
        let is_patch = |rest: &str| {
            let number = rest.strip_prefix('.');
            rest.is_empty() || number.is_some_and(|number| number.parse::<u8>().is_ok())
        };
        Release::ALL
            .into_iter()
            .find(|release| text.strip_prefix(release.name()).is_some_and(is_patch))
    }

    /// Returns the schema of a database, as JSON text.
    pub fn schema(self, database: IcDatabase) -> &'static str {
        use IcDatabase::{Northbound, Southbound};
        match (self, database) {
            (Release::V22_09 | Release::V23_03, Northbound) => schema_file!("ovn-22.09/ovn-ic-nb"),
            (Release::V22_09, Southbound) => schema_file!("ovn-22.09/ovn-ic-sb"),
            (Release::V23_03, Southbound) => schema_file!("ovn-23.03/ovn-ic-sb"),
            (Release::V24_03, Northbound) => schema_file!("ovn-24.03/ovn-ic-nb"),
            (Release::V24_03, Southbound) => schema_file!("ovn-24.03/ovn-ic-sb"),
            (Release::V25_03, Northbound) => schema_file!("ovn-25.03/ovn-ic-nb"),
            (Release::V25_03, Southbound) => schema_file!("ovn-25.03/ovn-ic-sb"),
            (Release::Latest, Northbound) => schema_file!("ovn-ic-nb"),
            (Release::Latest, Southbound) => schema_file!("ovn-ic-sb"),
        }
    }
}

#[cfg(test)]
mod tests {
    use ovsdb::Schema;

    use super::*;

    fn schema(release: Release, database: IcDatabase) -> Schema {
        Schema::from_text(release.schema(database).as_bytes()).expect("a schema")
    }

    #[test]
    fn releases_have_the_versions_of_ovn() {
        let versions = Release::ALL.map(|release| {
            let versions = IcDatabase::BOTH.map(|database| {
                let schema = schema(release, database);
                assert_eq!(&*schema.name, database.database());
                schema.version
            });
            versions.join(" ")
        });
        assert_eq!(
            versions.join(", "),
            "1.0.0 1.1.0, 1.0.0 1.1.1, 1.1.0 1.2.0, 1.2.0 1.3.0, 1.4.0 2.7.0"
        );
    }

    #[test]
    fn names_are_read_as_people_write_them() {
        for text in ["25.03", "v25.03", "V25.03.1", "25.03.0"] {
            assert_eq!(Release::parse(text), Some(Release::V25_03), "{text}");
        }
        assert_eq!(Release::parse("Latest"), Some(Release::Latest));
        for text in ["", "25", "25.031", "25.03.", "25.03.x", "25.09", "1.3.0"] {
            assert_eq!(Release::parse(text), None, "{text}");
        }
    }

    /// `ovn-ic` before 22.12 may write the same route twice.
    #[test]
    fn oldest_schema_has_no_unique_index_on_routes() {
        let schema = schema(Release::V22_09, IcDatabase::Southbound);
        let routes = schema.table(schema.find("Route").expect("routes"));
        assert_eq!(routes.indexes.len(), 0);
    }

    #[test]
    fn schema_for_incus_lacks_the_column_that_it_fails_on() {
        let has_column = |release| {
            let schema = schema(release, IcDatabase::Southbound);
            let datapaths = schema.find("Datapath_Binding").expect("datapaths");
            schema.table(datapaths).find("nb_ic_uuid").is_some()
        };
        assert!(!has_column(Release::FOR_INCUS) && has_column(Release::Latest));
    }
}
