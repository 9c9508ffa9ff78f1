//! The engine's test script for roles, executed by servers. Clients with TLS are identified by their certificates.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use test_harness::programs::Program;
use uuid::Uuid;

use crate::ovn::roles::limited::{ClientKeys, Permissions, RestrictedServer};

/// One command of the script.
#[derive(Debug)]
struct Command {
    line: String,
    input: Vec<String>,
    expected: Vec<String>,
}

fn read_script() -> Result<Vec<Command>> {
    let path = test_harness::repository().join("crates/ovsdb-engine/testdata/roles.txt");
    let text = fs::read_to_string(path)?;
    let mut commands = Vec::new();
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let mut until = |end: &str| -> Vec<String> {
            let lines = lines.by_ref().take_while(|line| *line != end);
            lines.map(str::to_owned).collect()
        };
        let input = until("----");
        let expected = until("");
        commands.push(Command {
            line: line.to_owned(),
            input,
            expected,
        });
    }
    Ok(commands)
}

impl Command {
    fn option(&self, name: &str) -> Option<&str> {
        self.line
            .split(' ')
            .find_map(|word| word.strip_prefix(name))
    }

    fn is_schema(&self) -> bool {
        self.line == "schema"
    }

    fn permissions(&self) -> Option<Permissions> {
        Some(Permissions {
            role: self.option("role=")?.to_owned(),
            read_only: self.option("read-only").is_some(),
        })
    }
}

/// Replaces every UUID by a number, in order of appearance.
#[derive(Default)]
struct UuidNumbers(Vec<String>);

impl UuidNumbers {
    fn replace(&mut self, value: &mut Value) {
        match value {
            Value::String(text) if text.parse::<Uuid>().is_ok() => {
                let known = self.0.iter().position(|known| known == text);
                let number = known.unwrap_or_else(|| {
                    self.0.push(text.clone());
                    self.0.len() - 1
                });
                *text = format!("<{number}>");
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.replace(item)),
            Value::Object(members) => members.values_mut().for_each(|item| self.replace(item)),
            _ => {}
        }
    }
}

fn run_script(program: Program) -> Result<()> {
    let script = read_script()?;
    let names: BTreeSet<_> = script.iter().filter_map(|c| c.option("client=")).collect();
    ensure!(names.len() > 3, "the script has too few clients");
    let folder = tempfile::tempdir()?;
    let client_keys = ClientKeys::new(folder.path(), names)?;
    let mut numbers = UuidNumbers::default();
    for part in script.chunk_by(|_, next| !next.is_schema()) {
        let [schema, steps @ ..] = part else {
            bail!("a part without a schema")
        };
        let permissions: BTreeSet<Permissions> =
            steps.iter().filter_map(Command::permissions).collect();
        let server =
            RestrictedServer::start(program, &schema.input.concat(), &client_keys, permissions)?;
        let is_supported =
            |step: &&Command| program == Program::OvnIcDb || step.option("newer").is_none();
        for step in steps.iter().filter(is_supported) {
            let mut params = vec![json!("T")];
            for operation in &step.input {
                params.push(serde_json::from_str(operation)?);
            }
            let params = Value::Array(params);
            let mut results = match (step.permissions(), step.option("client=")) {
                (None, _) => server.unrestricted_client()?.call("transact", params)?,
                (Some(permissions), None) => {
                    server.plain(&permissions)?.call("transact", params)?
                }
                (Some(permissions), Some(name)) => {
                    server.transact_as(&permissions, &client_keys, name, &params)?
                }
            };
            numbers.replace(&mut results);
            let results = results.as_array().context("results")?;
            let found: Vec<String> = results.iter().map(Value::to_string).collect();
            ensure!(
                found == step.expected,
                "{program:?}: {step:?}\nfound {found:#?}"
            );
        }
    }
    Ok(())
}

#[test]
fn ovsdb_server_passes_role_script() -> Result<()> {
    run_script(Program::OvsdbServer)
}

#[test]
fn ovn_ic_db_passes_role_script() -> Result<()> {
    run_script(Program::OvnIcDb)
}
