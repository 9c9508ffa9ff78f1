//! Tests of `ovn-ic-db status` and `zone` with `ovsdb-server`.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::cli::Cli;
use test_harness::client::Client;
use test_harness::fixtures::zones::insert_zone;
use test_harness::node::{Node, OLD_SCHEMAS};
use test_harness::ports::free_port;
use test_harness::programs::{Program, tool};
use test_harness::server::{Options, Server, Source};
use test_harness::text::{check_width, unwrapped};

/// Starts an `ovsdb-server` with the oldest schema.
pub fn start_ovsdb_server(db: &str) -> Result<Server> {
    let schema = Source::Schema(format!("{OLD_SCHEMAS}/ovn-ic-{db}.ovsschema").into());
    Server::start(Program::OvsdbServer, &schema, &Options::default())
}

#[test]
fn status_of_ovsdb_servers() -> Result<()> {
    let (northbound, southbound) = (start_ovsdb_server("nb")?, start_ovsdb_server("sb")?);
    let remote = |server: &Server| format!("unix:{}", server.socket().display());
    northbound.client()?.transact(
        "OVN_IC_Northbound",
        &[json!({"op": "insert", "table": "Transit_Switch", "row": {"name": "one"}})],
    )?;
    let (nb, sb) = (remote(&northbound), remote(&southbound));
    let (code, value) = Cli::new()
        .output("status", &["--nb", &nb, "--sb", &sb, "--format=json"])?
        .json()?;
    assert_eq!(code, 0, "{value}");
    let said = &value[0]["answers"][0]["server"];
    assert_eq!(
        (&said["model"], &said["leader"]),
        (&json!("standalone"), &json!(true))
    );
    assert_eq!(said["rows"]["Transit_Switch"], 1);
    assert_eq!(said["schema_version"], "1.0.0");
    // With swapped addresses, no server has the requested database.
    let shown = Cli::new().output("status", &["--all", "--nb", &sb, "--sb", &nb])?;
    assert_eq!(shown.status, 1);
    assert!(
        shown.stdout.contains("does not serve OVN_IC_Northbound"),
        "{}",
        shown.stdout
    );
    Ok(())
}

/// Inserts a transit switch, and a zone with a gateway, a port and many routes.
fn furnish(northbound: &mut Client, southbound: &mut Client) -> Result<()> {
    northbound.transact(
        "OVN_IC_Northbound",
        &[json!({"op": "insert", "table": "Transit_Switch", "row": {"name": "ts"}})],
    )?;
    let insert = |table: &str, row: Value| json!({"op": "insert", "table": table, "row": row});
    let zone = json!(["named-uuid", "zone"]);
    let mut operations = vec![
        json!({
            "op": "insert", "table": "Availability_Zone", "row": {"name": "az1"},
            "uuid-name": "zone"
        }),
        json!({
            "op": "insert", "table": "Encap", "uuid-name": "encap",
            "row": {"type": "geneve", "ip": "10.0.0.1", "gateway_name": "gw1"}
        }),
        insert(
            "Gateway",
            json!({
                "name": "gw1", "hostname": "host1", "availability_zone": zone,
                "encaps": ["named-uuid", "encap"]
            }),
        ),
        insert(
            "Datapath_Binding",
            json!({"transit_switch": "ts", "tunnel_key": 5}),
        ),
        insert(
            "Port_Binding",
            json!({
                "logical_port": "ts-lr1", "transit_switch": "ts", "availability_zone": zone,
                "tunnel_key": 1, "gateway": "gw1", "address": "02:00:00:00:00:01 169.254.100.1/24"
            }),
        ),
    ];
    operations.extend((0..2000).map(|n| {
        let route = json!({
            "transit_switch": "ts", "availability_zone": zone, "origin": "static",
            "ip_prefix": format!("10.{}.{}.0/24", n / 250, n % 250), "nexthop": "169.254.100.1"
        });
        insert("Route", route)
    }));
    southbound.transact("OVN_IC_Southbound", &operations)?;
    Ok(())
}

const FURNISHED: &str = "
Interconnection  1 zone, 1 gateway, 1 port, 2,000 routes
  NAME  KIND    TUNNEL KEY  PORTS  ROUTES
  ts    switch  5           1      2000
  az1  1 gateway, 1 port, 2,000 routes
    GATEWAY  HOST   TUNNELS
    gw1      host1  geneve 10.0.0.1
    PORT    ON  GATEWAY  KEY  ADDRESS
    ts-lr1  ts  gw1      1    02:00:00:00:00:01 169.254.100.1/24
    ROUTE          OVER  NEXT HOP       ORIGIN
    10.0.0.0/24    ts    169.254.100.1  static
    10.0.1.0/24    ts    169.254.100.1  static
    10.0.2.0/24    ts    169.254.100.1  static
    10.0.3.0/24    ts    169.254.100.1  static
    10.0.4.0/24    ts    169.254.100.1  static
";

