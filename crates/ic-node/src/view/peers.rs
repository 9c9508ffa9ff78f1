//! Polls the other cluster members for their reports and their gateways' publications, and checks whether their client ports answer.
//!
//! Each member has a task with one connection to each of its client ports.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use ic_observer::observer::TunnelMemory;
use ic_observer::reports::member::MemberReport;
use ic_protocol::membership_query::{is_unreachable, server_row};
use ic_protocol::methods::{EXPECTED, PUBLICATIONS, REPORT, TUNNEL_MEMORY};
use ic_schemas::IcDatabase;
use ic_tunnels::publication::Batch;
use ic_view::view::Timestamp;
use ovsdb_net::address::{Address, Transport};
use ovsdb_net::client::{CallError, Client, quoted};
use ovsdb_server::report;
use ovsdb_util::blocking::block_if_large;
use ovsdb_util::panics;
use ovsdb_util::ticks;
use parking_lot::Mutex;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, timeout};

use crate::blank_host::{Fence, WITH_QUORUM};
use crate::clock::{time_of_day, timestamp};

/// Pause between two polls.
const INTERVAL: Duration = Duration::from_secs(2);
/// Time within which a member must answer, connecting included.
const REPLY_TIMEOUT: Duration = Duration::from_secs(4);
/// Maximum length of an answer, in bytes. The report of a member that has seen 1,000 zones has about 200 kB.
const MAX_REPLY: usize = 8 << 20;
/// Maximum number of batches of publications from one member that wait for the next pass. Further ones are fetched later.
const MAX_BATCHES: usize = 8;
/// Maximum number of members that are asked. Further ones are shown as the leader sees them.
const MAX_PEERS: usize = 64;

/// The answer of a member.
#[derive(Debug, Clone, PartialEq)]
pub enum PeerAnswer {
    /// Its report. For `ovsdb-server` or a member in that mode, it holds only the host, the program and the time.
    Report(Box<MemberReport>),
    /// The reason why it did not answer.
    Lost(String),
}

/// What is known of a member.
#[derive(Debug, Default)]
struct PeerState {
    /// The last answer and its time, until it is taken.
    answer: Option<(Timestamp, PeerAnswer)>,
    /// The last publications of its gateways and their time, until they are taken.
    publications: Vec<(Timestamp, Batch)>,
    /// What it remembers of the tunnels and the time of that reply, until it is taken.
    memory: Option<(Timestamp, TunnelMemory)>,
    /// Whether this server has no use for that.
    is_memory_known: bool,
    /// Ports that do not answer, with reasons.
    unreachable: Vec<String>,
    /// Whether zones would mistake a standalone server at that address for a member of this cluster.
    is_expected: bool,
}

type PeerStates = Arc<Mutex<BTreeMap<String, PeerState>>>;

/// The tasks that ask the members.
pub struct Peers {
    /// The northbound and southbound client ports.
    ports: [u16; 2],
    fence: Arc<Fence>,
    states: PeerStates,
    tasks: JoinSet<()>,
    running: BTreeMap<String, AbortHandle>,
}

impl Peers {
    pub fn new(ports: [u16; 2], fence: Arc<Fence>) -> Peers {
        Peers {
            ports,
            fence,
            states: PeerStates::default(),
            tasks: JoinSet::new(),
            running: BTreeMap::new(),
        }
    }

