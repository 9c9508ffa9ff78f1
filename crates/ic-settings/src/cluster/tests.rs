//! Tests of the cluster variables.

use std::ffi::OsString;

use super::super::{Environment, Settings};
use super::*;

fn resolve(variables: &[(&str, &str)]) -> Result<Settings, String> {
    let environment = |name: &str| {
        let found = variables.iter().find(|(known, _)| *known == name);
        found.map(|(_, value)| OsString::from(value))
    };
    Settings::resolve(&RunFlags::default(), &Environment::new(&environment))
        .map_err(|error| error.to_string())
}

fn cluster(variables: &[(&str, &str)]) -> (ClusterSettings, Settings) {
    let settings = resolve(variables).expect("settings");
    (settings.cluster.clone().expect("a cluster"), settings)
}

fn ip(text: &str) -> Host {
    Host::parse(text).expect("an address")
}

#[test]
fn node_lists_are_parsed_in_all_formats() {
    let nodes = ["10.0.0.1", "10.0.0.2", "10.0.0.3"].map(ip);
    for list in [
        "10.0.0.1,10.0.0.2,10.0.0.3",
        " 10.0.0.1, 10.0.0.2 , 10.0.0.3,",
        "10.0.0.1 10.0.0.2\t10.0.0.3\n",
        "[10.0.0.1],10.0.0.2,10.0.0.1,10.0.0.3,10.0.0.2",
    ] {
        let (cluster, settings) = cluster(&[("LOCAL_IP", "10.0.0.2"), ("NODE_IPS", list)]);
        assert_eq!(
            (&cluster.nodes.own, &cluster.nodes.all[..]),
            (&nodes[1], &nodes[..])
        );
        assert_eq!(cluster.nodes.leader, None);
        assert!(settings.warnings.is_empty() && settings.listen.is_empty());
    }
    let six = "[fd00::1],fd00:0::2,FD00::3";
    let (cluster, _) = cluster(&[
        ("LOCAL_IP", "[fd00::3]"),
        ("NODE_IPS", six),
        ("LEADER_IP", "fd00::1"),
    ]);
    assert_eq!(cluster.nodes.leader, Some(ip("fd00::1")));
    assert_eq!(
        cluster.local_address(IcDatabase::Southbound),
        "tcp:[fd00::3]:6648"
    );
    assert_eq!(
        cluster.other_addresses(IcDatabase::Northbound),
        ["tcp:[fd00::1]:6647", "tcp:[fd00::2]:6647"]
    );
}

#[test]
fn host_names_are_taken_in_any_spelling() {
    let (cluster, settings) = cluster(&[
        ("LOCAL_IP", "DB1.test."),
        ("NODE_IPS", "db1.test, Db2.Test.,10.0.0.3,db2.test"),
        ("LEADER_IP", "db3.test"),
        ("ENABLE_BIND_LOCAL_IP", "true"),
    ]);
    assert_eq!(
        cluster.nodes.all,
        ["db1.test", "db2.test", "10.0.0.3"].map(ip)
    );
    assert_eq!(
        cluster.local_address(IcDatabase::Northbound),
        "tcp:db1.test:6647"
    );
    assert_eq!(settings.own_name_to_bind, Some(ip("db1.test")));
    assert!(settings.warnings.is_empty(), "{:?}", settings.warnings);
}

#[test]
fn listen_address_follows_variables() {
    let nodes = ("NODE_IPS", "10.0.0.1");
    let (local, pod) = (("LOCAL_IP", "10.0.0.1"), ("POD_IP", "10.0.0.1"));
    let other_pod = ("POD_IP", "10.0.0.9");
    let (yes, no) = (
        ("ENABLE_BIND_LOCAL_IP", "true"),
        ("ENABLE_BIND_LOCAL_IP", "false"),
    );
    let alone = |address: &str| Vec::from_iter(ip(address).ip());
    for (variables, listen) in [
        (vec![local], vec![]),
        (vec![local, yes], alone("10.0.0.1")),
        (vec![pod], alone("10.0.0.1")),
        (vec![pod, no], vec![]),
        (vec![local, other_pod], alone("10.0.0.9")),
        (
            vec![pod, ("OVN_IC_DB_LISTEN", "127.0.0.1")],
            alone("127.0.0.1"),
        ),
    ] {
        let variables: Vec<_> = variables.into_iter().chain([nodes]).collect();
        let (cluster, settings) = cluster(&variables);
        assert_eq!(settings.listen, listen, "{variables:?}");
        assert_eq!(cluster.nodes.own, ip("10.0.0.1"));
    }
    // The variable has no effect on a standalone server.
    assert!(resolve(&[yes]).expect("settings").listen.is_empty());
}

