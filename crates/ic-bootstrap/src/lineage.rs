//! Determines from two cluster IDs whether one cluster has replaced the other. The ID layout is a persistent format.
//!
//! `cluster recover` derives the new cluster's ID from the old one: it keeps bytes 6 to 13, and adds one to the number in
//! the last two bytes. The first six bytes, which abbreviations show, are random. Every member stores and reports its
//! cluster's ID, even an `ovsdb-server`, so no file or message needs anything else.

use std::ops::Range;

use ovsdb_raft::wire::ClusterId;

/// The bytes that all clusters with a common ancestor share. 58 of their bits are random.
const FAMILY: Range<usize> = 6..14;
/// Maximum number of recoveries between a cluster and one that it counts as replacing. The number wraps around.
const MAX_GENERATIONS: u16 = 1_024;

/// Returns the ID of the cluster that replaces `old`. `random` is a new random ID.
pub fn successor(old: ClusterId, random: ClusterId) -> ClusterId {
    let mut bytes: [u8; 16] = old.into_bytes();
    bytes[..FAMILY.start].copy_from_slice(&random.as_bytes()[..FAMILY.start]);
    bytes[FAMILY.end..].copy_from_slice(&generation(old).wrapping_add(1).to_be_bytes());
    ClusterId::from_bytes(bytes)
}

/// Returns whether `new` was made by recovering `old`, once or several times.
pub fn replaces(new: ClusterId, old: ClusterId) -> bool {
    let family: &[u8] = &old.as_bytes()[FAMILY];
    let distance = generation(new).wrapping_sub(generation(old));
    // A random ID has its version there. IDs that somebody has numbered by hand are not related.
    family[0] != 0 && *family == new.as_bytes()[FAMILY] && (1..=MAX_GENERATIONS).contains(&distance)
}

fn generation(id: ClusterId) -> u16 {
    let [.., high, low]: [u8; 16] = id.into_bytes();
    u16::from_be_bytes([high, low])
}

#[cfg(test)]
mod tests {
    use uuid::{Uuid, uuid};

    use super::*;

    #[test]
    fn successor_has_the_stored_form() {
        let old = uuid!("11111111-1111-4111-8111-11111111ffff");
        let random = uuid!("22222222-2222-4222-8222-222222222222");
        let new = successor(old, random);
        assert_eq!(new, uuid!("22222222-2222-4111-8111-111111110000"));
        assert!(replaces(new, old) && !replaces(random, old));
    }

    #[test]
    fn only_later_generations_replace_a_cluster() {
        let old = Uuid::new_v4();
        let [first, sibling] = [(); 2].map(|()| successor(old, Uuid::new_v4()));
        let second = successor(first, Uuid::new_v4());
        assert!(replaces(second, first) && replaces(second, old));
        for (new, old) in [(old, first), (old, old), (first, sibling), (first, second)] {
            assert!(!replaces(new, old), "{new} {old}");
        }
        assert!(!replaces(Uuid::from_u128(2), Uuid::from_u128(1)));
    }
}
