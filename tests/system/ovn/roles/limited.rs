//! A server whose remotes are configured in its database, with permissions for their clients.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::client::Client;
use test_harness::keys::{Authority, Keys};
use test_harness::ports::free_port;
use test_harness::programs::{Program, require};
use test_harness::server::{Options, Server, Source};
use test_harness::wait::wait_for;
use test_harness::world::ctl::timeout_option;

use crate::ovn::server_command::tls::Pki;

/// Permissions of a remote's clients.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Permissions {
    /// The role, or an empty string if the clients have none.
    pub role: String,
    /// Whether the clients may only read.
    pub read_only: bool,
}

/// Addresses for clients without TLS and for clients with certificates.
#[derive(Debug, Clone, Copy)]
struct Ports {
    plain: SocketAddr,
    tls: SocketAddr,
}

/// A server whose database has the tables `Root` and `Connection` in addition to those of a schema.
pub struct RestrictedServer {
    server: Server,
    ports: BTreeMap<Permissions, Ports>,
}

/// Keys of the server, and of the clients by name.
pub struct ClientKeys {
    server: Keys,
    clients: BTreeMap<String, Keys>,
}

impl ClientKeys {
    /// Creates keys for the server only.
    pub fn without_clients(folder: &Path) -> Result<ClientKeys> {
        Ok(ClientKeys {
            server: Pki::new(folder, &["server"])?.keys("server"),
            clients: BTreeMap::new(),
        })
    }

    /// Creates an authority and issues the keys.
    pub fn new<'a>(folder: &Path, names: impl IntoIterator<Item = &'a str>) -> Result<ClientKeys> {
        let authority = Authority::new(&folder.join("authority"))?;
        let mut clients = BTreeMap::new();
        for name in names {
            clients.insert(name.to_owned(), authority.issue_exactly(name)?);
        }
        Ok(ClientKeys {
            server: authority.issue("server")?,
            clients,
        })
    }
}

impl RestrictedServer {
    /// Starts a server with two remotes for each element of `all`.
    pub fn start(
        program: Program,
        schema: &str,
        client_keys: &ClientKeys,
        all: impl IntoIterator<Item = Permissions>,
    ) -> Result<RestrictedServer> {
        let mut schema: Value = serde_json::from_str(schema)?;
        let connection = json!({"key": {"type": "uuid", "refTable": "Connection"},
            "min": 0, "max": "unlimited"});
        schema["tables"]["Root"] =
            json!({"isRoot": true, "columns": {"connections": {"type": connection}}});
        schema["tables"]["Connection"] = json!({"columns": {
            "target": {"type": "string"},
            "role": {"type": "string"},
            "read_only": {"type": {"key": "boolean", "min": 0, "max": 1}}}});
        let name = schema["name"].as_str().context("a name")?.to_owned();
        let mut arguments = vec![OsString::from(format!(
            "--remote=db:{name},Root,connections"
        ))];
        arguments.extend(client_keys.server.options().map(OsString::from));
        let options = Options {
            arguments,
            ..Options::default()
        };
        let server = Server::start(program, &Source::SchemaText(schema.to_string()), &options)?;
        let mut restricted = RestrictedServer {
            server,
            ports: BTreeMap::new(),
        };
        restricted.open(&name, all)?;
        Ok(restricted)
    }

    fn open(&mut self, name: &str, all: impl IntoIterator<Item = Permissions>) -> Result<()> {
        let mut operations = Vec::new();
        let mut connections = Vec::new();
        for permissions in all {
            let address =
                || Ok::<_, anyhow::Error>(SocketAddr::from(([127, 0, 0, 1], free_port()?)));
            let ports = Ports {
                plain: address()?,
                tls: address()?,
            };
            for (scheme, at) in [("ptcp", ports.plain), ("pssl", ports.tls)] {
                let id = format!("c{}", connections.len());
                let target = format!("{scheme}:{}:{}", at.port(), at.ip());
                let row = json!({"target": target, "role": permissions.role,
                    "read_only": permissions.read_only});
                operations.push(
                    json!({"op": "insert", "table": "Connection", "uuid-name": id, "row": row}),
                );
                connections.push(json!(["named-uuid", id]));
            }
            self.ports.insert(permissions, ports);
        }
        let row = json!({"connections": ["set", connections]});
        operations.push(json!({"op": "insert", "table": "Root", "row": row}));
        let results = self.server.client()?.transact(name, &operations)?;
        ensure!(
            results.iter().all(|result| result.get("error").is_none()),
            "{results:?}"
        );
        for ports in self.ports.values() {
            for at in [ports.plain, ports.tls] {
                let opened = wait_for("a remote", || Ok(TcpStream::connect(at).ok()));
                opened.with_context(|| self.server.said())?;
            }
        }
        Ok(())
    }

    /// Connects a client without restrictions.
    pub fn unrestricted_client(&self) -> Result<Client> {
        self.server.client()
    }

    /// Connects a client without a certificate.
    pub fn plain(&self, permissions: &Permissions) -> Result<Client> {
        let ports = self.ports.get(permissions).context("no such remote")?;
        Ok(Client::tcp(ports.plain)?)
    }

    /// Executes a transaction as the client whose certificate has this name. Returns the results.
    pub fn transact_as(
        &self,
        permissions: &Permissions,
        client_keys: &ClientKeys,
        name: &str,
        params: &Value,
    ) -> Result<Value> {
        let ports = self.ports.get(permissions).context("no such remote")?;
        let keys = client_keys.clients.get(name).context("no such client")?;
        let output = Command::new(require("ovsdb-client", "openvswitch-common")?)
            .args([&timeout_option(), "transact"])
            .arg(format!("ssl:{}", ports.tls))
            .arg(params.to_string())
            .args(keys.options())
            .output()?;
        ensure!(
            output.status.success(),
            "{}\n{}",
            String::from_utf8_lossy(&output.stderr),
            self.server.said()
        );
        Ok(serde_json::from_slice(&output.stdout)?)
    }
}
