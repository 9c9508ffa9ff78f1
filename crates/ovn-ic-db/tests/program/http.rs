//! Tests of the HTTP server with valid and misbehaving clients.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use ovsdb_testkit::environment::must_skip_ipv6;
use ovsdb_util::descriptors::DescriptorShares;
use rustix::process::{Resource, getrlimit};
use test_harness::http::{Answer, get, say};
use test_harness::keys::{create_pki, with_tls};
use test_harness::node::Node;
use test_harness::ports::free_port;
use test_harness::wait::DEADLINE;

fn started() -> Result<(Node, SocketAddr)> {
    let mut program = Node::new()?.set("OVN_IC_DB_HTTP", &format!("127.0.0.1:{}", free_port()?));
    program.start()?;
    let address = program.http_address()?;
    program.wait("readiness", |_| {
        Ok((get(address, "/readyz")?.status == 200).then_some(()))
    })?;
    Ok((program, address))
}

#[test]
fn probes_and_metrics_are_served() -> Result<()> {
    let (mut program, address) = started()?;
    let ready = get(address, "/readyz")?;
    let words = "OVN_IC_Northbound: serving\nOVN_IC_Southbound: serving\n";
    assert_eq!((ready.status, ready.body.as_str()), (200, words));
    let alive = get(address, "/healthz")?;
    assert_eq!(alive.status, 200, "{alive:?}");
    let metrics = get(address, "/metrics?x=y")?;
    assert_eq!(metrics.status, 200);
    for line in [
        "# TYPE ovn_ic_db_transactions_total counter",
        "ovn_ic_db_ready{database=\"OVN_IC_Southbound\"} 1",
        "ovn_ic_db_rows{database=\"OVN_IC_Northbound\",table=\"Transit_Switch\"} 0",
    ] {
        assert!(metrics.body.lines().any(|other| other == line), "{line}");
    }
    let missing = get(address, "/nothing")?;
    assert_eq!(missing.status, 404);
    assert!(
        missing.body.contains("/api/v1/interconnection"),
        "{missing:?}"
    );
    let post = say(
        address,
        "POST /metrics HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n",
    )?;
    assert_eq!(post.status, 405, "{post:?}");
    assert!(
        post.head.to_lowercase().contains("allow: get, head"),
        "{post:?}"
    );
    let head = say(address, "HEAD /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n")?;
    assert_eq!((head.status, head.body.as_str()), (200, ""));
    assert!(
        head.head.to_lowercase().contains("connection: close"),
        "{head:?}"
    );
    program.stop()?;
    assert!(
        TcpStream::connect(address).is_err(),
        "it is gone with the program"
    );
    Ok(())
}

/// Requests a path as a browser does that knows the server by a name.
fn get_from(address: SocketAddr, host: &str, path: &str) -> Result<Answer> {
    say(
        address,
        &format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n\r\n"),
    )
}

#[test]
fn page_and_api_show_the_interconnection() -> Result<()> {
    let (mut program, address) = started()?;
    let page = get(address, "/")?;
    assert_eq!(page.status, 200, "{page:?}");
    let head = page.head.to_lowercase();
    assert!(
        head.contains("content-type: text/html; charset=utf-8"),
        "{head}"
    );
    assert!(
        head.contains("content-security-policy: default-src 'none'; style-src 'sha256-"),
        "{head}"
    );
    assert!(page.body.starts_with("<!DOCTYPE html>") && page.body.ends_with("</html>"));

    let view = get(address, "/api/v1/interconnection")?;
    assert!(
        view.head
            .to_lowercase()
            .contains("content-type: application/json"),
        "{view:?}"
    );
    let view: serde_json::Value = serde_json::from_str(&view.body)?;
    assert!(
        view["zones"].is_array() && view["verdict"]["text"].is_string(),
        "{view}"
    );
    let events = get(address, "/api/v1/events?after=0")?;
    assert!(serde_json::from_str::<serde_json::Value>(&events.body)?.is_array());
    assert_eq!(get(address, "/api/v1/events?after=x")?.status, 400);
    assert_eq!(
        get(address, "/api/v1/interconnection?zone=nowhere")?.status,
        404
    );
    // The view shows a moment later that the databases are served, and only then can a switch be missing.
    program.wait("the unknown switch", |_| {
        let reply = get(address, "/api/v1/interconnection?switch=nowhere")?;
        Ok((reply.status == 404).then_some(()))
    })?;
    assert!(get(address, "/?switch=nowhere")?.body.contains("Show all"));
    let post = say(
        address,
        "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n",
    )?;
    assert_eq!(post.status, 405);
    Ok(())
}

