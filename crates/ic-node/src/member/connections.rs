//! The addresses, keys and limits that a member, or cluster discovery, uses to connect to other nodes.

use anyhow::bail;
use ic_bootstrap::{Discovery, DiscoveryConfig, LocalFileState, StandaloneData};
use ic_files::local_file::LocalFile;
use ic_settings::ClusterSettings;
use ovsdb_net::address::{Address, Host, Transport};
use ovsdb_net::tls::SharedTls;
use ovsdb_raft::node;
use ovsdb_raft::wire::transport::{self, ListenAddress};

use super::ClusterMember;
use super::transports::transport_of;

impl ClusterMember {
    /// Makes this node's future members use the transport recorded in its file, unless `OVN_IC_DB_RAFT_TLS` is true.
    /// The member that the file belongs to keeps its address in any case.
    pub(super) fn adopt_transport(&mut self, local_file: &LocalFile) -> anyhow::Result<()> {
        let LocalFile::Clustered(file) = local_file else {
            return Ok(());
        };
        if self.rejoins_with_tls && local_file.state() == LocalFileState::Left {
            return Ok(());
        }
        let address = &file.replayed().header.identity.local_address;
        let Some(transport) = transport_of(address) else {
            return Ok(());
        };
        match (transport, &self.tls) {
            (Transport::Ssl, None) if self.keys().current().is_none() => bail!(
                "{}: the members of its cluster use TLS ({address}); set ENABLE_SSL=true, with the keys in /var/run/tls or where --private-key, --certificate and --ca-cert say",
                file.path().display()
            ),
            (Transport::Tcp, Some(_)) => tracing::warn!(
                db = self.database.short(),
                "{}: cluster traffic NOT encrypted ({address}); see docs/user/tls.md#encrypt-the-traffic-between-members",
                file.path().display()
            ),
            _ => {}
        }
        if !self.rejoins_with_tls {
            self.cluster = self.cluster.take().map(|it| it.with_transport(transport));
        }
        Ok(())
    }

    /// Returns the keys from the settings, or else those from the `SSL` row.
    fn keys(&self) -> SharedTls {
        self.context.remote_reconciler.remotes().keys().clone()
    }

    /// Returns the limits, timeouts and keys for connections between members. `own` is this member's address.
    fn transport_config(&self, own: Host) -> transport::TransportConfig {
        // Without `LOCAL_IP`, only the file has the address by which the other members' guards recognize this one.
        ovsdb_net::client::source::share(own.clone());
        let guard = self.context.service.policy().cloned();
        transport::TransportConfig {
            keys: self.keys(),
            network: self.host.member_network(),
            source: Some(own),
            admission: guard.map(|guard| guard as _),
            ..transport::TransportConfig::default()
        }
    }

    pub(super) fn discover(
        &self,
        cluster: &ClusterSettings,
        local_file: &LocalFile,
    ) -> anyhow::Result<Discovery> {
        let nodes = cluster.nodes.clone();
        let own = local_file.host().unwrap_or_else(|| nodes.own.clone());
        let mut addresses = cluster.member_addresses(self.database);
        if let LocalFile::Clustered(file) = local_file
            && local_file.state() == LocalFileState::Joining
            && let Some(transport) = transport_of(&file.replayed().header.identity.local_address)
        {
            addresses.transport = transport;
        }
        Ok(Discovery::start(DiscoveryConfig {
            db: self.database.short().to_owned(),
            nodes,
            host: own.clone(),
            addresses,
            server: local_file.candidate_id(),
            file: local_file.state(),
            data: match local_file {
                LocalFile::Missing(_) | LocalFile::Standalone(_) => self.standalone_data,
                _ => StandaloneData::None,
            },
            remotes: local_file.remotes(),
            announcement: self.schemas.announce(self.features.clone()),
            transport: self.transport_config(own),
        })?)
    }

    /// Returns the configuration of the member whose file has this address. The other members know it by that address,
    /// however the settings spell it.
    pub(super) fn node_settings(&self, local_address: &str) -> anyhow::Result<node::NodeConfig> {
        let Address::Network { host, port, .. } = local_address.parse()? else {
            bail!("{local_address}: a member's address must have an IP address or a host name");
        };
        Ok(node::NodeConfig {
            db: self.database.short().to_owned(),
            listen: vec![ListenAddress::new(&host, port)],
            wire: self.transport_config(host),
            log: ovsdb_file::Options::default(),
            announcement: self.schemas.announce(self.features.clone()),
        })
    }
}
