//! Networks and addresses as they are compared: however they were written, equal ones are equal.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

const LINK_LOCAL: [IpNet; 2] = [
    IpNet::V4(Ipv4Net::new_assert(Ipv4Addr::new(169, 254, 0, 0), 16)),
    IpNet::V6(Ipv6Net::new_assert(
        Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0),
        10,
    )),
];

/// Parses `ADDRESS/LENGTH`. The address may have bits after the prefix.
///
/// The address is not left to `IpNet::from_str`, which accepts leading zeros that other programs take for octal.
///
/// # Errors
/// A text that names the invalid part.
pub fn parse_subnet(text: &str) -> Result<IpNet, String> {
    let (address, length) = text
        .split_once('/')
        .ok_or_else(|| format!("{text} is not a subnet (ADDRESS/LENGTH)"))?;
    let address = address
        .parse()
        .map_err(|_| format!("{address} is not an IP address"))?;
    let subnet = length.parse().map(|length| IpNet::new(address, length));
    match subnet {
        Ok(Ok(subnet)) => Ok(subnet),
        _ => Err(format!("{length} is not a prefix length")),
    }
}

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
        let prefix = match text.contains('/') {
            true => parse_subnet(text).ok(),
            false => text.parse::<IpAddr>().ok().map(IpNet::from),
        };
        match prefix {
            Some(prefix) => Network::Prefix(prefix.trunc()),
            None => Network::Text(text.into()),
        }
    }

    /// Returns whether the other network lies within this one or is the same.
    pub fn contains(&self, other: &Network) -> bool {
        match (self, other) {
            (Network::Prefix(outer), Network::Prefix(inner)) => outer.contains(inner),
            _ => self == other,
        }
    }

    /// Returns the smallest network that contains both.
    pub fn common(&self, other: &Network) -> Option<Network> {
        std::iter::successors(Some(self.clone()), Network::parent)
            .find(|outer| outer.contains(other))
    }

    /// Returns the network that is one bit shorter. `None` if there is none.
    pub fn parent(&self) -> Option<Network> {
        match self {
            Network::Prefix(prefix) => prefix.supernet().map(Network::Prefix),
            Network::Text(_) => None,
        }
    }

    /// Returns the last network in the order that lies within this one.
    pub fn end(&self) -> Network {
        match self {
            Network::Prefix(prefix) => Network::Prefix(prefix.broadcast().into()),
            Network::Text(_) => self.clone(),
        }
    }

    /// Returns whether this is the network of default routes, which contains all others.
    pub fn is_default(&self) -> bool {
        matches!(self, Network::Prefix(prefix) if prefix.prefix_len() == 0)
    }

    /// Returns whether this is a part of 169.254.0.0/16 or fe80::/10. No `ovn-ic` learns such routes.
    pub fn is_link_local(&self) -> bool {
        matches!(self, Network::Prefix(prefix) if LINK_LOCAL.iter().any(|all| all.contains(prefix)))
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
        ip(text).map_or_else(|| Address::Text(text.into()), Address::Ip)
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

fn ip(text: &str) -> Option<IpAddr> {
    let address = text.split_once('/').map_or(text, |(address, _)| address);
    address.parse().ok()
}

/// Returns the IP addresses of a port: `02:00:00:00:00:01 169.254.100.41/24 fe80::1/64` has two.
pub fn port_addresses(text: &str) -> impl Iterator<Item = IpAddr> + '_ {
    text.split([' ', ',']).filter_map(ip)
}

/// Returns the link-local IPv6 address that belongs to a port's MAC address. Routes to IPv6 networks have it as their
/// next hop if the port has no other IPv6 address.
pub fn link_local_address(port_addresses: &str) -> Option<IpAddr> {
    let mac = port_addresses.split(' ').next()?;
    let mut bytes = [0; 6];
    let mut parts = mac.split(':');
    for byte in &mut bytes {
        *byte = u8::from_str_radix(parts.next()?, 16).ok()?;
    }
    let [a, b, c, d, e, f] = bytes.map(u16::from);
    let is_whole = parts.next().is_none();
    is_whole.then(|| {
        let (first, last) = ((a ^ 2) << 8 | b, e << 8 | f);
        IpAddr::from([0xfe80, 0, 0, 0, first, c << 8 | 0xff, 0xfe00 | d, last])
    })
}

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
    fn networks_contain_longer_prefixes_of_their_own_family() {
        let contains = |a: &str, b: &str| Network::new(a).contains(&Network::new(b));
        assert!(contains("10.16.0.0/16", "10.16.128.0/17"));
        assert!(contains("10.16.0.0/16", "10.16.0.1/16"));
        assert!(!contains("10.16.128.0/17", "10.16.0.0/16"));
        assert!(!contains("10.16.0.0/16", "10.17.0.0/24"));
        assert!(contains("fd00::/8", "fd12::/128"));
        assert!(!contains("::/0", "10.0.0.0/8"));
        assert!(contains("x", "x"));
        assert!(!contains("x", "10.0.0.0/8"));
    }

    #[test]
    fn networks_within_another_are_ordered_up_to_its_end() {
        let ordered = [
            "10.0.0.0/8",
            "10.0.0.0/9",
            "10.128.0.0/9",
            "10.255.255.255",
            "11.0.0.0/8",
            "::/0",
            "x",
        ];
        let networks = ordered.map(Network::new);
        assert!(networks.is_sorted());
        assert_eq!(networks[0].end(), networks[3]);
        assert_eq!(
            networks[1].common(&networks[3]).as_ref(),
            Some(&networks[0])
        );
        assert_eq!(networks[0].common(&networks[5]), None);
    }

    #[test]
    fn link_local_networks_are_known() {
        let is_link_local = |text: &str| Network::new(text).is_link_local();
        assert!(is_link_local("169.254.100.0/24") && is_link_local("fe80:a9fe:64::/112"));
        assert!(is_link_local("febf::/10") && !is_link_local("fec0::/10"));
        assert!(!is_link_local("169.0.0.0/8") && !is_link_local("169.253.0.0/16"));
    }

    #[test]
    fn ports_have_addresses_without_prefix_length() {
        let text = "02:00:00:ab:cd:01 169.254.100.41/24,fe80:A9FE:64::29/112";
        let addresses: Vec<String> = port_addresses(text).map(|a| a.to_string()).collect();
        assert_eq!(addresses, ["169.254.100.41", "fe80:a9fe:64::29"]);
        let address = link_local_address(text).map(|address| address.to_string());
        assert_eq!(address.as_deref(), Some("fe80::ff:feab:cd01"));
        assert_eq!(link_local_address("router"), None);
        assert_eq!(link_local_address("02:00:00:ab:cd:01:02"), None);
    }
}
