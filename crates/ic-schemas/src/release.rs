//! The releases of OVN whose schemas are compiled in.

use crate::IcDatabase;

/// A release of OVN, as far as its schemas are concerned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Release {
    V22_03,
    V22_06,
    /// The last one without a unique index on routes.
    V22_09,
    V22_12,
    V23_03,
    V23_06,
    V23_09,
    V24_03,
    V24_09,
    V25_03,
    V25_09,
    V26_03,
    V26_09,
    /// The newest schemas that this program has.
    Latest,
    /// [`Release::Latest`] with the index that `Datapath_Binding` had before 26.03, under the same version.
    ///
    /// The OVSDB library of Incus fails on an index over a column that its model lacks, as `nb_ic_uuid` is. The former
    /// index suits every `ovn-ic`, which draws the tunnel keys of switches and routers from one pool. It also keeps
    /// two datapaths from sharing a key, with which an older `ovn-ctl` would empty the database in a rollback.
    Compatible,
}

/// The `cksum` of the southbound schema of [`Release::Latest`].
const LATEST_CKSUM: &str = "4014616205 10519";
/// The `cksum` of the southbound schema of [`Release::Compatible`].
const COMPATIBLE_CKSUM: &str = "14941316 10505";

/// The other name of [`Release::Compatible`], which the manual shows.
pub(crate) const INCUS: &str = "incus";

macro_rules! schema_file {
    ($path:literal) => {
        include_str!(concat!("../../../schemas/", $path, ".ovsschema"))
    };
}

impl Release {
    /// All releases, the oldest first.
    pub const ALL: [Release; 15] = [
        Release::V22_03,
        Release::V22_06,
        Release::V22_09,
        Release::V22_12,
        Release::V23_03,
        Release::V23_06,
        Release::V23_09,
        Release::V24_03,
        Release::V24_09,
        Release::V25_03,
        Release::V25_09,
        Release::V26_03,
        Release::V26_09,
        Release::Latest,
        Release::Compatible,
    ];

