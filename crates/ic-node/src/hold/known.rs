//! Keeps the transaction IDs by which a northbound database recognizes its zones.
//!
//! The database's own history is not enough: it holds at most 100 commits, and is reset by a conversion, by a member's
//! snapshot, and when a single node becomes a cluster.

use std::collections::{BTreeSet, HashSet};

use ic_observer::hold::{MAX_HELD_HOSTS, add_switches};
use ic_observer::reports::member::{KnownTransactions, UnknownTransaction};
use ovsdb::Uuid;
use ovsdb_server::database::MAX_TRANSACTION_IDS;

/// Maximum number of [`KnownTransactions::admitted`] IDs. At the limit, the oldest are forgotten.
pub(super) const MAX_ADMITTED: usize = 8_192;

/// Returns the part of a transaction's ID that is kept.
pub(super) fn short_id(id: Uuid) -> u64 {
    id.as_u64_pair().1
}

pub(super) fn has_had(known: &KnownTransactions, id: u64) -> bool {
    known.ids.contains(&id) || known.admitted.contains(&id)
}

/// Adds IDs of the database as its newest ones. They start with the oldest.
pub(super) fn learn(known: &mut KnownTransactions, ids: impl IntoIterator<Item = Uuid>) {
    let mut new = HashSet::new();
    let ids = Vec::from_iter(ids.into_iter().map(short_id).filter(|id| new.insert(*id)));
    if !ids.is_empty() {
        known.ids.retain(|id| !new.contains(id));
        known.ids.extend(ids);
        keep_last(&mut known.ids, MAX_TRANSACTION_IDS);
        known.unknown.retain(|it| !new.contains(&it.id));
    }
}

/// Makes IDs count as known, however many commits follow. They become the newest of their kind.
pub(super) fn admit(known: &mut KnownTransactions, ids: impl IntoIterator<Item = u64>) {
    let mut new = HashSet::new();
    let ids = Vec::from_iter(ids.into_iter().filter(|id| new.insert(*id)));
    if !ids.is_empty() {
        known.admitted.retain(|id| !new.contains(id));
        known.admitted.extend(ids);
        keep_last(&mut known.admitted, MAX_ADMITTED);
        known.unknown.retain(|it| !new.contains(&it.id));
    }
}

/// Sets [`KnownTransactions::served_hosts`] to those of `hosts` that have shown no unknown ID.
pub(super) fn set_served_hosts(known: &mut KnownTransactions, mut hosts: BTreeSet<String>) {
    for transaction in &known.unknown {
        hosts.remove(&transaction.host);
    }
    known.served_hosts = hosts.into_iter().take(MAX_HELD_HOSTS).collect();
}

/// Records the ID of a held zone. Returns whether it is new.
pub(super) fn add_unknown(known: &mut KnownTransactions, transaction: UnknownTransaction) -> bool {
    let unknown = &mut known.unknown;
    // One opaque zone is enough to keep the hold, so the first always has room.
    let has_room = unknown.len() < MAX_HELD_HOSTS
        || transaction.is_opaque && !unknown.iter().any(|it| it.is_opaque);
    has_room && unknown.insert(transaction)
}

/// Records that the mark is gone. The held zones' IDs become known, or each would start the next hold.
pub(super) fn end_hold(known: &mut KnownTransactions) {
    let unknown = std::mem::take(&mut known.unknown);
    admit(known, unknown.iter().map(|it| it.id));
    known.served_hosts.clear();
    known.mark.clear();
    known.is_new = false;
    known.is_founding = false;
}

/// A standalone file at startup, or the database that a member has just loaded.
pub(super) struct StartFile<'a> {
    /// Empty if it has none.
    pub(super) mark: &'a str,
    /// Its transaction IDs, oldest first.
    pub(super) ids: &'a [Uuid],
    pub(super) switches: &'a BTreeSet<String>,
}

