//! Parses the endpoints of a trace from user input.

use ic_addresses::parse_endpoint;
use ic_rows::row::RowId;
use ic_view::text::{Text, text};
use ipnet::IpNet;

use crate::analysis::Analysis;

/// Where a trace begins or ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Endpoint {
    Zone(RowId),
    /// A subnet, or an address with the longest prefix.
    Network(IpNet),
}

/// Returns a text without what copying adds around it: spaces, a byte order mark, quotes, and a comma.
fn clean(text: &str) -> &str {
    ic_addresses::unquoted_with(text, "\u{200b}`,;")
}

impl Analysis {
    /// Reads an end of a trace. The name of a zone goes before an address that is spelled the same.
    ///
    /// # Errors
    /// A sentence that says what is wrong with it.
    pub(crate) fn endpoint(&self, typed: &str) -> Result<Endpoint, Text> {
        let text = clean(typed);
        if let Some(zone) = self.zone_id(typed).or_else(|| self.zone_id(text)) {
            return Ok(Endpoint::Zone(zone));
        }
        let why = match parse_endpoint(text) {
            Ok(network) => return Ok(Endpoint::Network(network)),
            Err(why) => why,
        };
        let lower = text.to_lowercase();
        let mut zones = self
            .zone_names
            .iter()
            .filter(|(name, _)| name.0.to_lowercase() == lower);
        if let (Some((_, zone)), None) = (zones.next(), zones.next()) {
            return Ok(Endpoint::Zone(*zone));
        }
        let text = text!(
            "\"{:name}\" is not an address, a subnet or the name of a zone",
            text
        );
        Err(if why.ends_with("prefix length") {
            text!("{}: its prefix length is not valid.", text)
        } else {
            text!("{}.", text)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_people_type_them() {
        for (typed, expected) in [
            (" \u{feff}\"10.16.0.2\",\r", "10.16.0.2/32"),
            ("10.16.0.2/16", "10.16.0.2/32"),
            ("10.16.0.0 / 16", "10.16.0.0/16"),
            ("10.16.0.2:8080", "10.16.0.2/32"),
            ("[10.16.0.2]", "10.16.0.2/32"),
            ("[10.16.0.2]:80", "10.16.0.2/32"),
            ("10.16.0.0/255.255.0.0", "10.16.0.0/16"),
            ("::FFFF:10.16.0.2", "10.16.0.2/32"),
            ("::ffff:10.16.0.0/112", "10.16.0.0/16"),
            ("[FD00:0:0::2]", "fd00::2/128"),
            ("[fd00::2]:443", "fd00::2/128"),
            ("[fd00::]/64", "fd00::/64"),
            ("'[fd00::2/64]'", "fd00::2/128"),
            ("fe80::1%eth0/64", "fe80::1/128"),
            ("0.0.0.0/0", "0.0.0.0/0"),
        ] {
            assert_eq!(
                parse_endpoint(clean(typed))
                    .map(|it| it.to_string())
                    .as_deref(),
                Ok(expected),
                "{typed}"
            );
        }
        for typed in [
            "",
            "/",
            "10.16.0.256",
            "10.16.0.2/33",
            "010.16.0.2",
            "10.16",
            "az1",
        ] {
            assert!(parse_endpoint(clean(typed)).is_err(), "{typed}");
        }
    }
}
