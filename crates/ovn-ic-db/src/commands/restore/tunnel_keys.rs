//! Decides which tunnel key each restored port or datapath gets.

use std::collections::{HashMap, HashSet};
use std::fmt::Write as _;
use std::ops::RangeInclusive;

use anyhow::Context;
use ovsdb::Uuid;

/// What an operator has to do after a key has changed.
pub const RECOMPUTE: &str =
    "run `ovn-appctl -t ovn-controller recompute` on the nodes of all zones, gateways first";

/// The keys of ports.
const PORT_KEYS: RangeInclusive<i64> = 1..=32_767;
/// The keys that OVN reserves for datapaths of the interconnection, with VXLAN and without. The last range is that of the
/// schema.
const DATAPATH_KEYS: [RangeInclusive<i64>; 3] = [1024..=4095, 0xff_0000..=0xff_ffff, 1..=0xff_ffff];

/// The kind of rows with a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Transit switches and routers.
    Datapath,
    /// Their ports.
    Port,
}

impl Kind {
    /// Returns the highest key that VXLAN carries. It has 12 bits for each key, and half of the ports' are for multicast.
    fn max_vxlan_key(self) -> i64 {
        match self {
            Kind::Datapath => 4095,
            Kind::Port => 2047,
        }
    }
}

/// A row with a key.
#[derive(Debug, Clone)]
pub struct Binding {
    /// The row's UUID.
    pub uuid: Uuid,
    /// Its kind and name, such as `port ts-az1`. Rows of the same name are the same for the zones.
    pub name: String,
    /// Another identifier for the same purpose, if the row has one.
    pub alias: Option<String>,
    /// The group of rows whose keys must differ: a port's switch.
    pub scope: String,
    /// The key.
    pub key: i64,
}

/// A key that zones may be using, and that the restore does not keep.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyChange {
    /// See [`Binding::name`].
    pub name: String,
    /// See [`Binding::alias`].
    pub alias: Option<String>,
    old: i64,
    /// The new key, or `None` if the row is deleted.
    new: Option<i64>,
    /// Whether the key changes because VXLAN cannot carry it.
    is_too_long: bool,
}

/// Returns the key for each row of `wanted`, and the keys that change. A row gets the key of the live row with its name,
/// or else its own, or else a free one. With `has_vxlan`, a live key that is too long for VXLAN does not replace one that
/// fits: the zones would not draw another one, as they only do so at the moment when `vxlan_mode` changes. The rows in
/// `kept` stay as they are, so their keys are taken.
///
/// # Errors
/// If no key is free.
pub fn assign(
    kind: Kind,
    live: &[Binding],
    kept: &[Binding],
    wanted: &[Binding],
    has_vxlan: bool,
) -> anyhow::Result<(Vec<i64>, Vec<KeyChange>)> {
    let max = kind.max_vxlan_key();
    let is_too_long = |key: i64, row: &Binding| has_vxlan && key > max && row.key <= max;
    let (partners, deleted) = pair(live, wanted);
    let mut taken: HashSet<(&str, i64)> = kept.iter().map(|row| (&*row.scope, row.key)).collect();
    let mut keys: Vec<Option<i64>> = vec![None; wanted.len()];
    // A port that returns to another switch comes after those that are on that switch now.
    for choice in [Choice::LiveInScope, Choice::Live, Choice::Own] {
        for ((row, partner), key) in wanted.iter().zip(&partners).zip(&mut keys) {
            let partner = partner.filter(|live| !is_too_long(live.key, row));
            let candidate = match choice {
                Choice::LiveInScope => partner
                    .filter(|live| live.scope == row.scope)
                    .map(|live| live.key),
                Choice::Live => partner.map(|live| live.key),
                Choice::Own => Some(row.key),
            };
            *key = key.or_else(|| candidate.filter(|key| taken.insert((&row.scope, *key))));
        }
    }
    // The keys of deleted rows are not free yet: zones still have flows for them.
    taken.extend(live.iter().map(|row| (row.scope.as_str(), row.key)));
    let (mut assigned, mut changes) = (Vec::new(), Vec::new());
    for ((row, partner), key) in wanted.iter().zip(&partners).zip(keys) {
        let free = || range(kind, row.key).find(|key| taken.insert((&row.scope, *key)));
        let key = key
            .or_else(free)
            .with_context(|| format!("no tunnel key is free for {}", row.name))?;
        let old = partner.map_or(row.key, |live| live.key);
        if key != old {
            changes.push(KeyChange {
                name: row.name.clone(),
                alias: row.alias.clone(),
                old,
                new: Some(key),
                is_too_long: is_too_long(old, row),
            });
        }
        assigned.push(key);
    }
    changes.extend(deleted.into_iter().map(|row| KeyChange {
        name: row.name.clone(),
        alias: row.alias.clone(),
        old: row.key,
        new: None,
        is_too_long: false,
    }));
    Ok((assigned, changes))
}

