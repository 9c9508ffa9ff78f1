//! Decides when a server takes up what is remembered of the tunnels, and whose memory counts.
//!
//! While a member is away, a fault can begin or end, and its publishers can stop. Its own file is then outdated, and no
//! publication corrects it. So it asks the other members first, and shows no remembered fault until they have replied.

use std::collections::BTreeMap;
use std::time::Duration;

use ic_tunnels::saved::SavedTunnels;
use ic_view::view::Timestamp;
use serde::{Deserialize, Serialize};

use crate::time::Time;

/// Time for which a server with a quorum waits for members that do not reply.
const REPLY_TIME: Duration = Duration::from_secs(5);
/// Time without a quorum after which a server may have missed something. An election takes less.
const MAX_ABSENCE: Duration = Duration::from_secs(15);

/// A member's reply about what it remembers.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TunnelMemory {
    /// The member's time, as the clocks may differ.
    pub now: Timestamp,
    /// Whether it has a quorum, and has missed nothing.
    pub is_current: bool,
    /// `None` if it knows of no publisher.
    pub saved: Option<SavedTunnels>,
}

#[derive(Debug, Default)]
pub(super) struct Recall {
    /// The contents of this server's file, until they are taken up.
    pub own: Option<SavedTunnels>,
    replies: BTreeMap<String, TunnelMemory>,
    pub is_current: bool,
    /// When it last was current and had a quorum.
    pub last_current: Timestamp,
    served_since: Option<Timestamp>,
}

impl Recall {
    /// Takes the reply of a member, which has arrived at `time`.
    pub fn add_reply(&mut self, time: Timestamp, host: String, mut reply: TunnelMemory) {
        if self.is_current {
            return;
        }
        if let Some(saved) = &mut reply.saved {
            saved.for_each_time(&mut |it| *it = time.minus(reply.now.since(*it)));
        }
        self.replies.insert(host, reply);
    }

    /// Notes that the server has not run for a while.
    pub fn interrupt(&mut self) {
        self.is_current = false;
        self.served_since = None;
    }

    /// Returns the memories to take up now, the oldest first. `others` is the number of the other members, and `watched`
    /// the time until which this server's store is complete.
    pub fn tick(
        &mut self,
        now: Timestamp,
        is_served: bool,
        others: usize,
        watched: Timestamp,
    ) -> Vec<SavedTunnels> {
        if !is_served {
            self.served_since = None;
            self.is_current &= now.since(self.last_current) < MAX_ABSENCE;
            return Vec::new();
        }
        let served_since = *self.served_since.get_or_insert(now);
        self.is_current |= self.replies.len() >= others
            || self.replies.values().any(|it| it.is_current)
            || now.since(served_since) >= REPLY_TIME;
        if !self.is_current {
            return Vec::new();
        }
        self.last_current = now;
        let replies = std::mem::take(&mut self.replies).into_values();
        let replies = replies.filter_map(|it| Some((it.is_current, it.saved?)));
        let newer = replies.filter(|(is_current, saved)| *is_current || saved.time > watched);
        let own = self.own.take().map(|saved| (false, saved));
        let mut all = Vec::from_iter(own.into_iter().chain(newer));
        all.sort_by_key(|(is_current, saved)| (*is_current, saved.time));
        all.into_iter().map(|(_, saved)| saved).collect()
    }
}