#[test]
fn unusual_settings_are_warnings() {
    let local = ("LOCAL_IP", "10.0.0.1");
    let (cluster, settings) = cluster(&[
        local,
        ("NODE_IPS", "10.0.0.1,10.0.0.2"),
        ("LEADER_IP", "10.0.0.7"),
    ]);
    let [even, outside] = &settings.warnings[..] else {
        panic!("{:?}", settings.warnings);
    };
    assert!(even.contains("2 nodes tolerate no more failures than 1"));
    assert!(outside.contains("LEADER_IP=10.0.0.7"));
    // The replaced scripts also query LEADER_IP if it is not in NODE_IPS.
    assert_eq!(cluster.nodes.others(), [ip("10.0.0.2"), ip("10.0.0.7")]);
}

#[test]
fn errors_name_the_variable() {
    let nodes = ("NODE_IPS", "10.0.0.1,10.0.0.2,10.0.0.3");
    let local = ("LOCAL_IP", "10.0.0.1");
    for (variables, error) in [
        (vec![nodes], "NODE_IPS=10.0.0.1,10.0.0.2,10.0.0.3: neither"),
        (vec![local], "LOCAL_IP=10.0.0.1: a node of a cluster needs"),
        (
            vec![("POD_IP", "10.0.0.1")],
            "POD_IP=10.0.0.1: a node of a cluster needs NODE_IPS, too; unset POD_IP",
        ),
        (
            vec![("LEADER_IP", "10.0.0.1")],
            "LEADER_IP=10.0.0.1: a node of a cluster needs",
        ),
        (
            vec![("LOCAL_IP", "10.0.0.4"), nodes],
            "LOCAL_IP=10.0.0.4: is not one of NODE_IPS=10.0.0.1,",
        ),
        (
            vec![local, ("NODE_IPS", "10.0.0.1,10.0.0.256")],
            "NODE_IPS=10.0.0.1,10.0.0.256: 10.0.0.256 is not an IP address",
        ),
        (
            vec![("LOCAL_IP", "0.0.0.0"), ("NODE_IPS", "0.0.0.0")],
            "LOCAL_IP=0.0.0.0: 0.0.0.0 is not the address",
        ),
        (
            vec![local, nodes, ("LEADER_IP", "10.0.0.1,10.0.0.2")],
            "LEADER_IP=10.0.0.1,10.0.0.2: must be one IP address",
        ),
        (
            vec![local, nodes, ("LEADER_IP", "db1:6647")],
            "LEADER_IP=db1:6647: db1:6647 is not an IP address or a host name",
        ),
        (
            vec![("OVN_IC_DB_NB_RAFT_PORT", "0")],
            "OVN_IC_DB_NB_RAFT_PORT=0: must be",
        ),
        (
            vec![("OVN_IC_DB_SB_RAFT_PORT", "6647")],
            "OVN_IC_DB_SB_RAFT_PORT=6647: the northbound",
        ),
        (
            vec![("OVN_IC_DB_ELECTION_TIMER", "99")],
            "OVN_IC_DB_ELECTION_TIMER=99: must be a number of milliseconds from 100 to 600000",
        ),
    ] {
        let message = resolve(&variables).expect_err(error);
        assert!(message.starts_with(error), "{message}");
    }
}

#[test]
fn address_of_another_machine_is_rejected() {
    // 192.0.2.1 is reserved for documentation (RFC 5737).
    for (address, right) in [("192.0.2.1", false), ("127.0.0.1", true)] {
        let (cluster, _) = cluster(&[("LOCAL_IP", address), ("NODE_IPS", address)]);
        match cluster.check_local_address() {
            Ok(()) => assert!(right),
            Err(error) => assert_eq!(
                error.to_string(),
                "LOCAL_IP=192.0.2.1: is not an address of this machine (`ip address` shows those)"
            ),
        }
    }
}
