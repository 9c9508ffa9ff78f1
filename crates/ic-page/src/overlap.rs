//! Draws a subnet that lies within another one.

use std::net::IpAddr;

use ic_addresses::parse_subnet;
use ic_view::view::{Finding, FindingKind, Subject};
use maud::{Markup, html};

use crate::elements::{address, name};

/// Length of the whole line, in percent.
const WHOLE: f64 = 100.0;
/// Minimum length of the inner subnet, in percent, so that it can be seen.
const MIN_WIDTH: f64 = 1.0;

/// A subnet as the range of its addresses.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Range {
    first: u128,
    /// The number of addresses. A float, as 2^128 is no `u128`.
    size: f64,
    is_v6: bool,
}

impl Range {
    fn parse(network: &str) -> Option<Range> {
        let network = parse_subnet(network).ok()?;
        let (first, is_v6) = match network.addr() {
            IpAddr::V4(address) => (u128::from(address.to_bits()), false),
            IpAddr::V6(address) => (address.to_bits(), true),
        };
        let host_bits = i32::from(network.max_prefix_len() - network.prefix_len());
        Some(Range {
            first,
            size: 2f64.powi(host_bits),
            is_v6,
        })
    }

    /// Returns where another range begins in this one and how long it is, in percent. `None` if it is not smaller and
    /// inside.
    fn place_of(&self, inner: &Range) -> Option<(f64, f64)> {
        let offset = inner.first.checked_sub(self.first)? as f64;
        let is_inside =
            self.is_v6 == inner.is_v6 && inner.size < self.size && offset + inner.size <= self.size;
        let percent = |part: f64| part / self.size * WHOLE;
        is_inside.then(|| (percent(offset), percent(inner.size)))
    }
}

/// Returns the picture, if a finding is about two subnets of which one is within the other.
pub fn picture(finding: &Finding) -> Option<Markup> {
    if finding.kind != FindingKind::SubnetOverlap {
        return None;
    }
    let subnets = finding.subjects.iter().filter_map(|subject| match subject {
        Subject::Subnet { zone, network } => Some((zone, network, Range::parse(network)?)),
        _ => None,
    });
    let subnets: Vec<_> = subnets.collect();
    let [one, other] = subnets.as_slice() else {
        return None;
    };
    let (outer, inner, (start, width)) = match one.2.place_of(&other.2) {
        Some(place) => (one, other, place),
        None => (other, one, other.2.place_of(&one.2)?),
    };
    let label = |(zone, network, _): &(&String, &String, Range)| {
        html! { p { (name(zone)) " " (address(network)) } }
    };
    let width = width.max(MIN_WIDTH);
    let start = start.min(WHOLE - width);
    // The labels are not part of the drawing, which could not wrap them.
    Some(html! {
        div.range {
            (label(outer))
            svg role="img" aria-label="contains" {
                rect x="0" y="1" width="100%" height="14" rx="3" {}
                rect.inner x=(percent(start)) y="1" width=(percent(width)) height="14" rx="2" {}
            }
            (label(inner))
        }
    })
}

fn percent(number: f64) -> String {
    format!("{number:.1}%")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(outer: &str, inner: &str) -> Option<(f64, f64)> {
        Range::parse(outer)?.place_of(&Range::parse(inner)?)
    }

    #[test]
    fn inner_subnet_has_its_place_in_the_outer_one() {
        assert_eq!(place("10.16.0.0/16", "10.16.128.0/17"), Some((50.0, 50.0)));
        assert_eq!(place("10.0.0.0/8", "10.64.0.0/10"), Some((25.0, 25.0)));
        assert_eq!(place("::/0", "8000::/1"), Some((50.0, 50.0)));
        for (outer, inner) in [
            ("10.16.0.0/16", "10.16.0.0/16"),
            ("10.16.0.0/16", "10.17.0.0/24"),
            ("10.16.0.0/24", "10.16.0.0/16"),
            ("0.0.0.0/0", "::/1"),
            ("::/129", "::/1"),
            ("x", "10.0.0.0/8"),
        ] {
            assert_eq!(place(outer, inner), None, "{outer} {inner}");
        }
    }
}
