//! The interconnection databases without a cluster: on one ovn-ic-db, or on two `ovsdb-server` processes.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use anyhow::Result;

use super::interconnect::{Interconnect, Side};
use crate::browser::OTHER_HOST;
use crate::http::get;
use crate::node::Node;
use crate::ports::free_port;
use crate::programs::Program;
use crate::server::{Options, Server, Source};

/// A node of ovn-ic-db whose ports stay the same across restarts.
pub struct Standalone {
    /// The node.
    pub node: Node,
    /// The client ports, in the order of [`Side::BOTH`].
    ports: [u16; 2],
    http: SocketAddr,
}

impl Standalone {
    /// Starts a node with the default settings.
    ///
    /// # Errors
    /// If the program does not start.
    pub fn start() -> Result<Self> {
        Self::start_with(&[], &[])
    }

    /// Starts a node with more options and variables, and waits until it is ready. This opens no database session.
    ///
    /// # Errors
    /// If the program does not start.
    pub fn start_with(options: &[&str], variables: &[(&str, &str)]) -> Result<Self> {
        let ports = [free_port()?, free_port()?];
        let http = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()?));
        let mut node = Node::new()?
            .arguments(&[&["run"], options].concat())
            .set("OVN_IC_DB_NB_PORT", &ports[0].to_string())
            .set("OVN_IC_DB_SB_PORT", &ports[1].to_string())
            .set("OVN_IC_DB_LISTEN", "127.0.0.1")
            .set("OVN_IC_DB_HTTP", &http.to_string())
            .set("OVN_IC_DB_HTTP_NAMES", OTHER_HOST);
        for (name, value) in variables {
            node = node.set(name, value);
        }
        let mut server = Self { node, ports, http };
        server.start_again()?;
        Ok(server)
    }

    /// Starts the process again after [`Node::kill9`].
    ///
    /// # Errors
    /// If the program does not start.
    pub fn start_again(&mut self) -> Result<()> {
        self.node.launch()?;
        self.node.wait("readiness", |_| {
            let is_ready = get(self.http, "/readyz").is_ok_and(|reply| reply.status == 200);
            Ok(is_ready.then_some(()))
        })
    }

    /// Returns the TCP address of a database.
    #[must_use]
    pub fn address(&self, side: Side) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.ports[side as usize]).into()
    }

    /// Returns the HTTP address.
    #[must_use]
    pub fn http(&self) -> SocketAddr {
        self.http
    }
}

impl Interconnect for Standalone {
    fn remotes(&self, side: Side) -> String {
        format!("tcp:{}", self.address(side))
    }

    fn socket(&self, side: Side) -> PathBuf {
        self.node.socket(side)
    }

    fn restart(&mut self) -> Result<()> {
        self.node.stop()?;
        self.start_again()
    }

    fn crash(&mut self) -> Result<()> {
        self.node.kill9();
        self.start_again()
    }
}

/// One `ovsdb-server` for each database, in the order of [`Side::BOTH`].
#[derive(Debug)]
pub struct ReferenceServers([Server; 2]);

impl ReferenceServers {
    /// Starts both servers with the schemas in this directory.
    ///
    /// # Errors
    /// If a schema is missing, or a server does not start.
    pub fn start(schemas: &Path) -> Result<Self> {
        let [northbound, southbound] = Side::BOTH.map(|side| {
            let source = Source::Schema(schemas.join(side.schema()));
            Server::start(Program::OvsdbServer, &source, &Options::with_tcp())
        });
        Ok(Self([northbound?, southbound?]))
    }
}

impl Interconnect for ReferenceServers {
    fn remotes(&self, side: Side) -> String {
        let address = self.0[side as usize].tcp_address();
        format!("tcp:{}", address.expect("a server with TCP"))
    }

    fn socket(&self, side: Side) -> PathBuf {
        self.0[side as usize].socket()
    }

    fn restart(&mut self) -> Result<()> {
        self.0.iter_mut().try_for_each(Server::restart)
    }

    fn crash(&mut self) -> Result<()> {
        self.0.iter_mut().for_each(Server::kill9);
        self.0.iter_mut().try_for_each(Server::start_again)
    }
}
