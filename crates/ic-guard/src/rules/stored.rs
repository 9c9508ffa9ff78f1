//! The rules as keys of `external_ids`. This is a storage format: every later version must be able to read it.
//!
//! A value is a list of words of the form `NAME=ITEM,ITEM`. In an item, `%XX` escapes a byte that would end it.

use std::fmt::Write as _;

use ic_addresses::{network_text, parse_network};
use ipnet::IpNet;

use super::{Hosts, ZoneRule};

/// The prefix of all rule keys.
pub const KEY_PREFIX: &str = "guard.";
/// The key of the mode.
pub const MODE_KEY: &str = "guard.mode";
pub(super) const ZONE_PREFIX: &str = "guard.zone.";

/// A client's role, other than being a zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It may do everything.
    Operator,
    /// It may read everything, and change nothing.
    Reader,
}

impl Role {
    pub const ALL: [Role; 2] = [Role::Operator, Role::Reader];

    /// Returns the word in keys and commands.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Operator => "operator",
            Role::Reader => "reader",
        }
    }

    pub(super) fn with_article(self) -> &'static str {
        match self {
            Role::Operator => "an operator",
            Role::Reader => "a reader",
        }
    }

    pub(super) fn of_key(key: &str) -> Option<Role> {
        let (word, _) = key.strip_prefix(KEY_PREFIX)?.split_once('.')?;
        Role::ALL.into_iter().find(|role| role.as_str() == word)
    }
}

/// Returns the key of a zone's rule.
pub fn zone_key(zone: &str) -> String {
    format!("{ZONE_PREFIX}{zone}")
}

impl Hosts {
    /// Returns the keys and values that give these hosts a role: one rule for each network and each certificate.
    pub fn entries(&self, role: Role) -> Vec<(String, String)> {
        let networks = self.from.iter().map(network_text);
        let networks = networks.map(|text| (text.clone(), format!("from={text}")));
        let certificates = self.certificates.iter().map(|name| {
            let value = format!("certificate={}", encode(name));
            (format!("certificate.{name}"), value)
        });
        networks
            .chain(certificates)
            .map(|(label, value)| (format!("{KEY_PREFIX}{}.{label}", role.as_str()), value))
            .collect()
    }
}

impl ZoneRule {
    /// Returns the stored form.
    pub fn to_value(&self) -> String {
        let networks = |list: &[IpNet]| list.iter().map(network_text).collect::<Vec<_>>();
        let names = |list: &[String]| list.iter().map(|name| encode(name)).collect::<Vec<_>>();
        let limit = self.max_prefixes.iter().map(u32::to_string).collect();
        let words = [
            ("from", networks(&self.hosts.from)),
            ("certificate", names(&self.hosts.certificates)),
            ("prefixes", networks(&self.prefixes)),
            ("max-prefixes", limit),
            ("switches", names(&self.switches)),
            ("formerly", names(&self.former_names)),
        ];
        words
            .iter()
            .filter(|(_, items)| !items.is_empty())
            .map(|(name, items)| format!("{name}={}", items.join(",")))
            .collect::<Vec<_>>()
            .join(" ")
    }
}

/// Returns the readable part of a stored rule, and its first error.
///
/// An unknown word is an error, as a later version may use it to restrict the rule.
pub(super) fn parse_value(value: &str) -> (ZoneRule, Option<String>) {
    let mut rule = ZoneRule::default();
    let mut first_error = None;
    for word in value.split_whitespace() {
        let Some((name, items)) = word.split_once('=') else {
            first_error.get_or_insert(format!("\"{word}\" is not NAME=VALUE"));
            continue;
        };
        if items.ends_with(',') {
            first_error.get_or_insert(format!("\"{word}\" ends with a comma"));
        }
        for item in items.split(',') {
            if let Err(error) = add_item(&mut rule, name, item) {
                first_error.get_or_insert(error);
            }
        }
    }
    if rule.hosts.is_empty() {
        first_error.get_or_insert("it has neither from= nor certificate=".into());
    }
    (rule, first_error)
}

fn add_item(rule: &mut ZoneRule, name: &str, item: &str) -> Result<(), String> {
    match name {
        "from" => add_network(&mut rule.hosts.from, item)?,
        "certificate" => rule.hosts.certificates.push(decode(item)?),
        "prefixes" => add_network(&mut rule.prefixes, item)?,
        "switches" => rule.switches.push(decode(item)?),
        "formerly" => rule.former_names.push(decode(item)?),
        "max-prefixes" => match (item.parse(), rule.max_prefixes) {
            (Ok(limit), None) => rule.max_prefixes = Some(limit),
            (Ok(_), Some(_)) => return Err("max-prefixes has two values".into()),
            (Err(_), _) => return Err(format!("max-prefixes \"{item}\" is not a number")),
        },
        _ => return Err(format!("\"{name}\" is not a known part of a rule")),
    }
    Ok(())
}

/// Adds a network. If only its prefix length is unreadable, returns an error but still adds the network that was most
/// likely meant, so that a typo does not free it for others. The guess is the address without its trailing zero bytes,
/// and no wider than a /16 or /48.
fn add_network(networks: &mut Vec<IpNet>, item: &str) -> Result<(), String> {
    let parsed = parse_network(item);
    let likely = || {
        let host = parse_network(item.split_once('/')?.0).ok()?;
        let shortest = if host.addr().is_ipv6() { 48 } else { 16 };
        let lengths = (shortest..=host.prefix_len()).step_by(8);
        let mut all = lengths.filter_map(|length| IpNet::new(host.addr(), length).ok());
        all.find(|network| *network == network.trunc())
    };
    networks.extend(parsed.as_ref().ok().copied().or_else(likely));
    parsed.map(drop)
}

pub(super) fn encode(name: &str) -> String {
    escape(name, |c| {
        c.is_whitespace() || c.is_control() || c == ',' || c == '%'
    })
}

/// Writes each byte of the selected characters as `%XX`.
pub(super) fn escape(name: &str, is_special: impl Fn(char) -> bool) -> String {
    let mut text = String::new();
    for c in name.chars() {
        if is_special(c) {
            for byte in c.encode_utf8(&mut [0; 4]).bytes() {
                // Writing to a String cannot fail.
                let _ = write!(text, "%{byte:02X}");
            }
        } else {
            text.push(c);
        }
    }
    text
}

pub(super) fn decode(item: &str) -> Result<String, String> {
    let mut parts = item.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    let wrong = || format!("\"{item}\" is empty or has a wrong escape (%XX)");
    for part in parts {
        let (digits, rest) = part.split_at_checked(2).ok_or_else(wrong)?;
        bytes.push(u8::from_str_radix(digits, 16).map_err(|_| wrong())?);
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes)
        .ok()
        .filter(|name| !name.is_empty())
        .ok_or_else(wrong)
}
