//! The dashboard's top panels and that of the tunnels, whose queries run in Prometheus as Grafana would send them.

use std::fs;

use anyhow::{Context, Result, ensure};
use ic_view::view::PathState;
use serde_json::{Value, json};
use test_harness::prometheus::{Prometheus, promtool};
use test_harness::wait::eventually;
use test_harness::world::standalone::Standalone;

use super::rules;

/// Returns the values that a panel shows.
fn values(prometheus: &Prometheus, panel: &Value) -> Result<Vec<f64>> {
    let target = &panel["targets"][0];
    // Of a range, Grafana would show the last value before the server died.
    ensure!(
        target["instant"] == true && target["range"] == false,
        "{target}"
    );
    let expression = target["expr"].as_str().context("no expression")?;
    let samples = prometheus.query(&expression.replace("$job", "ovn-ic-db"))?;
    Ok(samples.iter().map(|sample| sample.value).collect())
}

fn panels() -> Result<Vec<Value>> {
    let text = fs::read_to_string(rules("../grafana/ovn-ic-db.json"))?;
    let dashboard: Value = serde_json::from_str(&text)?;
    dashboard["panels"].as_array().cloned().context("no panels")
}

#[test]
fn top_panels_do_not_show_a_dead_server_as_healthy() -> Result<()> {
    let panels = panels()?;
    let panels: Vec<&Value> = panels.iter().filter(|it| it["type"] == "stat").collect();
    for panel in &panels {
        // A missing value gets the color of the lowest step, which is green by default.
        let defaults = &panel["fieldConfig"]["defaults"];
        let fixed = defaults["color"]["fixedColor"].as_str();
        let color = fixed.or(defaults["thresholds"]["steps"][0]["color"].as_str());
        ensure!(
            matches!(color, Some("red" | "text")) && defaults["noValue"] == "no data",
            "{panel}"
        );
    }

    let mut server = Standalone::start()?;
    let prometheus = Prometheus::start(&[server.http()], &rules("prometheus.yaml"))?;
    let wait_for_panels = |expected: [&[f64]; 4]| {
        eventually(|| {
            let shown = panels.iter().map(|panel| values(&prometheus, panel));
            let shown = shown.collect::<Result<Vec<_>>>()?;
            ensure!(shown == expected, "{shown:?}");
            Ok(())
        })
    };
    wait_for_panels([&[0.0; 3], &[0.0], &[0.0], &[1.0; 2]])?;
    server.node.kill9();
    wait_for_panels([&[]; 4])
}

#[test]
fn tunnel_panel_shows_the_worst_state_of_each_zone() -> Result<()> {
    let panel = panels()?.into_iter().find(|it| it["title"] == "Tunnels");
    let panel = panel.context("no panel")?;
    let texts = panel["fieldConfig"]["defaults"]["mappings"][0]["options"].as_object();
    let texts = texts.context("no mapping")?;
    let (mut series, mut expected) = (Vec::new(), Vec::new());
    // Each zone has a path that is up, and one in the given state.
    for (zone, worst, inbound, text) in [
        ("az1", PathState::Up, 0, "up"),
        ("az2", PathState::NotTested, 0, "not all tested"),
        ("az3", PathState::Inconclusive, 0, "not all tested"),
        ("az4", PathState::SmallPackets, 0, "loss or small packets"),
        ("az5", PathState::Loss, 0, "loss or small packets"),
        ("az6", PathState::Down, 0, "down"),
        ("az7", PathState::NotTested, 2, "down"),
    ] {
        let mut add = |name: &str, labels: String, value: u8| {
            let name = format!(r#"ovn_ic_db_zone_tunnel_{name}{{job="j",zone="{zone}"{labels}}}"#);
            series.push(json!({"series": name, "values": value.to_string()}));
        };
        add("inbound_down_paths", String::new(), inbound);
        for state in PathState::ALL {
            let paths = u8::from(state == worst) + u8::from(state == PathState::Up);
            add("paths", format!(r#",state="{}""#, state.name()), paths);
        }
        let value = texts.iter().find(|(_, it)| it["text"] == text);
        let value: u8 = value.context(text)?.0.parse()?;
        expected.push(json!({"labels": format!(r#"{{zone="{zone}"}}"#), "value": value}));
    }
    let query = panel["targets"][0]["expr"].as_str().context("no query")?;
    let case = json!({"expr": query.replace("$job", "j"), "exp_samples": expected});
    let test = json!({"interval": "1m", "input_series": series, "promql_expr_test": [case]});
    let file = tempfile::NamedTempFile::new()?;
    fs::write(&file, json!({"tests": [test]}).to_string())?;
    promtool(&["test", "rules", &file.path().to_string_lossy()], "")?;
    Ok(())
}
