//! The simulated network between members. It delays and paces data, keeps its order, and can block directions and
//! close connections.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use ovsdb_net::address::Address;
use ovsdb_net::in_memory_stream::{InMemoryStream, ResetWatch};
use ovsdb_net::stream::Stream;
use ovsdb_raft::wire::transport::{Connecting, Incoming, ListenAddress, Network};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use crate::draws::{delay, draws};

/// Capacity of a connection's buffer in each direction, in bytes. When full, the sender has to wait.
const BUFFER_SIZE: usize = 1 << 20;
/// Size of the pieces in which data takes a link with a bandwidth, in bytes. Pieces of several connections alternate.
const PACKET_SIZE: usize = 1400;
/// Maximum duration of a connection attempt.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Time between two checks whether a host is up again.
const HOST_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Observes all data at the moment when a member sends it.
pub trait Observer: Send + Sync {
    /// Handles data that a member sent. Each direction of a connection has its own number.
    fn sent(&self, connection: u64, from: usize, to: usize, bytes: &[u8]);

    /// Handles data that arrives now, after a blocked link has held it up for some time.
    fn arrives_late(&self, _bytes: &[u8], _held: Duration) {}
}

/// The lifetime of one of a member's processes, and of its host. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct ProcessLifetime {
    /// Canceled when the process has ended. Data that it sent before still arrives.
    ended: CancellationToken,
    /// Canceled when a graceful shutdown begins, which closes the clients' sessions.
    stopping: CancellationToken,
    /// Canceled when the host is up after the end of the process. Only then do peers see closed connections.
    host_up: CancellationToken,
}

#[derive(Debug)]
struct Port {
    member: usize,
    incoming: mpsc::UnboundedSender<(Stream, String)>,
    lifetime: ProcessLifetime,
}

#[derive(Debug, Default)]
struct State {
    ports: BTreeMap<String, Port>,
    /// When the blocks of directions between two members end.
    blocked: BTreeMap<(usize, usize), Instant>,
    /// The number of connection attempts from one member to another so far.
    connections: BTreeMap<(usize, usize), u64>,
    /// Tokens that close the present connections of a member.
    resets: BTreeMap<usize, CancellationToken>,
    /// The newest connection that one member has opened to another, until it is cut.
    cuts: BTreeMap<(usize, usize), oneshot::Sender<Cut>>,
    /// The number of directions of all connections so far.
    directions: u64,
    /// The usual maximum delay in microseconds, see [`delay`].
    max_delay: u64,
    /// The bytes per second from each member to each other one, or `None` if there is no limit.
    bandwidth: Option<u64>,
    /// When the links with a bandwidth have carried the packets so far.
    busy_until: BTreeMap<(usize, usize), Instant>,
}

/// The end of a connection that only one side sees at first.
#[derive(Debug)]
struct Cut {
    /// Whether that is the side that has opened the connection.
    at_opener: bool,
    /// The time until the other side sees it. What that side sends meanwhile is lost.
    time: Duration,
}

/// The network of all members.
#[derive(Clone)]
pub struct SimulatedNetwork {
    seed: u64,
    state: Arc<Mutex<State>>,
    observer: Arc<dyn Observer>,
}

impl fmt::Debug for SimulatedNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SimulatedNetwork")
    }
}

/// The network interface of one of a member's processes.
#[derive(Clone, Debug)]
struct MemberNetwork {
    network: SimulatedNetwork,
    member: usize,
    address: String,
    lifetime: ProcessLifetime,
}

/// A direction of a connection.
struct Direction {
    number: u64,
    /// The number of the connection between the two members, which selects its delays.
    connection: u64,
    from: usize,
    to: usize,
    sender: ProcessLifetime,
    receiver: ProcessLifetime,
    senders_end: ResetWatch,
}

impl SimulatedNetwork {
    /// Creates a network without members.
    pub fn new(seed: u64, observer: Arc<dyn Observer>) -> SimulatedNetwork {
        SimulatedNetwork {
            seed,
            state: Arc::default(),
            observer,
        }
    }

