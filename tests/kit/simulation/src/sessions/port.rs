//! A member's port for clients, and a client's connection to it.

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ovsdb_net::in_memory_stream::InMemoryStream;
use ovsdb_net::stream::Stream;
use ovsdb_raft::replica::Leadership;
use ovsdb_server::service::Service;
use parking_lot::Mutex;
use serde_json::json;
use tokio::io::Interest;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use super::client::serve;
use super::protocol::{Incoming, Reader};
use crate::member::Process;
use crate::network::ProcessLifetime;

/// The number in log lines of the clients of a port.
const CLIENT: usize = 2000;

/// The port of a member, which outlives its processes. Clones share it.
#[derive(Clone)]
pub struct ClientPort {
    member: usize,
    state: Arc<Mutex<State>>,
}

struct State {
    /// The last process, or `None` before the first one.
    listener: Option<Listener>,
    /// The end of the last pause. The process reads and writes nothing before.
    paused_until: Instant,
}

#[derive(Clone)]
struct Listener {
    service: Weak<Service>,
    leadership: watch::Receiver<Leadership>,
    lifetime: ProcessLifetime,
}

/// A client's end of a connection. Dropping it closes the connection, after all that was sent.
pub struct ClientConnection {
    /// The number of the member.
    pub member: usize,
    /// The leadership of the member's process, for checks only.
    pub leadership: watch::Receiver<Leadership>,
    /// The lifetime of the member's process, for checks only.
    pub lifetime: ProcessLifetime,
    port: ClientPort,
    outgoing: mpsc::UnboundedSender<String>,
    incoming: mpsc::UnboundedReceiver<Incoming>,
}

impl ClientPort {
    /// Creates a port at which no process listens.
    pub fn new(member: usize) -> ClientPort {
        let state = State {
            listener: None,
            paused_until: Instant::now(),
        };
        let state = Arc::new(Mutex::new(state));
        ClientPort { member, state }
    }

    /// Gives further connections to a process.
    pub fn listen(&self, process: &Process) {
        self.state.lock().listener = Some(Listener {
            service: Arc::downgrade(&process.service),
            leadership: process.clustered.leadership(),
            lifetime: process.lifetime.clone(),
        });
    }

    /// Stops all connections for some time. The process then finds requests and the ends of connections at once.
    pub fn pause(&self, time: Duration) {
        let until = &mut self.state.lock().paused_until;
        *until = (*until).max(Instant::now() + time);
    }

    /// Returns the end of the pause, or the present time if there is none.
    fn resumes_at(&self) -> Instant {
        self.state.lock().paused_until.max(Instant::now())
    }

    /// Opens a connection. Returns `None` if no process listens.
    pub fn connect(&self) -> Option<ClientConnection> {
        let listener = self.state.lock().listener.clone();
        let listener = listener.filter(|it| !it.lifetime.is_stopping())?;
        let (near, far) = InMemoryStream::pair();
        serve(&listener.service.upgrade()?, Stream::InMemory(far), CLIENT);
        let ((outgoing, to_send), (received, incoming)) =
            (mpsc::unbounded_channel(), mpsc::unbounded_channel());
        let (port, lifetime) = (self.clone(), listener.lifetime.clone());
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = lifetime.wait_for_end() => {}
                () = port.transfer(near, to_send, received) => {}
            }
        });
        Some(ClientConnection {
            member: self.member,
            leadership: listener.leadership,
            lifetime: listener.lifetime,
            port: self.clone(),
            outgoing,
            incoming,
        })
    }

    /// Transfers messages and answers probes, until one side closes the connection.
    async fn transfer(
        &self,
        stream: InMemoryStream,
        mut to_send: mpsc::UnboundedReceiver<String>,
        received: mpsc::UnboundedSender<Incoming>,
    ) {
        let (mut reader, mut buffer) = (Reader::default(), [0; 4096]);
        let mut unsent = VecDeque::new();
        while !(to_send.is_closed() && to_send.is_empty() && unsent.is_empty()) {
            let interest = if unsent.is_empty() {
                Interest::READABLE
            } else {
                Interest::READABLE | Interest::WRITABLE
            };
            tokio::select! {
                biased;
                Some(message) = to_send.recv() => unsent.extend(message.into_bytes()),
                () = received.closed(), if unsent.is_empty() => {}
                _ = stream.ready(interest) => {}
            }
            while self.resumes_at() > Instant::now() {
                sleep_until(self.resumes_at()).await;
            }
            while let Ok(message) = to_send.try_recv() {
                unsent.extend(message.into_bytes());
            }
            match stream.try_read(&mut buffer) {
                Ok(0) => return,
                Ok(count) => reader.push(&buffer[..count]),
                Err(error) => debug_assert_eq!(error.kind(), ErrorKind::WouldBlock),
            }
            while let Some(message) = reader.next() {
                match message {
                    Incoming::Probe(id) => {
                        let reply = json!({"id": id, "result": [], "error": null});
                        unsent.extend(reply.to_string().into_bytes());
                    }
                    message => drop(received.send(message)),
                }
            }
            // After the member has closed the connection, its last replies are still read.
            if !unsent.is_empty() {
                match stream.try_write(unsent.make_contiguous()) {
                    Ok(count) => drop(unsent.drain(..count)),
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                    Err(_) => unsent.clear(),
                }
            }
        }
    }
}

impl ClientConnection {
    /// Sends a message. It is lost if the connection has ended.
    pub fn send(&self, message: String) {
        let _ = self.outgoing.send(message);
    }

    /// Waits for the next message. Returns `None` at the end of the connection. Cancel safe.
    pub async fn receive(&mut self) -> Option<Incoming> {
        self.incoming.recv().await
    }

    /// Closes the connection. Returns when the member can see that.
    pub fn close(self) -> Instant {
        self.port.resumes_at()
    }
}
