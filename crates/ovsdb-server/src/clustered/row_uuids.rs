//! The UUIDs of the rows that a forwarded transaction inserts.
//!
//! A follower needs the leader's UUIDs to compute [lost results](super::lost_results) again.

use ovsdb::Uuid;

/// Returns the generator of the UUIDs for the transaction with this ID, executed in this term. They are as random as
/// the ID. The derivation is part of the protocol between members.
pub(super) fn derived(id: Uuid, term: u64) -> impl FnMut() -> Uuid {
    let mut position = u128::from(term) << 64;
    move || {
        position += 1;
        let hash = Uuid::new_v5(&id, &position.to_be_bytes());
        uuid::Builder::from_random_bytes(hash.into_bytes()).into_uuid()
    }
}
