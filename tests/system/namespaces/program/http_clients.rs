//! Tests that HTTP shows another host no more than the client ports would.

use anyhow::{Result, ensure};
use test_harness::cli::Cli;
use test_harness::cluster::network::Namespaces;
use test_harness::fixtures::tls_rows::with_tls_rows;
use test_harness::keys::{create_pki, with_tls};
use test_harness::node::Node;
use test_harness::wait::eventually;

const SERVER: usize = 0;
const OTHER: usize = 1;
const DOCUMENTS: [&str; 5] = [
    "/",
    "/live",
    "/api/v1/interconnection",
    "/api/v1/events",
    "/api/v1/trace",
];

fn start(network: &Namespaces, node: Node) -> Result<Node> {
    let mut node = node
        .on_all_addresses(&network.at_node(SERVER))
        .set("OVN_IC_DB_HTTP", "[::]:6649");
    node.start()?;
    Ok(node)
}

/// Waits until a request from a host has a reply with this status and these words.
fn expect(
    network: &Namespaces,
    from: usize,
    request: &str,
    status: u16,
    words: &str,
) -> Result<()> {
    let address = Namespaces::address(SERVER);
    let script = format!(
        r#"bash -c 'exec 3<>/dev/tcp/{address}/6649 && printf "GET {request}\r\n\r\n" >&3 && cat <&3'"#
    );
    eventually(|| {
        let (_, reply) = Cli::new().within(&network.at_node(from)).shell(&script)?;
        let has_status = reply.starts_with(&format!("HTTP/1.0 {status}"));
        ensure!(has_status && reply.contains(words), "{request}: {reply}");
        Ok(())
    })
}

fn expect_open(network: &Namespaces, from: usize) -> Result<()> {
    expect(
        network,
        from,
        "/api/v1/interconnection HTTP/1.0",
        200,
        "zones",
    )
}

/// Checks that only the server's own host gets the page and the API, and the other one probes and metrics.
fn expect_closed(network: &Namespaces, way_in: &str) -> Result<()> {
    expect_open(network, SERVER)?;
    for path in DOCUMENTS {
        expect(network, OTHER, &format!("{path} HTTP/1.0"), 403, way_in)?;
    }
    for path in ["/metrics", "/healthz", "/readyz"] {
        let request = format!(r"{path} HTTP/1.0\r\nHost: any.example");
        expect(network, OTHER, &request, 200, "")?;
    }
    Ok(())
}

#[test]
fn enforcing_guard_leaves_the_page_to_readers() -> Result<()> {
    let network = Namespaces::make(2)?;
    let node = start(&network, Node::new()?)?;
    let other = Namespaces::address(OTHER);
    let guard = |line: &str| node.cli().expect(&format!("guard {line} --yes"), 0, "");
    guard("report")?;
    expect_open(&network, OTHER)?;
    guard("enforce")?;
    let reader = format!("reader --from {other}");
    expect_closed(&network, &format!("ovn-ic-db guard {reader}"))?;
    guard(&reader)?;
    expect_open(&network, OTHER)?;
    guard(&format!("zone az1 --from {other}"))?;
    expect_closed(&network, "ssh -L")
}

#[test]
fn port_that_is_closed_to_plaintext_closes_the_page() -> Result<()> {
    let network = Namespaces::make(2)?;
    let (of_rows, ..) = with_tls_rows(r#"{"target":"pssl:PORT"}"#)?;
    create_pki(&of_rows.path("keys"))?;
    let keys = tempfile::tempdir()?;
    create_pki(keys.path())?;
    for node in [
        of_rows,
        with_tls(Node::new()?, keys.path()).set("OVN_IC_DB_PLAINTEXT", "refuse"),
        Node::new()?.arguments(&["run", "--listen=127.0.0.1"]),
    ] {
        let mut node = start(&network, node)?;
        expect_closed(&network, "ssh -L 6649:")?;
        node.stop()?;
    }
    let _both = start(&network, with_tls(Node::new()?, keys.path()))?;
    expect_open(&network, OTHER)
}
