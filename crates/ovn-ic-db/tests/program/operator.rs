//! Tests of operator tasks: accepting findings, the events of findings, the list of rows that `zone remove` deletes,
//! and output on narrow terminals.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::fixtures::zones::SOUTHBOUND;
use test_harness::node::Node;
use test_harness::text::unwrapped;

use crate::two_zones::with_two_zones;

fn json_of(program: &Node, line: &str) -> Result<Value> {
    let (_, shown) = program.cli().run(&format!("{line} --format=json"))?;
    serde_json::from_str(&shown).context(shown)
}

/// Lets both zones advertise one subnet.
fn advertise(program: &Node, prefix: &str) -> Result<()> {
    let row = json!({"ip_prefix": prefix});
    let update = json!({"op": "update", "table": "Route", "where": [], "row": row});
    program.transact("sb", &[update]).map(drop)
}

/// Returns the overlap among the findings that count. Zones without an `ovn-ic` get other ones after a while.
fn overlap(program: &Node) -> Result<Option<Value>> {
    let doctor = json_of(program, "doctor")?;
    let mut findings = doctor["findings"].as_array().context("findings")?.iter();
    Ok(findings.find(|it| it["kind"] == "subnet_overlap").cloned())
}

/// Returns the texts of the events that contain some words.
fn events_with(program: &Node, words: &str) -> Result<Vec<String>> {
    let events = json_of(program, "events")?;
    let events = events.as_array().context("events")?.iter();
    let texts = events.filter_map(|event| Some(event["what"].as_str()?.to_owned()));
    Ok(texts.filter(|text| text.contains(words)).collect())
}

fn wait_for_event(program: &mut Node, words: &str) -> Result<()> {
    program.wait(words, |program| {
        Ok((!events_with(program, words)?.is_empty()).then_some(()))
    })
}

#[test]
fn acceptance_and_events_outlive_a_restart() -> Result<()> {
    let mut program = with_two_zones()?;
    advertise(&program, "10.9.0.1/16")?;
    let finding = program.wait("the finding", overlap)?;
    let key = finding["key"].as_str().context("a key")?;
    let (_, shown) = program.cli().run("doctor")?;
    ensure!(shown.contains(&format!("key: {key}\n")), "{shown}");

    let long = "x".repeat(301);
    for (line, arguments, status, words) in [
        ("doctor accept", &["overlap"][..], 1, key),
        ("doctor accept", &["1"], 1, "type the key"),
        ("doctor accept", &[key, "--reason", &long], 2, "300"),
        ("doctor accept", &[key, "--for", "2"], 2, "with a unit"),
        ("doctor accept", &[key, "--for", "-2h"], 2, "with a unit"),
        ("doctor revoke", &[key], 1, "there are no acceptances"),
    ] {
        let (found, shown) = program.cli().output(line, arguments)?.merged();
        ensure!(found == status && shown.contains(words), "{line}: {shown}");
    }

    let typed = format!(" '{}'\r", key.to_uppercase());
    let reason = ["--reason", "a \"lab\"\r\n\u{1b}[2J<b> 可"];
    let (status, shown) = program
        .cli()
        .set("USER", "ann")
        .output("doctor accept", &[&typed, reason[0], reason[1]])?
        .merged();
    ensure!(status == 0, "{shown}");
    let is_accepted = |program: &Node| {
        let doctor = json_of(program, "doctor")?;
        Ok((doctor["accepted"][0]["finding"]["key"] == key).then_some(()))
    };
    program.wait("the acceptance", is_accepted)?;
    ensure!(overlap(&program)?.is_none());
    let (_, shown) = program.cli().run("status")?;
    let flat = unwrapped(&shown);
    let note = r#"by ann: a "lab" \u{1b}[2J<b> 可"#;
    ensure!(shown.contains("\n-    ") && flat.contains(note), "{shown}");
    wait_for_event(&mut program, "accepted by ann")?;

    let backup = program.path("backup").display().to_string();
    let (status, shown) = program.cli().output("backup", &[&backup])?.merged();
    ensure!(status == 0, "{shown}");
    let (status, shown) = program.cli().output("doctor revoke", &[key])?.merged();
    ensure!(status == 0, "{shown}");
    program.wait("the finding again", overlap)?;
    let (status, shown) = program.cli().output("restore", &[&backup])?.merged();
    ensure!(status == 0, "{shown}");
    program.wait("the restored acceptance", is_accepted)?;

    program.stop()?;
    program.start()?;
    program.wait("the acceptance after the restart", is_accepted)?;
    let began = events_with(&program, &format!("finding {key} began"))?;
    ensure!(began.len() == 1, "{began:?}");

    // The same zones share another subnet: that is not what was accepted.
    advertise(&program, "10.8.0.1/16")?;
    program.wait("the new finding", overlap)?;
    let (status, shown) = program.cli().run("doctor")?;
    ensure!(status == 1 && shown.contains("unused"), "{shown}");

    // The server removes an acceptance whose time is over.
    let accept =
        |arguments: &[&str]| anyhow::Ok(program.cli().output("doctor accept", arguments)?.merged());
    let (status, shown) = accept(&[key, "--for", " '2 hours' "])?;
    ensure!(
        status == 0 && unwrapped(&shown).contains("ends in 2 h"),
        "{shown}"
    );
    ensure!(accept(&[key, "--for", "1s"])?.0 == 0);
    wait_for_event(&mut program, "the time of the acceptance has expired")?;
    ensure!(overlap(&program)?.is_some());
    ensure!(json_of(&program, "doctor")?["accepted"] == json!([]));
    program.stop()
}

