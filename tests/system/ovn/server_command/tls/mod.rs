//! TLS connections of the `ovsdb-server` command to other servers, in every service model.

mod bootstrap;
mod following;
mod members;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::keys::Keys;
use test_harness::ports::free_port;
use test_harness::programs::{Program, executable, require};
use test_harness::server::{Options, Server, Source};
use test_harness::wait::wait_for;
use test_harness::world::ctl::timeout_option;

/// A certificate authority and the keys that it has issued. The RSA keys of `ovs-pki` take far longer to create.
pub struct Pki(PathBuf);

impl Pki {
    /// Creates the files in a new directory with `ovn-ic-db pki`.
    pub fn new(folder: &Path, names: &[&str]) -> Result<Pki> {
        let mut command = Command::new(executable(Program::OvnIcDb)?);
        command.arg("pki").arg(folder);
        for name in names {
            command.args(["--name", name]);
        }
        let output = command.output()?;
        ensure!(output.status.success(), "{output:?}");
        Ok(Pki(folder.to_owned()))
    }

    pub fn keys(&self, name: &str) -> Keys {
        Keys {
            key: self.0.join(format!("{name}.key")),
            certificate: self.0.join(format!("{name}.cert")),
            authority: self.authority(),
        }
    }

    fn authority(&self) -> PathBuf {
        self.0.join("cacert")
    }
}

/// Returns the paths of keys that were [put](Keys::put) into a directory, where a test can replace them.
fn keys_in(folder: &Path) -> Keys {
    Keys {
        key: folder.join("key"),
        certificate: folder.join("cert"),
        authority: folder.join("cacert"),
    }
}

/// Starts a server with keys.
pub fn start(program: Program, source: &Source, keys: &Keys, more: &[String]) -> Result<Server> {
    start_with(program, source, &keys.options(), more)
}

/// Starts a server with these arguments.
fn start_with(
    program: Program,
    source: &Source,
    keys: &[String],
    more: &[String],
) -> Result<Server> {
    Server::start(program, source, &options(keys, more))
}

fn options(keys: &[String], more: &[String]) -> Options {
    Options {
        arguments: keys.iter().chain(more).map(Into::into).collect(),
        ..Options::default()
    }
}

/// Returns a new database with this name.
pub fn new_database(name: &str) -> Source {
    Source::SchemaText(crate::ovn::server_command::schema(name))
}

/// Returns a free port, and the option that makes a server listen on it with TLS.
pub fn listening() -> Result<(u16, String)> {
    let port = free_port()?;
    Ok((port, format!("--remote=pssl:{port}:127.0.0.1")))
}

fn insert(server: &Server, n: i64) -> Result<Value> {
    let row = json!({"op": "insert", "table": "T", "row": {"n": n}});
    Ok(json!(server.client()?.transact("D", &[row])?))
}

/// Writes a number into a server's database.
pub fn write(server: &Server, n: i64) -> Result<()> {
    let results = insert(server, n).with_context(|| server.said())?;
    ensure!(results[0]["uuid"].is_array(), "{results}");
    Ok(())
}

/// Returns the operation that selects all numbers of a database.
pub fn select() -> Value {
    json!({"op": "select", "table": "T", "where": [], "columns": ["n"]})
}

/// Waits until a server's database has exactly these numbers.
pub fn wait_for_numbers(server: &Server, numbers: &[i64]) -> Result<()> {
    let select = select();
    let found = wait_for("the numbers", || {
        let results = server
            .client()?
            .transact("D", std::slice::from_ref(&select));
        let Ok(results) = results else {
            return Ok(None);
        };
        let rows = results[0]["rows"].as_array().cloned().unwrap_or_default();
        let mut found: Vec<i64> = rows.iter().filter_map(|row| row["n"].as_i64()).collect();
        found.sort_unstable();
        Ok((found == numbers).then_some(()))
    });
    found.with_context(|| format!("{numbers:?}: {}", server.said()))
}

/// Waits until a line of a server's log has all these words.
fn wait_for_line(server: &Server, words: &[&str]) -> Result<()> {
    let found = wait_for("a line", || {
        let log = fs::read_to_string(server.log()).unwrap_or_default();
        let has = |line: &str| words.iter().all(|word| line.contains(word));
        Ok(log.lines().any(has).then_some(()))
    });
    found.with_context(|| format!("{words:?} in: {}", server.said()))
}

/// Returns the subject of the certificate that the server on a port sends.
fn certificate_subject(port: u16) -> Result<String> {
    let output = Command::new(require("openssl", "openssl")?)
        .args(["s_client", "-connect", &format!("127.0.0.1:{port}")])
        .stdin(Stdio::null())
        .output()?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let subject = text.lines().find(|line| line.starts_with("subject="));
    Ok(subject.with_context(|| text.clone())?.to_owned())
}

/// Waits until the certificate of the server on a port has this name.
fn wait_for_certificate(port: u16, name: &str) -> Result<()> {
    let found = wait_for("the certificate", || {
        Ok(certificate_subject(port)?.contains(name).then_some(()))
    });
    found.with_context(|| format!("{name} at {port}"))
}

/// Returns the output of `ovsdb-client list-dbs` for a port, including errors.
fn list(port: u16, keys: &Keys) -> Result<String> {
    let output = Command::new(require("ovsdb-client", "openvswitch-common")?)
        .args([
            &timeout_option(),
            "list-dbs",
            &format!("ssl:127.0.0.1:{port}"),
        ])
        .args(keys.options())
        .output()?;
    let text = [output.stdout, output.stderr].concat();
    Ok(String::from_utf8_lossy(&text).into_owned())
}
