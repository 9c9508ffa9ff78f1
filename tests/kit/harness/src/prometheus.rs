//! Debian's Prometheus and `promtool`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::daemon::Daemon;
use crate::http::get;
use crate::ports::free_port;
use crate::programs::require;
use crate::wait::wait_for;

const PACKAGE: &str = "prometheus";

/// A value with its labels. The metric's name is one of the labels.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// The labels.
    pub labels: BTreeMap<String, String>,
    /// The value.
    pub value: f64,
}

/// A running Prometheus with its own directory. Dropping it kills it.
#[derive(Debug)]
pub struct Prometheus {
    address: SocketAddr,
    daemon: Daemon,
    _dir: TempDir,
}

impl Prometheus {
    /// Starts a Prometheus with a configuration file, in which only the targets and intervals are replaced: it scrapes
    /// these servers every second.
    ///
    /// # Errors
    /// If the program is missing or does not start.
    pub fn start(targets: &[SocketAddr], example: &Path) -> Result<Self> {
        let dir = tempfile::Builder::new().prefix("prometheus-").tempdir()?;
        let mut config: Value = serde_saphyr::from_str(&fs::read_to_string(example)?)?;
        config["global"] = json!({"scrape_interval": "1s", "evaluation_interval": "1s"});
        config["scrape_configs"][0]["static_configs"][0]["targets"] = json!(targets);
        for rules in config["rule_files"].as_array().context("no rules")? {
            let name = rules.as_str().context("no file name")?;
            fs::copy(example.with_file_name(name), dir.path().join(name))?;
        }
        let file = dir.path().join("prometheus.yaml");
        fs::write(&file, config.to_string())?;
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()?));
        let mut line = Vec::new();
        let data = dir.path().join("data");
        for option in [
            format!("--config.file={}", file.display()),
            format!("--storage.tsdb.path={}", data.display()),
            format!("--web.listen-address={address}"),
        ] {
            line.push(option.into());
        }
        let mut daemon = Daemon::new(
            require("prometheus", PACKAGE)?,
            line,
            dir.path().join("output"),
        );
        daemon.start()?;
        let mut prometheus = Self {
            address,
            daemon,
            _dir: dir,
        };
        wait_for("Prometheus", || {
            prometheus.daemon.check_alive()?;
            Ok(get(address, "/-/ready")
                .is_ok_and(|answer| answer.status == 200)
                .then_some(()))
        })?;
        Ok(prometheus)
    }

    /// Returns the current result of an expression.
    ///
    /// # Errors
    /// If Prometheus does not reply, or the expression is invalid.
    pub fn query(&self, expression: &str) -> Result<Vec<Sample>> {
        let path = format!("/api/v1/query?query={}", encode(expression));
        let answer = get(self.address, &path)?;
        let body: Value = serde_json::from_str(&answer.body)?;
        ensure!(body["status"] == "success", "{expression}: {body}");
        let result = body["data"]["result"].as_array().context("no vector")?;
        result.iter().map(sample).collect()
    }

    /// Waits until the result of an expression is one sample with this value.
    ///
    /// # Errors
    /// If the result stays different. The error contains the last result.
    pub fn wait_for(&self, expression: &str, value: f64) -> Result<()> {
        let mut last = Vec::new();
        let waited = wait_for(expression, || {
            last = self.query(expression)?;
            Ok(matches!(&last[..], [one] if one.value == value).then_some(()))
        });
        waited.with_context(|| format!("expected {value}, got {last:?}"))
    }
}

fn sample(json: &Value) -> Result<Sample> {
    let labels = json["metric"].as_object().context("no labels")?;
    let labels = labels.iter().map(|(name, value)| {
        let value = value.as_str().unwrap_or_default();
        (name.clone(), value.to_owned())
    });
    let value = json["value"][1].as_str().context("no value")?;
    Ok(Sample {
        labels: labels.collect(),
        value: value.parse()?,
    })
}

fn encode(text: &str) -> String {
    text.bytes().fold(String::new(), |mut encoded, byte| {
        // All characters may be encoded, so none is treated specially. Writing to a string cannot fail.
        let _ = write!(encoded, "%{byte:02X}");
        encoded
    })
}

/// Runs `promtool` with this input, and returns its output.
///
/// # Errors
/// If the program is missing, or reports an error.
pub fn promtool(arguments: &[&str], input: &str) -> Result<String> {
    let mut child = Command::new(require("promtool", PACKAGE)?)
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let mut stdin = child.stdin.take().context("no input")?;
    stdin.write_all(input.as_bytes())?;
    drop(stdin);
    let output = child.wait_with_output()?;
    let said = [output.stdout, output.stderr].concat();
    let said = String::from_utf8_lossy(&said).into_owned();
    if !output.status.success() {
        bail!("promtool {}: {said}", arguments.join(" "));
    }
    Ok(said)
}
