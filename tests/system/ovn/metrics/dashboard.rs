//! The dashboard's top panels, whose queries run against Prometheus as Grafana would send them.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use test_harness::prometheus::Prometheus;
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

#[test]
fn top_panels_do_not_show_a_dead_server_as_healthy() -> Result<()> {
    let text = fs::read_to_string(rules("../grafana/ovn-ic-db.json"))?;
    let dashboard: Value = serde_json::from_str(&text)?;
    let panels = dashboard["panels"].as_array().context("no panels")?;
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
