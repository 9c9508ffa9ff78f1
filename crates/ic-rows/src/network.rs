//! Normalized networks and addresses, which compare equal regardless of their notation.

use std::fmt;
use std::net::IpAddr;

use ic_addresses::{is_link_local, parse_ip, route_prefix};
use ipnet::IpNet;

/// A network. In their order, each one is directly followed by those that lie within it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Network {
    /// An IP network. Bits after the prefix are 0, which the order depends on.
    Prefix(IpNet),
    /// What cannot be read, as it was written.
    Text(Box<str>),
}

impl Network {
    /// Reads a network such as `10.16.0.1/16`, or an address.
    pub fn new(text: &str) -> Network {
        route_prefix(text).map_or_else(|| Network::Text(text.into()), Network::Prefix)
    }

    /// Returns whether this is a part of 169.254.0.0/16 or fe80::/10. No `ovn-ic` learns such routes.
    pub fn is_link_local(&self) -> bool {
        matches!(self, Network::Prefix(prefix) if is_link_local(*prefix))
    }
}

impl fmt::Display for Network {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Network::Prefix(prefix) => write!(out, "{prefix}"),
            Network::Text(text) => out.write_str(text),
        }
    }
}

/// An IP address, or what stands in its place.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Address {
    Ip(IpAddr),
    /// What cannot be read, as it was written.
    Text(Box<str>),
}

impl Address {
    /// Reads an address. A prefix length is ignored.
    pub fn new(text: &str) -> Address {
        parse_ip(text).map_or_else(|| Address::Text(text.into()), Address::Ip)
    }

    /// Returns the address, or `None` if it cannot be read.
    pub fn ip(&self) -> Option<IpAddr> {
        match self {
            Address::Ip(address) => Some(*address),
            Address::Text(_) => None,
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Ip(address) => address.fmt(out),
            Address::Text(text) => out.write_str(text),
        }
    }
}

ic_view::text::arguments_as_words!(Address, Network);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_are_equal_in_any_spelling() {
        for (written, expected) in [
            ("10.16.0.1/16", "10.16.0.0/16"),
            ("10.16.0.254/16", "10.16.0.0/16"),
            ("10.16.0.1", "10.16.0.1/32"),
            ("0.0.0.0/0", "0.0.0.0/0"),
            ("FD00:0:0::1/64", "fd00::/64"),
            ("fd00::1", "fd00::1/128"),
            ("::/0", "::/0"),
            ("10.16.0.0/33", "10.16.0.0/33"),
            ("10.16.0.0/x", "10.16.0.0/x"),
            ("010.16.0.1/16", "010.16.0.1/16"),
            ("", ""),
        ] {
            assert_eq!(Network::new(written).to_string(), expected);
        }
        assert_eq!(
            Network::new("10.0.0.0/33"),
            Network::Text("10.0.0.0/33".into())
        );
    }

    #[test]
    fn networks_are_directly_followed_by_those_within_them() {
        let ordered = [
            "10.0.0.0/8",
            "10.0.0.0/9",
            "10.128.0.0/9",
            "10.255.255.255",
            "11.0.0.0/8",
            "::/0",
            "x",
        ];
        assert!(ordered.map(Network::new).is_sorted());
    }

    #[test]
    fn link_local_networks_are_known() {
        let is_link_local = |text: &str| Network::new(text).is_link_local();
        assert!(is_link_local("169.254.100.0/24") && is_link_local("fe80:a9fe:64::/112"));
        assert!(is_link_local("febf::/10") && !is_link_local("fec0::/10"));
        assert!(!is_link_local("169.0.0.0/8") && !is_link_local("169.253.0.0/16"));
    }
}
