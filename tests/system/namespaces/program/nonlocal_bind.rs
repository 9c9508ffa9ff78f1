//! Tests of a host on which a socket can bind any address, as is usual beside keepalived.

use anyhow::{Result, ensure};
use test_harness::cli::Cli;
use test_harness::namespace::Isolation;

use super::cluster_names::Hosts;

#[test]
fn node_is_identified_by_its_interfaces_but_may_listen_anywhere() -> Result<()> {
    let hosts = Hosts::isolated(&[Isolation::Mounts, Isolation::Network])?;
    hosts
        .mounts
        .ip("link set lo up\naddress add 192.0.2.3/32 dev lo\n")?;
    hosts.write("192.0.2.2 db2.test;192.0.2.3 db3.test")?;
    let directory = tempfile::tempdir()?;
    let script = r#"
        set -x
        cd "$DIRECTORY"
        echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind
        export OVN_DBDIR=db OVN_RUNDIR=run OVN_LOGDIR=log
        ovn-ic-db node-helper first set NODE_IPS=192.0.2.1,192.0.2.2,192.0.2.3 LOCAL_IP=192.0.2.1 OVN_DBDIR=db \
            OVN_IC_DB_LISTEN=192.0.2.1,192.0.2.100
        # The receiver is new, has got another node's address, or is a clone of the sender.
        for present in '' LOCAL_IP=192.0.2.2 LOCAL_IP=192.0.2.1; do
            printf '%s\n' OVN_IC_DB_LISTEN=127.0.0.1 "$present" >third
            ovn-ic-db node-helper first send tls | ovn-ic-db node-helper third receive tls db3.test
            grep -x LOCAL_IP=192.0.2.3 third
            grep -x OVN_IC_DB_LISTEN=192.0.2.3,192.0.2.100 third
        done
        warnings() {
            NODE_IPS=$1 LOCAL_IP=$1 ovn-ic-db config check >said 2>&1 && grep -c 'LOCAL_IP: no interface' said
        }
        for own in 192.0.2.3 db3.test 127.0.0.9; do [ "$(warnings $own)" = 0 ]; done
        for other in 192.0.2.2 db2.test; do [ "$(warnings $other)" = 1 ]; done"#;
    let cli = Cli::new().within(&hosts.mounts.enter());
    let (status, said) = cli.set("DIRECTORY", directory.path()).shell(script)?;
    ensure!(status == 0, "{said}");
    Ok(())
}