    /// Returns the name, as `--schema` takes it.
    pub fn name(self) -> &'static str {
        match self {
            Release::V22_03 => "22.03",
            Release::V22_06 => "22.06",
            Release::V22_09 => "22.09",
            Release::V22_12 => "22.12",
            Release::V23_03 => "23.03",
            Release::V23_06 => "23.06",
            Release::V23_09 => "23.09",
            Release::V24_03 => "24.03",
            Release::V24_09 => "24.09",
            Release::V25_03 => "25.03",
            Release::V25_09 => "25.09",
            Release::V26_03 => "26.03",
            Release::V26_09 => "26.09",
            Release::Latest => "latest",
            Release::Compatible => "compatible",
        }
    }

    /// Tells the two southbound schemas apart that share a version. Returns `None` for the `cksum` of any other.
    pub fn of_checksum(cksum: &str) -> Option<Release> {
        match cksum {
            LATEST_CKSUM => Some(Release::Latest),
            COMPATIBLE_CKSUM => Some(Release::Compatible),
            _ => None,
        }
    }

    /// Reads a name. Also accepts a tag or a version of OVN, such as `v25.03.1`: all have their release's schemas.
    pub fn parse(text: &str) -> Option<Release> {
        let text = text.to_ascii_lowercase();
        let text = text.strip_prefix('v').unwrap_or(&text);
        if text == INCUS {
            return Some(Release::Compatible);
        }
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
        match database {
            IcDatabase::Northbound => self.northbound(),
            IcDatabase::Southbound => self.southbound(),
        }
    }

    fn northbound(self) -> &'static str {
        match self {
            Self::V22_03
            | Self::V22_06
            | Self::V22_09
            | Self::V22_12
            | Self::V23_03
            | Self::V23_06
            | Self::V23_09 => schema_file!("ovn-22.09/ovn-ic-nb"),
            Self::V24_03 | Self::V24_09 => schema_file!("ovn-24.03/ovn-ic-nb"),
            Self::V25_03 | Self::V25_09 => schema_file!("ovn-25.03/ovn-ic-nb"),
            Self::V26_03 => schema_file!("ovn-26.03/ovn-ic-nb"),
            Self::V26_09 | Self::Latest | Self::Compatible => schema_file!("ovn-ic-nb"),
        }
    }

    fn southbound(self) -> &'static str {
        match self {
            Self::V22_03 | Self::V22_06 | Self::V22_09 => schema_file!("ovn-22.09/ovn-ic-sb"),
            Self::V22_12 | Self::V23_03 | Self::V23_06 | Self::V23_09 => {
                schema_file!("ovn-23.03/ovn-ic-sb")
            }
            Self::V24_03 | Self::V24_09 => schema_file!("ovn-24.03/ovn-ic-sb"),
            Self::V25_03 => schema_file!("ovn-25.03/ovn-ic-sb"),
            Self::V25_09 => schema_file!("ovn-25.09/ovn-ic-sb"),
            Self::V26_03 => schema_file!("ovn-26.03/ovn-ic-sb"),
            Self::V26_09 | Self::Latest => schema_file!("ovn-ic-sb"),
            Self::Compatible => schema_file!("compatible/ovn-ic-sb"),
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
            format!("{}: {}", release.name(), versions.join(" "))
        });
        let expected = [
            "22.03: 1.0.0 1.1.0",
            "22.06: 1.0.0 1.1.0",
            "22.09: 1.0.0 1.1.0",
            "22.12: 1.0.0 1.1.1",
            "23.03: 1.0.0 1.1.1",
            "23.06: 1.0.0 1.1.1",
            "23.09: 1.0.0 1.1.1",
            "24.03: 1.1.0 1.2.0",
            "24.09: 1.1.0 1.2.0",
            "25.03: 1.2.0 1.3.0",
            "25.09: 1.2.0 2.2.0",
            "26.03: 1.3.0 2.4.0",
            "26.09: 1.4.0 2.7.0",
            "latest: 1.4.0 2.7.0",
            "compatible: 1.4.0 2.7.0",
        ];
        assert_eq!(versions, expected);
    }

    #[test]
    fn names_are_read_as_people_write_them() {
        for text in ["25.03", "v25.03", "V25.03.1", "25.03.0"] {
            assert_eq!(Release::parse(text), Some(Release::V25_03), "{text}");
        }
        for release in Release::ALL {
            assert_eq!(
                Release::parse(&release.name().to_uppercase()),
                Some(release)
            );
        }
        assert_eq!(Release::parse("Incus"), Some(Release::Compatible));
        for text in ["", "25", "25.031", "25.03.", "25.03.x", "25.06", "1.3.0"] {
            assert_eq!(Release::parse(text), None, "{text}");
        }
    }

    #[test]
    fn oldest_schema_has_no_unique_index_on_routes() {
        let schema = schema(Release::V22_09, IcDatabase::Southbound);
        let routes = schema.table(schema.find("Route").expect("routes"));
        assert_eq!(routes.indexes.len(), 0);
    }

    #[test]
    fn compatible_schema_is_the_latest_with_the_former_index() {
        let expected = Release::Latest
            .southbound()
            .replace(r#"[["nb_ic_uuid", "tunnel_key"]]"#, r#"[["tunnel_key"]]"#)
            .replace(LATEST_CKSUM, COMPATIBLE_CKSUM);
        assert_eq!(Release::Compatible.southbound(), expected);
    }

    #[test]
    fn checksums_identify_the_schemas_that_share_a_version() {
        for release in Release::ALL {
            let of = |database| Release::of_checksum(&schema(release, database).cksum);
            let expected = match release {
                Release::V26_09 | Release::Latest => Some(Release::Latest),
                Release::Compatible => Some(Release::Compatible),
                _ => None,
            };
            assert_eq!(IcDatabase::BOTH.map(of), [None, expected], "{release:?}");
        }
    }
}
