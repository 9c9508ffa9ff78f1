//! Asks the other members of a file's cluster whether it still has a quorum, because a recovery would stop them.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use anyhow::bail;
use futures_util::future::join_all;
use ic_bootstrap::NodeNames;
use ic_bootstrap::lineage::replaces;
use ic_client::within;
use ic_files::inspection::Inspected;
use ic_protocol::membership_query::{Membership, is_unreachable, server_row};
use ic_schemas::IcDatabase;
use ic_settings::tls_rows::TlsConfig;
use ic_settings::{Environment, KeyFlags};
use ovsdb::Uuid;
use ovsdb_daemon::settings::{Sources, hosts};
use ovsdb_net::address::{Address, Host, Transport};
use ovsdb_net::client::{Client, keys, source};
use ovsdb_net::names;
use ovsdb_net::tls::Tls;
use ovsdb_util::text::{line, shell_word};
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};

/// Time for a node to reply, and then to accept a connection at its Raft port. A slower one counts as lost.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);
/// Time for the members' names to resolve. Otherwise they are compared by their spelling.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for which members that are enough for a quorum are asked again, as they may be electing a leader.
const ELECTION_TIME: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

const OTHER_CLUSTER: &str = "another cluster answers there";
const NOT_JOINED: &str = "the server that answers has not joined a cluster";

/// A node's membership in this cluster or a successor, `None` if it has yet to join one, or why it could not be asked.
type Answer = Result<Option<Membership>, String>;

/// The cluster that a recovery replaces.
pub struct OldCluster {
    database: IcDatabase,
    id: Uuid,
    /// The host of the file's own member.
    own: Host,
    /// The Raft addresses of all members, including the file's own.
    members: Vec<Address>,
    /// The number of members that count toward the quorum. It lacks the file's own if that was removed.
    voters: usize,
    /// The hosts in `NODE_IPS`.
    listed: Vec<Host>,
    /// The nodes to ask. They include `NODE_IPS`, as an old or damaged file may lack members.
    others: BTreeSet<Host>,
    client_port: u16,
}

impl OldCluster {
    /// Returns the cluster of a file, or `None` unless it is an interconnection database's cluster on a network. Sets
    /// the keys and the source address that the file's server would use. Blocks.
    ///
    /// # Errors
    /// If a variable is invalid.
    pub fn of(file: &Inspected) -> anyhow::Result<Option<OldCluster>> {
        let Some((member, version)) = file.member.as_ref().zip(file.version.as_ref()) else {
            return Ok(None);
        };
        let identity = &member.header.identity;
        let database = IcDatabase::BOTH
            .into_iter()
            .find(|it| it.database() == identity.name);
        let own = Host::of_address(&identity.local_address);
        let (Some(database), Some(id), Some(own)) = (database, identity.cluster_id, own) else {
            return Ok(None);
        };
        let environment = &Environment::of_process();
        let sources = Sources { environment };
        let variable = match database {
            IcDatabase::Northbound => "OVN_IC_DB_NB_PORT",
            IcDatabase::Southbound => "OVN_IC_DB_SB_PORT",
        };
        let client_port = sources.port(variable, &None, variable, database.default_port())?;

        let files = ic_settings::key_files(&KeyFlags::default(), environment)?;
        let of_settings = Tls::load(files).ok();
        let of_rows = TlsConfig::read(database, version.clone()).load_keys().ok();
        // The shell may lack `ENABLE_SSL`, so the keys are tried even without it.
        let tls = if ic_settings::tls_enabled(environment)? {
            of_settings.or(of_rows)
        } else {
            of_rows.or(of_settings)
        };
        if let Some(tls) = tls {
            keys::share_for_port(client_port, tls.into());
        }
        source::share(own.clone());

        let servers = member.servers().into_iter().flat_map(|it| it.values());
        let mut addresses: BTreeSet<&String> = servers.collect();
        let voters = addresses.len();
        addresses.insert(&identity.local_address);
        let members: Vec<Address> = addresses.iter().filter_map(|it| it.parse().ok()).collect();
        let listed = sources
            .variable("NODE_IPS")?
            .map(|it| hosts(&it))
            .transpose()?
            .unwrap_or_default();
        let others = members.iter().filter_map(Address::host).cloned();
        let others = others.chain(listed.iter().cloned());
        Ok(Some(OldCluster {
            database,
            id,
            others: others.filter(|it| *it != own).collect(),
            own,
            members,
            voters,
            listed,
            client_port,
        }))
    }

