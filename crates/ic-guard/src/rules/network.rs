//! Networks as people type them, and an index for the longest match.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;

use ipnet::IpNet;

/// Length of `::ffff:0:0/96`, under which an IPv6 socket shows its IPv4 clients.
const MAPPED_LENGTH: u8 = 96;

/// Returns a text without the spaces, quotes and byte order mark around it.
pub fn unquoted(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || "\"'‘’“”\u{feff}".contains(c))
}

/// Parses a network or an address, in quotes or brackets or neither. Bits after the prefix are cleared, and an
/// IPv4-mapped network becomes the IPv4 network.
///
/// # Errors
/// A text that names the input and what is wrong with it.
pub fn parse_network(text: &str) -> Result<IpNet, String> {
    let text = unquoted(text);
    let wrong = |why: String| format!("\"{text}\" is not a network: {why}");
    let (address, length) = match without_brackets(text).split_once('/') {
        Some((address, length)) => (without_brackets(address.trim()), Some(length.trim())),
        None => (without_brackets(text), None),
    };
    // `IpNet::from_str` would accept leading zeros, which other programs take for octal.
    let Ok(address) = address.parse::<IpAddr>() else {
        return Err(wrong(
            "expected an IP address without a port, or ADDRESS/LENGTH such as 10.0.1.0/24".into(),
        ));
    };
    let host = IpNet::from(address);
    let network = match length {
        None => host,
        Some(length) => (length.parse().ok())
            .and_then(|length| IpNet::new(address, length).ok())
            .ok_or_else(|| {
                wrong(format!(
                    "the length must be a number from 0 to {}",
                    host.prefix_len()
                ))
            })?,
    };
    let unmapped = match (address, address.to_canonical()) {
        (IpAddr::V6(_), mapped @ IpAddr::V4(_)) => (network.prefix_len())
            .checked_sub(MAPPED_LENGTH)
            .and_then(|length| IpNet::new(mapped, length).ok()),
        _ => None,
    };
    Ok(unmapped.unwrap_or(network).trunc())
}

fn without_brackets(text: &str) -> &str {
    let inner = text.strip_prefix('[').and_then(|t| t.strip_suffix(']'));
    inner.map_or(text, str::trim)
}

/// Parses networks that commas, semicolons, line ends or spaces separate. The result is sorted, without duplicates.
///
/// # Errors
/// A text that names the first wrong network, or says that there is none.
pub fn parse_networks(text: &str) -> Result<Vec<IpNet>, String> {
    let parse_list = |list: &str| {
        let mut networks = BTreeSet::new();
        for item in list.split([',', ';', '\n']).map(unquoted) {
            // A space may also stand inside a network, as in `10.0.0.0 / 8`.
            if let Ok(network) = parse_network(item) {
                networks.insert(network);
                continue;
            }
            for word in item.split_whitespace() {
                networks.insert(parse_network(word)?);
            }
        }
        Ok::<_, String>(networks)
    };
    let text = unquoted(text);
    // Brackets may be those of IPv6 addresses, or of a whole list as in JSON.
    let networks =
        parse_list(text).or_else(|error| parse_list(without_brackets(text)).or(Err(error)))?;
    if networks.is_empty() {
        return Err("the list of networks is empty".into());
    }
    Ok(networks.into_iter().collect())
}

/// Reads the `ip_prefix` of a route as `ovn-ic` does, and clears the bits after the prefix. `None` if it is not one.
pub fn route_prefix(text: &str) -> Option<IpNet> {
    let Some((address, length)) = text.split_once('/') else {
        return text.parse::<IpAddr>().ok().map(IpNet::from);
    };
    let network = IpNet::new(address.parse().ok()?, length.parse().ok()?);
    Some(network.ok()?.trunc())
}

/// Returns a network as people write it: a single host without its length.
pub fn network_text(network: &IpNet) -> String {
    match network.prefix_len() == network.max_prefix_len() {
        true => network.addr().to_string(),
        false => network.to_string(),
    }
}

/// A map from networks, whose lookups take one step for each prefix length in use.
#[derive(Debug, Clone, Default)]
pub(super) struct NetworkMap<T> {
    values: HashMap<IpNet, T>,
    lengths: BTreeSet<u8>,
}

impl<T: Default> NetworkMap<T> {
    pub(super) fn entry(&mut self, network: IpNet) -> &mut T {
        self.lengths.insert(network.prefix_len());
        self.values.entry(network.trunc()).or_default()
    }

    /// Returns the entries that contain a network or are equal to it, the longest first.
    pub(super) fn containing(&self, network: IpNet) -> impl Iterator<Item = (IpNet, &T)> {
        let lengths = self.lengths.range(..=network.prefix_len()).rev();
        lengths.filter_map(move |length| {
            let outer = IpNet::new(network.addr(), *length).ok()?.trunc();
            Some((outer, self.values.get(&outer)?))
        })
    }
}
