//! The members of both databases in this machine's server: their status, and commands on their control sockets.

use std::io::ErrorKind::{ConnectionRefused, NotFound};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use ic_addresses::unquoted;
use ic_client::flags::ServerFlags;
use ic_client::view_query::{ViewQuery, record};
use ic_client::{ServerAddresses, call_once, database_status, exit, within};
use ic_observer::reports::member::MemberReport;
use ic_observer::reports::tls::TlsReport;
use ic_protocol::methods::REPORT;
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::{Environment, Settings};
use ic_view::view::{Member, View, Zone};
use ovsdb_net::address::{Address, Host};
use ovsdb_net::client::CallError;
use ovsdb_net::names;
use ovsdb_net::peer::client_host;
use ovsdb_raft::status::{MemberState, MemberStatus, ServerStatus};
use ovsdb_server::report::{self, DatabaseStatus};
use tokio::time::{Instant, sleep, timeout_at};

use crate::command_line::{DatabaseFilter, LocalMemberFlags};

/// Pause between two looks at a member's status.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Time to wait for the status of any other node. One that is down delays a command no longer.
const OTHERS_TIMEOUT: Duration = Duration::from_millis(500);
/// Time to wait for the status of a node that a command depends on. With TLS, a reply takes up to four round trips, and
/// the default election timer is meant for round trips of up to 500 ms.
const NEEDED_TIMEOUT: Duration = Duration::from_millis(2500);

/// The error for a database that is not clustered.
#[derive(Debug, thiserror::Error)]
#[error("standalone, not in a cluster")]
pub struct Standalone;

/// The error for a socket without a working server behind it.
#[derive(Debug, thiserror::Error)]
#[error("no server here: no answer in {}; run this on a node of the cluster", .directory.display())]
pub struct NoServer {
    directory: PathBuf,
    /// Whether nothing listens there. Otherwise a server may run, but cannot be asked.
    pub is_certain: bool,
}

/// The members of this machine's server.
#[derive(Debug)]
pub struct LocalMembers {
    directory: PathBuf,
    limit: Duration,
    /// The servers that record and show what is changed: those of all nodes.
    view: ViewQuery,
}

impl LocalMembers {
    /// Returns the members at the sockets that the flags select. If a flag or a variable is invalid, prints the error and
    /// returns the exit status.
    pub fn from_flags(flags: &LocalMemberFlags) -> Result<LocalMembers, ExitCode> {
        let environment = Environment::of_process();
        let run_dir = Settings::run_folder(&flags.run_dir, &environment).map_err(exit::invalid)?;
        let servers = ServerAddresses::of_cluster(&ServerFlags {
            run_dir: flags.run_dir.clone(),
            ..ServerFlags::default()
        })?;
        let limit = Duration::from_secs(flags.timeout);
        Ok(LocalMembers {
            directory: Directories::look_for_run(run_dir, &environment),
            limit,
            view: ViewQuery { servers, limit },
        })
    }

    /// Adds an event about a change to those of all servers, and waits until their view contains the change.
    pub async fn announce(&self, event: &str, contains_change: impl Fn(&View) -> bool) {
        record(&self.view.servers, event).await;
        self.view.wait(contains_change).await;
    }

    /// Returns the members in the view of the interconnection, or none if there is no view.
    pub async fn reports(&self) -> Vec<Member> {
        let reply = self.view.view(None).await;
        reply.map(|reply| reply.view.members).unwrap_or_default()
    }

    /// Returns the query for the view of the interconnection.
    pub fn query(&self) -> &ViewQuery {
        &self.view
    }

    /// Returns the zones in the view of the interconnection, or `None` if there is no view.
    pub async fn zones(&self) -> Option<Vec<Arc<Zone>>> {
        Some(self.view.view(None).await.ok()?.view.zones)
    }

    /// Returns the status of the members of all selected databases.
    ///
    /// # Errors
    /// If a server does not reply, or if a database is not clustered.
    pub async fn all(
        &self,
        only: Option<DatabaseFilter>,
    ) -> anyhow::Result<Vec<(IcDatabase, MemberStatus)>> {
        let mut all = Vec::new();
        for database in DatabaseFilter::databases(only) {
            let status = self.status(database).await;
            all.push((database, status.context(database.database())?));
        }
        Ok(all)
    }

    /// Looks up a host and the hosts of the members, as far as they are names.
    pub async fn resolve(&self, host: &str, members: &[(IcDatabase, MemberStatus)]) {
        let servers = members.iter().flat_map(|(_, status)| &status.servers);
        let hosts = servers.filter_map(|server| Host::of_address(&server.address));
        let hosts: Vec<Host> = hosts.chain(Host::parse(&canonical(host))).collect();
        names::resolve_all(hosts.iter().collect(), self.limit).await;
    }

