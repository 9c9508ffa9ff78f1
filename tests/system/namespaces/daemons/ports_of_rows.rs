//! Tests of nodes that listen only where a row says.

use anyhow::{Result, ensure};

use super::later_rows::Nodes;

/// Returns a script that prints the findings of a node on one line.
fn doctor(node: usize) -> String {
    format!("ic {node} doctor --timeout=120 | tr -s '\\n ' ' '")
}

/// Returns a script that checks whether the northbound database of a node serves plaintext to `client`.
fn reads(client: usize, address: &str) -> String {
    format!("on {client} bash -c 'reads_plain OVN_IC_Northbound {address} 6645'")
}

#[test]
fn new_members_join_without_a_row_and_get_one_by_the_printed_commands() -> Result<()> {
    let nodes = Nodes::new(3)?;
    nodes.run(
        "NODES=1; create_old_hosts '' ptcp:PORT:A; take_over
        printf '%s\n' NODE_IPS=192.0.2.1,192.0.2.2,192.0.2.3 LOCAL_IP=192.0.2.1 OVN_IC_DB_ELECTION_TIMER=3000 >>n1/settings
        start_new",
    )?;
    nodes.wait("ic 1 health")?;
    nodes.run(
        "for n in 2 3; do
            new_settings $n; helper 1 send tls >message
            # The receiver must not see the sender's databases.
            unshare --mount bash -ec \". ./functions; mount -t tmpfs empty n1; helper $n receive tls 192.0.2.$n\" <message >>copied
            sed -i \"s,$PWD/n1,$PWD/n$n,\" n$n/settings
        done
        NODES='2 3' start_new",
    )?;
    nodes.wait("ic 2 health && ic 3 health && ic 1 cluster members | grep '3 of 3'")?;
    for node in [1, 2] {
        let said = nodes.wait(&format!(
            "{} | grep '192.0.2.2 serves no zone'",
            doctor(node)
        ))?;
        ensure!(!said.contains("OVN_IC_DB_LISTEN"), "{said}");
    }

    nodes.wait("ic 2 cluster ok-to-stop")?;
    nodes.wait("ic 1 cluster ok-to-stop | grep 'no member would serve a zone.*set-connection'")?;
    let said = nodes.run("! ic 1 cluster ok-to-stop && ! ic 2 cluster remove 192.0.2.1 2>&1")?;
    ensure!(said.contains("no remaining member would serve"), "{said}");

    // The commands for the second node must keep the rows of the first.
    nodes.run("grep set-connection copied | on 1 sh -e; wait_for_rows ptcp:PORT:A")?;
    nodes.wait("ic 1 cluster ok-to-stop")?;
    // Leader-only clients succeed at each node, so followers hand them over.
    nodes.wait(
        "for n in 1 2 3; do on 1 ovn-ic-nbctl --timeout=20 --db=tcp:192.0.2.$n:6645 --may-exist ts-add by$n; done",
    )?;

    // A virtual address moves when its member stops.
    nodes.run("on 1 ip address add 192.0.2.100/32 dev eth0; set_rows ptcp:PORT:192.0.2.100")?;
    nodes.wait(&reads(2, "192.0.2.100"))?;
    nodes.wait("ic 1 cluster ok-to-stop")?;

    // Without a quorum, the member gets no further than its snapshot, whose row has been removed since.
    nodes.run("ic 1 compact; set_rows ptcp:PORT:B; stop; NODES=1 start_new")?;
    nodes.wait("ic 1 health --alive")?;
    let outdated = reads(1, "192.0.2.100");
    nodes.run(&format!(
        "for _ in 1 2 3; do WAIT=1 {outdated} && exit 1; sleep 1; done"
    ))?;
    nodes.run("NODES='2 3' start_new")?;
    nodes.wait(&format!("{} && ! {outdated}", reads(2, "198.51.100.1")))?;
    Ok(())
}

#[test]
fn host_without_the_virtual_address_is_healthy_and_serves_it_later() -> Result<()> {
    let nodes = Nodes::new(2)?;
    nodes.run(
        "NODES=1; create_old_hosts '' ptcp:PORT:192.0.2.100; take_over
        echo OVN_IC_DB_HTTP=0.0.0.0:8080 >>n1/settings; start_new",
    )?;
    nodes.wait("ic 1 health")?;
    let said = nodes.wait(&format!("{} | grep 'serves no zone'", doctor(1)))?;
    ensure!(!said.contains("OVN_IC_DB_LISTEN"), "{said}");
    nodes.run("on 1 ip address add 192.0.2.100/32 dev eth0")?;
    nodes.wait(&reads(2, "192.0.2.100"))?;
    nodes.wait("ic 1 doctor")?;

    // The page and the guard admit the same clients as the rows' sockets.
    let page = |address: &str, status: u16| {
        let request = format!(
            "exec 3<>/dev/tcp/{address}/8080; printf \"GET / HTTP/1.0\\r\\n\\r\\n\" >&3; head -n 1 <&3"
        );
        nodes.wait(&format!("on 2 bash -c '{request}' | grep {status}"))
    };
    page("192.0.2.100", 200)?;
    page("192.0.2.1", 403)?;
    nodes.run("ic 1 guard enforce --yes")?;
    nodes.wait(&format!("! {}", reads(2, "192.0.2.100")))?;
    nodes.run("ic 1 guard reader --from 192.0.2.2")?;
    nodes.wait(&reads(2, "192.0.2.100")).map(drop)
}

#[test]
fn empty_server_has_no_port_before_its_restore() -> Result<()> {
    let nodes = Nodes::new(1)?;
    nodes.run("create_old_hosts '' ptcp:PORT:A; take_over; start_new")?;
    nodes.wait("ic 1 health")?;
    nodes.run("ic 1 backup backup; stop; rm -r n1/ovn_ic_*; start_new")?;
    nodes.wait("ic 1 health")?;
    nodes.wait(&format!("{} | grep 'serves no zone.*restore'", doctor(1)))?;
    ensure!(nodes.run("print_clients")?.trim().is_empty());
    nodes.run("ic 1 restore --yes backup")?;
    nodes.wait("[ \"$(print_clients | uniq)\" = 'plain PORT A' ]")?;

    // The setting overrides the protocol of the rows, but opens no address.
    nodes.run(
        "set_rows pssl:PORT:B; stop; echo OVN_IC_DB_PLAINTEXT=allow >>n1/settings; start_new",
    )?;
    nodes.wait("[ \"$(print_clients | uniq)\" = 'plain PORT B' ]")?;
    Ok(())
}
