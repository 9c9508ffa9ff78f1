//! The cluster settings of a node.
//!
//! The variables have the same meaning as in the scripts that this program replaces. `NODE_IPS` and `LOCAL_IP` make the
//! node a member of a cluster. `POD_IP` is the default of `LOCAL_IP`, and `LEADER_IP` names the node to join. If only
//! one of `NODE_IPS` and `LOCAL_IP` is set, the scripts start a server that cannot work. Here it is an error.

use std::time::Duration;

use ic_bootstrap::{ClusterNodes, MemberAddresses};
use ic_schemas::IcDatabase;
use ovsdb_daemon::settings::{Given, SettingError, Sources, addresses, hosts, own_address};
use ovsdb_net::address::{Host, Transport};
use ovsdb_raft::file::create::ELECTION_TIMER_RANGE;

use crate::RunFlags;

/// Default election timer of a new cluster, in milliseconds. It is that of Kube-OVN, and outlasts the usual stalls of
/// shared storage. A file that names no timer has Open vSwitch's 1000 ms instead.
pub const NEW_CLUSTER_TIMER: u64 = 5000;

/// The cluster settings of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterSettings {
    /// The addresses of all nodes and of this one.
    pub nodes: ClusterNodes,
    /// The name of the variable that contains the address of this node.
    pub local_source: &'static str,
    /// The Raft ports of the northbound and of the southbound database.
    raft_ports: [u16; 2],
    /// The election timer of a cluster that this node creates.
    pub election_timer: Duration,
    /// The transport between members.
    transport: Transport,
}