#[test]
fn page_is_compressed_for_clients_that_accept_it() -> Result<()> {
    let (_program, address) = started()?;
    for path in ["/", "/?switch=ts", "/?from=a&to=b"] {
        for (accepted, is_compressed) in [("br, gzip", true), ("gzip;q=0", false)] {
            let mut stream = TcpStream::connect(address)?;
            stream.set_read_timeout(Some(DEADLINE))?;
            write!(
                stream,
                "GET {path} HTTP/1.0\r\nAccept-Encoding: {accepted}\r\n\r\n"
            )?;
            let mut reply = Vec::new();
            stream.read_to_end(&mut reply)?;
            let end = reply.windows(4).position(|bytes| bytes == b"\r\n\r\n");
            let (head, body) = reply.split_at(end.context("a body")? + 4);
            let head = String::from_utf8_lossy(head).to_lowercase();
            assert!(head.contains("vary: accept-encoding\r\n"), "{head}");
            assert_eq!(
                head.contains("content-encoding: gzip\r\n"),
                is_compressed,
                "{head}"
            );
            let html = if is_compressed {
                std::io::read_to_string(flate2::read::GzDecoder::new(body))?
            } else {
                String::from_utf8(body.to_vec())?
            };
            assert!(
                html.starts_with("<!DOCTYPE html>") && html.ends_with("</html>"),
                "{path}"
            );
        }
    }
    Ok(())
}

#[test]
fn foreign_host_names_are_refused_where_browsers_read() -> Result<()> {
    let mut program = Node::new()?
        .set("OVN_IC_DB_HTTP", "127.0.0.1:0")
        .set("OVN_IC_DB_HTTP_NAMES", "ic.example.org");
    program.start()?;
    let address = program.http_address()?;
    for path in [
        "/",
        "/live",
        "/api/v1/interconnection",
        "/api/v1/events",
        "/metrics",
    ] {
        let foreign = get_from(address, "other.example.org", path)?;
        assert_eq!(foreign.status, 403, "{foreign:?}");
        assert!(foreign.body.contains("OVN_IC_DB_HTTP_NAMES"), "{foreign:?}");
    }
    assert_eq!(get_from(address, "ic.example.org:80", "/")?.status, 200);
    assert_eq!(
        get_from(address, "other.example.org", "/healthz")?.status,
        200
    );
    assert_eq!(get_from(address, "ic.example.org", "/metrics")?.status, 200);
    Ok(())
}

/// Opens an event stream, and returns it after its first event.
fn open_events(address: SocketAddr) -> Result<TcpStream> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(DEADLINE))?;
    stream.write_all(b"GET /live HTTP/1.1\r\nHost: localhost\r\n\r\n")?;
    let (mut text, mut bytes) = (String::new(), [0; 1024]);
    while !text.contains("data: changed\n\n") {
        let count = stream.read(&mut bytes)?;
        ensure!(count > 0, "closed: {text}");
        text.push_str(&String::from_utf8_lossy(
            bytes.get(..count).unwrap_or_default(),
        ));
    }
    Ok(stream)
}