    /// Returns the network interface of a member's new process, and its lifetime.
    pub fn join(&self, member: usize, address: &str) -> (Arc<dyn Network>, ProcessLifetime) {
        let lifetime = ProcessLifetime::default();
        (self.interface(member, address, &lifetime), lifetime)
    }

    /// Returns a network interface of a process, which listens at `address`.
    pub fn interface(
        &self,
        member: usize,
        address: &str,
        lifetime: &ProcessLifetime,
    ) -> Arc<dyn Network> {
        Arc::new(MemberNetwork {
            network: self.clone(),
            member,
            address: address.to_owned(),
            lifetime: lifetime.clone(),
        })
    }

    /// Sets the usual maximum delay in microseconds.
    pub fn set_max_delay(&self, max: u64) {
        self.state.lock().max_delay = max;
    }

    /// Sets the bytes per second from each member to each other one. `None` is no limit.
    pub fn set_bandwidth(&self, bandwidth: Option<u64>) {
        self.state.lock().bandwidth = bandwidth;
    }

    /// Blocks data from one member to another for some time.
    pub fn block(&self, from: usize, to: usize, time: Duration) {
        let until = Instant::now() + time;
        let mut state = self.state.lock();
        let blocked = state.blocked.entry((from, to)).or_insert(until);
        *blocked = until.max(*blocked);
    }

    /// Closes all connections of a member.
    pub fn reset(&self, member: usize) {
        if let Some(reset) = self.state.lock().resets.remove(&member) {
            reset.cancel();
        }
    }

    /// Ends the newest connection that one member has opened to another. One side sees that at once, the other after
    /// `time`.
    pub fn cut(&self, from: usize, to: usize, at_opener: bool, time: Duration) {
        if let Some(cut) = self.state.lock().cuts.remove(&(from, to)) {
            let _ = cut.send(Cut { at_opener, time });
        }
    }

    /// Returns whether a member's host is down. Such a host does not refuse connections; they time out.
    fn is_host_down(&self, address: &str) -> bool {
        let state = self.state.lock();
        let lifetime = state.ports.get(address).map(|port| &port.lifetime);
        lifetime.is_some_and(|lifetime| lifetime.has_ended() && !lifetime.host_up.is_cancelled())
    }

    fn is_blocked(&self, from: usize, to: usize) -> bool {
        let until = self.state.lock().blocked.get(&(from, to)).copied();
        until.is_some_and(|it| it > Instant::now())
    }

    /// Waits while data from one member to another is blocked.
    async fn wait_unblocked(&self, from: usize, to: usize) {
        loop {
            let until = self.state.lock().blocked.get(&(from, to)).copied();
            match until {
                Some(until) if until > Instant::now() => sleep_until(until).await,
                _ => return,
            }
        }
    }

    /// Writes data to its receiver as fast as the link permits. The sender notices nothing of that, as if its kernel had
    /// buffers of any size.
    async fn deliver(
        &self,
        (from, to): (usize, usize),
        bytes: &[u8],
        write: &mut WriteHalf<Stream>,
    ) -> io::Result<()> {
        let bandwidth = self.state.lock().bandwidth;
        for packet in bytes.chunks(bandwidth.map_or(usize::MAX, |_| PACKET_SIZE)) {
            if let Some(bandwidth) = bandwidth {
                let time = Duration::from_micros(packet.len() as u64 * 1_000_000 / bandwidth);
                sleep_until(self.occupy((from, to), time)).await;
            }
            self.wait_unblocked(from, to).await;
            write.write_all(packet).await?;
        }
        Ok(())
    }

    /// Occupies a link for some time, as soon as it is free. Returns the end of that time.
    fn occupy(&self, link: (usize, usize), time: Duration) -> Instant {
        let (mut state, now) = (self.state.lock(), Instant::now());
        let busy_until = state.busy_until.entry(link).or_insert(now);
        *busy_until = now.max(*busy_until) + time;
        *busy_until
    }

