//! Parses the `address` column of a transit switch port.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::{Mac, parse_ip, parse_mac, parse_subnet};

/// Splits a port's address into its MAC address, IP addresses and keywords.
pub fn port_words(text: &str) -> impl Iterator<Item = &str> {
    text.split([' ', '\t', ',']).filter(|word| !word.is_empty())
}

/// Returns the IP addresses of a port: `02:00:00:00:00:01 169.254.100.41/24 fe80::1/64` has two.
pub fn port_addresses(text: &str) -> impl Iterator<Item = IpAddr> + '_ {
    port_words(text).filter_map(parse_ip)
}

/// The parts of a port's address, such as `02:00:00:00:00:01 169.254.100.41/24`.
#[derive(Debug, Default)]
pub struct PortAddresses {
    pub mac: Option<Mac>,
    /// The addresses with their prefix lengths.
    pub networks: Vec<IpNet>,
    /// The addresses without one.
    pub bare: Vec<IpAddr>,
    /// The first word that cannot be read.
    pub invalid: Option<String>,
}

impl PortAddresses {
    pub fn new(text: &str) -> PortAddresses {
        let mut parts = PortAddresses::default();
        for word in port_words(text) {
            if let Ok(network) = parse_subnet(word) {
                parts.networks.push(network);
            } else if let Ok(address) = word.parse() {
                parts.bare.push(address);
            } else if let Some(mac) = parse_mac(word) {
                parts.mac.get_or_insert(mac);
            } else if !["router", "unknown", "dynamic"].contains(&word) {
                parts.invalid.get_or_insert_with(|| word.to_owned());
            }
        }
        parts
    }

    /// Returns the IP addresses.
    pub fn ips(&self) -> impl Iterator<Item = IpAddr> {
        let with_length = self.networks.iter().map(IpNet::addr);
        with_length.chain(self.bare.iter().copied())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_have_addresses_without_prefix_length() {
        let text = "02:00:00:ab:cd:01 169.254.100.41/24,fe80:A9FE:64::29/112";
        let addresses: Vec<String> = port_addresses(text).map(|a| a.to_string()).collect();
        assert_eq!(addresses, ["169.254.100.41", "fe80:a9fe:64::29"]);
        let parts = PortAddresses::new(text);
        assert_eq!(parts.mac, Some([2, 0, 0, 0xab, 0xcd, 1]));
        assert_eq!((parts.networks.len(), parts.invalid), (2, None));
        let parts = PortAddresses::new("router 10.0.0.1 10.0.0.2/33 02:00");
        assert_eq!((parts.mac, parts.bare.len()), (None, 1));
        assert_eq!(parts.invalid.as_deref(), Some("10.0.0.2/33"));
    }
}
