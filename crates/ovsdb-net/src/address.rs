//! Addresses at which members accept connections from other members: `tcp:HOST:PORT` or `ssl:HOST:PORT`
//! (ovsdb-tool(1)).
//!
//! Files and messages keep an address in its original spelling. As one address has several spellings (`tcp:IP:PORT`,
//! `tcp:[IP]:PORT`), addresses are parsed before they are compared.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

/// Transport protocol of an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Transport {
    Tcp,
    /// TLS.
    Ssl,
}

/// An IP address or a host name. [`crate::names`] knows whether two of them are the same machine.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Host {
    V4(Ipv4Addr),
    /// An IPv6 address, with its network interface if that is given.
    V6(Ipv6Addr, Option<String>),
    /// A host name in lower case, without a trailing dot.
    Name(String),
}

/// Address of a member.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Address {
    Network {
        transport: Transport,
        host: Host,
        port: u16,
    },
    /// Path of a Unix domain socket on this machine. Open vSwitch's own tests use such addresses.
    Unix(String),
}

/// Reason why a text is not an address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// The address starts with neither `tcp:` nor `ssl:`.
    #[error("{0}: expected \"tcp\" or \"ssl\" address")]
    Transport(String),
    /// The host or the port is invalid.
    #[error("{0}: syntax error in address")]
    Syntax(String),
}

impl Address {
    /// Returns the host, or `None` for a Unix domain socket.
    pub fn host(&self) -> Option<&Host> {
        match self {
            Address::Network { host, .. } => Some(host),
            Address::Unix(_) => None,
        }
    }
}

impl From<IpAddr> for Host {
    fn from(ip: IpAddr) -> Host {
        match ip {
            IpAddr::V4(ip) => Host::V4(ip),
            IpAddr::V6(ip) => Host::V6(ip, None),
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_resolve())
    }
}

impl Host {
    /// Parses an IP address, with or without brackets, or a host name. Returns `None` for anything else, and for what
    /// looks like a mistyped IPv4 address: nobody should wait for that to resolve.
    pub fn parse(text: &str) -> Option<Host> {
        let bare = text.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
        if let Ok(ip) = bare.unwrap_or(text).parse::<IpAddr>() {
            return Some(ip.into());
        }
        let name = text.strip_suffix('.').unwrap_or(text);
        let labels: Vec<&str> = name.split('.').collect();
        let is_label = |label: &&str| {
            let is_allowed = |b: u8| b.is_ascii_alphanumeric() || b"-_".contains(&b);
            (1..=63).contains(&label.len())
                && !label.starts_with('-')
                && label.bytes().all(is_allowed)
        };
        let is_number = |label: &&str| label.bytes().all(|b| b.is_ascii_digit());
        let is_mistyped = labels.last().is_some_and(is_number)
            || labels.len() == 4 && labels[..3].iter().all(is_number);
        let is_name = name.len() <= 253 && labels.iter().all(is_label) && !is_mistyped;
        is_name.then(|| Host::Name(name.to_ascii_lowercase()))
    }

    /// Returns the host in an address such as `tcp:HOST:PORT`, or `None` if the text is not one.
    pub fn of_address(address: &str) -> Option<Host> {
        address.parse::<Address>().ok()?.host().cloned()
    }

    /// Returns the IP address, or `None` for a name.
    pub fn ip(&self) -> Option<IpAddr> {
        match self {
            Host::V4(ip) => Some((*ip).into()),
            Host::V6(ip, _) => Some((*ip).into()),
            Host::Name(_) => None,
        }
    }

    /// Returns the host with an IPv4-mapped IPv6 address as an IPv4 address.
    pub fn to_canonical(self) -> Host {
        self.ip().map_or(self, |ip| ip.to_canonical().into())
    }

    pub fn is_name(&self) -> bool {
        matches!(self, Host::Name(_))
    }

    /// Returns the host without brackets, in the format that a resolver accepts.
    pub fn to_resolve(&self) -> String {
        match self {
            Host::V4(ip) => ip.to_string(),
            Host::V6(ip, None) => ip.to_string(),
            Host::V6(ip, Some(scope)) => format!("{ip}%{scope}"),
            Host::Name(name) => name.clone(),
        }
    }
}

/// Returns whether two texts are the same address. Invalid addresses are compared as texts.
pub fn same_address(a: &str, b: &str) -> bool {
    a == b || matches!((a.parse::<Address>(), b.parse::<Address>()), (Ok(a), Ok(b)) if a == b)
}

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        let transport = match text.split_once(':') {
            Some(("unix", path)) => return Ok(Address::Unix(path.to_owned())),
            Some(("tcp", _)) => Transport::Tcp,
            Some(("ssl", _)) => Transport::Ssl,
            _ => return Err(AddressError::Transport(text.to_owned())),
        };
        let (host, port) =
            host_and_port(&text[4..]).ok_or_else(|| AddressError::Syntax(text.to_owned()))?;
        Ok(Address::Network {
            transport,
            host,
            port,
        })
    }
}