#[test]
fn removal_lists_all_rows_and_leaves_no_check_online() -> Result<()> {
    let program = with_two_zones()?;
    let zone = json_of(&program, "zone show az2")?["zone"]["id"].clone();
    let check = |source: &str, target: &str, ip: &str| {
        json!({"op": "insert", "table": "Service_Monitor", "row": {
            "source_availability_zone": source, "target_availability_zone": target,
            "ip": ip, "protocol": "tcp", "port": 80, "status": "online"
        }})
    };
    let set = json!({"name": "set2", "availability_zone": ["uuid", zone]});
    program.transact(
        "sb",
        &[
            check("az1", "az2", "10.2.0.9"),
            check("az2", "az1", "10.1.0.9"),
            check("az1", "az3", "10.3.0.9"),
            json!({"op": "insert", "table": "Address_Set", "row": set}),
        ],
    )?;
    let rows = json_of(&program, "zone remove az2 --dry-run")?["rows"].clone();
    let expected = json!({
        "Address_Set": 1, "Availability_Zone": 1, "Encap": 1, "Gateway": 1, "Port_Binding": 1, "Route": 1,
        "Service_Monitor": 1
    });
    ensure!(rows == expected, "{rows}");
    for (flag, end) in [("--dry-run", "would go"), ("--force", "goes")] {
        let (status, shown) = program.cli().run(&format!("zone remove az2 {flag}"))?;
        let flat = unwrapped(&shown);
        for words in [
            "1 tunnel geneve 10.0.0.2",
            "1 address set set2",
            "1 health check 10.1.0.9 tcp 80",
            " its routes to it.",
            &format!("1 health check of other zones on its backends {end} offline."),
        ] {
            ensure!(status == 0 && flat.contains(words), "{words}: {shown}");
        }
    }
    let select = json!({"op": "select", "table": "Service_Monitor", "where": [], "columns": ["ip", "status"]});
    let found = program.client("sb")?.transact(SOUTHBOUND, &[select])?;
    let mut left = found[0]["rows"].as_array().context("rows")?.clone();
    left.sort_by_key(|row| row["ip"].to_string());
    let expected = json!([
        {"ip": "10.2.0.9", "status": "offline"}, {"ip": "10.3.0.9", "status": "online"}
    ]);
    ensure!(json!(left) == expected, "{left:?}");
    Ok(())
}

