//! The addresses of passive remotes that have host names. Nothing here waits for a name server.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;

use ovsdb_net::address::Host;
use ovsdb_net::names;

use super::DesiredRemotes;
use crate::remote::NetworkTarget;

/// Maximum number of names, as clients can write any, and each lookup takes a thread. Further remotes are not opened.
const MAX_NAMES: usize = 64;

#[derive(Debug, Clone, Copy)]
enum Resolution {
    /// An address of this machine. As in `ovsdb-server`, it stays until the remote is removed.
    Local(IpAddr),
    /// An address that this machine lacks, such as that of another member.
    Foreign(IpAddr),
    Unresolved,
}

impl Resolution {
    fn of(name: &Host) -> Resolution {
        let any = names::addresses(name).into_iter();
        let any = any.filter(|ip| !ip.is_unspecified()).min();
        match names::listen_address(name) {
            Ok(ip) => Resolution::Local(ip),
            Err(_) => any.map_or(Resolution::Unresolved, Resolution::Foreign),
        }
    }

    fn address(self) -> Option<IpAddr> {
        match self {
            Resolution::Local(ip) | Resolution::Foreign(ip) => Some(ip),
            Resolution::Unresolved => None,
        }
    }
}

/// Returns the address that a server would take for the host name in a remote, by the lookups so far.
pub fn address_of_name(name: &Host) -> Option<IpAddr> {
    Resolution::of(name).address()
}

/// What is known of the names in the configured remotes.
#[derive(Debug, Default)]
pub(super) struct HostNames(BTreeMap<Host, Resolution>);

impl HostNames {
    /// Takes the latest answers, and starts lookups. Returns the names that are new.
    pub fn update(&mut self, desired: &DesiredRemotes) -> Vec<Host> {
        let name_of = |remote: &String| NetworkTarget::parse(remote)?.name().cloned();
        let wanted: BTreeSet<Host> = desired.keys().filter_map(name_of).collect();
        self.0.retain(|name, _| wanted.contains(name));
        let mut new = Vec::new();
        for name in wanted {
            match self.0.get(&name) {
                Some(Resolution::Local(_)) => continue,
                Some(_) => {}
                None if self.0.len() >= MAX_NAMES => continue,
                None => new.push(name.clone()),
            }
            let resolution = Resolution::of(&name);
            self.0.insert(name, resolution);
        }
        new
    }

    /// Returns whether a name does not stand for this machine yet.
    pub fn is_waiting(&self) -> bool {
        !self.0.values().all(|it| matches!(it, Resolution::Local(_)))
    }

    pub fn address(&self, name: &Host) -> Option<IpAddr> {
        self.0.get(name)?.address()
    }

    /// Returns a remote with an address in place of its host name. Other remotes are returned unchanged.
    ///
    /// # Errors
    /// If no address is known.
    pub fn resolve(&self, remote: &str) -> io::Result<String> {
        let target = NetworkTarget::parse(remote);
        let name = target.as_ref().and_then(NetworkTarget::name);
        let Some((name, (method_and_port, _))) = name.zip(remote.rsplit_once(':')) else {
            return Ok(remote.to_owned());
        };
        match self.0.get(name) {
            Some(Resolution::Local(ip) | Resolution::Foreign(ip)) => {
                Ok(format!("{method_and_port}:{ip}"))
            }
            Some(Resolution::Unresolved) => Err(names::unresolved(name)),
            None => Err(io::Error::other(format!(
                "limit of {MAX_NAMES} host names reached"
            ))),
        }
    }
}