#[test]
fn event_streams_stay_open_beside_other_requests() -> Result<()> {
    let (_program, address) = started()?;
    // The server raises its limit to the hard one. It gets more streams than there may be other connections.
    let limit = getrlimit(Resource::Nofile)
        .maximum
        .unwrap_or(u32::MAX.into());
    let shares = DescriptorShares::of(limit.try_into()?);
    let streams = (0..shares.http * 3 / 2).map(|_| open_events(address));
    let streams = streams.collect::<Result<Vec<_>>>()?;
    for _ in 0..100 {
        assert_eq!(get(address, "/healthz")?.status, 200);
    }
    // Other connections are closed after ten seconds.
    std::thread::sleep(Duration::from_secs(11));
    for mut stream in streams {
        stream.set_nonblocking(true)?;
        let mut bytes = [0; 4096];
        let is_open = match stream.read(&mut bytes) {
            Ok(count) => count > 0,
            Err(error) => error.kind() == std::io::ErrorKind::WouldBlock,
        };
        assert!(is_open);
    }
    Ok(())
}

/// Returns the value of a sample in `/metrics`.
fn value(address: SocketAddr, sample: &str) -> Result<f64> {
    let text = get(address, "/metrics")?.body;
    let mut lines = text.lines();
    let value = lines.find_map(|line| line.strip_prefix(sample)?.strip_prefix(' '));
    Ok(value
        .with_context(|| format!("{sample}\n{text}"))?
        .parse()?)
}

#[test]
fn certificate_metrics_are_exported() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let (trusted, foreign) = (
        directory.path().join("ours"),
        directory.path().join("foreign"),
    );
    create_pki(&trusted)?;
    create_pki(&foreign)?;
    let program = Node::new()?.set("OVN_IC_DB_HTTP", "127.0.0.1:0");
    let mut program = with_tls(program, &trusted);
    program.start()?;
    let address = program.http_address()?;
    let expiry = value(address, "ovn_ic_db_certificate_expiry_timestamp_seconds")?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs_f64();
    let days = (expiry - now) / 86_400.0;
    assert!((364.0..366.0).contains(&days), "{days}");
    let due = value(address, "ovn_ic_db_certificate_due_timestamp_seconds")?;
    assert!((expiry - due - 30.0 * 86_400.0).abs() < 1.0, "{due}");
    let authority = value(address, "ovn_ic_db_authority_expiry_timestamp_seconds")?;
    assert!(authority >= expiry, "{authority}");

    program.cli_with_ports()?.at(directory.path()).expect(
        "status --all $SSL -p foreign/key -c foreign/cert -C ours/cacert",
        1,
        "",
    )?;
    let refused = "ovn_ic_db_refused_connections_total{database=\"OVN_IC_Northbound\",reason=\"certificate\"}";
    program.wait("the refusal", |_| {
        Ok((value(address, refused)? >= 1.0).then_some(()))
    })?;
    Ok(())
}

#[test]
fn http_server_is_off_unless_configured() -> Result<()> {
    let mut program = Node::new()?.set("OVN_IC_DB_HTTP", "");
    program.start()?;
    assert!(
        !program.startup_output()?.contains("HTTP"),
        "{}",
        program.said()
    );

    if must_skip_ipv6() {
        return Ok(());
    }
    let arguments = ["run", "--nb-port=0", "--sb-port=0", "--http=[::1]:0"];
    let mut program = Node::new()?
        .set("OVN_IC_DB_HTTP", "nowhere")
        .arguments(&arguments);
    program.start()?;
    let address = program.http_address()?;
    assert!(address.is_ipv6(), "{address}");
    assert_eq!(get(address, "/healthz")?.status, 200);
    Ok(())
}