    /// Sets the hosts to ask, and those among them that must not run an empty standalone server. Must be called in a
    /// runtime.
    pub fn set_hosts(&mut self, hosts: &BTreeSet<String>, expected: &BTreeSet<String>) {
        // If this server uses ephemeral ports, the other members' ports are unknown.
        let is_known = !self.ports.contains(&0);
        let wanted: BTreeSet<&String> = if is_known {
            hosts.iter().take(MAX_PEERS).collect()
        } else {
            BTreeSet::new()
        };
        let states = &self.states;
        self.running.retain(|host, task| {
            // A task ends only by a panic, and is then started again below.
            let stays = wanted.contains(host) && !task.is_finished();
            if !stays {
                task.abort();
                states.lock().remove(host);
            }
            stays
        });
        while self.tasks.try_join_next().is_some() {}
        for host in wanted {
            if !self.running.contains_key(host) {
                states.lock().insert(host.clone(), PeerState::default());
                let fence = Arc::clone(&self.fence);
                let asking = ask_always(host.clone(), self.ports, fence, Arc::clone(states));
                let task = self.tasks.spawn(panics::contain(asking));
                self.running.insert(host.clone(), task);
            }
        }
        for (host, state) in states.lock().iter_mut() {
            state.is_expected = expected.contains(host);
        }
    }

    /// Returns the answers since the last call. Each report's time is advanced by the time since it arrived.
    pub fn take_answers(&self, now: Timestamp) -> Vec<(String, PeerAnswer)> {
        let mut states = self.states.lock();
        let answers = states.iter_mut().filter_map(|(host, state)| {
            let (received, mut answer) = state.answer.take()?;
            if let PeerAnswer::Report(report) = &mut answer {
                let elapsed = now.saturating_sub(received);
                report.time = report.time.saturating_add(elapsed);
            }
            Some((host.clone(), answer))
        });
        answers.collect()
    }

    /// Returns the publications since the last call, each batch with the time of its arrival.
    pub fn take_publications(&self) -> Vec<(Timestamp, Batch)> {
        let mut states = self.states.lock();
        states
            .values_mut()
            .flat_map(|it| std::mem::take(&mut it.publications))
            .collect()
    }

    /// Returns what the members remember of the tunnels, each with the time of its arrival. They are asked again only if
    /// it `is_wanted`.
    pub fn take_memories(&self, is_wanted: bool) -> Vec<(String, Timestamp, TunnelMemory)> {
        let mut memories = Vec::new();
        for (host, state) in self.states.lock().iter_mut() {
            state.is_memory_known = !is_wanted;
            if let Some((time, memory)) = state.memory.take() {
                memories.push((host.clone(), time, memory));
            }
        }
        memories
    }

    /// Returns the client ports that do not answer, in the format of [`MemberReport::unreachable`].
    pub fn unreachable(&self) -> Vec<String> {
        let states = self.states.lock();
        let ports = states.values().flat_map(|state| &state.unreachable);
        ports.cloned().collect()
    }
}

/// Asks a member until the task is aborted.
async fn ask_always(host: String, ports: [u16; 2], fence: Arc<Fence>, states: PeerStates) {
    let [mut northbound, mut southbound] = ports.map(|port| PeerPort::new(&host, port));
    loop {
        let (echo, answer) = tokio::join!(northbound.call("echo", "[]"), southbound.ask(&host));
        let is_expected = states.lock().get(&host).is_some_and(|it| it.is_expected);
        if is_expected && matches!(&answer, PeerAnswer::Report(it) if fence.should_call(it)) {
            // After a failure, the next round calls it again.
            let _ = southbound.call(EXPECTED, WITH_QUORUM).await;
        }
        let failures = [
            echo.err().map(|error| (northbound.port, reason(&error))),
            match &answer {
                PeerAnswer::Lost(why) => Some((southbound.port, why.clone())),
                PeerAnswer::Report(_) => None,
            },
        ];
        if let Some(state) = states.lock().get_mut(&host) {
            let failures = failures.into_iter().flatten();
            state.unreachable = failures
                .map(|(port, why)| format!("{} ({why})", with_port(&host, port)))
                .collect();
            state.answer = Some((timestamp(), answer));
        }
        // They are apart from the report, so that neither their size nor their failure makes a member count as lost.
        let tunnels = ask_about_tunnels(&host, &mut northbound, &states);
        tokio::join!(ticks::pause(INTERVAL), tunnels);
    }
}

