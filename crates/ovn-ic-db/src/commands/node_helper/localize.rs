//! Turns the settings of one node into those of another.

use std::net::SocketAddr;

use ic_settings::file::Values;
use ic_settings::{is_listen_by_rows, list_items};
use ovsdb_net::address::Host;

/// The settings that say who a node is.
const IDENTITY: [&str; 2] = ["LOCAL_IP", "POD_IP"];
/// The settings with addresses that a node listens on.
const LISTENERS: [&str; 3] = ["POD_IP", "OVN_IC_DB_LISTEN", "OVN_IC_DB_HTTP"];
/// Further settings that can contain a node's address or name.
const MENTIONS: [&str; 3] = ["LOCAL_IP", "POD_IPS", "OVN_IC_DB_HTTP_NAMES"];

/// Returns the node's own address, or `None` if it has no valid one.
pub fn own_address(values: &Values) -> Option<Host> {
    IDENTITY.iter().find_map(|it| Host::parse(values.get(*it)?))
}

/// Returns the valid entries of `NODE_IPS`.
pub fn nodes(values: &Values) -> Vec<Host> {
    hosts_in(values, "NODE_IPS")
}

/// Returns the valid entries of a setting that lists hosts.
pub fn hosts_in(values: &Values, name: &str) -> Vec<Host> {
    values
        .get(name)
        .into_iter()
        .filter(|it| !is_listen_by_rows(it))
        .flat_map(|it| list_items(it))
        .filter_map(Host::parse)
        .collect()
}

/// Selects the receiver's address: the first of `known` that this machine has and that is in `nodes`. If no address
/// meets both conditions, one is enough: the node may not be added yet, or its address not configured.
pub fn select_address(
    known: &[Host],
    nodes: &[Host],
    is_local: impl Fn(&Host) -> bool,
) -> Option<Host> {
    let candidates = known.iter().chain(nodes.iter().filter(|it| is_local(it)));
    // Any other name is only known to `ssh`.
    let candidates = candidates.filter(|it| !it.is_name() || is_local(it) || nodes.contains(it));
    candidates
        .min_by_key(|it| (!is_local(it), !nodes.contains(it)))
        .cloned()
}

/// Returns the sender's settings with the receiver's address `to` in place of `from`. If a listener has another of the
/// sender's addresses, the receiver keeps its `present` value.
pub fn translate(
    sent: &Values,
    present: &Values,
    (from, to): (&Host, &Host),
    is_local: impl Fn(&Host) -> bool,
) -> Values {
    let mut values = sent.clone();
    // It may name the receiver, which would then create a cluster.
    values.remove("LEADER_IP");
    for (name, value) in &mut values {
        let is_listener = LISTENERS.contains(&&**name);
        if !is_listener && !MENTIONS.contains(&&**name) || is_listen_by_rows(value) {
            continue;
        }
        let mut is_foreign = false;
        let translate = |part: &str| {
            let (host, port) = match part.rsplit_once(':').filter(|_| name == "OVN_IC_DB_HTTP") {
                Some((host, port)) => (Host::parse(host), port.parse().ok()),
                None => (Host::parse(part), None),
            };
            match (host, port, to.ip()) {
                (Some(host), Some(port), Some(ip)) if host == *from => {
                    SocketAddr::new(ip, port).to_string()
                }
                (Some(host), None, _) if host == *from => to.to_string(),
                (host, ..) => {
                    is_foreign |= host.is_some_and(|it| {
                        let is_specific = it
                            .ip()
                            .map_or(name == "OVN_IC_DB_LISTEN", |ip| !ip.is_unspecified());
                        is_specific && !is_local(&it)
                    });
                    part.to_owned()
                }
            }
        };
        let translated = list_items(value)
            .map(translate)
            .collect::<Vec<_>>()
            .join(",");
        *value = present
            .get(name)
            .filter(|_| is_listener && is_foreign)
            .cloned()
            .unwrap_or(translated);
    }
    values
}

#[cfg(test)]
mod tests {
    use ic_settings::file::SettingsFile;

    use super::*;

    fn hosts(list: &str) -> Vec<Host> {
        list_items(list).filter_map(Host::parse).collect()
    }

    #[test]
    fn receiver_takes_its_own_address_whatever_ssh_calls_it() {
        for (known, local, expected) in [
            ("alias", "10.0.0.2", "10.0.0.2"),
            ("10.9.0.2", "10.9.0.2 10.0.0.2", "10.0.0.2"),
            ("10.0.0.3 10.0.0.2", "10.0.0.2 10.0.0.3", "10.0.0.3"),
            ("10.0.0.3 10.0.0.4", "10.0.0.4", "10.0.0.4"),
            ("alias", "10.0.0.4", ""),
        ] {
            let found = select_address(&hosts(known), &hosts("10.0.0.2 10.0.0.3"), |it| {
                hosts(local).contains(it)
            });
            assert_eq!(found, Host::parse(expected), "{known}");
        }
    }

    #[test]
    fn rows_are_not_taken_for_a_name_of_the_sender() {
        let values = |text: &str| SettingsFile::parse(text.as_bytes()).values();
        let (sent, present) = (
            values("OVN_IC_DB_LISTEN=rows"),
            values("OVN_IC_DB_LISTEN=::"),
        );
        let nodes = hosts("10.0.0.1 10.0.0.2");
        let found = translate(&sent, &present, (&nodes[0], &nodes[1]), |_| false);
        assert_eq!(found, sent);
    }

    #[test]
    fn only_the_senders_own_address_is_replaced() {
        let values = |text: &str| SettingsFile::parse(text.as_bytes()).values();
        let present = values("OVN_IC_DB_HTTP=10.9.0.2:80");
        let nodes = hosts("fd00::1 fd00::2");
        for (sent, expected) in [
            ("LOCAL_IP=[FD00:0::1]", "LOCAL_IP=fd00::2"),
            ("NODE_IPS=fd00::1", "NODE_IPS=fd00::1"),
            ("LEADER_IP=fd00::2", ""),
            (
                "OVN_IC_DB_LISTEN=fd00::1, fd00::11",
                "OVN_IC_DB_LISTEN=fd00::2,fd00::11",
            ),
            ("OVN_IC_DB_HTTP=[fd00::1]:80", "OVN_IC_DB_HTTP=[fd00::2]:80"),
            ("OVN_IC_DB_HTTP=0.0.0.0:80", "OVN_IC_DB_HTTP=0.0.0.0:80"),
            ("OVN_IC_DB_HTTP=10.9.0.1:80", "OVN_IC_DB_HTTP=10.9.0.2:80"),
        ] {
            assert_eq!(
                translate(&values(sent), &present, (&nodes[0], &nodes[1]), |_| false),
                values(expected)
            );
        }
    }
}
