//! Checks of what `doctor` reports. They poll the view that it prints, which is cheaper than starting the command.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::node::Node;

use super::hosts::{STRANGER, TENANT, ZONES, address};
use super::zones::FORBIDDEN;

/// Returns whether a finding is about what the test does throughout, and so is true even between the steps.
fn is_background(finding: &Value) -> bool {
    let what = finding["what"].to_string();
    let names = |host| what.contains(&address(host).to_string());
    match finding["kind"].as_str().unwrap_or_default() {
        "frequent_elections" => true,
        // The finding outlasts its step, and on a busy machine the real disk can be slow too.
        "disk_full" => finding["key"]
            .as_str()
            .is_some_and(|key| key.starts_with("slow-disk")),
        "host_refused" | "write_refused" | "host_failing" => {
            (names(STRANGER) || names(TENANT)) && !(0..STRANGER).any(names)
        }
        "routes_withheld" => finding.to_string().contains(FORBIDDEN),
        _ => false,
    }
}

fn view(node: &Node) -> Result<Value> {
    node.client("sb")?
        .call("ovn_ic_db.interconnection", json!([]))
}

/// Returns the findings in some lists of a view as text, without the background.
fn findings(view: &Value, lists: &[&str]) -> Result<Vec<String>> {
    let mut texts = Vec::new();
    for list in lists {
        let all = view[list]
            .as_array()
            .with_context(|| format!("no {list} in {view}"))?;
        let text = |it: &Value| format!("{} {} {}", it["kind"], it["what"], it["subjects"]);
        texts.extend(all.iter().filter(|it| !is_background(it)).map(text));
    }
    Ok(texts)
}

/// Checks that a node reports nothing, and knows that all zones are connected. Pending findings count, as the next
/// step would begin before a false one has lasted for its delay.
pub fn check_silent(node: &Node) -> Result<()> {
    let (view, number) = (view(node)?, node.number());
    let found = findings(&view, &["findings", "pending"])?.join("; ");
    ensure!(found.is_empty(), "doctor at node {number} reports {found}");
    let states = [0, 1, 2].map(|zone| &view["zones"][zone]["connection"]["state"]);
    ensure!(
        states.iter().all(|it| *it == "connected"),
        "node {number} shows the zones as {states:?}"
    );
    Ok(())
}

/// Checks that the command itself reports nothing.
pub fn check_command_silent(node: &Node) -> Result<()> {
    let (_, report) = node
        .container_cli()
        .output("doctor --format json", &[])?
        .json()?;
    let found = findings(&report, &["findings"])?.join("; ");
    ensure!(found.is_empty(), "doctor reports {found}");
    Ok(())
}

/// Checks that a node has any finding.
pub fn check_alarmed(node: &Node) -> Result<()> {
    let found = findings(&view(node)?, &["findings"])?;
    ensure!(
        !found.is_empty(),
        "doctor at node {} is silent",
        node.number()
    );
    Ok(())
}

/// Checks that a node has a finding that names a zone or its host.
pub fn check_names_zone(node: &Node, zone: usize) -> Result<()> {
    let found = findings(&view(node)?, &["findings"])?.join("; ");
    let (name, host) = (format!("az{}", zone + 1), address(ZONES[zone]).to_string());
    ensure!(
        found.contains(&name) || found.contains(&host),
        "doctor at node {} is silent about {name}: {found}",
        node.number()
    );
    Ok(())
}
