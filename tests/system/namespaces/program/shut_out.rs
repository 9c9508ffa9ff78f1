//! Tests of zones that the rows or the settings keep out, and of the commands that `doctor` prints for them.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use test_harness::fixtures::tls_rows::serves_plain;
use test_harness::fixtures::zones::{register, view_with_connected, wait_for_finding};
use test_harness::keys::create_pki;
use test_harness::namespace::Namespace;
use test_harness::node::Node;
use test_harness::ovn_ic::MockOvnIc;
use test_harness::wait::eventually;

use super::listeners::{NAMED, OTHER, connect, network};

const PORTS: [(&str, u16); 2] = [("nb", 6645), ("sb", 6646)];

/// A server at the default ports, and the zone az1, which connects to [`OTHER`] without TLS.
struct Site {
    network: Namespace,
    node: Node,
    _zone: MockOvnIc,
}

impl Site {
    /// `listen` is the value of `OVN_IC_DB_LISTEN`.
    fn start(listen: &str) -> Result<Site> {
        Site::start_with(listen, "")
    }

    /// `plaintext` is the value of `OVN_IC_DB_PLAINTEXT`.
    fn start_with(listen: &str, plaintext: &str) -> Result<Site> {
        let network = network()?;
        let mut node = Node::new()?
            .arguments(&["run"])
            .on_all_addresses(&network.enter())
            .set("OVN_IC_DB_LISTEN", listen)
            .set("OVN_IC_DB_PLAINTEXT", plaintext);
        node.start()?;
        set_rows(&node, "ptcp:PORT")?;
        let mut zone = eventually(|| {
            MockOvnIc::new(
                connect(&network, OTHER, 6645)?,
                connect(&network, OTHER, 6646)?,
            )
        })?;
        register(&mut zone, 1)?;
        view_with_connected(&mut node, "az1")?;
        Ok(Site {
            network,
            node,
            _zone: zone,
        })
    }

    fn restart(&mut self, listen: &str) -> Result<()> {
        self.node.stop()?;
        self.node.set_variable("OVN_IC_DB_LISTEN", listen);
        self.node.start()
    }

    /// Waits for a finding that has these words, and a command for each database. Meanwhile the zone keeps trying.
    fn finding(&mut self, key: &str, words: &str) -> Result<Value> {
        eventually(|| {
            let finding = wait_for_finding(&mut self.node, key, || {
                served_databases(&self.network);
                Ok(())
            })?;
            let text = finding.to_string();
            let expected = [words, "ovn-ic-nbctl", "ovn-ic-sbctl"];
            ensure!(expected.iter().all(|it| text.contains(it)), "{text}");
            Ok(finding)
        })
    }

    /// Runs the commands of a finding that change the rows, and waits until the zone is served.
    fn follow(&self, finding: &Value) -> Result<()> {
        ensure!(!finding.to_string().contains("zone remove"), "{finding}");
        ensure!(served_databases(&self.network) == 0);
        for command in finding["commands"].as_array().context("commands")? {
            let line = command["line"].as_str().context("a line")?;
            if line.contains("ctl ") {
                let (status, said) = self.node.cli().shell(line)?;
                ensure!(status == 0, "{line}: {said}");
            }
        }
        eventually(|| {
            ensure!(served_databases(&self.network) == 2, "{finding}");
            Ok(())
        })
    }

    /// Returns what `config check` says about another value of `OVN_IC_DB_LISTEN`.
    fn check(&self, listen: &str) -> Result<String> {
        let cli = self.node.container_cli().set("OVN_IC_DB_LISTEN", listen);
        cli.expect("config check", 0, "would succeed")
    }
}

fn set_rows(node: &Node, targets: &str) -> Result<()> {
    for (db, port) in PORTS {
        let line = format!("set-connection {targets}").replace("PORT", &port.to_string());
        node.ctl(db, &Vec::from_iter(line.split(' ')))?;
    }
    Ok(())
}

/// Returns the number of databases that serve the zone.
fn served_databases(network: &Namespace) -> usize {
    let is_served = |(db, port): &&(&str, u16)| serves_plain(db, connect(network, OTHER, *port));
    PORTS.iter().filter(is_served).count()
}

#[test]
fn zone_at_an_address_without_a_row_is_announced_and_explained() -> Result<()> {
    let mut site = Site::start("::")?;
    set_rows(&site.node, &format!("ptcp:PORT:{NAMED}"))?;
    for (listen, is_refused) in [
        ("::", false),
        (OTHER, false),
        ("", true),
        ("127.0.0.1", true),
    ] {
        let said = site.check(listen)?;
        ensure!(
            said.contains("would refuse zone az1") == is_refused,
            "{listen}: {said}"
        );
    }
    site.restart("")?;
    let finding = site.finding("gone-az1", "leave out")?;
    site.follow(&finding)?;
    site.node.stop()
}