    /// Returns the status of a database's member.
    ///
    /// # Errors
    /// If the server does not reply, or if the database is not clustered.
    pub async fn status(&self, database: IcDatabase) -> anyhow::Result<MemberStatus> {
        let socket = Directories::socket_name(database);
        let name = [database.database()];
        let reply = match self.call(socket, report::METHOD, &name).await {
            Err(CallError::UnknownMethod) => bail!(
                "the server is not ovn-ic-db; use cluster/... on its control socket with ovn-appctl"
            ),
            Err(CallError::Io(error)) => bail!(NoServer {
                directory: self.directory.clone(),
                is_certain: matches!(error.kind(), NotFound | ConnectionRefused),
            }),
            reply => reply?,
        };
        let report: DatabaseStatus = serde_json::from_slice(&reply)?;
        Ok(report.member.ok_or(Standalone)?)
    }

    /// Returns what this machine's server reports about a database's client port, or `None` if it does not reply.
    pub async fn tls_report(&self, database: IcDatabase) -> Option<TlsReport> {
        let socket = Directories::socket_name(IcDatabase::Southbound);
        let reply = self.call(socket, REPORT, &[]).await.ok()?;
        let report: MemberReport = serde_json::from_slice(&reply).ok()?;
        let mut databases = report.databases.into_iter();
        Some(databases.find(|it| it.name == database.database())?.tls)
    }

    /// Returns the status of the members on other nodes, as far as their addresses are known and they reply. Waits
    /// for slow ones only until the replies are enough for the caller.
    pub async fn others(
        &self,
        database: IcDatabase,
        are_enough: impl Fn(&[MemberStatus]) -> bool,
    ) -> Vec<MemberStatus> {
        let servers = self
            .view
            .servers
            .of(database)
            .iter()
            .filter(|it| it.host().is_some());
        let limit = self.limit.min(NEEDED_TIMEOUT);
        let calls = servers.map(|server| database_status(server, database, limit));
        let mut replies = FuturesUnordered::from_iter(calls);
        let mut statuses = Vec::new();
        let start = Instant::now();
        loop {
            let patience = if are_enough(&statuses) {
                OTHERS_TIMEOUT
            } else {
                NEEDED_TIMEOUT
            };
            match timeout_at(start + patience, replies.next()).await {
                Ok(Some(reply)) => statuses.extend(reply.and_then(|status| status.member)),
                Ok(None) | Err(_) => return statuses,
            }
        }
    }

    /// Returns the time that each step may take.
    pub fn limit(&self) -> Duration {
        self.limit
    }

    /// Returns a database's Unix socket, where a client is an operator.
    pub fn socket(&self, database: IcDatabase) -> Address {
        self.remote(Directories::socket_name(database))
    }

    /// Executes a command on a database's control socket.
    ///
    /// # Errors
    /// If the server rejects it or does not reply.
    pub async fn execute(
        &self,
        database: IcDatabase,
        command: &str,
        arguments: &[&str],
    ) -> anyhow::Result<()> {
        let socket = Directories::control_name(database);
        let arguments = [&[database.database()], arguments].concat();
        self.call(socket, command, &arguments).await?;
        Ok(())
    }

    /// Waits until the status of a member meets a condition.
    ///
    /// # Errors
    /// If it does not in time. `what` says what has not happened.
    pub async fn wait(
        &self,
        database: IcDatabase,
        what: &str,
        mut is_met: impl FnMut(&MemberStatus) -> bool,
    ) -> anyhow::Result<MemberStatus> {
        let deadline = Instant::now() + self.limit;
        loop {
            match self.status(database).await {
                Ok(status) if is_met(&status) => return Ok(status),
                _ if Instant::now() + POLL_INTERVAL < deadline => sleep(POLL_INTERVAL).await,
                Ok(_) => bail!(
                    "{what} within {} s; see the server's log",
                    self.limit.as_secs()
                ),
                Err(error) => return Err(error),
            }
        }
    }

    fn remote(&self, socket: String) -> Address {
        Address::Unix(self.directory.join(socket).to_string_lossy().into_owned())
    }

    async fn call(
        &self,
        socket: String,
        method: &str,
        arguments: &[&str],
    ) -> Result<Vec<u8>, CallError> {
        let remote = self.remote(socket);
        within(self.limit, call_once(&remote, method, arguments)).await?
    }
}