    /// Returns the lines that say what a recovery of `path` at `new_address` does to the other members.
    ///
    /// # Errors
    /// If one of them has a quorum, or may have one, unless `force` is set.
    pub async fn check(
        &self,
        path: &Path,
        new_address: Option<&str>,
        force: bool,
    ) -> anyhow::Result<String> {
        if let Some(address) = new_address
            && self.is_outside(&address.parse()?).await
        {
            return Ok(format!(
                "  {address} is outside the old cluster, whose members keep serving if they have a quorum.\n"
            ));
        }
        if force {
            let skipped = |node| (node, Err("skipped by --force".to_owned()));
            return Ok(self.describe(&Vec::from_iter(self.others.iter().map(skipped))));
        }
        let answers = self.ask_others().await;
        let serving = answers
            .iter()
            .filter(|(_, it)| self.has_quorum(it) == Some(true));
        let serving: Vec<Host> = serving.map(|(node, _)| (*node).clone()).collect();
        if !serving.is_empty() {
            let file = shell_word(path);
            bail!(
                "{}: nothing was changed: its cluster still serves with a quorum on {}, and a recovery would stop it.\n  \
                 To rejoin, start this server, and it catches up. If it does not, stop it, run `mv {file} {file}.old` here \
                 and `ovn-ic-db cluster add {}` on a member, and start it with the settings that this prints.\n  \
                 If only the other database has lost its quorum, select that one with --only. To replace the cluster \
                 anyway and lose its newer data, add --force.",
                path.display(),
                NodeNames(&serving),
                self.own
            );
        }
        let unasked = self.unasked_of_running_majority(&answers).await;
        if !unasked.is_empty() {
            let lines = unasked
                .iter()
                .map(|(node, why)| format!("\n    {node} ({})", line(why)));
            bail!(
                "{}: nothing was changed: its cluster may still serve with a quorum, and a recovery would stop it. These \
                 members accept connections at their Raft port, but could not be asked:{}\n  \
                 Run `ovn-ic-db status` there. If they have a quorum, start this server, and it catches up. If they have \
                 none, stop those servers, and repeat this command.\n  \
                 If only the other database has lost its quorum, select that one with --only. To replace the cluster \
                 anyway and lose its newer data, add --force.",
                path.display(),
                lines.collect::<String>()
            );
        }
        Ok(self.describe(&answers))
    }

