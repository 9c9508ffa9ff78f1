//! Which schema databases are created with, and converted to.

use std::cmp::Ordering;
use std::fmt;

use crate::release::INCUS;
use crate::{IcDatabase, Release, SchemaVersion};

/// The result of `--schema` and `--schema-upgrade`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SchemaPolicy {
    /// Without settings: [`Release::Compatible`]. Older schemas and [`Release::Latest`] are converted to it.
    Newest,
    /// `--schema`: the schema of a release. Databases are converted to it from older and newer ones.
    Selected(Release),
    /// `--schema-upgrade=false`: new databases have the oldest schema. None is converted.
    Unconverted,
    /// Both settings: new databases have the schema of a release. None is converted.
    Fixed(Release),
}

/// The direction of a conversion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// To a newer schema.
    Up,
    /// To an older schema, which may lack room for some data.
    Down,
    /// Between [`Release::Latest`] and [`Release::Compatible`], which have the same version and the same columns.
    Sideways,
}

/// What a conversion is decided by.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SchemaId<'a> {
    /// The schema's `version`.
    pub version: &'a str,
    /// The schema's `cksum`, or an empty text if it has none.
    pub cksum: &'a str,
}

impl fmt::Display for SchemaId<'_> {
    /// Writes the version, and what else it takes to tell the schema from the latest one.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match Release::of_checksum(self.cksum) {
            Some(Release::Compatible) => write!(out, "{} (compatible)", self.version),
            _ => out.write_str(self.version),
        }
    }
}

impl SchemaPolicy {
    /// Returns the policy of the settings. `release` is `None` if `--schema` is not set.
    pub fn new(release: Option<Release>, may_convert: bool) -> SchemaPolicy {
        match (release, may_convert) {
            (None, true) => SchemaPolicy::Newest,
            (None, false) => SchemaPolicy::Unconverted,
            (Some(release), true) => SchemaPolicy::Selected(release),
            (Some(release), false) => SchemaPolicy::Fixed(release),
        }
    }

    /// Returns the release whose schemas are created and converted to.
    pub fn release(self) -> Release {
        match self {
            SchemaPolicy::Newest => Release::Compatible,
            SchemaPolicy::Unconverted => Release::V22_09,
            SchemaPolicy::Selected(release) | SchemaPolicy::Fixed(release) => release,
        }
    }

    /// Returns the schema of a new database, as JSON text.
    pub fn of_new_database(self, database: IcDatabase) -> &'static str {
        self.release().schema(database)
    }

    /// Returns how a database of the schema `present` is converted to `target`, the schema of
    /// [`SchemaPolicy::release`]. Returns `None` if it stays, also if a version is not valid.
    pub fn conversion(self, present: SchemaId<'_>, target: SchemaId<'_>) -> Option<Direction> {
        let order =
            SchemaVersion::parse(present.version)?.cmp(&SchemaVersion::parse(target.version)?);
        match (self, order) {
            (SchemaPolicy::Unconverted | SchemaPolicy::Fixed(_), _) => None,
            // A schema with an unknown checksum is an administrator's own, and stays. Only a setting leads to
            // `latest`, so members with default settings do not undo each other's conversions.
            (_, Ordering::Equal) => {
                let differs =
                    Release::of_checksum(present.cksum)? != Release::of_checksum(target.cksum)?;
                differs.then_some(Direction::Sideways)
            }
            (_, Ordering::Less) => Some(Direction::Up),
            // A schema that is newer than the latest one was put there on purpose, for a later OVN.
            (SchemaPolicy::Selected(release), _) if release != Release::Latest => {
                Some(Direction::Down)
            }
            _ => None,
        }
    }

    /// Returns the settings as flags, or an empty text if there are none. Members compare it, so it must not change.
    pub fn flags(self) -> String {
        let name = match self.release() {
            Release::Compatible => INCUS,
            release => release.name(),
        };
        match self {
            SchemaPolicy::Newest => String::new(),
            SchemaPolicy::Selected(_) => format!("--schema={name}"),
            SchemaPolicy::Unconverted => "--schema-upgrade=false".to_owned(),
            SchemaPolicy::Fixed(_) => format!("--schema={name} --schema-upgrade=false"),
        }
    }
}

#[cfg(test)]
mod tests {
    use ovsdb::Schema;

    use super::*;

    fn id(version: &str) -> SchemaId<'_> {
        SchemaId { version, cksum: "" }
    }

    #[test]
    fn only_a_selected_release_converts_downwards() {
        use Direction::{Down, Up};
        let selected = SchemaPolicy::Selected;
        // From an older version, the same one, and a newer one.
        for (policy, expected) in [
            (SchemaPolicy::Newest, [Some(Up), None, None]),
            (selected(Release::Latest), [Some(Up), None, None]),
            (selected(Release::V25_03), [Some(Up), None, Some(Down)]),
            (selected(Release::Compatible), [Some(Up), None, Some(Down)]),
            (SchemaPolicy::Unconverted, [None; 3]),
            (SchemaPolicy::Fixed(Release::V25_03), [None; 3]),
        ] {
            let found =
                ["1.1.1", "1.3.0", "1.10.0"].map(|it| policy.conversion(id(it), id("1.3.0")));
            assert_eq!(found, expected, "{policy:?}");
            assert_eq!(policy.conversion(id("1.0"), id("1.3.0")), None);
        }
    }

    #[test]
    fn checksum_decides_between_latest_and_compatible() {
        let cksum = |release: Release| {
            let text = release.schema(IcDatabase::Southbound);
            Schema::from_text(text.as_bytes()).expect("a schema").cksum
        };
        let present = [
            cksum(Release::Latest),
            cksum(Release::Compatible),
            "1 2".to_owned(),
        ];
        // Whether `latest`, `compatible` and an administrator's own schema are converted.
        for (policy, expected) in [
            (SchemaPolicy::Newest, [true, false, false]),
            (
                SchemaPolicy::Selected(Release::Compatible),
                [true, false, false],
            ),
            (
                SchemaPolicy::Selected(Release::Latest),
                [false, true, false],
            ),
            (SchemaPolicy::Fixed(Release::Compatible), [false; 3]),
            (SchemaPolicy::Fixed(Release::Latest), [false; 3]),
        ] {
            let (version, target) = ("2.7.0", cksum(policy.release()));
            let found = present.each_ref().map(|cksum| {
                policy.conversion(
                    SchemaId { version, cksum },
                    SchemaId {
                        version,
                        cksum: &target,
                    },
                )
            });
            let expected = expected.map(|it| it.then_some(Direction::Sideways));
            assert_eq!(found, expected, "{policy:?}");
        }
    }

    #[test]
    fn flags_are_those_that_version_0_4_announces() {
        let flags = |name| SchemaPolicy::new(Release::parse(name), true).flags();
        assert_eq!(
            ["", "incus", "compatible", "latest"].map(flags),
            ["", "--schema=incus", "--schema=incus", "--schema=latest"]
        );
    }
}
