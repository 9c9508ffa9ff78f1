//! Numeric order of IP prefixes.

use std::net::IpAddr;

/// Returns the sort key of a prefix. IPv4 comes first, then IPv6, then other texts.
pub fn sort_key(prefix: &str) -> (bool, Option<IpAddr>, Option<u8>, &str) {
    let (address, length) = match prefix.split_once('/') {
        Some((address, length)) => (address, length.parse().ok()),
        None => (prefix, None),
    };
    let address = address.parse().ok();
    (address.is_none(), address, length, prefix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_are_sorted_numerically() {
        let sorted = [
            "9.0.0.0/8",
            "10.0.0.0/8",
            "10.0.0.0/16",
            "10.0.9.1",
            "10.0.10.0/24",
            "fd00::/8",
            "default",
        ];
        let mut prefixes = sorted;
        prefixes.reverse();
        prefixes.sort_by(|a, b| sort_key(a).cmp(&sort_key(b)));
        assert_eq!(prefixes, sorted);
    }
}