/// Reconciles the saved IDs with a file. Returns whether they are related: the file has one of them, or is known to be
/// older.
pub(super) fn learn_from_file(known: &mut KnownTransactions, file: &StartFile<'_>) -> bool {
    let in_file: HashSet<u64> = file.ids.iter().copied().map(short_id).collect();
    let last = known.ids.iter().rposition(|id| in_file.contains(id));
    let is_continued = last.is_some_and(|last| last + 1 == known.ids.len());
    // An older copy that has all switches harms no zone.
    let is_older = !is_continued && !known.switches.is_subset(file.switches);
    let has_other_mark = known.mark != file.mark;
    if has_other_mark && file.mark.is_empty() && is_continued {
        end_hold(known);
    } else if has_other_mark && last.is_none() {
        let unknown = std::mem::take(&mut known.unknown);
        *known = KnownTransactions {
            unknown,
            ..KnownTransactions::default()
        };
    } else if has_other_mark || is_older {
        // The IDs after the file's last one belong to transactions that it has lost.
        known.ids.truncate(last.map_or(0, |last| last + 1));
        if !is_continued {
            known.admitted.clear();
        }
    }
    if has_other_mark {
        file.mark.clone_into(&mut known.mark);
        known.is_new = !file.mark.is_empty();
        known.is_founding = false;
    }
    // The hosts that were served may have seen more than this file has.
    if has_other_mark || !is_continued {
        known.served_hosts.clear();
    }
    // The sessions that a crash has ended may resume from the last saved transaction, or any later one.
    if let Some(saved) = known.ids.last().filter(|_| is_continued).copied() {
        let ids = file.ids.iter().copied().map(short_id);
        admit(known, ids.skip_while(|id| *id != saved));
    }
    // The file's newer transactions have deleted these, just before a crash or while another release served it.
    let former = std::mem::take(&mut known.switches);
    let gone = former.difference(file.switches).filter(|_| is_continued);
    add_switches(&mut known.deleted_switches, gone.cloned());
    add_switches(&mut known.switches, file.switches.iter().cloned());
    learn(known, file.ids.iter().copied());
    last.is_some() || is_older
}

/// Adds what another member knows under the same mark. Its IDs count as older, so they never displace this member's own.
pub(super) fn learn_from(known: &mut KnownTransactions, other: KnownTransactions) {
    if other.mark != known.mark {
        return;
    }
    // The lists are mostly the same, and each member sends its own every few seconds.
    if other.ids != known.ids {
        add_as_older(&mut known.ids, &other.ids, MAX_TRANSACTION_IDS);
    }
    if other.admitted != known.admitted {
        // Those before the last common one may be what this member has forgotten at the limit.
        let own: HashSet<u64> = known.admitted.iter().copied().collect();
        let newer = other
            .admitted
            .iter()
            .rposition(|id| own.contains(id))
            .map_or(0, |it| it + 1);
        admit(known, other.admitted[newer..].iter().copied());
        add_as_older(&mut known.admitted, &other.admitted[..newer], MAX_ADMITTED);
    }
    learn_unknown(known, other.unknown, other.served_hosts);
    add_switches(&mut known.deleted_switches, other.deleted_switches);
}

/// Puts the newest of the IDs that `own` lacks before it, as far as there is room.
fn add_as_older(own: &mut Vec<u64>, other: &[u64], limit: usize) {
    let room = limit.saturating_sub(own.len());
    if room > 0 {
        let present: HashSet<u64> = own.iter().copied().collect();
        let mut older = Vec::from_iter(other.iter().copied().filter(|id| !present.contains(id)));
        keep_last(&mut older, room);
        own.splice(..0, older);
    }
}

/// Adds another member's unknown IDs. `served_hosts` belongs to the last of them.
fn learn_unknown(
    known: &mut KnownTransactions,
    unknown: BTreeSet<UnknownTransaction>,
    mut served_hosts: BTreeSet<String>,
) {
    if unknown.is_empty() && known.unknown.is_empty() {
        return;
    }
    let own: HashSet<u64> = known.ids.iter().chain(&known.admitted).copied().collect();
    known.unknown.retain(|it| !own.contains(&it.id));
    // If each member has an ID that the other lacks, it is open which came last.
    if !known.unknown.is_subset(&unknown) {
        served_hosts.retain(|it| known.served_hosts.contains(it));
    }
    // A member that has come from another cluster keeps its unknown IDs, but not the hosts that it served there.
    let mut has_new = known.served_hosts.is_empty() && known.unknown == unknown;
    for transaction in unknown.into_iter().filter(|it| !own.contains(&it.id)) {
        has_new |= add_unknown(known, transaction);
    }
    if has_new {
        set_served_hosts(known, served_hosts);
    }
}