/// Fetches what a member remembers of the tunnels if that is wanted, and its new publications.
async fn ask_about_tunnels(host: &str, port: &mut PeerPort, states: &PeerStates) {
    let is_wanted = states
        .lock()
        .get(host)
        .is_some_and(|it| !it.is_memory_known);
    if is_wanted
        && let Some(memory) = port.tunnel_memory().await
        && let Some(state) = states.lock().get_mut(host)
    {
        state.memory = Some((timestamp(), memory));
    }
    // The next report must not wait for a large outage's publications.
    let start = Instant::now();
    let has_room = |state: &PeerState| state.publications.len() < MAX_BATCHES;
    while start.elapsed() < INTERVAL && states.lock().get(host).is_some_and(has_room) {
        let Some(batch) = port.publications().await else {
            return;
        };
        let is_complete = batch.waiting.is_empty();
        if let Some(state) = states.lock().get_mut(host) {
            state.publications.push((timestamp(), batch));
        }
        if is_complete {
            return;
        }
    }
}

/// Returns `HOST:PORT`, with brackets around an IPv6 address.
pub fn with_port(host: &str, port: impl std::fmt::Display) -> String {
    if host.contains(':') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

/// A client port of a member, and the connection to it.
struct PeerPort {
    port: u16,
    /// The addresses with and without TLS, in this order.
    addresses: Vec<Address>,
    client: Option<Client>,
    /// The program behind this connection, if it does not know [`REPORT`].
    other_program: Option<String>,
    /// Whether that program serves a standalone database.
    is_standalone: bool,
    /// The ID of that program's southbound cluster, if it has one.
    cluster_id: Option<String>,
    /// The number of the last publication that this connection has brought. `None` if it lacks the method.
    last_publication: Option<u64>,
}

impl PeerPort {
    fn new(host: &str, port: u16) -> PeerPort {
        let socket = with_port(host, port);
        let address = |transport| format!("{transport}:{socket}").parse::<Address>().ok();
        PeerPort {
            port,
            addresses: ["ssl", "tcp"].into_iter().filter_map(address).collect(),
            client: None,
            other_program: None,
            is_standalone: false,
            cluster_id: None,
            last_publication: None,
        }
    }

    /// Returns what the member remembers of the tunnels, if it is connected and replies.
    async fn tunnel_memory(&mut self) -> Option<TunnelMemory> {
        self.client.as_ref()?;
        match self.call(TUNNEL_MEMORY, "[]").await {
            Ok(reply) => block_if_large(reply.len(), || serde_json::from_slice(&reply)).ok(),
            Err(CallError::UnknownMethod) => Some(TunnelMemory::default()),
            Err(_) => None,
        }
    }

    /// Returns the member's new publications, if it is connected and has any.
    async fn publications(&mut self) -> Option<Batch> {
        let after = self.last_publication.filter(|_| self.client.is_some())?;
        let reply = self
            .call(PUBLICATIONS, &format!(r#"[{{"after":{after}}}]"#))
            .await;
        if let Err(CallError::UnknownMethod) = reply {
            self.last_publication = None;
        }
        let reply = reply.ok()?;
        let batch = block_if_large(reply.len(), || Batch::from_reply(&reply)).ok()?;
        self.last_publication = Some(batch.last);
        (!batch.publications.is_empty()).then_some(batch)
    }

    /// Asks for the member's report.
    async fn ask(&mut self, host: &str) -> PeerAnswer {
        if self.other_program.is_some() {
            match self.call("echo", "[]").await {
                Err(error) => return PeerAnswer::Lost(reason(&error)),
                Ok(_) if self.other_program.is_some() => return self.report_of_other_program(host),
                // The connection was reopened, so the program may have changed.
                Ok(_) => {}
            }
        }
        match self.call(REPORT, "[]").await {
            Ok(reply) => match block_if_large(reply.len(), || serde_json::from_slice(&reply)) {
                Ok(report) => PeerAnswer::Report(report),
                Err(error) => PeerAnswer::Lost(format!("invalid report: {error}")),
            },
            Err(CallError::UnknownMethod) => {
                self.other_program = Some(self.program().await);
                let row = self.southbound_row().await.unwrap_or_default();
                self.is_standalone = row["model"] == "standalone";
                self.cluster_id = row["cid"][1].as_str().map(str::to_owned);
                self.report_of_other_program(host)
            }
            Err(error) => PeerAnswer::Lost(reason(&error)),
        }
    }

    fn report_of_other_program(&self, host: &str) -> PeerAnswer {
        PeerAnswer::Report(Box::new(MemberReport {
            host: host.to_owned(),
            program: self.other_program.clone().unwrap_or_default(),
            time: time_of_day(),
            is_standalone_ovsdb: self.is_standalone,
            ovsdb_cluster_id: self.cluster_id.clone(),
            ..MemberReport::default()
        }))
    }

    /// Returns the service model and the cluster of the southbound database, or `None` if the server does not answer.
    async fn southbound_row(&mut self) -> Option<serde_json::Value> {
        let database = IcDatabase::Southbound.database();
        let row = server_row(self.client.as_mut()?, database, &["model", "cid"]);
        timeout(REPLY_TIMEOUT, row).await.ok()?.ok()
    }

    /// Returns the program of a member that has no reports: `ovsdb-server`, or this one in that mode.
    async fn program(&mut self) -> String {
        let database = IcDatabase::Southbound.database();
        let params = format!("[{}]", quoted(database));
        match self.call(report::METHOD, &params).await {
            Ok(reply) => {
                let status: serde_json::Value = serde_json::from_slice(&reply).unwrap_or_default();
                let program = status["process"]["program"].as_str();
                program.unwrap_or("ovn-ic-db").to_owned()
            }
            Err(CallError::UnknownMethod) => "ovsdb-server".to_owned(),
            // It knows the method, but not the database.
            Err(_) => "ovn-ic-db".to_owned(),
        }
    }

    /// Calls a method on the kept connection, or on a new one if that is closed.
    async fn call(&mut self, method: &str, params: &str) -> Result<Vec<u8>, CallError> {
        let called = timeout(REPLY_TIMEOUT, self.call_without_limit(method, params)).await;
        let result = called.unwrap_or_else(|_| {
            let seconds = REPLY_TIMEOUT.as_secs();
            let text = format!("no answer within {seconds} s");
            Err(io::Error::new(io::ErrorKind::TimedOut, text).into())
        });
        if let Err(CallError::Io(_) | CallError::Closed | CallError::Protocol(_)) = &result {
            self.client = None;
            self.other_program = None;
        }
        result
    }

    async fn call_without_limit(
        &mut self,
        method: &str,
        params: &str,
    ) -> Result<Vec<u8>, CallError> {
        if let Some(client) = &mut self.client {
            match client.call(method, params).await {
                Err(CallError::Io(_) | CallError::Closed) => {}
                result => return result,
            }
        }
        self.client = None;
        self.other_program = None;
        self.last_publication = Some(0);
        let client = connect_to_any(&self.addresses).await?;
        self.client.insert(client).call(method, params).await
    }
}

/// Connects to the first address that works: the TLS one, unless the member has not enabled TLS yet.
async fn connect_to_any(addresses: &[Address]) -> Result<Client, CallError> {
    let mut first_error = None;
    // Check on every attempt, because a database's rows can supply keys at runtime.
    let is_usable = |address: &&Address| match address {
        Address::Network {
            transport: Transport::Ssl,
            ..
        } => ovsdb_net::client::keys::of(address).is_some(),
        _ => true,
    };
    for address in addresses.iter().filter(is_usable) {
        match connect(address).await {
            Ok(client) => return Ok(client),
            Err(error) if is_unreachable(&error) => return Err(first_error.unwrap_or(error)),
            Err(error) => {
                first_error.get_or_insert(error);
            }
        }
    }
    Err(first_error.unwrap_or(CallError::Closed))
}

async fn connect(address: &Address) -> Result<Client, CallError> {
    let mut client = Client::connect(address).await?;
    client.set_max_message(MAX_REPLY);
    // Otherwise the server closes the connection when a database is added or converted.
    client.call("set_db_change_aware", "[true]").await?;
    Ok(client)
}

/// Returns why a member does not answer, in lower case.
fn reason(error: &CallError) -> String {
    if let CallError::Io(error) = error
        && let Some(refusal) = ovsdb_net::tls::peer_refuses(error)
    {
        return format!("it {refusal}");
    }
    let text = error.to_string();
    let mut letters = text.chars();
    match letters.next() {
        Some(first) => first.to_lowercase().chain(letters).collect(),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    /// Serves one connection after the other. `reply` returns the result or the error of a method.
    async fn serve(listener: TcpListener, reply: fn(&str) -> Result<Value, Value>) {
        loop {
            let (mut stream, _) = listener.accept().await.expect("a client");
            let mut buffer = vec![0; 4096];
            while let Ok(length @ 1..) = stream.read(&mut buffer).await {
                let request: Value = serde_json::from_slice(&buffer[..length]).expect("a request");
                let method = request["method"].as_str().expect("a method");
                let (result, error) = match reply(method) {
                    Ok(result) => (result, Value::Null),
                    Err(error) => (Value::Null, error),
                };
                let message = json!({"id": request["id"], "result": result, "error": error});
                let text = message.to_string();
                stream.write_all(text.as_bytes()).await.expect("sent");
            }
        }
    }

    async fn ask(reply: fn(&str) -> Result<Value, Value>) -> PeerAnswer {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let server = tokio::spawn(serve(listener, reply));
        let mut peer = PeerPort::new("127.0.0.1", port);
        let first = peer.ask("127.0.0.1").await;
        let second = peer.ask("127.0.0.1").await;
        server.abort();
        let program = |answer: &PeerAnswer| match answer {
            PeerAnswer::Report(report) => Ok(report.program.clone()),
            PeerAnswer::Lost(why) => Err(why.clone()),
        };
        assert_eq!(program(&first), program(&second));
        first
    }

    #[tokio::test]
    async fn program_of_member_is_recognized() {
        let answer = ask(|method| match method {
            REPORT => Ok(json!({"host": "x", "program": "ovn-ic-db 9", "later": 1})),
            _ => Ok(json!([])),
        });
        let PeerAnswer::Report(report) = answer.await else {
            panic!("no report");
        };
        assert_eq!((&*report.host, &*report.program), ("x", "ovn-ic-db 9"));
        let unknown = |method: &str| match method {
            "echo" | "set_db_change_aware" => Ok(json!([])),
            _ => Err(json!("unknown method")),
        };
        let PeerAnswer::Report(report) = ask(unknown).await else {
            panic!("no report");
        };
        assert_eq!(report.program, "ovsdb-server");
        let older = |method: &str| match method {
            "echo" | "set_db_change_aware" => Ok(json!([])),
            report::METHOD => Ok(json!({"process": {"program": "ovn-ic-db 0.0.9"}})),
            _ => Err(json!("unknown method")),
        };
        let PeerAnswer::Report(report) = ask(older).await else {
            panic!("no report");
        };
        assert_eq!(report.program, "ovn-ic-db 0.0.9");
    }

    #[tokio::test]
    async fn failures_have_a_reason() {
        let invalid = ask(|_| Ok(json!(7))).await;
        assert!(matches!(invalid, PeerAnswer::Lost(why) if why.starts_with("invalid report")));
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let port = listener.local_addr().expect("an address").port();
        drop(listener);
        let mut peer = PeerPort::new("127.0.0.1", port);
        let answer = peer.ask("127.0.0.1").await;
        assert_eq!(answer, PeerAnswer::Lost("connection refused".to_owned()));
    }
}