    /// Returns the members that run but could not be asked, with the reasons, if a majority runs without this node.
    /// This shell may lack the keys or the ports that the others require, while their Raft addresses are in the file.
    async fn unasked_of_running_majority<'a>(
        &self,
        answers: &'a [(&'a Host, Answer)],
    ) -> Vec<(&'a Host, &'a str)> {
        let (mut replying, mut unasked) = (0, Vec::new());
        // A server that waits to join is usually a lost member's replacement. But if another cluster uses that port, it
        // may be waiting for that one.
        let is_foreign = |why: &String| why.ends_with(OTHER_CLUSTER);
        let is_port_foreign = answers
            .iter()
            .any(|(_, it)| it.as_ref().is_err_and(is_foreign));
        for (node, answer) in answers {
            if names::is_same_host(node, &self.own) {
                continue;
            }
            for member in self.members.iter().filter(|it| it.host() == Some(node)) {
                match answer {
                    Err(why) => unasked.push((member, (*node, why.as_str()))),
                    Ok(None) if is_port_foreign => unasked.push((member, (*node, NOT_JOINED))),
                    Ok(_) => replying += usize::from(self.has_quorum(answer).is_some()),
                }
            }
        }
        if !self.is_majority(replying + unasked.len()) {
            return Vec::new();
        }
        let probes = unasked
            .into_iter()
            .map(async |(member, it)| accepts_connection(member).await.then_some(it));
        let mut running = Vec::from_iter(join_all(probes).await.into_iter().flatten());
        if !self.is_majority(replying + running.len()) {
            return Vec::new();
        }
        running.dedup();
        running
    }

    fn is_majority(&self, members: usize) -> bool {
        members * 2 > self.voters
    }

    /// Returns whether a server at this address is not taken for a member.
    async fn is_outside(&self, new: &Address) -> bool {
        let Some(host) = new.host() else {
            return true;
        };
        let all = self.members.iter().filter_map(Address::host).chain([host]);
        names::resolve_all(all.chain(&self.listed).collect(), RESOLVE_TIMEOUT).await;
        // A host that is listed together with members may have joined after the file was written.
        let may_have_joined = self.listed.iter().any(|it| names::is_same_host(it, host))
            && self.listed.iter().any(|it| self.has_member_on(it));
        if !self.has_member_on(host) && !may_have_joined {
            return true;
        }
        // Members recognize each other by the host, so another port helps only beside that host's running member.
        !self.members.iter().any(|it| names::is_same_socket(it, new))
            && self.has_quorum(&self.ask(host).await).is_some()
    }

    fn has_member_on(&self, node: &Host) -> bool {
        let mut hosts = self.members.iter().filter_map(Address::host);
        hosts.any(|host| names::is_same_host(host, node))
    }

    /// Returns whether a node has a quorum, or `None` unless it has answered as a member of this cluster.
    fn has_quorum(&self, answer: &Answer) -> Option<bool> {
        let membership = (*answer.as_ref().ok()?)?;
        (membership.cluster == self.id).then_some(membership.connected)
    }

    async fn ask_others(&self) -> Vec<(&Host, Answer)> {
        let deadline = Instant::now() + ELECTION_TIME;
        loop {
            let answers = join_all(self.others.iter().map(|node| self.ask(node))).await;
            let running: Vec<bool> = answers
                .iter()
                .filter_map(|it| self.has_quorum(it))
                .collect();
            let may_elect = self.is_majority(running.len()) && !running.contains(&true);
            if !may_elect || deadline <= Instant::now() {
                return self.others.iter().zip(answers).collect();
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Asks with TLS first. A reply without it is good enough, as it can only prevent a change.
    async fn ask(&self, node: &Host) -> Answer {
        let query = async |transport| {
            let (host, port) = (node.clone(), self.client_port);
            let mut client = Client::connect(&Address::Network {
                transport,
                host,
                port,
            })
            .await?;
            let columns = ["cid", "connected", "model"];
            server_row(&mut client, self.database.database(), &columns).await
        };
        let asking = async {
            if keys::of_port(self.client_port).is_none() {
                return query(Transport::Tcp).await;
            }
            match query(Transport::Ssl).await {
                Err(error) if !is_unreachable(&error) => query(Transport::Tcp).await.or(Err(error)),
                result => result,
            }
        };
        let result = match within(REPLY_TIMEOUT, asking).await {
            Ok(Ok(row)) => answer_of(&row, self.id),
            Ok(Err(error)) => Err(error.to_string()),
            Err(late) => Err(late.to_string()),
        };
        result.map_err(|why| format!("port {}: {why}", self.client_port))
    }

    fn describe(&self, answers: &[(&Host, Answer)]) -> String {
        let (mut stopping, mut rivals) = (String::new(), String::new());
        for (node, answer) in answers {
            let _ = match answer {
                Err(why) if self.has_member_on(node) => {
                    writeln!(stopping, "    {node}: could not be asked ({})", line(why))
                }
                Ok(Some(other)) if other.cluster == self.id => {
                    writeln!(
                        stopping,
                        "    {node}: runs, but does not serve with a quorum"
                    )
                }
                Ok(Some(other)) if replaces(other.cluster, self.id) => writeln!(
                    rivals,
                    "  WARNING: {node} has recovered this cluster already, and this recovery makes a second one. To join \
                     that node instead, move the file here away, and start the server."
                ),
                _ => Ok(()),
            };
        }
        if stopping.is_empty() {
            return rivals;
        }
        format!(
            "  WARNING: these members will stop serving once they learn of the new cluster:\n{stopping}  \
             Run `ovn-ic-db status` on them before you start this server. They keep serving if they have removed this \
             node, or run ovsdb-server. To let them join the new cluster, move their database files \
             away.\n{rivals}"
        )
    }
}

/// Reads a server's row of `_Server`. A server of another installation says nothing about the member of `cluster`, which
/// may run beside it on other ports.
fn answer_of(row: &Value, cluster: Uuid) -> Answer {
    match Membership::of_row(row) {
        Some(other) if other.cluster != cluster && !replaces(other.cluster, cluster) => {
            Err(OTHER_CLUSTER.to_owned())
        }
        None if row["model"].as_str().is_some_and(|it| it != "clustered") => {
            Err("a server that is not clustered answers there".to_owned())
        }
        membership => Ok(membership),
    }
}

/// Returns whether something listens at a member's Raft address. Sends nothing, so that no keys are needed.
async fn accepts_connection(member: &Address) -> bool {
    let mut address = member.clone();
    if let Address::Network { transport, .. } = &mut address {
        *transport = Transport::Tcp;
    }
    let connected = timeout(REPLY_TIMEOUT, Client::connect(&address)).await;
    matches!(connected, Ok(Ok(_)))
}