/// Where a row's key comes from.
#[derive(Clone, Copy)]
enum Choice {
    LiveInScope,
    Live,
    Own,
}

/// Returns the live row of the same name for each wanted one, and the live rows that are left. Older schemas allow two
/// datapaths of one name, so rows with the same UUID are paired first.
fn pair<'a>(
    live: &'a [Binding],
    wanted: &[Binding],
) -> (Vec<Option<&'a Binding>>, Vec<&'a Binding>) {
    let identities: [fn(&Binding) -> Option<String>; 3] = [
        |row| Some(format!("{} {}", row.uuid, row.name)),
        |row| row.alias.clone(),
        |row| Some(row.name.clone()),
    ];
    let mut partners: Vec<Option<&Binding>> = vec![None; wanted.len()];
    let mut left: Vec<&Binding> = live.iter().collect();
    for identity in identities {
        let known = left.iter().filter_map(|row| Some((identity(row)?, *row)));
        let mut known: HashMap<String, &Binding> = known.collect();
        for (row, partner) in wanted.iter().zip(&mut partners) {
            *partner = partner.or_else(|| known.remove(&identity(row)?));
        }
        let paired: HashSet<Uuid> = partners.iter().flatten().map(|row| row.uuid).collect();
        left.retain(|row| !paired.contains(&row.uuid));
    }
    (partners, left)
}

/// Returns the keys that can replace `key`.
fn range(kind: Kind, key: i64) -> RangeInclusive<i64> {
    let mut ranges = DATAPATH_KEYS.into_iter().filter(|_| kind == Kind::Datapath);
    ranges
        .find(|range| range.contains(&key))
        .unwrap_or(PORT_KEYS)
}

/// Returns lines about the changes and what to do, or an empty text if there are none. `done` says whether they have been
/// made.
pub fn describe(changes: &[KeyChange], done: bool) -> String {
    let mut text = String::new();
    let verb = if done { "has changed" } else { "would change" };
    for KeyChange {
        name,
        old,
        new,
        is_too_long,
        ..
    } in changes
    {
        let reason = if *is_too_long {
            "too long for VXLAN"
        } else {
            "in use"
        };
        let name = ovsdb_util::text::line(name);
        let _ = match new {
            Some(new) => writeln!(
                text,
                "  ! {name}: tunnel key {verb} from {old} to {new}, as {old} is {reason}"
            ),
            None => writeln!(
                text,
                "  ! {name}: not in the backup; if ovn-ic creates it again, its tunnel key {old} may change"
            ),
        };
    }
    if !changes.is_empty() {
        let _ = writeln!(
            text,
            "  A changed tunnel key can stop traffic between zones, especially with OVN before 24.03.2. After the restore, {RECOMPUTE}."
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses `SCOPE/NAME=KEY ...`.
    fn rows(text: &str) -> Vec<Binding> {
        let row = |word: &str| {
            let (scope, rest) = word.split_once('/').expect("a scope");
            let (name, key) = rest.split_once('=').expect("a key");
            Binding {
                uuid: Uuid::new_v4(),
                name: name.to_owned(),
                alias: None,
                scope: scope.to_owned(),
                key: key.parse().expect("a number"),
            }
        };
        text.split_whitespace().map(row).collect()
    }

    #[test]
    fn live_keys_come_before_those_of_the_backup() {
        for (kind, live, backup, keys, changed) in [
            (Kind::Port, "s/a=2 s/b=1", "s/a=1 s/b=2", &[2, 1][..], ""),
            (Kind::Port, "", "s/a=1 t/b=1", &[1, 1], ""),
            (
                Kind::Port,
                "s/a=2 s/new=1",
                "s/a=4 s/b=2 s/c=3",
                &[2, 4, 3],
                "b new",
            ),
            (Kind::Port, "t/a=1 s/b=1", "s/a=5 s/b=6", &[5, 1], "a"),
            (
                Kind::Datapath,
                "/a=16711682",
                "/a=16711681 /b=16711682",
                &[16_711_682, 16_711_680],
                "b",
            ),
            (
                Kind::Datapath,
                "/a=1024",
                "/a=1025 /b=1024",
                &[1024, 1025],
                "b",
            ),
        ] {
            let (assigned, changes) =
                assign(kind, &rows(live), &[], &rows(backup), false).expect("keys");
            let names: Vec<&str> = changes.iter().map(|change| &*change.name).collect();
            assert_eq!((&*assigned, &*names.join(" ")), (keys, changed), "{live}");
        }
    }

    #[test]
    fn datapaths_of_one_name_keep_their_keys() {
        let live = rows("/a=1024 /a=1025");
        let (keys, changes) = assign(Kind::Datapath, &live, &[], &live, false).expect("keys");
        assert_eq!((keys, changes), (vec![1024, 1025], Vec::new()));
    }
}