/// Checks that this machine's member can change its cluster.
///
/// # Errors
/// If it knows no leader, which says nothing about the other members.
pub fn check_has_leader(status: &MemberStatus) -> anyhow::Result<()> {
    match status.state {
        MemberState::Left => bail!(
            "this node was already removed from its cluster; to change the cluster, run the command on a member"
        ),
        _ if status.leader.is_some() => Ok(()),
        MemberState::Joining => {
            bail!("this node has not joined a cluster; run the command on a member")
        }
        _ => bail!(
            "this node reaches no quorum, but the others may have one; run the command on another node. If it fails on \
             all nodes, see `ovn-ic-db doctor`"
        ),
    }
}

/// Returns the member on a host. After [`LocalMembers::resolve`], a name and its IP address find the same one.
///
/// # Errors
/// If there is none. The text contains the hosts of all members.
pub fn find_member<'a>(status: &'a MemberStatus, host: &str) -> anyhow::Result<&'a ServerStatus> {
    find_member_by(status, host, names::is_same_host)
}

/// Like [`find_member`], but a name never finds a member with [another name](names::are_different_names).
///
/// # Errors
/// As [`find_member`].
pub fn find_member_to_remove<'a>(
    status: &'a MemberStatus,
    host: &str,
) -> anyhow::Result<&'a ServerStatus> {
    find_member_by(status, host, |a, b| {
        !names::are_different_names(a, b) && names::is_same_host(a, b)
    })
}

fn find_member_by<'a>(
    status: &'a MemberStatus,
    host: &str,
    is_same: fn(&Host, &Host) -> bool,
) -> anyhow::Result<&'a ServerStatus> {
    let wanted = canonical(host);
    let mut servers = status.servers.iter();
    let found = servers.find(|server| client_host(&server.address) == wanted);
    let found = found.or_else(|| {
        let (wanted, mut servers) = (Host::parse(&wanted)?, status.servers.iter());
        servers.find(|it| Host::of_address(&it.address).is_some_and(|at| is_same(&at, &wanted)))
    });
    found.ok_or_else(|| {
        let hosts: Vec<String> = status
            .servers
            .iter()
            .map(|s| client_host(&s.address))
            .collect();
        anyhow!(
            "{host} is not a member; the members are {}",
            hosts.join(", ")
        )
    })
}

/// Returns an IP address in its usual spelling without brackets, and a name in lower case.
pub fn canonical(host: &str) -> String {
    let host = unquoted(host);
    Host::parse(host).map_or_else(|| host.to_lowercase(), |it| it.to_canonical().to_string())
}

/// Returns the host of the leader.
pub fn leader_host(status: &MemberStatus) -> Option<String> {
    let mut servers = status.servers.iter();
    let leader = servers.find(|server| Some(server.id) == status.leader)?;
    Some(client_host(&leader.address))
}

#[cfg(test)]
pub mod tests {
    use ovsdb::Uuid;
    use ovsdb_raft::status::{Phase, Role};

    use super::*;

    /// Returns the status of the member on 10.0.0.1, in a cluster with 10.0.0.2 and fd00::3.
    pub fn status(leader: Option<u128>) -> MemberStatus {
        let id = |number| Uuid::from_u128(number);
        let addresses = [
            "tcp:10.0.0.1:6647",
            "tcp:[10.0.0.2]:6647",
            "tcp:[fd00::3]:6647",
        ];
        let servers = (1..).zip(addresses).map(|(number, address)| ServerStatus {
            id: id(number),
            address: address.to_owned(),
            phase: Phase::Stable,
            vote: None,
            progress: None,
            last_message: None,
        });
        let mut status = MemberStatus::joining("D", id(1), addresses[0].to_owned());
        status.servers = servers.collect();
        status.leader = leader.map(id);
        if leader == Some(1) {
            status.role = Role::Leader;
        }
        status
    }

    #[test]
    fn members_are_found_by_host() {
        let status = status(Some(2));
        for (host, number) in [("10.0.0.2", 2), ("[fd00:0::3]", 3), ("FD00::3", 3)] {
            let member = find_member(&status, host).expect(host);
            assert_eq!(member.id, Uuid::from_u128(number));
        }
        let error = find_member(&status, "10.0.0.4").expect_err("none");
        assert_eq!(
            error.to_string(),
            "10.0.0.4 is not a member; the members are 10.0.0.1, 10.0.0.2, fd00::3"
        );
        assert_eq!(leader_host(&status).as_deref(), Some("10.0.0.2"));
    }
}
