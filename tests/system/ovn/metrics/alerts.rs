//! The alert rules, the example configuration and the dashboard.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use test_harness::cluster::{Kind, Options, Wiring, run};
use test_harness::http::get;
use test_harness::prometheus::promtool;
use test_harness::wait::wait_for;
use test_harness::world::Side;

use super::{register_zone, rules};

#[test]
fn alert_rules_pass_their_tests() -> Result<()> {
    let text = rules("alerts.yaml");
    promtool(&["check", "rules", &text.to_string_lossy()], "")?;
    let tests = rules("alerts-test.yaml");
    promtool(&["test", "rules", &tests.to_string_lossy()], "")?;
    Ok(())
}

#[test]
fn each_alert_names_a_command() -> Result<()> {
    let document: Value = serde_saphyr::from_str(&fs::read_to_string(rules("alerts.yaml"))?)?;
    let alerts = document["groups"][0]["rules"].as_array();
    for alert in alerts.context("no rules")? {
        let description = alert["annotations"]["description"].to_string();
        ensure!(description.contains("`ovn-ic-db "), "{alert}");
    }
    Ok(())
}

/// The other tests run Prometheus with this file, but with targets of their own.
#[test]
fn example_configuration_has_the_setting_that_opens_each_target() -> Result<()> {
    let file = rules("prometheus.yaml");
    promtool(&["check", "config", &file.to_string_lossy()], "")?;
    let text = fs::read_to_string(file)?;
    let config: Value = serde_saphyr::from_str(&text)?;
    let targets = config["scrape_configs"][0]["static_configs"][0]["targets"].clone();
    for target in serde_json::from_value::<[SocketAddr; 3]>(targets)? {
        let setting = format!("OVN_IC_DB_HTTP={target}\n");
        ensure!(text.contains(&setting), "{setting}");
    }
    Ok(())
}

/// A metric's name and the values of its labels, from `name{label="value",...}` in an expression.
type Selector = (String, BTreeMap<String, Vec<String>>);

/// Returns the selectors of ovn-ic-db's metrics in an expression.
fn selectors(expression: &str) -> Result<Vec<Selector>> {
    let mut found = Vec::new();
    let mut rest = expression;
    while let Some(begin) = rest.find(|c: char| c.is_ascii_alphabetic() || c == '_') {
        rest = &rest[begin..];
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let (name, remaining) = rest.split_at(end.unwrap_or(rest.len()));
        rest = remaining;
        if !["ovn_ic_db_", "process_"]
            .iter()
            .any(|ours| name.starts_with(ours))
        {
            continue;
        }
        let mut labels = BTreeMap::new();
        if let Some(inside) = rest.strip_prefix('{') {
            let (inside, remaining) = inside.split_once('}').context("no end of the labels")?;
            rest = remaining;
            for matcher in inside.split(',') {
                let (label, value) = matcher.split_once('=').context("no value")?;
                let alternatives = value.starts_with('~');
                let value = value.trim_start_matches('~').trim_matches('"');
                let values = if alternatives {
                    value.split('|').map(str::to_owned).collect()
                } else {
                    vec![value.to_owned()]
                };
                labels.insert(label.trim().to_owned(), values);
            }
        }
        found.push((name.to_owned(), labels));
    }
    Ok(found)
}

/// Collects all strings with this key at any depth.
fn strings<'a>(value: &'a Value, key: &str, found: &mut Vec<&'a str>) {
    match value {
        Value::Object(members) => {
            for (name, value) in members {
                match value {
                    Value::String(text) if name == key => found.push(text),
                    _ => strings(value, key, found),
                }
            }
        }
        Value::Array(values) => values.iter().for_each(|value| strings(value, key, found)),
        _ => {}
    }
}

