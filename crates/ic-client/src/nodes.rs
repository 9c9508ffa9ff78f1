//! Finds the servers of all nodes of a cluster, from the node's settings and the local member's status.

use std::time::Duration;

use ic_schemas::IcDatabase;
use ic_settings::Environment;
use ovsdb_daemon::program;
use ovsdb_daemon::settings::{Given, Sources, hosts};
use ovsdb_net::address::{Address, Host, Transport};
use ovsdb_net::client::source;
use ovsdb_raft::status::MemberStatus;

use crate::remotes::RemotesError;
use crate::{ServerAddresses, database_status};

/// Time to wait for the members of this machine's server. Without a reply, `NODE_IPS` alone counts.
const MEMBERS_TIMEOUT: Duration = Duration::from_millis(500);

impl ServerAddresses {
    /// Returns the status of the first southbound server's member, or `None` if it has none or does not reply.
    fn local_member(&self) -> Option<MemberStatus> {
        let server = self.southbound.first()?;
        let status = database_status(server, IcDatabase::Southbound, MEMBERS_TIMEOUT);
        program::block_on(status).ok()??.member
    }

    /// Adds the servers of the other nodes to those of this machine. Returns them unchanged if `NODE_IPS` is not set.
    ///
    /// # Errors
    /// If a variable is invalid.
    pub(super) fn with_other_nodes(
        mut self,
        environment: &Environment<'_>,
    ) -> Result<ServerAddresses, RemotesError> {
        let sources = Sources { environment };
        let list = |variable| -> Result<Vec<Host>, RemotesError> {
            let given: Option<Given> = sources.variable(variable)?;
            let read = given.map(|given| hosts(&given)).transpose()?;
            Ok(read.unwrap_or_default())
        };
        let mut own = list("LOCAL_IP")?;
        if own.is_empty() {
            own = list("POD_IP")?;
        }
        // The guard admits a member only from the address that it has in the cluster.
        if let Some(address) = own.first() {
            source::share(address.clone());
        }
        let transport = if ic_settings::tls_enabled(environment)? {
            Transport::Ssl
        } else {
            Transport::Tcp
        };
        let port = |variable, database: IcDatabase| {
            sources.port(variable, &None, variable, database.default_port())
        };
        let ports = [
            port("OVN_IC_DB_NB_PORT", IcDatabase::Northbound)?,
            port("OVN_IC_DB_SB_PORT", IcDatabase::Southbound)?,
        ];
        let mut nodes = list("NODE_IPS")?;
        // The variable is outdated after `cluster add` and `cluster remove`. So are the members, without a leader.
        if !nodes.is_empty()
            && let Some(member) = self.local_member()
        {
            let addresses = member.servers.iter().map(|it| &it.address);
            let members: Vec<_> = addresses.filter_map(|it| Host::of_address(it)).collect();
            own.extend(Host::of_address(&member.address));
            let is_current = member.leader.is_some() && !members.is_empty();
            nodes.retain(|node| !is_current || members.contains(node));
            nodes.extend(members);
        }
        for node in nodes {
            // This machine's server is queried at its Unix sockets, which do not depend on ports and keys. The ports of
            // other nodes are unknown if each selects free ones.
            if own.contains(&node) || ports.contains(&0) {
                continue;
            }
            let [northbound, southbound] = ports.map(|port| Address::Network {
                transport,
                host: node.clone(),
                port,
            });
            if !self.southbound.contains(&southbound) {
                self.northbound.push(northbound);
                self.southbound.push(southbound);
            }
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;

    fn southbound(variables: &[(&str, &str)]) -> Result<String, String> {
        let find = |name: &str| {
            let mut all = variables.iter();
            let value = all.find(|(variable, _)| *variable == name);
            value.map(|(_, value)| OsString::from(value))
        };
        let local = ServerAddresses::new(
            vec![Address::Unix("n".to_owned())],
            vec![Address::Unix("s".to_owned())],
        );
        let all = local.with_other_nodes(&Environment::new(&find));
        let all = all.map_err(|error| error.to_string())?;
        assert_eq!(all.northbound.len(), all.southbound.len());
        let texts = all.southbound.iter().map(Address::to_string);
        Ok(texts.collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn other_nodes_of_the_cluster_are_added() {
        let nodes = ("NODE_IPS", "10.0.0.1,[fd00::2],10.0.0.3,10.0.0.3");
        assert_eq!(southbound(&[]).as_deref(), Ok("unix:s"));
        assert_eq!(
            southbound(&[nodes, ("LOCAL_IP", "10.0.0.1")]).as_deref(),
            Ok("unix:s tcp:[fd00::2]:6646 tcp:10.0.0.3:6646")
        );
        let with_tls = [
            nodes,
            ("POD_IP", "fd00::2"),
            ("ENABLE_SSL", "true"),
            ("OVN_IC_DB_SB_PORT", "7"),
        ];
        assert_eq!(
            southbound(&with_tls).as_deref(),
            Ok("unix:s ssl:10.0.0.1:7 ssl:10.0.0.3:7")
        );
        let free_port = [nodes, ("OVN_IC_DB_SB_PORT", "0")];
        assert_eq!(southbound(&free_port).as_deref(), Ok("unix:s"));
        let wrong = southbound(&[("NODE_IPS", "10.0.0.1,10.0.2")]).expect_err("wrong");
        assert!(wrong.starts_with("NODE_IPS="), "{wrong}");
    }
}
