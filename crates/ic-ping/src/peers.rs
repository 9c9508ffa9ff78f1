//! Decides when a publisher sends marked packets to the far gateways that no path measures, and which ones it has heard.

use std::collections::HashMap;
use std::time::Duration;

use ic_tunnels::pairs::{Hearing, Pairs, PeerReport, UNHEARD_AFTER};
use ic_tunnels::publication::MAX_ADDRESSES;

use crate::ends::{Ends, ends, preferred_type};
use crate::host::Host;
use crate::marked::{Marked, Sighting};
use crate::plan::Plan;

/// Time between two packets to one address of a peer.
const INTERVAL: Duration = Duration::from_secs(10);
/// A pause between two rounds after which this process has not been sending, and so begins to wait anew.
const MAX_GAP: Duration = Duration::from_secs(15);

#[derive(Debug)]
struct Peer {
    tunnels: Vec<Ends>,
    /// Since when this gateway has been sending and listening.
    since: Duration,
    due: Duration,
    heard: Option<Duration>,
    /// The numbers of the last packets whose outer headers Open vSwitch would not accept. The card may show those for
    /// all addresses of this gateway before the tunnel device shows the first.
    rejected: [Option<u32>; MAX_ADDRESSES],
}

/// The exchange of marked packets. Times count from any one moment.
#[derive(Debug, Default)]
pub struct PeerTest {
    own: u64,
    /// The ids of all peers in the order of the report, and its digest.
    listed: Vec<u64>,
    digest: u32,
    /// Those that are tested.
    peers: HashMap<u64, Peer>,
    has_kernel_datapath: bool,
    last_round: Duration,
    number: u32,
}

impl PeerTest {
    /// Takes new rows and tunnels. What is known of a peer whose tunnels have not changed stays.
    pub fn follow(&mut self, plan: &Plan, host: &Host, now: Duration) {
        let mut former = std::mem::take(&mut self.peers);
        let gateways = &plan.all.gateways;
        // Only Open vSwitch knows where it is safe to send. With offload, the packets of the peers may not be seen.
        let (Ok(vswitch), Some(own)) = (
            &host.vswitch,
            gateways.iter().position(|it| it == plan.gateway),
        ) else {
            return;
        };
        if vswitch.setup.bypass.is_some() {
            return;
        }
        let pairs = Pairs::new(plan.all);
        if self.own != pairs.id(own) {
            former.clear();
        }
        let peers = pairs.peers(own);
        self.own = pairs.id(own);
        self.listed = peers
            .places
            .iter()
            .map(|it| pairs.id(*it as usize))
            .collect();
        self.digest = peers.digest;
        self.has_kernel_datapath = vswitch.has_kernel_datapath;
        for far in peers.places.iter().map(|it| *it as usize) {
            if !pairs.is_measured(own, far)
                && let Ok((encapsulation, addresses)) =
                    preferred_type(host, plan.gateway, &gateways[far])
                && let Ok(tunnels) = ends(plan.all, host, encapsulation, &addresses)
            {
                // Each pair has its own second, so that neither the sender nor the listener has all packets in one round.
                let turn = Duration::from_secs((self.own ^ pairs.id(far)) % INTERVAL.as_secs());
                let kept = former
                    .remove(&pairs.id(far))
                    .filter(|it| it.tunnels == tunnels);
                let peer = kept.unwrap_or(Peer {
                    tunnels,
                    since: now,
                    due: now + turn,
                    heard: None,
                    rejected: [None; MAX_ADDRESSES],
                });
                self.peers.insert(pairs.id(far), peer);
            }
        }
    }

    /// Returns whether there is anything to send and to listen for.
    pub fn is_active(&self) -> bool {
        !self.peers.is_empty()
    }

    /// Returns the UDP payloads to send now. A packet that the kernel refuses to send is lost like any other.
    pub fn begin_round(&mut self, now: Duration) -> Vec<(Ends, Vec<u8>)> {
        let has_paused = now.saturating_sub(self.last_round) > MAX_GAP;
        self.last_round = now;
        let mut packets = Vec::new();
        for (id, peer) in &mut self.peers {
            if has_paused {
                peer.since = now;
            }
            if peer.due > now {
                continue;
            }
            while peer.due <= now {
                peer.due += INTERVAL;
            }
            for ends in &peer.tunnels {
                self.number = self.number.wrapping_add(1);
                let marked = Marked {
                    from: self.own,
                    to: *id,
                    number: self.number,
                };
                packets.push((*ends, marked.packet(ends.encapsulation)));
            }
        }
        packets
    }

    /// Notes a packet, if Open vSwitch would have got it and accepted its headers.
    pub fn received(&mut self, marked: Marked, sighting: Sighting, now: Duration) {
        let Some(peer) = self
            .peers
            .get_mut(&marked.from)
            .filter(|_| marked.to == self.own)
        else {
            return;
        };
        let rejected = &mut peer.rejected[marked.number as usize % MAX_ADDRESSES];
        let counts = match sighting {
            Sighting::Card {
                source,
                udp_port,
                has_wrong_checksum,
            } => {
                let is_known = peer
                    .tunnels
                    .iter()
                    .any(|it| it.far == source && it.udp_port == udp_port);
                *rejected = (!is_known).then_some(marked.number);
                // The kernel's datapath gets a packet only if the host's firewall lets it reach the tunnel device.
                is_known && !has_wrong_checksum && !self.has_kernel_datapath
            }
            Sighting::TunnelDevice => *rejected != Some(marked.number),
        };
        if counts {
            peer.heard = Some(now);
        }
    }

    /// Returns what was heard, or `None` if no peer is tested.
    pub fn report(&self, now: Duration) -> Option<PeerReport> {
        let is_recent =
            |time: Duration| now.saturating_sub(time) < Duration::from_millis(UNHEARD_AFTER);
        let hearing = |id: &u64| {
            let Some(peer) = self.peers.get(id) else {
                return Hearing::Untested;
            };
            match (peer.heard.is_some_and(is_recent), is_recent(peer.since)) {
                (true, true) => Hearing::HeardEarly,
                (true, false) => Hearing::Heard,
                (false, true) => Hearing::Starting,
                (false, false) => Hearing::Unheard,
            }
        };
        self.is_active()
            .then(|| PeerReport::new(self.digest, self.listed.iter().map(hearing)))
    }
}
