//! The settings of both kinds of node, with the files, sockets and ports that deployments use.

use std::net::{IpAddr, SocketAddr};

use anyhow::Result;

use super::site::{Manner, Site};
use crate::node::{Kind, Node};
use crate::programs::tool;
use crate::world::interconnect::{Side, debian_schema};

/// The TLS files: the option of `ovsdb-server`, the variable of ovn-ic-db, and the file name.
const KEYS: [(&str, &str, &str); 3] = [
    ("private-key", "OVN_IC_DB_PRIVATE_KEY", "key"),
    ("certificate", "OVN_IC_DB_CERTIFICATE", "cert"),
    ("ca-cert", "OVN_IC_DB_CA_CERT", "cacert"),
];

impl Site {
    /// Starts a node with its files. If there are none, they are created according to `manner`.
    pub(super) fn launch(&self, node: &mut Node, kind: Kind, manner: Manner) -> Result<()> {
        node.set_kind(kind)?;
        if kind.is_ovsdb_server() {
            for side in Side::BOTH {
                if !node.file(side).exists() {
                    self.create_file(node, side, manner)?;
                }
            }
            let servers = Side::BOTH.map(|side| self.ovsdb_server_arguments(node, side));
            return node.launch_ovsdb_servers(&servers);
        }
        let number = node.number();
        let leader = match manner {
            Manner::Found => number,
            Manner::Join(leader) => leader,
        };
        let addresses: Vec<_> = self.addresses.iter().map(IpAddr::to_string).collect();
        self.configure(
            node,
            &[
                ("LOCAL_IP", addresses[number].as_str()),
                ("NODE_IPS", addresses.join(",").as_str()),
                ("LEADER_IP", addresses[leader].as_str()),
                ("OVN_IC_DB_HTTP", self.http(number).to_string().as_str()),
            ],
        );
        node.launch()
    }

    /// Replaces the environment of an ovn-ic-db node with the variables that all nodes share, and `own`.
    pub(super) fn configure(&self, node: &mut Node, own: &[(&str, &str)]) {
        node.reset_environment();
        node.set_variable("ENABLE_BIND_LOCAL_IP", "true");
        if let Some(dir) = &self.tls {
            node.set_variable("ENABLE_SSL", "true");
            for (_, name, file) in KEYS {
                node.set_variable(name, &dir.join(file).to_string_lossy());
            }
        }
        for (name, port) in [
            ("OVN_IC_DB_NB_PORT", self.ports.northbound),
            ("OVN_IC_DB_SB_PORT", self.ports.southbound),
            ("OVN_IC_DB_NB_RAFT_PORT", self.ports.northbound_raft),
            ("OVN_IC_DB_SB_RAFT_PORT", self.ports.southbound_raft),
        ] {
            node.set_variable(name, &port.to_string());
        }
        let timer = self.election_timer.unwrap_or(super::DEFAULT_TIMER);
        node.set_variable("OVN_IC_DB_ELECTION_TIMER", &timer.to_string());
        for (name, value) in own {
            node.set_variable(name, value);
        }
        for (name, value) in self.variables.of(node, self) {
            node.set_variable(&name, &value);
        }
    }

    fn ovsdb_server_arguments(&self, node: &Node, side: Side) -> Vec<String> {
        let port = match side {
            Side::Northbound => self.ports.northbound,
            Side::Southbound => self.ports.southbound,
        };
        let listen = match self.addresses[node.number()] {
            IpAddr::V4(address) => address.to_string(),
            IpAddr::V6(address) => format!("[{address}]"),
        };
        let pid = node.path(&format!("run/{}.pid", side.file_stem()));
        let log = node.path(&format!("log/ovsdb-server-ic-{}.log", side.as_ref()));
        let keys = self.tls.iter().flat_map(|dir| {
            KEYS.map(|(option, _, file)| format!("--{option}={}", dir.join(file).display()))
        });
        let arguments = [
            "--no-chdir".to_owned(),
            "-vconsole:off".to_owned(),
            format!("--log-file={}", log.display()),
            format!("--remote=punix:{}", node.socket(side).display()),
            format!("--remote=ptcp:{port}:{listen}"),
            format!("--pidfile={}", pid.display()),
            format!("--unixctl={}", node.control_socket(side).display()),
            node.file(side).display().to_string(),
        ];
        keys.chain(arguments).collect()
    }

    /// Creates a file with the same tool as the scripts of Kube-OVN.
    fn create_file(&self, node: &Node, side: Side, manner: Manner) -> Result<()> {
        let port = match side {
            Side::Northbound => self.ports.northbound_raft,
            Side::Southbound => self.ports.southbound_raft,
        };
        let scheme = if self.tls.is_some() { "ssl" } else { "tcp" };
        let address =
            |node: usize| format!("{scheme}:{}", SocketAddr::new(self.addresses[node], port));
        let (file, own) = (node.file(side).display().to_string(), node.number());
        let mut arguments: Vec<String> = Vec::new();
        if manner == Manner::Found {
            let schema = debian_schema(side.schema())?.display().to_string();
            arguments.extend(
                self.election_timer
                    .map(|ms| format!("--election-timer={ms}")),
            );
            arguments.extend(["create-cluster".to_owned(), file, schema, address(own)]);
        } else {
            let name = side.database().to_owned();
            arguments.extend(["join-cluster".to_owned(), file, name, address(own)]);
            let others = (0..self.addresses.len()).filter(|other| *other != own);
            arguments.extend(others.map(address));
        }
        tool("ovsdb-tool", arguments).map(drop)
    }
}
