//! Checks that `ovn-ic-db status` shows both zones, with any kind of server.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::process::output_of;
use crate::programs::{Program, executable};
use crate::wait::wait_for;
use crate::world::ctl::timeout_option;
use crate::world::{Report, Side, TwoZones};

/// Checks that the output has both zones with their gateways, ports and routes.
///
/// # Errors
/// If a check fails.
pub fn run(world: &mut TwoZones<'_>, report: &mut Report) -> Result<()> {
    report.check("ovn-ic-db status shows both zones", || {
        // A zone binds its port some time after it has created the port.
        let mut last = Value::Null;
        wait_for("two complete zones", || {
            last = serde_json::from_str(&status(world, &["--format=json"])?)?;
            let complete = |n: u8| is_complete(&last[2]["interconnection"]["zones"], n);
            Ok((complete(1) && complete(2)).then_some(()))
        })
        .with_context(|| format!("{last:#}"))?;
        let troubles = &last[2]["interconnection"]["troubles"];
        ensure!(*troubles == json!([]), "{troubles}");
        let shown = status(world, &["--all"])?;
        let words: Vec<Vec<&str>> = shown
            .lines()
            .map(|line| line.split_whitespace().collect())
            .collect();
        for n in ["1", "2"] {
            let (zone, route) = (format!("az{n}"), format!("192.168.{n}.1/24"));
            let (gateway, host) = (format!("gw{n}"), format!("host{n}"));
            let (port, hop) = (format!("ts-lr{n}"), format!("169.254.100.{n}"));
            let (tunnel, address) = (format!("10.0.0.{n}"), format!("{hop}/24"));
            for line in [
                &[zone.as_str(), "1", "gateway,", "1", "port,"][..],
                &[&gateway, &host, "geneve", &tunnel],
                &[&port, "ts", &gateway],
                &[&address],
                &[&route, "ts", &hop, "connected"],
            ] {
                let has = |words: &Vec<&str>| words.starts_with(line) || words.ends_with(line);
                ensure!(words.iter().any(has), "{line:?} is missing in:\n{shown}");
            }
        }
        Ok(())
    })
}

/// Returns whether zone `n` has its gateway, port and route.
fn is_complete(zones: &Value, n: u8) -> bool {
    let zone = &zones[usize::from(n - 1)];
    let gateway = format!("gw{n}");
    let routes = zone["routes"].as_array();
    zone["name"] == format!("az{n}")
        && zone["gateways"]
            == json!([{
                "name": gateway,
                "hostname": format!("host{n}"),
                "tunnels": [{"type": "geneve", "ip": format!("10.0.0.{n}")}]
            }])
        && zone["ports"][0]["name"] == format!("ts-lr{n}")
        && zone["ports"][0]["switch"] == "ts"
        && zone["ports"][0]["gateway"] == gateway
        && routes.is_some_and(|routes| {
            let prefix = format!("192.168.{n}.1/24");
            routes.iter().any(|route| route["prefix"] == prefix)
        })
}

fn status(world: &TwoZones<'_>, more: &[&str]) -> Result<String> {
    let [nb, sb] = Side::BOTH.map(|side| world.interconnect.remotes(side));
    let mut command = Command::new(executable(Program::OvnIcDb)?);
    command.args(["status", "--nb", &nb, "--sb", &sb, &timeout_option()]);
    output_of(command.args(more))
}