fn host_and_port(text: &str) -> Option<(Host, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let bracketed = host
        .strip_prefix('[')
        .and_then(|inside| inside.strip_suffix(']'));
    let host = match bracketed {
        Some(inside) => inside,
        // Without brackets, it is unclear which colon precedes the port.
        None if host.contains(':') => return None,
        None => host,
    };
    if host.is_empty() || !host.bytes().all(|b| b.is_ascii_graphic()) || host.contains(['[', ']']) {
        return None;
    }
    if port.is_empty() || !port.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let port = port.parse().ok()?;
    let host = if host.contains(':') {
        let (ip, scope) = match host.split_once('%') {
            Some((ip, scope)) => (ip, Some(scope.to_owned()).filter(|scope| !scope.is_empty())),
            None => (host, None),
        };
        Host::V6(ip.parse().ok()?, scope)
    } else {
        let relative = host.strip_suffix('.');
        let relative = relative.filter(|name| !name.is_empty() && !name.ends_with('.'));
        let host = relative.unwrap_or(host);
        host.parse()
            .map_or_else(|_| Host::Name(host.to_ascii_lowercase()), Host::V4)
    };
    Some((host, port))
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (transport, host, port) = match self {
            Address::Unix(path) => return write!(f, "unix:{path}"),
            Address::Network {
                transport,
                host,
                port,
            } => (transport, host, port),
        };
        f.write_str(match transport {
            Transport::Tcp => "tcp:",
            Transport::Ssl => "ssl:",
        })?;
        match host {
            Host::V4(ip) => write!(f, "{ip}"),
            Host::V6(ip, None) => write!(f, "[{ip}]"),
            Host::V6(ip, Some(scope)) => write!(f, "[{ip}%{scope}]"),
            Host::Name(name) => f.write_str(name),
        }?;
        write!(f, ":{port}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn different_spellings_are_same_address() {
        for (a, b) in [
            ("tcp:10.0.0.1:6647", "tcp:[10.0.0.1]:6647"),
            ("ssl:[fe80::1]:6648", "ssl:[FE80:0::0001]:6648"),
            ("tcp:[fe80::1%eth0]:1", "tcp:[fe80:0:0:0:0:0:0:1%eth0]:1"),
            ("tcp:Node-1:6647", "tcp:node-1:6647"),
            ("tcp:db1.test.:6647", "tcp:DB1.test:6647"),
            ("what", "what"),
        ] {
            assert!(same_address(a, b), "{a} {b}");
        }
        for (a, b) in [
            ("tcp:10.0.0.1:6647", "ssl:10.0.0.1:6647"),
            ("tcp:10.0.0.1:6647", "tcp:10.0.0.1:6648"),
            ("tcp:10.0.0.1:6647", "tcp:10.0.0.2:6647"),
            ("tcp:[fe80::1%eth0]:1", "tcp:[fe80::1%eth1]:1"),
            ("what", "else"),
        ] {
            assert!(!same_address(a, b), "{a} {b}");
        }
    }

    #[test]
    fn host_of_a_setting_is_an_address_or_a_plausible_name() {
        let parse = |text| Host::parse(text).map(|host| host.to_string());
        for (text, host) in [
            ("[FD00:0::1]", "fd00::1"),
            ("10.0.0.1", "10.0.0.1"),
            ("DB1.Test.", "db1.test"),
            ("3fa2_db-1", "3fa2_db-1"),
        ] {
            assert_eq!(parse(text).as_deref(), Some(host));
        }
        for text in [
            "",
            ".",
            "10.0.0",
            "10.0.0.256",
            "10.0.0.l",
            "db1:6647",
            "a..b",
            "-a",
            "a/24",
            "a;b",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn invalid_address_is_rejected() {
        for text in [
            "",
            "tcp",
            "tcp:",
            "tcp::5",
            "tcp:1.2.3.4",
            "tcp:1.2.3.4:",
            "tcp:1.2.3.4:70000",
            "tcp:1.2.3.4:-1",
            "tcp:1.2.3.4:+5",
            "tcp:1.2.3.4:0x10",
            "tcp:::1:5",
            "tcp:[::1:5",
            "tcp:[::1]5",
            "tcp:[::g]:5",
            "tcp:[]:5",
            "tcp:[[::1]]:5",
            "tcp:a b:5",
        ] {
            let error = text.parse::<Address>().unwrap_err();
            assert!(error.to_string().starts_with(text), "{error}");
        }
        assert_eq!(
            "udp:1.2.3.4:5".parse::<Address>().unwrap_err().to_string(),
            "udp:1.2.3.4:5: expected \"tcp\" or \"ssl\" address"
        );
        assert_eq!(
            "tcp:1.2.3.4".parse::<Address>().unwrap_err().to_string(),
            "tcp:1.2.3.4: syntax error in address"
        );
    }

    proptest! {
        #[test]
        fn printed_addresses_read_back(ip: IpAddr, port: u16, ssl: bool) {
            let transport = if ssl { Transport::Ssl } else { Transport::Tcp };
            let host = ip.into();
            let address = Address::Network { transport, host, port };
            prop_assert_eq!(address.to_string().parse(), Ok(address));
        }

        #[test]
        fn any_text_parses_without_panic(text in "(tcp:|ssl:|)[\\[\\]:%.0-9a-f]{0,20}\\PC{0,3}") {
            if let Ok(address) = text.parse::<Address>() {
                prop_assert_eq!(address.to_string().parse(), Ok(address));
            }
        }
    }
}
