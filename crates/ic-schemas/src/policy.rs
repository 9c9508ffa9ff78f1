//! Which schema databases are created with, and converted to.

use std::cmp::Ordering;

use crate::{IcDatabase, Release, SchemaVersion};

/// The result of `--schema` and `--schema-upgrade`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SchemaPolicy {
    /// Without settings: the newest schema. Databases with an older one are converted to it.
    Newest,
    /// What [`SchemaPolicy::Newest`] becomes if the rows show Incus: no schema is newer than Incus opens.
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
            SchemaPolicy::ForIncus => Release::FOR_INCUS,
            SchemaPolicy::Compatible => Release::V22_09,
            SchemaPolicy::Selected(release) | SchemaPolicy::Fixed(release) => release,
        }
    }

    /// Returns the schema of a new database, as JSON text.
    pub fn of_new_database(self, database: IcDatabase) -> &'static str {
        self.release().schema(database)
    }

    /// Returns how a database of schema version `present` is converted to `target`, the version of
    /// [`SchemaPolicy::release`]. Returns `None` if it stays, also if a version is not valid.
    pub fn conversion(self, present: &str, target: &str) -> Option<Direction> {
        let order = SchemaVersion::parse(present)?.cmp(&SchemaVersion::parse(target)?);
        match (self, order) {
            (SchemaPolicy::Compatible | SchemaPolicy::Fixed(_), _) | (_, Ordering::Equal) => None,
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
    use super::*;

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
            (SchemaPolicy::Compatible, [None; 3]),
            (SchemaPolicy::Fixed(Release::V25_03), [None; 3]),
        ] {
            let found = ["1.1.1", "1.3.0", "1.10.0"].map(|it| policy.conversion(it, "1.3.0"));
            assert_eq!(found, expected, "{policy:?}");
            assert_eq!(policy.conversion("1.0", "1.3.0"), None);
        }
    }

    #[test]
    fn incus_limits_the_schema_only_without_a_setting() {
        let release = |release| SchemaPolicy::new(release, true).for_rows(true).release();
        assert_eq!(release(None), Release::V25_03);
        assert_eq!(release(Some(Release::Latest)), Release::Latest);
        assert_eq!(release(Some(Release::V24_03)), Release::V24_03);
    }
}
