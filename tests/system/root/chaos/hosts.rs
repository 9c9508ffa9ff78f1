//! The hosts of a run: their private network, their names, their keys, and the virtual address.

use std::ffi::OsString;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::Result;
use test_harness::cli::Cli;
use test_harness::cluster::network::Namespaces;
use test_harness::keys::Keys;
use test_harness::namespace::{Isolation, Namespace};
use test_harness::world::Side;

use super::setup::{Setup, Tls};

pub const NODES: [usize; 3] = [0, 1, 2];
pub const ZONES: [usize; 3] = [3, 4, 5];
/// A host that no rule names.
pub const STRANGER: usize = 6;
/// A host with the rights of the zone az1.
pub const TENANT: usize = 7;

const VIRTUAL_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 100, 1);

pub fn address(host: usize) -> Ipv4Addr {
    Namespaces::address(host)
}

pub fn name(node: usize) -> String {
    format!("db{node}.test")
}

pub fn port(side: Side) -> u16 {
    match side {
        Side::Northbound => 6645,
        Side::Southbound => 6646,
    }
}

/// Returns the remotes that the zones are given.
pub fn remotes(setup: Setup, side: Side) -> String {
    let remote = |address| format!("{}:{address}:{}", setup.scheme(), port(side));
    if setup.virtual_address {
        remote(VIRTUAL_ADDRESS)
    } else {
        NODES.map(address).map(remote)[..setup.node_count()].join(",")
    }
}

pub struct Hosts {
    network: Namespaces,
    /// The mounts in which only the test's own file resolves names.
    resolver: Namespace,
    /// The directory of `ovn-ic-db pki`.
    pub keys: PathBuf,
    /// The node with the virtual address, or `None` in a set-up without one.
    pub address_holder: Option<usize>,
}

impl Hosts {
    pub fn create(setup: Setup, directory: &Path) -> Result<Self> {
        let names = NODES.map(|node| format!("{} {}\n", address(node), name(node)));
        fs::write(directory.join("hosts"), names.concat())?;
        fs::write(directory.join("nsswitch.conf"), "hosts: files\n")?;
        let mounts = format!(
            "for file in hosts nsswitch.conf; do mount --bind '{}'/$file /etc/$file; done",
            directory.display()
        );
        let mut hosts = Self {
            network: Namespaces::make(TENANT + 1)?,
            resolver: Namespace::create(&[Isolation::Mounts], &mounts)?,
            keys: directory.join("keys"),
            address_holder: None,
        };
        if setup.tls != Tls::Off {
            hosts.pki("--name az1 --name az2 --name az3 --name stranger")?;
        }
        if setup.virtual_address {
            hosts.move_address(0)?;
        }
        Ok(hosts)
    }

    /// Returns the start of a command line that runs on a host.
    pub fn enter(&self, host: usize) -> Vec<OsString> {
        [self.resolver.enter(), self.network.at_node(host)].concat()
    }

    pub fn pki(&self, flags: &str) -> Result<()> {
        let cli = Cli::new().set("KEYS", &self.keys);
        cli.expect(&format!("pki \"$KEYS\" {flags}"), 0, "")
            .map(drop)
    }

    /// Returns the options that make a program of Open vSwitch use the certificate with this name.
    pub fn tls_options(&self, name: &str) -> [String; 3] {
        let keys = Keys {
            key: self.keys.join(format!("{name}.key")),
            certificate: self.keys.join(format!("{name}.cert")),
            authority: self.keys.join("cacert"),
        };
        keys.options()
    }

    /// Moves the virtual address, as keepalived does: connections to the former node are not closed.
    pub fn move_address(&mut self, node: usize) -> Result<()> {
        let line = |verb| format!("address {verb} {VIRTUAL_ADDRESS}/32 dev eth0\n");
        if let Some(former) = self.address_holder.replace(node) {
            self.network.node(former).ip(&line("del"))?;
        }
        self.network.node(node).ip(&line("add"))?;
        let route = format!("route replace {VIRTUAL_ADDRESS} via {}\n", address(node));
        self.network.router().ip(&route)
    }

    /// Begins or ends dropping the packets that selectors of `ip rule` match. Each `owner` has its own rules, as two
    /// steps can cut the same link.
    pub fn set_dropped(&self, owner: usize, selectors: &[String], is_dropped: bool) -> Result<()> {
        if selectors.is_empty() {
            return Ok(());
        }
        let verb = if is_dropped { "add" } else { "del" };
        let rule = |selector| format!("rule {verb} {selector} prio {} blackhole\n", 10 + owner);
        self.network
            .router()
            .ip(&selectors.iter().map(rule).collect::<String>())
    }
}