fn keep_last(ids: &mut Vec<u64>, count: usize) {
    ids.drain(..ids.len().saturating_sub(count));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known(mark: &str, ids: &[u64]) -> KnownTransactions {
        KnownTransactions {
            mark: mark.to_owned(),
            ids: ids.to_vec(),
            ..KnownTransactions::default()
        }
    }

    fn unknown(id: u64) -> BTreeSet<UnknownTransaction> {
        [UnknownTransaction {
            id,
            ..UnknownTransaction::default()
        }]
        .into()
    }

    #[test]
    fn member_learns_the_transactions_of_its_own_database_only() {
        let mut own = known("a", &[3, 4]);
        learn_from(&mut own, known("b", &[9]));
        learn_from(&mut own, known("a", &[1, 2, 3]));
        assert_eq!(own.ids, [1, 2, 3, 4]);
        learn_from(&mut own, known("a", &Vec::from_iter(10..10_000)));
        assert_eq!(own.ids.len(), MAX_TRANSACTION_IDS);
        assert!(has_had(&own, 1) && has_had(&own, 9_999));
    }

    #[test]
    fn transaction_that_only_a_lagging_member_lacks_is_not_unknown() {
        let mut own = known("a", &[1, 2]);
        for (id, expected) in [(2, 0), (3, 1)] {
            let other = KnownTransactions {
                unknown: unknown(id),
                ..known("a", &[1])
            };
            learn_from(&mut own, other);
            assert_eq!(own.unknown.len(), expected);
        }
        learn(&mut own, [Uuid::from_u128(3)]);
        assert!(own.unknown.is_empty());
    }

    #[test]
    fn members_agree_on_the_admitted_ids_at_the_limit() {
        let (mut first, mut second) = (known("a", &[]), known("a", &[]));
        admit(&mut first, 0..MAX_ADMITTED as u64);
        learn_from(&mut second, first.clone());
        admit(&mut first, [100_000]);
        learn_from(&mut first, second.clone());
        learn_from(&mut second, first.clone());
        assert_eq!(first, second);
        assert!(has_had(&first, 100_000) && has_had(&first, 1) && !has_had(&first, 0));
    }

    #[test]
    fn served_hosts_are_those_of_the_last_unknown_id() {
        let member = |ids: &[u64], hosts: &str| KnownTransactions {
            unknown: ids.iter().flat_map(|id| unknown(*id)).collect(),
            served_hosts: hosts.chars().map(String::from).collect(),
            ..known("a", &[])
        };
        for (ids, hosts, expected) in [
            (&[1][..], "", "ab"),
            (&[1, 2], "bc", "bc"),
            (&[2], "bc", "b"),
            (&[1, 2], "", ""),
        ] {
            let mut own = member(&[1], "ab");
            learn_from(&mut own, member(ids, hosts));
            assert_eq!(
                String::from_iter(own.served_hosts),
                expected,
                "{ids:?} {hosts}"
            );
        }
        for (ids, expected) in [(&[1][..], "ab"), (&[1, 2], "")] {
            let mut own = member(ids, "");
            learn_from(&mut own, member(&[1], "ab"));
            assert_eq!(String::from_iter(own.served_hosts), expected, "{ids:?}");
        }
    }

    #[test]
    fn saved_transactions_stay_known_unless_the_file_has_lost_them() {
        // The saved state has the IDs 1 to 3 and a switch, and a zone with the ID 7 was held.
        for (saved_mark, mark, in_file, has_switch, expected, is_related) in [
            ("a", "a", [8, 9], true, &[1, 2, 3, 8, 9][..], false),
            ("a", "b", [2, 9], true, &[1, 2, 9], true),
            ("a", "b", [8, 9], true, &[8, 9], false),
            ("a", "", [3, 9], true, &[1, 2, 3, 7, 9], true),
            ("a", "", [2, 9], true, &[1, 2, 9], true),
            ("", "", [3, 9], false, &[1, 2, 3, 9], true),
            ("", "", [1, 2], true, &[1, 2, 3], true),
            ("", "", [1, 2], false, &[1, 2], true),
            ("", "", [8, 9], true, &[1, 2, 3, 8, 9], false),
            ("", "", [8, 9], false, &[8, 9], true),
        ] {
            let mut own = KnownTransactions {
                switches: ["blue".to_owned()].into(),
                unknown: unknown(7),
                ..known(saved_mark, &[1, 2, 3])
            };
            let switches = own
                .switches
                .iter()
                .filter(|_| has_switch)
                .cloned()
                .collect();
            let file = StartFile {
                mark,
                ids: &in_file.map(Uuid::from_u128),
                switches: &switches,
            };
            let case = format!("{saved_mark:?} {mark:?} {in_file:?} {has_switch}");
            assert_eq!(learn_from_file(&mut own, &file), is_related, "{case}");
            let ids = Vec::from_iter((1..10).filter(|it| has_had(&own, *it)));
            assert_eq!((&*own.mark, &*ids), (mark, expected), "{case}");
        }
    }
}
