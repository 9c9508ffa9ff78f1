//! Checks the `Host` header, to prevent DNS rebinding.
//!
//! A malicious site can point its own name at this server's address, and could then read the responses as same-origin.
//! Content for browsers is therefore served only under names that such a site cannot have.

use std::net::{IpAddr, Ipv6Addr};

/// The names under which browsers may use the server, besides IP addresses and `localhost`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AllowedHosts {
    own: String,
    configured: Vec<String>,
}

impl AllowedHosts {
    /// Allows the configured names and the machine's own host name.
    pub fn new(configured: &[String]) -> AllowedHosts {
        let system = rustix::system::uname();
        AllowedHosts::with_own(&system.nodename().to_string_lossy(), configured)
    }

    fn with_own(own: &str, configured: &[String]) -> AllowedHosts {
        AllowedHosts {
            own: normalize(own),
            configured: configured.iter().map(|name| normalize(name)).collect(),
        }
    }

    /// Returns whether a request with this `Host` may be served. Browsers always send one.
    pub fn allow(&self, host: Option<&str>) -> bool {
        let Some(host) = host else {
            return true;
        };
        let Some(name) = without_port(host).map(normalize) else {
            return false;
        };
        let is_own = |name: &str| {
            // Also allow the host name without its domain, which no outside site can have.
            let short = self.own.split('.').next().unwrap_or_default();
            !name.is_empty() && (name == self.own || name == short)
        };
        name.parse::<IpAddr>().is_ok()
            || name == "localhost"
            || name.ends_with(".localhost")
            || is_own(&name)
            || self.configured.contains(&name)
    }
}

/// Returns the host without the port. `None` if it is malformed.
fn without_port(host: &str) -> Option<&str> {
    let (name, port) = match host.strip_prefix('[') {
        Some(rest) => {
            let (address, port) = rest.split_once(']')?;
            address.parse::<Ipv6Addr>().ok()?;
            (address, port)
        }
        None => host.split_at(host.find(':').unwrap_or(host.len())),
    };
    let port = port.strip_prefix(':').unwrap_or(port);
    port.bytes()
        .all(|byte| byte.is_ascii_digit())
        .then_some(name)
}

fn normalize(name: &str) -> String {
    let name = name.trim();
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_no_foreign_page_can_have_are_allowed() {
        let hosts = AllowedHosts::with_own("node1.example.com", &["IC.example.org.".to_owned()]);
        for host in [
            "192.168.65.3:6649",
            "192.168.65.3",
            "[fd00::3]:6649",
            "[::1]",
            "localhost:6649",
            "LOCALHOST.",
            "node1:6649",
            "node1.example.com",
            "ic.example.org:80",
        ] {
            assert!(hosts.allow(Some(host)), "{host}");
        }
        assert!(hosts.allow(None), "no browser leaves it out");
        for host in [
            "",
            ":6649",
            "evil.example",
            "node1.evil.example",
            "localhost.evil.example",
            "192.168.65.3.evil.example",
            "evil.example:localhost",
            "[evil.example]",
            "[::1",
            "example.com",
        ] {
            assert!(!hosts.allow(Some(host)), "{host}");
        }
        let nameless = AllowedHosts::with_own("", &[]);
        assert!(!nameless.allow(Some("")) && !nameless.allow(Some(".")));
    }
}