#[test]
fn invalid_http_address_fails_start() -> Result<()> {
    for value in ["6649", "db1:6649", "::1", "127.0.0.1:70000"] {
        let mut program = Node::new()?.set("OVN_IC_DB_HTTP", value);
        let (status, said) = program.run_to_end()?;
        assert_eq!(status, 2, "{said}");
        assert!(
            said.contains(&format!("OVN_IC_DB_HTTP={value}: must be ADDRESS:PORT")),
            "{said}"
        );
        assert!(!program.path("db").exists() && !program.path("run").exists());
    }
    Ok(())
}

#[test]
fn http_port_in_use_fails_start_with_advice() -> Result<()> {
    let taken = TcpListener::bind(("127.0.0.1", 0))?;
    let address = taken.local_addr()?;
    let mut program = Node::new()?.set("OVN_IC_DB_HTTP", &address.to_string());
    let (status, said) = program.run_to_end()?;
    assert_eq!(status, 1, "{said}");
    let words = format!(
        "HTTP: ptcp:{}:127.0.0.1: Address already in use",
        address.port()
    );
    assert!(said.contains(&words), "{said}");
    assert!(said.contains("OVN_IC_DB_HTTP or --http"), "{said}");
    assert_eq!(program.run_files()?, Vec::<String>::new());
    assert!(
        !program.path("db/ovn_ic_nb_db.db").exists(),
        "no file is made"
    );
    Ok(())
}

/// Reads from a connection until the server closes it.
fn rest(mut stream: TcpStream) -> Result<String> {
    stream.set_read_timeout(Some(DEADLINE))?;
    let mut bytes = Vec::new();
    match stream.read_to_end(&mut bytes) {
        Ok(_) => {}
        // The server closed the connection without reading all data.
        Err(error) if error.kind() == std::io::ErrorKind::ConnectionReset => {}
        Err(error) => return Err(error.into()),
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[test]
fn slow_and_oversized_requests_are_closed() -> Result<()> {
    let (_program, address) = started()?;

    let silent = TcpStream::connect(address)?;
    let mut slow = TcpStream::connect(address)?;
    slow.write_all(b"GET /metrics HTTP/1.1\r\nHost: ")?;

    // The server stops reading when the headers exceed the limit.
    let mut endless = TcpStream::connect(address)?;
    endless.write_all(b"GET /metrics HTTP/1.1\r\n")?;
    let line = format!("X: {}\r\n", "x".repeat(1000));
    let sent = (0..10_000).take_while(|_| endless.write_all(line.as_bytes()).is_ok());
    ensure!(sent.count() < 10_000, "ten megabytes of headers were taken");

    let mut many = TcpStream::connect(address)?;
    many.write_all(format!("GET /metrics HTTP/1.1\r\n{}\r\n", "X: x\r\n".repeat(200)).as_bytes())?;
    let said = rest(many)?;
    assert!(said.starts_with("HTTP/1.1 431"), "{said}");

    let mut nonsense = TcpStream::connect(address)?;
    nonsense.write_all(b"{\"id\":1,\"method\":\"echo\",\"params\":[]}\n\n")?;
    let said = rest(nonsense)?;
    assert!(
        said.is_empty() || said.starts_with("HTTP/1.1 400"),
        "{said}"
    );

    // These clients never close their connections, so the server must.
    rest(silent)?;
    rest(slow)?;

    Ok(())
}

#[test]
fn oldest_connection_is_closed_at_the_limit() -> Result<()> {
    let (mut program, address) = started()?;
    let files = |program: &Node| -> Result<usize> {
        let pid = program.pid().context("it runs")?;
        Ok(std::fs::read_dir(format!("/proc/{pid}/fd"))?.count())
    };
    let before = files(&program)?;
    let mut silent = Vec::new();
    for _ in 0..300 {
        silent.push(TcpStream::connect(address)?);
    }
    let answer = get(address, "/healthz")?;
    assert_eq!(answer.status, 200);
    program.wait("the oldest to be closed", |program| {
        Ok((files(program)? <= before + 70).then_some(()))
    })?;
    // The oldest connection is closed before its timeout.
    rest(silent.swap_remove(0))?;
    Ok(())
}
