//! The metrics, and the files for Prometheus and Grafana that use them.

mod alerts;
mod dashboard;
mod scraping;

use std::path::PathBuf;

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::client::Client;
use test_harness::ovn_ic::MockOvnIc;

fn rules(name: &str) -> PathBuf {
    test_harness::repository()
        .join("docker/prometheus")
        .join(name)
}

/// Registers a zone, as its `ovn-ic` does. It is connected until the result is dropped.
fn register_zone(sockets: &[PathBuf; 2], name: &str) -> Result<MockOvnIc> {
    let mut ovn_ic = MockOvnIc::new(Client::unix(&sockets[0])?, Client::unix(&sockets[1])?)?;
    let insert = json!({"op": "insert", "table": "Availability_Zone", "row": {"name": name}});
    let results = ovn_ic.transact(name, &[insert])?;
    ensure!(results[0]["uuid"].is_array(), "{results:?}");
    Ok(ovn_ic)
}