/// Returns whether a page of metrics has the samples that a selector matches. Labels that differ between deployments
/// may have any value, and Prometheus adds its own labels.
fn is_served(page: &str, (name, labels): &Selector) -> bool {
    const PROMETHEUS_LABELS: [&str; 3] = ["job", "instance", "exported_zone"];
    const VARIABLE_LABELS: [&str; 4] = ["database", "peer", "address", "zone"];
    let has = |part: &str| {
        page.lines()
            .filter_map(|line| line.strip_prefix(name.as_str()))
            .any(|rest| rest.starts_with(['{', ' ']) && rest.contains(part))
    };
    has("")
        && labels.iter().all(|(label, values)| {
            let label = label.as_str();
            PROMETHEUS_LABELS.contains(&label)
                || if VARIABLE_LABELS.contains(&label) {
                    has(&format!("{label}=\""))
                } else {
                    values
                        .iter()
                        .all(|value| has(&format!("{label}=\"{value}\"")))
                }
        })
}

#[test]
fn selectors_are_parsed_from_expression() -> Result<()> {
    let expression =
        "increase(ovn_ic_db_a_total{x=~\"b|c\", y=\"d\"}[10m]) > 0 or process_e * up{z=\"f\"}";
    let found = selectors(expression)?;
    let labels = |pairs: &[(&str, &[&str])]| -> BTreeMap<String, Vec<String>> {
        let pairs = pairs.iter().map(|(label, values)| {
            let values = values.iter().map(|value| (*value).to_owned());
            ((*label).to_owned(), values.collect())
        });
        pairs.collect()
    };
    let first = labels(&[("x", &["b", "c"]), ("y", &["d"])]);
    let expected = [
        ("ovn_ic_db_a_total".to_owned(), first),
        ("process_e".to_owned(), labels(&[])),
    ];
    ensure!(found == expected, "{found:?}");
    let line = |x: &str| format!("ovn_ic_db_a_total{{database=\"N\",x=\"{x}\",y=\"d\"}} 1\n");
    let page = line("c") + "process_e2 1\n";
    ensure!(!is_served(&page, &found[0]) && !is_served(&page, &found[1]));
    let page = page + &line("b") + "process_e 1\n";
    ensure!(is_served(&page, &found[0]) && is_served(&page, &found[1]));
    Ok(())
}

#[test]
fn alert_rules_and_dashboard_use_existing_metrics() -> Result<()> {
    let mut options = Options::three(Kind::OvnIcDb, Wiring::Loopback);
    options.tls = true;
    // Only a leader serves some of the metrics, so a busy machine must not cause an election.
    options.election_timer = Some(30_000);
    run(&options, |cluster| {
        cluster.wait_until_whole()?;
        let leader = cluster.wait_for_leader(Side::Northbound, |_| true)?;
        let sockets = Side::BOTH.map(|side| cluster.node(leader).socket(side));
        let _zone = register_zone(&sockets, "az1")?;
        let page = wait_for("the metrics of a zone", || {
            let page = get(cluster.http(leader), "/metrics")?.body;
            let has_zone = page.contains("ovn_ic_db_zone_connected{zone=\"az1\"} 1");
            Ok(has_zone.then_some(page))
        })?;
        let mut missing = Vec::new();
        for (file, key) in [
            ("alerts.yaml", "expr"),
            ("alerts-test.yaml", "series"),
            ("../grafana/ovn-ic-db.json", "expr"),
            ("../grafana/ovn-ic-db.json", "query"),
        ] {
            let text = fs::read_to_string(rules(file))?;
            let document: Value = serde_saphyr::from_str(&text)?;
            let mut expressions = Vec::new();
            strings(&document, key, &mut expressions);
            let mut used = Vec::new();
            for expression in expressions {
                used.extend(selectors(expression)?);
            }
            ensure!(!used.is_empty(), "{file}: {key}");
            let unknown = used
                .into_iter()
                .filter(|selector| !is_served(&page, selector));
            missing.extend(unknown);
        }
        // One case shows that a rule covers kinds that do not exist yet.
        let later = ["of_a_later_version".to_owned()];
        missing.retain(|(_, labels)| labels.get("kind").is_none_or(|kinds| *kinds != later));
        // These need a publisher. The reference is generated from the catalogue, and the panel has a test of its own.
        let reference = fs::read_to_string(rules("../../docs/user/reference/metrics.md"))?;
        missing.retain(|(name, _)| {
            !(name.starts_with("ovn_ic_db_zone_tunnel_")
                && reference.contains(&format!("`{name}`")))
        });
        ensure!(missing.is_empty(), "not served: {missing:#?}\n{page}");
        Ok(())
    })
}