/// Uses the newest schema with ovn-ic-db, and the oldest one with `ovsdb-server`.
#[test]
fn interconnection_is_shown_for_all_servers() -> Result<()> {
    let program = Node::started()?;
    furnish(&mut program.client("nb")?, &mut program.client("sb")?)?;
    let ovn_ic_db_remotes = ["nb", "sb"].map(|db| format!("unix:{}", program.socket(db).display()));
    let servers = [start_ovsdb_server("nb")?, start_ovsdb_server("sb")?];
    let [northbound, southbound] = &servers;
    furnish(&mut northbound.client()?, &mut southbound.client()?)?;
    let ovsdb_server_remotes = servers
        .each_ref()
        .map(|server| format!("unix:{}", server.socket().display()));
    for [nb, sb] in [&ovn_ic_db_remotes, &ovsdb_server_remotes] {
        let servers = ["--nb", nb, "--sb", sb];
        let shown = Cli::new()
            .output("status", &[&servers[..], &["--all"]].concat())?
            .stdout;
        assert!(shown.contains(FURNISHED), "{shown}");
        check_width(&shown)?;
        assert!(shown.contains("\n    10.7.249.0/24  ts "), "the last route");
        let (code, value) = Cli::new()
            .output("status", &[&servers[..], &["--format=json"]].concat())?
            .json()?;
        assert_eq!(code, 0);
        let seen = &value[2]["interconnection"];
        assert_eq!(seen["southbound"]["remote"], json!(sb));
        let routes = seen["zones"][0]["routes"].as_array().context("routes")?;
        assert_eq!(routes.len(), 2000);
        assert_eq!(seen["troubles"], json!([]));
        // If one database is unreachable, the part of the other one is shown.
        let shown = Cli::new()
            .output("status", &["--all", "--nb", "unix:/nowhere/x", "--sb", sb])?
            .stdout;
        assert!(
            shown.contains("\n  az1  1 gateway, 1 port, 2,000 routes\n"),
            "{shown}"
        );
        let line =
            "! configured transit switches unknown: no server responds for OVN_IC_Northbound";
        assert!(unwrapped(&shown).contains(line), "{shown}");
        let shown = Cli::new()
            .output("status", &["--all", "--nb", nb, "--sb", "unix:/nowhere/x"])?
            .stdout;
        let line = "  ! availability zones unknown: no server responds for OVN_IC_Southbound\n";
        assert!(
            shown.contains("\n  ts    switch  ") && shown.contains(line),
            "{shown}"
        );
    }
    Ok(())
}

#[test]
fn status_of_ovsdb_server_clusters() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let file = |name: &str| directory.path().join(name);
    let mut remotes = Vec::new();
    let mut servers = Vec::new();
    for (db, name) in [("nb", "OVN_IC_Northbound"), ("sb", "OVN_IC_Southbound")] {
        let leader = format!("tcp:127.0.0.1:{}", free_port()?);
        let joiner = format!("tcp:127.0.0.1:{}", free_port()?);
        let unused_address = format!("tcp:127.0.0.1:{}", free_port()?);
        let (founder, other) = (file(&format!("{db}1")), file(&format!("{db}2")));
        let schema = format!("{OLD_SCHEMAS}/ovn-ic-{db}.ovsschema");
        let arguments = [
            "-voff",
            "create-cluster",
            &founder.display().to_string(),
            &schema,
            &leader,
        ];
        tool("ovsdb-tool", arguments)?;
        let arguments = [
            "join-cluster",
            &other.display().to_string(),
            name,
            &joiner,
            &unused_address,
        ];
        tool("ovsdb-tool", arguments)?;
        for path in [founder, other] {
            let server = Server::start(
                Program::OvsdbServer,
                &Source::File(path),
                &Options::default(),
            )?;
            remotes.push(format!("unix:{}", server.socket().display()));
            servers.push(server);
        }
    }
    let both = |nb: &[String], sb: &[String]| {
        let (nb, sb) = (nb.join(","), sb.join(","));
        Cli::new().output("status", &["--nb", &nb, "--sb", &sb, "--format=json"])
    };
    let (code, value) = both(&remotes[..2], &remotes[2..])?.json()?;
    assert_eq!(code, 0, "{value}");
    let answers = &value[1]["answers"];
    assert_eq!(answers[0]["server"]["leader"], true);
    assert!(answers[0]["server"]["index"].is_u64(), "{value}");
    assert_eq!(answers[1]["server"]["connected"], false);
    assert_eq!(answers[1]["server"]["schema_version"], Value::Null);
    let (code, value) = both(&remotes[..1], &remotes[3..])?.json()?;
    assert_eq!(code, 1, "{value}");
    assert_eq!(
        (&value[0]["served"], &value[1]["served"]),
        (&json!(true), &json!(false))
    );
    Ok(())
}

/// An `ovsdb-server` does not have the view, so it is made from the rows.
#[test]
fn zones_of_ovsdb_servers_are_shown_and_removed() -> Result<()> {
    let (northbound, southbound) = (start_ovsdb_server("nb")?, start_ovsdb_server("sb")?);
    insert_zone(&mut southbound.client()?, "az1", 1)?;
    let [nb, sb] = [&northbound, &southbound].map(|server| server.socket().display().to_string());
    let run = |line: &str| {
        let line = format!("{line} --nb unix:{nb} --sb unix:{sb}");
        Cli::new().run(&line)
    };
    let (status, shown) = run("status")?;
    ensure!(status == 0 && shown.contains("\naz1 "), "{status}: {shown}");
    let (status, shown) = run("zone show az1")?;
    ensure!(status == 0 && shown.contains("10.1.0.0/16"), "{shown}");
    let (status, shown) = run("events")?;
    ensure!(
        status == 1 && shown.contains("only ovn-ic-db servers"),
        "{shown}"
    );
    let (status, shown) = run("zone remove az1")?;
    ensure!(status == 1 && shown.contains("--force"), "{shown}");
    let (status, shown) = run("zone remove az1 --force")?;
    ensure!(status == 0, "{shown}");
    let (_, shown) = run("zone list")?;
    ensure!(!shown.contains("az1"), "{shown}");
    Ok(())
}
