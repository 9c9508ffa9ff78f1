//! Decides which replies count. The packet socket also shows those that Open vSwitch would drop.

use std::collections::HashSet;
use std::net::IpAddr;

use ic_tunnels::causes::Cause;

use crate::packet::{OuterHeaders, Tunnel};
use crate::plan::Plan;

/// What has become of an echo.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EchoState {
    Unsent,
    Waiting,
    Rejected,
    Answered,
}

/// The headers that the local Open vSwitch accepts.
#[derive(Debug, Default)]
pub(crate) struct ReplyCheck {
    /// The addresses of all gateways.
    sources: HashSet<IpAddr>,
    /// The keys of the switch and of the port, for each port of this zone.
    keys: HashSet<(i64, i64)>,
}

impl ReplyCheck {
    pub fn new(plan: &Plan) -> ReplyCheck {
        let tunnels = plan.all.gateways.iter().flat_map(|it| &it.tunnels);
        let ports = plan.all.ports_of(&plan.gateway.zone);
        let keys = ports.filter_map(|it| Some((*plan.all.switch_keys.get(&it.switch)?, it.key)));
        ReplyCheck {
            sources: tunnels.map(|it| it.1).collect(),
            keys: keys.collect(),
        }
    }

    /// Applies a reply to its echo. Returns why it would be dropped, or `None` for a further copy: a reply is seen once
    /// for each device that it passes.
    pub fn take(
        &self,
        state: &mut EchoState,
        tunnel: &Tunnel,
        outer: Option<OuterHeaders>,
    ) -> Option<Result<(), Cause>> {
        let mismatch = match (*state, outer) {
            // The kernel's tunnel device shows a rejected reply again without its outer headers, before it is dropped.
            (EchoState::Unsent | EchoState::Answered, _) | (EchoState::Rejected, None) => {
                return None;
            }
            (_, outer) => outer.and_then(|it| self.mismatch(tunnel, it)),
        };
        *state = match mismatch {
            None => EchoState::Answered,
            // If the kernel accepts it nevertheless, the reply shows again on the tunnel device, and then counts.
            Some(Cause::WrongChecksum) => *state,
            Some(_) => EchoState::Rejected,
        };
        Some(mismatch.map_or(Ok(()), Err))
    }

    /// Checks the headers of a reply. It may return from another gateway, and by another switch.
    fn mismatch(&self, tunnel: &Tunnel, outer: OuterHeaders) -> Option<Cause> {
        let (switch, port) = outer.keys;
        if !self.sources.contains(&outer.source) {
            Some(Cause::ReplySource {
                seen: outer.source,
                expected: tunnel.outer.1,
            })
        } else if outer.udp_port != tunnel.udp_port {
            Some(Cause::ReplyPort {
                seen: outer.udp_port,
                expected: tunnel.udp_port,
            })
        } else if !self.keys.contains(&(switch.into(), port.into())) {
            Some(Cause::ReplyKeys {
                seen: outer.keys,
                expected: (tunnel.switch_key, tunnel.port_keys.0),
            })
        } else if outer.has_wrong_checksum {
            Some(Cause::WrongChecksum)
        } else {
            None
        }
    }
}
