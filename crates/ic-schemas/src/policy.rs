//! Which schema databases are created with, and converted to.

use std::cmp::Ordering;
use std::fmt;

use crate::{IcDatabase, Release, SchemaVersion};

/// The result of `--schema` and `--schema-upgrade`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SchemaPolicy {
    /// Without settings: the newest schema. Databases with an older one are converted to it.
    Newest,
    /// What [`SchemaPolicy::Newest`] becomes if the rows show Incus: [`Release::Incus`] takes the place of the latest.
    ForIncus,
    /// `--schema`: the schema of a release. Databases are converted to it from older and newer ones.
    Selected(Release),
    /// `--schema-upgrade=false`: new databases work with every version of `ovn-ic`. None is converted.
    Compatible,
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
    /// Between [`Release::Latest`] and [`Release::Incus`], which have the same version and the same columns.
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
            Some(Release::Incus) => write!(out, "{} (incus)", self.version),
            _ => out.write_str(self.version),
        }
    }
}

impl SchemaPolicy {
    /// Returns the policy of the settings. `release` is `None` if `--schema` is not set.
    pub fn new(release: Option<Release>, may_convert: bool) -> SchemaPolicy {
        match (release, may_convert) {
            (None, true) => SchemaPolicy::Newest,
            (None, false) => SchemaPolicy::Compatible,
            (Some(release), true) => SchemaPolicy::Selected(release),
            (Some(release), false) => SchemaPolicy::Fixed(release),
        }
    }

    /// Returns the policy for databases whose rows show Incus, or do not. A setting takes precedence.
    #[must_use]
    pub fn for_rows(self, shows_incus: bool) -> SchemaPolicy {
        match self {
            SchemaPolicy::Newest if shows_incus => SchemaPolicy::ForIncus,
            policy => policy,
        }
    }

    /// Returns the release whose schemas are created and converted to.
    pub fn release(self) -> Release {
        match self {
            SchemaPolicy::Newest => Release::Latest,
            SchemaPolicy::ForIncus => Release::Incus,
            SchemaPolicy::Compatible => Release::V22_09,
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
            (SchemaPolicy::Compatible | SchemaPolicy::Fixed(_), _) => None,
            (_, Ordering::Equal) => self
                .replaces(present, target)
                .then_some(Direction::Sideways),
            (_, Ordering::Less) => Some(Direction::Up),
            // A schema that is newer than the latest one was put there on purpose, for a later OVN.
            (SchemaPolicy::Selected(release), _) if release != Release::Latest => {
                Some(Direction::Down)
            }
            _ => None,
        }
    }

    /// Returns whether `target` replaces a schema of the same version. One with an unknown checksum is an
    /// administrator's own, and stays.
    ///
    /// Only a setting leads away from [`Release::Incus`]. The rows of Incus come and go with its peerings, so following
    /// them would convert back and forth, and Incus could not create its next peering.
    fn replaces(self, present: SchemaId<'_>, target: SchemaId<'_>) -> bool {
        match [present, target].map(|schema| Release::of_checksum(schema.cksum)) {
            [Some(Release::Latest), Some(Release::Incus)] => true,
            [Some(Release::Incus), Some(Release::Latest)] => self != SchemaPolicy::Newest,
            _ => false,
        }
    }

    /// Returns the settings as flags, or an empty text if there are none. Members compare it, so it must not change.
    pub fn flags(self) -> String {
        match self {
            SchemaPolicy::Newest | SchemaPolicy::ForIncus => String::new(),
            SchemaPolicy::Selected(release) => format!("--schema={}", release.name()),
            SchemaPolicy::Compatible => "--schema-upgrade=false".to_owned(),
            SchemaPolicy::Fixed(release) => {
                format!("--schema={} --schema-upgrade=false", release.name())
            }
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
            (SchemaPolicy::ForIncus, [Some(Up), None, None]),
            (selected(Release::Latest), [Some(Up), None, None]),
            (selected(Release::V25_03), [Some(Up), None, Some(Down)]),
            (selected(Release::Incus), [Some(Up), None, Some(Down)]),
            (SchemaPolicy::Compatible, [None; 3]),
            (SchemaPolicy::Fixed(Release::V25_03), [None; 3]),
        ] {
            let found =
                ["1.1.1", "1.3.0", "1.10.0"].map(|it| policy.conversion(id(it), id("1.3.0")));
            assert_eq!(found, expected, "{policy:?}");
            assert_eq!(policy.conversion(id("1.0"), id("1.3.0")), None);
        }
    }

    #[test]
    fn checksum_decides_between_latest_and_incus() {
        let cksum = |release: Release| {
            let text = release.schema(IcDatabase::Southbound);
            Schema::from_text(text.as_bytes()).expect("a schema").cksum
        };
        let present = [
            cksum(Release::Latest),
            cksum(Release::Incus),
            "1 2".to_owned(),
        ];
        // Whether `latest`, `incus` and an administrator's own schema are converted.
        for (policy, expected) in [
            (SchemaPolicy::Newest, [false, false, false]),
            (SchemaPolicy::ForIncus, [true, false, false]),
            (SchemaPolicy::Selected(Release::Incus), [true, false, false]),
            (
                SchemaPolicy::Selected(Release::Latest),
                [false, true, false],
            ),
            (SchemaPolicy::Fixed(Release::Incus), [false; 3]),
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
    fn rows_of_incus_select_the_schema_only_without_a_setting() {
        let release = |release| SchemaPolicy::new(release, true).for_rows(true).release();
        assert_eq!(release(None), Release::Incus);
        assert_eq!(release(Some(Release::Latest)), Release::Latest);
        assert_eq!(release(Some(Release::V24_03)), Release::V24_03);
    }
}