    fn delay(&self, direction: &Direction, message: u64) -> Duration {
        let Direction {
            connection,
            from,
            to,
            ..
        } = *direction;
        let purpose = [from as u64, to as u64, connection, message];
        let max = self.state.lock().max_delay;
        delay(&mut draws(self.seed, &purpose), max)
    }

    /// Transfers data until one of the processes ends or closes the connection.
    async fn transfer(
        self,
        direction: Direction,
        read: &mut ReadHalf<Stream>,
        write: &mut WriteHalf<Stream>,
    ) {
        let (sender, mut receiver) = mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
        let (from, to) = (direction.from, direction.to);
        let reading = async {
            let mut last = Instant::now();
            let mut buffer = vec![0; 1 << 16];
            for message in 0.. {
                let length = tokio::select! {
                    biased;
                    () = direction.sender.ended.cancelled() => break,
                    read = read.read(&mut buffer) => read.unwrap_or(0),
                };
                if length == 0 {
                    break;
                }
                let bytes = &buffer[..length];
                self.observer.sent(direction.number, from, to, bytes);
                last = last.max(Instant::now() + self.delay(&direction, message));
                if sender.send((last, bytes.to_vec())).is_err() {
                    break;
                }
            }
            drop(sender);
        };
        let writing = async {
            let mut unblocked_at = None;
            while let Some((at, bytes)) = receiver.recv().await {
                sleep_until(at).await;
                if self.is_blocked(from, to) {
                    self.wait_unblocked(from, to).await;
                    // The sender's kernel repeats lost data even after a close, but not after a reset.
                    if direction.senders_end.is_reset(direction.sender.has_ended()) {
                        break;
                    }
                    unblocked_at = Some(Instant::now());
                }
                if let Some(end) = unblocked_at.filter(|end| *end > at) {
                    self.observer.arrives_late(&bytes, end - at);
                }
                if self.deliver((from, to), &bytes, write).await.is_err() {
                    return;
                }
            }
            if direction.sender.ended.is_cancelled() {
                direction.sender.host_up.cancelled().await;
            }
            self.wait_unblocked(from, to).await;
            let _ = write.shutdown().await;
        };
        tokio::select! {
            biased;
            () = direction.receiver.ended.cancelled() => direction.receiver.host_up.cancelled().await,
            _ = async { tokio::join!(reading, writing) } => {}
        }
    }
}

impl ProcessLifetime {
    /// Marks the process as ended. If its host goes down with it, peers do not see closed connections until the host is
    /// up.
    pub fn end(&self, with_host: bool) {
        self.ended.cancel();
        if !with_host {
            self.host_up.cancel();
        }
    }

    /// Marks the host as up after a crash.
    pub fn restore_host(&self) {
        self.host_up.cancel();
    }

    /// Marks the beginning of a graceful shutdown.
    pub fn begin_stop(&self) {
        self.stopping.cancel();
    }

    /// Returns whether the process is shutting down, or has ended.
    pub fn is_stopping(&self) -> bool {
        self.stopping.is_cancelled() || self.has_ended()
    }

    /// Waits until the process has ended.
    pub async fn wait_for_end(&self) {
        self.ended.cancelled().await;
    }

    /// Returns whether the process has ended.
    pub fn has_ended(&self) -> bool {
        self.ended.is_cancelled()
    }
}

impl MemberNetwork {
    async fn connect_to(self, address: String) -> io::Result<Stream> {
        let network = &self.network;
        let (to, number, max) = self.attempt(&address)?;
        let purpose = [self.member as u64, to as u64, number, u64::MAX];
        sleep(delay(&mut draws(network.seed, &purpose), max)).await;
        let round_trip = async {
            network.wait_unblocked(self.member, to).await;
            network.wait_unblocked(to, self.member).await;
            while network.is_host_down(&address) {
                sleep(HOST_CHECK_INTERVAL).await;
            }
        };
        let timed_out = |_| io::Error::from(ErrorKind::TimedOut);
        let reached = timeout(CONNECT_TIMEOUT, round_trip).await;
        reached.map_err(timed_out)?;
        self.establish(&address, number)
    }

