//! The clients that publish to this server, for the previews of the guard's rules.

use std::collections::{BTreeSet, HashMap, HashSet};

use ic_observer::reports::guard::{GuardClient, GuardPublisher};
use ic_view::view::Timestamp;
use ovsdb_server::program_methods::MethodCall;
use parking_lot::Mutex;

/// Time after its last call for which a publisher counts as connected, in milliseconds.
const LIFETIME: u64 = 15_000;
/// Maximum number of publishers. Further ones are not named.
const MAX_PUBLISHERS: usize = 8192;

/// Each publisher with the time of its last call.
#[derive(Default)]
pub struct Publishers(Mutex<HashMap<GuardPublisher, Timestamp>>);

impl Publishers {
    /// Notes a call. `zone` is `None` if the client has nothing to publish yet.
    pub fn add(&self, now: Timestamp, call: &MethodCall, zone: Option<String>) {
        let client = GuardClient {
            host: call.host.clone(),
            certificate: call.peer.as_ref().and_then(|it| it.certificate.clone()),
        };
        let publisher = GuardPublisher { zone, client };
        let mut all = self.0.lock();
        if all.len() < MAX_PUBLISHERS || all.contains_key(&publisher) {
            all.insert(publisher, now);
        }
    }

    /// Returns those that are connected.
    pub fn list(&self, now: Timestamp) -> BTreeSet<GuardPublisher> {
        let mut all = self.0.lock();
        all.retain(|_, time| now.saturating_sub(*time) < LIFETIME);
        // Each publisher begins with an empty call.
        let with_zone = all.keys().filter(|it| it.zone.is_some());
        let with_zone: HashSet<&GuardClient> = with_zone.map(|it| &it.client).collect();
        let publishers = all.keys();
        let publishers =
            publishers.filter(|it| it.zone.is_some() || !with_zone.contains(&it.client));
        publishers.cloned().collect()
    }
}