#[test]
fn zone_of_a_closed_socket_is_explained_after_restarts() -> Result<()> {
    let mut site = Site::start("rows")?;
    set_rows(&site.node, &format!("ptcp:PORT:{NAMED}"))?;
    let cause = format!("leave out {OTHER}");
    site.finding("gone-az1", &cause)?;
    site.restart("rows")?;
    site.restart("rows")?;
    let finding = site.finding("gone-az1", &cause)?;
    site.follow(&finding)?;
    ensure!(serves_plain("nb", connect(&site.network, NAMED, 6645)));
    site.node.stop()
}

#[test]
fn zone_that_a_start_with_other_addresses_shuts_out_is_explained() -> Result<()> {
    let mut site = Site::start("::")?;
    site.restart(NAMED)?;
    let finding = site.finding("gone-az1", "OVN_IC_DB_LISTEN")?;
    site.follow(&finding)?;
    site.node.stop()
}

#[test]
fn plaintext_zone_is_announced_before_a_tls_row_gets_its_socket() -> Result<()> {
    let mut site = Site::start("::")?;
    set_rows(&site.node, "ptcp:PORT pssl:PORT")?;
    let said = site.check("rows")?;
    ensure!(said.contains("only a pssl: row would listen"), "{said}");
    ensure!(!site.check("::")?.contains("would refuse"));
    site.node.stop()
}

#[test]
fn forecast_names_the_zone_only_if_the_next_start_refuses_it() -> Result<()> {
    let plain_here = format!("pssl:PORT:{NAMED} ptcp:PORT:{OTHER}");
    let tls_here = format!("pssl:PORT:{OTHER} ptcp:PORT:{NAMED}");
    // With `rows`, the first of these takes the port from the second.
    let competing = format!("pssl:PORT:{NAMED} ptcp:PORT");
    for (rows, listen, is_refused) in [
        (&plain_here, "", false),
        (&plain_here, "rows", false),
        (&tls_here, "", true),
        (&competing, "rows", true),
    ] {
        let mut site = Site::start_with("", "allow")?;
        set_rows(&site.node, rows)?;
        site.node.set_variable("OVN_IC_DB_PLAINTEXT", "");
        let said = site.check(listen)?;
        ensure!(
            said.contains("would refuse") == is_refused,
            "{rows} {listen}: {said}"
        );
        site.restart(listen)?;
        eventually(|| {
            let expected = if is_refused { 0 } else { 2 };
            ensure!(
                served_databases(&site.network) == expected,
                "{rows} {listen}"
            );
            Ok(())
        })?;
        site.node.stop()?;
    }
    Ok(())
}

#[test]
fn zone_beside_a_tls_row_for_another_port_is_explained() -> Result<()> {
    let mut site = Site::start("")?;
    let keys = site.node.path("keys");
    create_pki(&keys)?;
    let files = ["key", "cert", "cacert"].map(|it| keys.join(it).display().to_string());
    for (db, _) in PORTS {
        site.node
            .ctl(db, &["set-ssl", &files[0], &files[1], &files[2]])?;
    }
    set_rows(&site.node, "pssl:1PORT")?;
    let finding = site.finding("gone-az1", "pssl:1664")?;
    site.follow(&finding)?;
    site.restart("")?;
    ensure!(served_databases(&site.network) == 2);
    site.node.stop()
}

#[test]
fn zone_of_a_server_at_loopback_is_explained() -> Result<()> {
    let mut site = Site::start("")?;
    set_rows(&site.node, "ptcp:PORT:192.0.2.77")?;
    // As after a restore on a new host, the server does not know where the zone connects.
    site.node.stop()?;
    std::fs::remove_file(site.node.path("db/ovn_ic_zones.json"))?;
    site.node.set_variable("OVN_IC_DB_LISTEN", "127.0.0.1");
    site.node.start()?;
    let finding = site.finding("gone-az1", "at no address that other hosts can reach")?;
    site.follow(&finding)?;
    site.node.stop()
}

#[test]
fn port_without_keys_stays_closed_until_the_printed_command_opens_it() -> Result<()> {
    let mut site = Site::start("")?;
    set_rows(&site.node, &format!("pssl:PORT:{OTHER}"))?;
    site.node.cli().wait("health", 1, "is closed")?;
    ensure!(site.check("")?.contains("port 6645 would be closed"));
    site.restart("")?;
    let view = test_harness::fixtures::zones::view(&site.node)?;
    let key = format!("closed-{}", view["server"].as_str().context("a host")?);
    let finding = site.finding(&key, "nothing names any keys")?;
    site.follow(&finding)?;
    site.node.cli().wait("health", 0, "healthy")?;
    ensure!(!serves_plain("nb", connect(&site.network, NAMED, 6645)));
    site.node.stop()
}
