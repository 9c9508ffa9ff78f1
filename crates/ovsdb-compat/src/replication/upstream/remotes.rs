//! Addresses of another server, in the syntax of active connection methods (ovsdb(7), "Connection Methods").

use std::path::Path;

use ovsdb::{Uuid, atom};
use ovsdb_net::address::Address;

use ovsdb_server::dial;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SourceRemote {
    /// The configured text.
    pub(crate) name: String,
    /// The parsed address. `None` if the text is invalid, which makes each connection attempt fail.
    pub(crate) address: Option<Address>,
}

/// The addresses of one server, or of the members of one cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceRemotes {
    text: String,
    all: Vec<SourceRemote>,
    /// The ID of the expected cluster. `None` accepts any.
    cluster: Option<Uuid>,
}

impl SourceRemotes {
    /// Parses a comma-separated list of `tcp:HOST[:PORT]`, `ssl:HOST[:PORT]` and `unix:PATH`, with an optional
    /// `cid:UUID`. Paths are relative to `run_dir`.
    pub fn parse(text: &str, run_dir: &Path) -> SourceRemotes {
        let mut remotes = SourceRemotes {
            text: text.to_owned(),
            all: Vec::new(),
            cluster: None,
        };
        for part in split(text) {
            let cluster = part.strip_prefix("cid:").and_then(atom::parse_uuid);
            match cluster {
                Some(cluster) if remotes.cluster.is_none() => remotes.cluster = Some(cluster),
                _ => remotes.all.push(SourceRemote {
                    name: part.to_owned(),
                    address: parse_address(part, run_dir),
                }),
            }
        }
        remotes
    }

    /// Returns the text from which the remotes were parsed.
    pub fn text(&self) -> &str {
        &self.text
    }

    pub(crate) fn all(&self) -> &[SourceRemote] {
        &self.all
    }

    pub(crate) fn cluster(&self) -> Option<Uuid> {
        self.cluster
    }

    /// Returns whether the list has a remote with this text.
    pub(crate) fn contains(&self, name: &str) -> bool {
        self.all.iter().any(|remote| remote.name == name)
    }

    /// Returns whether connections to a remote are probed: all but those over Unix sockets.
    pub(crate) fn is_probed(remote: &SourceRemote) -> bool {
        !matches!(remote.address, Some(Address::Unix(_)))
    }
}

/// Splits a list at the commas that precede a connection method. Other commas are parts of paths.
fn split(text: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut rest = text.trim_start_matches([' ', '\t']);
    while !rest.is_empty() {
        let mut commas = rest.match_indices(',').map(|(position, _)| position);
        let end = commas.find(|position| starts_with_method(&rest[position + 1..]));
        let (part, following) = match end {
            Some(end) => (&rest[..end], &rest[end + 1..]),
            None => (rest, ""),
        };
        parts.push(part.trim_end_matches([' ', '\t']));
        rest = following.trim_start_matches([' ', '\t']);
    }
    parts
}

/// Returns whether the text starts with the name of a connection method and a colon.
fn starts_with_method(text: &str) -> bool {
    let text = text.trim_start_matches([' ', '\t']);
    let letters = text.bytes().take_while(u8::is_ascii_alphabetic).count();
    letters > 0 && text.as_bytes().get(letters) == Some(&b':')
}

fn parse_address(text: &str, run_dir: &Path) -> Option<Address> {
    match dial::address(text) {
        Ok(Address::Unix(path)) => {
            let path = run_dir.join(path);
            Some(Address::Unix(path.to_str()?.to_owned()))
        }
        Ok(address) => Some(address),
        Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> (Vec<Option<String>>, Option<Uuid>) {
        let remotes = SourceRemotes::parse(text, Path::new("/run"));
        assert_eq!(remotes.text(), text);
        let address = |remote: &SourceRemote| remote.address.as_ref().map(Address::to_string);
        (
            remotes.all().iter().map(address).collect(),
            remotes.cluster(),
        )
    }

    #[test]
    fn remotes_and_cluster_id_are_parsed_from_list() {
        let id = Uuid::from_u128(7);
        for (text, addresses, cluster) in [
            ("", vec![], None),
            ("tcp:1.2.3.4:5", vec![Some("tcp:1.2.3.4:5")], None),
            (
                "tcp:[::1]:5, ssl:host,cid:00000000-0000-0000-0000-000000000007",
                vec![Some("tcp:[::1]:5"), Some("ssl:host:6640")],
                Some(id),
            ),
            (
                "unix:a,b.sock,unix:/c.sock",
                vec![Some("unix:/run/a,b.sock"), Some("unix:/c.sock")],
                None,
            ),
            ("tcp:1.2.3.4", vec![Some("tcp:1.2.3.4:6640")], None),
            ("ptcp:5", vec![None], None),
        ] {
            let addresses: Vec<_> = addresses.iter().map(|a| a.map(str::to_owned)).collect();
            assert_eq!(parse(text), (addresses, cluster), "{text}");
        }
    }
}