/// An address and the name of the variable that contains it.
type SourcedAddress = (&'static str, Host);

impl ClusterSettings {
    /// Reads the flags and variables, and adds warnings. Returns `None` for a standalone server.
    ///
    /// The second result is the only address on which clients are accepted, or `None` for all addresses.
    pub(super) fn resolve(
        flags: &RunFlags,
        sources: &Sources<'_>,
        transport: Transport,
        warnings: &mut Vec<String>,
    ) -> Result<Option<(ClusterSettings, Option<SourcedAddress>)>, SettingError> {
        let raft_ports = raft_ports(flags, sources)?;
        let election_timer = election_timer(flags, sources)?;
        let bind_local = sources.boolean("ENABLE_BIND_LOCAL_IP")?;
        let pod = sources.variable("POD_IP")?;
        let leader = sources.variable("LEADER_IP")?;
        let pod_address = pod.as_ref().map(pod_address).transpose()?;
        let leader_address = leader.as_ref().map(address).transpose()?;
        let local = sources.variable("LOCAL_IP")?.or(pod);
        let (local, nodes) = match (local, sources.variable("NODE_IPS")?) {
            (Some(local), Some(nodes)) => (local, nodes),
            (None, Some(nodes)) => {
                return Err(nodes.reject(
                    "neither LOCAL_IP nor POD_IP is set, so this node is unknown; unset NODE_IPS to run standalone",
                ));
            }
            (Some(local), None) => {
                let reason = format!(
                    "a node of a cluster needs NODE_IPS, too; unset {} to run standalone",
                    local.source
                );
                return Err(local.reject(reason));
            }
            (None, None) => {
                return match leader {
                    None => Ok(None),
                    Some(leader) => Err(leader.reject(
                        "a node of a cluster needs LOCAL_IP and NODE_IPS, too; unset LEADER_IP to run standalone",
                    )),
                };
            }
        };
        let local_address = address(&local)?;
        let node_addresses = node_addresses(&nodes)?;
        // Names are compared when they have resolved.
        let has_names = local_address.is_name() || node_addresses.iter().any(Host::is_name);
        if !has_names && !node_addresses.contains(&local_address) {
            let reason = format!("is not one of NODE_IPS={}", nodes.value);
            return Err(local.reject(reason));
        }
        warn(&nodes, &node_addresses, leader_address.as_ref(), warnings);
        let pod = pod_address.map(|address| ("POD_IP", address));
        let listen = match bind_local {
            Some(true) => Some(pod.unwrap_or((local.source, local_address.clone()))),
            Some(false) => None,
            None => pod,
        };
        let settings = ClusterSettings {
            nodes: ClusterNodes {
                own: local_address,
                all: node_addresses,
                leader: leader_address,
            },
            local_source: local.source,
            raft_ports,
            election_timer,
            transport,
        };
        Ok(Some((settings, listen)))
    }

    /// Checks that this machine has the address of the node.
    ///
    /// # Errors
    /// If it does not, as the member could not listen on it.
    pub(super) fn check_local_address(&self) -> Result<(), SettingError> {
        // A name is waited for instead.
        let ip = self.nodes.own.ip();
        ip.map_or(Ok(()), |ip| own_address(self.local_source, ip))
    }

    /// Returns the Raft port of a database.
    pub fn raft_port(&self, database: IcDatabase) -> u16 {
        let [northbound, southbound] = self.raft_ports;
        match database {
            IcDatabase::Northbound => northbound,
            IcDatabase::Southbound => southbound,
        }
    }

    /// Returns the same settings with another transport between members.
    pub fn with_transport(&self, transport: Transport) -> ClusterSettings {
        ClusterSettings {
            transport,
            ..self.clone()
        }
    }

    /// Returns the transport and port of the members of a database.
    pub fn member_addresses(&self, database: IcDatabase) -> MemberAddresses {
        MemberAddresses {
            transport: self.transport,
            port: self.raft_port(database),
        }
    }

    /// Returns the address of this node's member.
    pub fn local_address(&self, database: IcDatabase) -> String {
        self.member_addresses(database).of(&self.nodes.own)
    }

    /// Returns the addresses of the other nodes' members.
    pub fn other_addresses(&self, database: IcDatabase) -> Vec<String> {
        let (addresses, others) = (self.member_addresses(database), self.nodes.others());
        others.iter().map(|node| addresses.of(node)).collect()
    }
}

/// The Raft ports of the northbound and of the southbound database.
fn raft_ports(flags: &RunFlags, sources: &Sources<'_>) -> Result<[u16; 2], SettingError> {
    let port = |flag, value: &Option<String>, variable, default| {
        let given = sources.either(flag, value, variable)?;
        let Some(given) = given else {
            return Ok((default, None));
        };
        match given.port()? {
            // The other nodes need a known port to connect to.
            0 => Err(given.reject("must be a number from 1 to 65535")),
            port => Ok((port, Some(given))),
        }
    };
    let (northbound, _) = port(
        "--nb-raft-port",
        &flags.nb_raft_port,
        "OVN_IC_DB_NB_RAFT_PORT",
        6647,
    )?;
    let (southbound, given) = port(
        "--sb-raft-port",
        &flags.sb_raft_port,
        "OVN_IC_DB_SB_RAFT_PORT",
        6648,
    )?;
    if northbound == southbound {
        let given = given.unwrap_or(Given {
            source: "--sb-raft-port",
            value: southbound.to_string(),
        });
        return Err(given.reject("the northbound database uses this port already"));
    }
    Ok([northbound, southbound])
}

fn election_timer(flags: &RunFlags, sources: &Sources<'_>) -> Result<Duration, SettingError> {
    let given = sources.either(
        "--election-timer",
        &flags.election_timer,
        "OVN_IC_DB_ELECTION_TIMER",
    )?;
    let Some(given) = given else {
        return Ok(Duration::from_millis(NEW_CLUSTER_TIMER));
    };
    match given.value.parse() {
        Ok(timer) if ELECTION_TIMER_RANGE.contains(&timer) => Ok(Duration::from_millis(timer)),
        _ => {
            let (least, most) = (ELECTION_TIMER_RANGE.start(), ELECTION_TIMER_RANGE.end());
            Err(given.reject(format!(
                "must be a number of milliseconds from {least} to {most}"
            )))
        }
    }
}

/// Returns the address of a node.
fn address(given: &Given) -> Result<Host, SettingError> {
    match hosts(given)?.as_slice() {
        [one] => check_node(given, one.clone()),
        _ => Err(given.reject("must be one IP address or host name")),
    }
}

/// Returns the address of a pod, which is never a name.
fn pod_address(given: &Given) -> Result<Host, SettingError> {
    addresses(given)?;
    address(given)
}

fn node_addresses(given: &Given) -> Result<Vec<Host>, SettingError> {
    let mut nodes = Vec::new();
    for node in hosts(given)? {
        let node = check_node(given, node)?;
        if !nodes.contains(&node) {
            nodes.push(node);
        }
    }
    Ok(nodes)
}

fn check_node(given: &Given, address: Host) -> Result<Host, SettingError> {
    if address
        .ip()
        .is_some_and(|ip| ip.is_unspecified() || ip.is_multicast())
    {
        return Err(given.reject(format!("{address} is not the address of a node")));
    }
    Ok(address)
}

fn warn(given: &Given, nodes: &[Host], leader: Option<&Host>, warnings: &mut Vec<String>) {
    let value = &given.value;
    if nodes.len().is_multiple_of(2) {
        warnings.push(format!(
            "NODE_IPS={value}: {} nodes tolerate no more failures than {}; use an odd number",
            nodes.len(),
            nodes.len() - 1
        ));
    }
    let has_names = nodes.iter().chain(leader).any(Host::is_name);
    if let Some(leader) = leader.filter(|leader| !has_names && !nodes.contains(leader)) {
        warnings.push(format!(
            "LEADER_IP={leader}: is not one of NODE_IPS={value}; querying it for the cluster anyway"
        ));
    }
}

#[cfg(test)]
mod tests;
