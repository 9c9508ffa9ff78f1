//! Parses IP prefixes and MAC addresses. The guard, the findings and the zone checks must agree on what a value means.
//!
//! Values from database rows are parsed strictly: an address with leading zeros is invalid, because some programs read
//! it as octal. [`parse_network`], [`parse_networks`] and [`parse_endpoint`] also accept the looser forms of user
//! input.

mod port;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;

pub use port::{PortAddresses, port_addresses, port_words};

/// Length of `::ffff:0:0/96`, under which an IPv6 socket shows its IPv4 clients.
const MAPPED_LENGTH: u8 = 96;

/// An Ethernet address.
pub type Mac = [u8; 6];

/// Reads an Ethernet address.
pub fn parse_mac(text: &str) -> Option<Mac> {
    let bytes = text.split(':').map(|it| u8::from_str_radix(it, 16).ok());
    bytes.take(7).collect::<Option<Vec<u8>>>()?.try_into().ok()
}

/// Formats an Ethernet address.
pub fn mac_text(mac: Mac) -> String {
    mac.map(|byte| format!("{byte:02x}")).join(":")
}

/// Parses an IP address, ignoring any prefix length.
pub fn parse_ip(text: &str) -> Option<IpAddr> {
    text.split('/').next()?.parse().ok()
}

/// Parses `ADDRESS/LENGTH`. The address may have bits after the prefix.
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

/// Parses an address with an optional prefix length, and keeps its host bits.
pub fn parse_prefix(text: &str) -> Option<IpNet> {
    let host = || text.parse::<IpAddr>().ok().map(IpNet::from);
    parse_subnet(text).ok().or_else(host)
}

/// Parses the `ip_prefix` of a route, and clears its host bits.
pub fn route_prefix(text: &str) -> Option<IpNet> {
    Some(parse_prefix(text)?.trunc())
}

/// Returns whether a prefix is within 169.254.0.0/16 or fe80::/10. `ovn-ic` neither advertises nor learns such prefixes.
pub fn is_link_local(prefix: IpNet) -> bool {
    match prefix {
        IpNet::V4(it) => it.prefix_len() >= 16 && it.addr().is_link_local(),
        IpNet::V6(it) => it.prefix_len() >= 10 && it.addr().is_unicast_link_local(),
    }
}

/// Returns whether an address is within fe80::/64. For next hops, `ovn-ic` rejects only this narrower range, so transit
/// switches can use other link-local networks.
pub fn is_link_local_hop(address: IpAddr) -> bool {
    matches!(address, IpAddr::V6(address) if address.segments()[..4] == [0xfe80, 0, 0, 0])
}

/// Returns a text without the spaces, quotes and byte order mark around it.
pub fn unquoted(text: &str) -> &str {
    unquoted_with(text, "")
}

/// Returns a text as [`unquoted`] does, and also without the characters in `further` around it.
pub fn unquoted_with<'a>(text: &'a str, further: &str) -> &'a str {
    let is_quote = |c| "\"'‘’“”\u{feff}".contains(c);
    text.trim_matches(|c: char| c.is_whitespace() || is_quote(c) || further.contains(c))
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
    let Ok(address) = address.parse::<IpAddr>() else {
        return Err(wrong(
            "expected an IP address without a port, or ADDRESS/LENGTH such as 10.0.1.0/24".into(),
        ));
    };
    let host = IpNet::from(address);
    let network = match length {
        None => host,
        Some(length) => length
            .parse()
            .ok()
            .and_then(|length| IpNet::new(address, length).ok())
            .ok_or_else(|| {
                wrong(format!(
                    "the length must be a number from 0 to {}",
                    host.prefix_len()
                ))
            })?,
    };
    Ok(unmapped(network).trunc())
}

/// Converts an IPv4-mapped network to the IPv4 network.
fn unmapped(network: IpNet) -> IpNet {
    let length = network.prefix_len().checked_sub(MAPPED_LENGTH);
    match (network.addr().to_canonical(), length) {
        (address @ IpAddr::V4(_), Some(length)) => IpNet::new(address, length).unwrap_or(network),
        _ => network,
    }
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

/// Returns a network as people write it: a single host without its length.
pub fn network_text(network: &IpNet) -> String {
    if network.prefix_len() == network.max_prefix_len() {
        network.addr().to_string()
    } else {
        network.to_string()
    }
}

/// Parses a trace endpoint. `10.16.0.2/16` is an address, as `ip address` prints it; `10.16.0.0/16` is a subnet.
pub fn parse_endpoint(text: &str) -> Result<IpNet, String> {
    let bare = text.replace(['[', ']'], "");
    let with_port = text.parse::<SocketAddr>().or_else(|_| bare.parse());
    let text = with_port.map_or(bare, |it| it.ip().to_string());
    let (address, length) = match text.split_once('/') {
        Some((address, length)) => (address, Some(length.trim())),
        None => (text.as_str(), None),
    };
    // The scope of a link-local address, as in fe80::1%eth0.
    let address = address.split('%').next().unwrap_or_default().trim();
    let network = match length {
        Some(length) => match length.parse().map(ipnet::ipv4_mask_to_prefix) {
            Ok(Ok(bits)) => parse_subnet(&format!("{address}/{bits}"))?,
            _ => parse_subnet(&format!("{address}/{length}"))?,
        },
        None => address.parse::<IpAddr>().map_err(|_| String::new())?.into(),
    };
    let is_subnet = network == network.trunc();
    Ok(unmapped(if is_subnet {
        network
    } else {
        network.addr().into()
    }))
}