    /// Returns the member at an address, the number of this attempt, and the usual maximum delay.
    fn attempt(&self, address: &str) -> io::Result<(usize, u64, u64)> {
        let mut state = self.network.state.lock();
        let to = state.ports.get(address).map(|port| port.member);
        let to = to.ok_or(ErrorKind::ConnectionRefused)?;
        let number = state.connections.entry((self.member, to)).or_default();
        *number += 1;
        Ok((to, *number, state.max_delay))
    }

    fn establish(&self, address: &str, number: u64) -> io::Result<Stream> {
        let mut state = self.network.state.lock();
        let port = state.ports.get(address);
        let port = port.ok_or(ErrorKind::ConnectionRefused)?;
        let (to, receiver, incoming) = (port.member, port.lifetime.clone(), port.incoming.clone());
        let (own_end, near, own_reset) = stream_pair();
        let (peer_end, far, peer_reset) = stream_pair();
        if self.lifetime.has_ended()
            || receiver.has_ended()
            || incoming.send((peer_end, self.address.clone())).is_err()
        {
            return Err(ErrorKind::ConnectionRefused.into());
        }
        let there = Direction {
            number: state.directions,
            connection: number,
            from: self.member,
            to,
            sender: self.lifetime.clone(),
            receiver,
            senders_end: own_reset,
        };
        let back = Direction {
            number: state.directions + 1,
            connection: number | 1 << 32,
            from: to,
            to: self.member,
            sender: there.receiver.clone(),
            receiver: there.sender.clone(),
            senders_end: peer_reset,
        };
        state.directions += 2;
        let resets =
            [self.member, to].map(|member| state.resets.entry(member).or_default().clone());
        let (cut, on_cut) = oneshot::channel();
        state.cuts.insert((self.member, to), cut);
        drop(state);
        let network = self.network.clone();
        tokio::spawn(async move {
            let (mut near, mut far) = (tokio::io::split(near), tokio::io::split(far));
            let there = network.clone().transfer(there, &mut near.0, &mut far.1);
            let back = network.transfer(back, &mut far.0, &mut near.1);
            let cut = tokio::select! {
                biased;
                () = resets[0].cancelled() => return,
                () = resets[1].cancelled() => return,
                Ok(cut) = on_cut => cut,
                _ = async { tokio::join!(there, back) } => return,
            };
            let (closed, mut open) = if cut.at_opener {
                (near, far)
            } else {
                (far, near)
            };
            drop(closed);
            let mut lost = tokio::io::sink();
            let _ = timeout(cut.time, tokio::io::copy(&mut open.0, &mut lost)).await;
        });
        Ok(own_end)
    }
}

/// Returns a member's end of a connection, the network's end, and the watch of the first.
fn stream_pair() -> (Stream, Stream, ResetWatch) {
    let (near, far) = InMemoryStream::pair_with_capacity(BUFFER_SIZE);
    let reset = near.reset_watch();
    (Stream::InMemory(near), Stream::InMemory(far), reset)
}

impl Network for MemberNetwork {
    fn connect(&self, address: &Address) -> Connecting {
        Box::pin(self.clone().connect_to(address.to_string()))
    }

    fn listen(&self, _: &ListenAddress) -> io::Result<Incoming> {
        let (incoming, accepted) = mpsc::unbounded_channel();
        let port = Port {
            member: self.member,
            incoming,
            lifetime: self.lifetime.clone(),
        };
        self.network
            .state
            .lock()
            .ports
            .insert(self.address.clone(), port);
        Ok(accepted)
    }
}
