//! Sentences about bugs of some OVN releases. A zone's release is unknown, so they only name a possible cause.

use crate::text::{Text, text};

/// The manual lists the releases.
pub const IPV6_DENY_LIST: &str = "In many releases before OVN 25.03, an IPv6 entry of the deny list also denies unrelated IPv6 prefixes.";

/// Returns the advice for a remedy that gives a port another tunnel key.
pub fn stale_flows() -> Text {
    text!(
        "OVN before 24.03.2 can keep stale flows: if traffic does not return, run \
         `ovn-appctl -t ovn-controller recompute` on the gateways of all zones."
    )
}
