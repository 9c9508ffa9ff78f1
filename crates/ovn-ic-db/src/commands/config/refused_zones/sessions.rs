//! Asks all members of a database for their clients.

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ic_client::{call_once, local_socket};
use ic_schemas::IcDatabase;
use ovsdb_net::address::{Address, Host, Transport};
use ovsdb_net::client::{keys, source};
use ovsdb_net::peer::{LOCAL_SOCKET, client_host};
use ovsdb_net::tls::Tls;
use ovsdb_server::report::{self, DatabaseStatus, SessionReport};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::preflight::files::ExistingFile;

/// Time that a member has for its reply. One that is down delays the check by this much.
const TIMEOUT: Duration = Duration::from_secs(4);

/// How to reach the client ports of the other members.
pub struct Route {
    pub port: u16,
    pub keys: Option<Arc<Tls>>,
    /// Whether to try TLS first. The members' settings differ while an operator changes one after the other.
    pub prefers_tls: bool,
}

/// A server that has replied.
pub struct Member {
    pub address: Address,
    status: DatabaseStatus,
}

/// A client that follows the zones' rows.
pub struct Client {
    pub session: SessionReport,
    /// Whether the server address of its session is this machine's.
    pub is_local: bool,
}

impl Member {
    fn is_local(&self) -> bool {
        matches!(self.address, Address::Unix(_))
    }

    /// Returns whether it is standalone or the leader, and has left no session out.
    pub fn lists_all_zones(&self) -> bool {
        let member = self.status.member.as_ref();
        self.status.sessions_left_out == 0
            && member.is_none_or(|it| it.leader == Some(it.server_id))
    }
}

/// Asks this machine's server, and with a `route` the other members in its file. Returns those that reply, this
/// machine's first.
pub async fn query(
    file: &ExistingFile,
    run_directory: &Path,
    route: Option<&Route>,
) -> Vec<Member> {
    let database = file.database;
    let local = ask(vec![local_socket(run_directory, database)], database);
    let Some(route) = route else {
        return Vec::from_iter(local.await);
    };
    let mut transports = vec![Transport::Tcp];
    if let Some(tls) = &route.keys {
        keys::share_for_port(route.port, Arc::clone(tls).into());
        transports.insert(usize::from(!route.prefers_tls), Transport::Ssl);
    }
    let mut queries = JoinSet::new();
    if let Some(member) = file.member() {
        let own = &member.header.identity;
        // The guard admits a member only from the address that it has in the cluster.
        if let Some(host) = Host::of_address(&own.local_address) {
            source::share(host);
        }
        let others = member
            .servers()
            .into_iter()
            .flatten()
            .filter(|it| *it.0 != own.server_id);
        for host in others.filter_map(|it| Host::of_address(it.1)) {
            let addresses = transports.iter().map(|transport| Address::Network {
                transport: *transport,
                host: host.clone(),
                port: route.port,
            });
            queries.spawn(ask(addresses.collect(), database));
        }
    }
    local
        .await
        .into_iter()
        .chain(queries.join_all().await.into_iter().flatten())
        .collect()
}

/// Asks one server at the first of its addresses that replies.
async fn ask(addresses: Vec<Address>, database: IcDatabase) -> Option<Member> {
    let arguments = [database.database(), report::WITH_CHAINS];
    for address in addresses {
        let reply = timeout(TIMEOUT, call_once(&address, report::METHOD, &arguments));
        if let Ok(reply) = reply.await.ok()? {
            let status = serde_json::from_slice(&reply).ok()?;
            return Some(Member { address, status });
        }
    }
    None
}

/// Returns the clients from the network, each with its chain and its server address if any member has those.
pub fn of_zones(members: &[Member]) -> Vec<Client> {
    let all = || members.iter().flat_map(|it| &it.status.sessions);
    // The leader has the monitors of a session that was handed over, and the follower has its certificates.
    let chains = all().filter_map(|it| Some((&it.peer, &it.certificate.as_ref()?.chain)));
    let chains: HashMap<_, _> = chains.filter(|(_, chain)| !chain.is_empty()).collect();
    let mut addresses = HashMap::new();
    for member in members {
        for session in &member.status.sessions {
            if let Some(address) = session.server_address {
                let known = addresses.entry(&session.peer);
                known.or_insert((address, member.is_local()));
            }
        }
    }
    let is_of_zones = |table: &String| table == "Transit_Switch" || table == "Availability_Zone";
    let zones = all()
        .filter(|it| it.tables.iter().any(is_of_zones) && client_host(&it.peer) != LOCAL_SOCKET);
    let zones = zones.cloned().map(|mut session| {
        let (address, is_local) = addresses.get(&session.peer).copied().unzip();
        session.server_address = address;
        if let Some((certificate, chain)) =
            session.certificate.as_mut().zip(chains.get(&session.peer))
        {
            certificate.chain.clone_from(chain);
        }
        let is_local = is_local == Some(true);
        Client { session, is_local }
    });
    zones.collect()
}
