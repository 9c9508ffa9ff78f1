//! Tests of `--switch`, with two tenants that use the same addresses.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::fixtures::zones::SOUTHBOUND;

use crate::two_zones::{WithZones, with_two_zones};

/// Starts a server with the tenants `red` and `blue`. The port of `red` in az2 has no gateway.
fn with_two_tenants() -> Result<WithZones> {
    let mut program = with_two_zones()?;
    let mut southbound = program.client("sb")?;
    let insert = |table: &str, row: Value| json!({"op": "insert", "table": table, "row": row});
    for (key, switch) in [(8, "red"), (9, "blue")] {
        let wanted = insert("Transit_Switch", json!({"name": switch}));
        program
            .client("nb")?
            .transact("OVN_IC_Northbound", &[wanted])?;
        let mut rows = vec![insert(
            "Datapath_Binding",
            json!({"transit_switch": switch, "tunnel_key": key}),
        )];
        for number in [1, 2] {
            let select = json!({"op": "select", "table": "Port_Binding", "where": [["logical_port", "==", format!("ts-az{number}")]]});
            let port = &southbound.transact(SOUTHBOUND, &[select])?[0]["rows"][0];
            let zone = &port["availability_zone"];
            let is_bound = (switch, number) != ("red", 2);
            rows.push(insert("Port_Binding", json!({
                "logical_port": format!("{switch}-az{number}"), "transit_switch": switch, "availability_zone": zone,
                "tunnel_key": number, "gateway": if is_bound { port["gateway"].clone() } else { json!("") },
                "address": format!("02:00:00:00:0{key}:0{number} 169.254.1.{number}/24"),
                "external_ids": ["map", [["router-id", format!("00000000-0000-0000-0000-0000000000{key}{number}")]]],
            })));
            rows.push(insert("Route", json!({
                "transit_switch": switch, "availability_zone": zone, "origin": "connected",
                "ip_prefix": format!("10.5{number}.0.1/24"), "nexthop": format!("169.254.1.{number}"),
            })));
        }
        southbound.transact(SOUTHBOUND, &rows)?;
    }
    program.wait("the second tenant", |program| {
        let (status, _) = program
            .cli()
            .run("trace 10.51.0.2 10.52.0.2 --switch blue")?;
        Ok((status == 0).then_some(()))
    })?;
    Ok(program)
}

#[test]
fn trace_does_not_guess_the_tenant() -> Result<()> {
    let program = with_two_tenants()?;
    for (flags, expected, words) in [
        ("", 3, "--switch red"),
        ("--switch red", 1, "red-az2"),
        ("--switch bleu", 2, "blue"),
    ] {
        let (status, shown) = program
            .cli()
            .run(&format!("trace 10.51.0.2 10.52.0.2 {flags}"))?;
        ensure!(
            status == expected && shown.contains(words),
            "{flags}: {status}: {shown}"
        );
    }
    Ok(())
}

#[test]
fn status_shows_only_the_selected_tenant() -> Result<()> {
    let program = with_two_tenants()?;
    for flags in ["", "--all", "--json"] {
        let (status, shown) = program
            .cli()
            .run(&format!("status --switch blue {flags}"))?;
        ensure!(
            status == 0 && shown.contains("10.52.0."),
            "{flags}: {status}: {shown}"
        );
        ensure!(
            !shown.contains("red-az") && !shown.contains("10.2.0."),
            "{flags}: {shown}"
        );
    }
    let (status, shown) = program.cli().run("status --switch Blue")?;
    ensure!(status == 2 && shown.contains("blue"), "{status}: {shown}");
    Ok(())
}