/// The rows are as an `ovn-ic` of OVN's main branch writes them for `tsp-add` and for a port of the type `switch`.
#[test]
fn removal_leaves_the_ports_that_all_zones_share() -> Result<()> {
    let mut program = with_two_zones()?;
    let id =
        |zone| anyhow::Ok(json_of(&program, &format!("zone show {zone}"))?["zone"]["id"].clone());
    let (az1, az2) = (id("az1")?, id("az2")?);
    let request = |name: &str, chassis: &str| json!({"op": "insert", "table": "Transit_Switch_Port", "uuid-name": name, "row": {"name": name, "chassis": chassis}});
    let ports = json!(["set", [["named-uuid", "shared"], ["named-uuid", "own"]]]);
    let add =
        json!({"op": "update", "table": "Transit_Switch", "where": [], "row": {"ports": ports}});
    program.transact("nb", &[request("shared", ""), request("own", "gw1"), add])?;
    let binding = |name: &str, key: u32, gateway: &str, address: &str| {
        json!({"op": "insert", "table": "Port_Binding", "row": {
            "logical_port": name, "transit_switch": "ts", "type": "transit-switch-port", "tunnel_key": key,
            "availability_zone": ["uuid", az1], "gateway": gateway, "address": address
        }})
    };
    let bindings = [
        binding("shared", 7, "", "02:00:00:00:07:09 10.9.0.9"),
        binding("own", 8, "gw1", "02:00:00:00:07:08 10.9.0.8"),
        binding("leaf", 9, "", "unknown"),
    ];
    program.transact("sb", &bindings)?;
    program.wait("the ports in the view", |program| {
        Ok(json_of(program, "zone show az1")?["zone"]["ports"][3]
            .is_object()
            .then_some(()))
    })?;
    let select = |name: &str| {
        let columns = ["_uuid", "tunnel_key", "availability_zone"];
        let select = json!({"op": "select", "table": "Port_Binding", "where": [["logical_port", "==", name]], "columns": columns});
        anyhow::Ok(program.client("sb")?.transact(SOUTHBOUND, &[select])?[0]["rows"].clone())
    };
    let mut expected = select("shared")?;
    expected[0]["availability_zone"] = json!(["uuid", az2]);

    let rows = json_of(&program, "zone remove az1 --dry-run")?["rows"].clone();
    ensure!(rows["Port_Binding"] == 3, "{rows}");
    let (status, shown) = program.cli().run("zone remove az1 --force")?;
    let flat = unwrapped(&shown);
    ensure!(
        status == 0 && flat.contains("3 ports") && !flat.contains("10.9.0.9"),
        "{shown}"
    );
    ensure!(
        flat.contains("The other zones keep 1 port that all zones share."),
        "{shown}"
    );
    ensure!(select("shared")? == expected);
    ensure!(select("own")? == json!([]) && select("leaf")? == json!([]));

    // No zone is left that could have it.
    let (status, shown) = program.cli().run("zone remove az2 --force")?;
    ensure!(status == 0 && select("shared")? == json!([]), "{shown}");
    Ok(())
}

/// The bindings are as an `ovn-ic` after OVN 26.09 writes them: neither has a gateway.
#[test]
fn removal_leaves_the_shared_port_of_a_transit_router() -> Result<()> {
    let mut program = with_two_zones()?;
    let id =
        |zone| anyhow::Ok(json_of(&program, &format!("zone show {zone}"))?["zone"]["id"].clone());
    let (az1, az2) = (id("az1")?, id("az2")?);
    let request = |name: &str, chassis: &str| json!({"op": "insert", "table": "Transit_Router_Port", "uuid-name": name, "row": {"name": name, "chassis": chassis}});
    let ports = json!(["set", [["named-uuid", "shared"], ["named-uuid", "own"]]]);
    let router =
        json!({"op": "insert", "table": "Transit_Router", "row": {"name": "tr", "ports": ports}});
    program.transact(
        "nb",
        &[request("shared", ""), request("own", "gw1"), router],
    )?;
    let binding = |name: &str, key: u32| {
        json!({"op": "insert", "table": "Port_Binding", "row": {
            "logical_port": name, "transit_switch": "tr", "type": "transit-router-port", "tunnel_key": key,
            "availability_zone": ["uuid", az1], "address": format!("02:00:00:00:07:0{key}")
        }})
    };
    program.transact("sb", &[binding("shared", 1), binding("own", 2)])?;
    program.wait("the ports in the view", |program| {
        let ports = &json_of(program, "zone show az1")?["zone"]["ports"];
        Ok(ports[2].is_object().then_some(()))
    })?;

    let (status, shown) = program.cli().run("zone remove az1 --force")?;
    ensure!(
        status == 0 && unwrapped(&shown).contains("keep 1 port that all zones share"),
        "{shown}"
    );
    let select = json!({"op": "select", "table": "Port_Binding", "where": [["transit_switch", "==", "tr"]],
        "columns": ["logical_port", "availability_zone"]});
    let left = program.client("sb")?.transact(SOUTHBOUND, &[select])?;
    let expected = json!([{"logical_port": "shared", "availability_zone": ["uuid", az2]}]);
    ensure!(left[0]["rows"] == expected, "{left:?}");
    Ok(())
}

#[test]
fn screens_fit_a_narrow_terminal() -> Result<()> {
    let program = with_two_zones()?;

    for line in ["status", "zone list", "zone show az1", "cluster members"] {
        let (_, shown) = program.cli().set("COLUMNS", "45").run(line)?;
        // Commands are not wrapped, so that they can be copied.
        let mut lines = shown.lines().filter(|line| !line.contains("$ "));
        ensure!(lines.all(|line| line.chars().count() <= 45), "{shown}");
        ensure!(line.starts_with("cluster") || shown.contains("10.1.0.0/16"));
    }
    Ok(())
}
