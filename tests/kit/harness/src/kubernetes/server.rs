//! The sockets and threads of the API server, and its controls for tests.

use std::fs;
use std::io::{ErrorKind, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::Result;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use super::http;
use super::identity;
use super::state::{Behaviour, Labels, Seen, State};
use crate::ports::free_port;

/// Interval at which a thread checks whether the server was stopped.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The namespace of all pods.
const NAMESPACE: &str = "kube-system";

/// The API server. Dropping it stops it.
#[derive(Debug)]
pub struct ApiServer {
    dir: PathBuf,
    address: SocketAddr,
    config: Arc<ServerConfig>,
    state: Arc<Mutex<State>>,
    running: Option<RunningServer>,
}

#[derive(Debug)]
struct RunningServer {
    stopped: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl ApiServer {
    /// Starts a server, and writes the files of a service account into this new directory.
    ///
    /// # Errors
    /// If no port can be opened, or the files cannot be written.
    pub fn start(dir: &Path) -> Result<Self> {
        Self::start_at(Ipv4Addr::LOCALHOST.into(), dir)
    }

    /// Starts a server at another address of this machine.
    ///
    /// # Errors
    /// See [`ApiServer::start`].
    pub fn start_at(address: IpAddr, dir: &Path) -> Result<Self> {
        let config = identity::make(dir, NAMESPACE, address)?;
        let state = State {
            namespace: NAMESPACE.to_owned(),
            token: String::new(),
            pods: Default::default(),
            behaviour: Behaviour::default(),
            seen: Vec::new(),
            complaints: Vec::new(),
        };
        // The port stays reserved while the server is stopped.
        let listener = TcpListener::bind((address, free_port()?))?;
        let mut server = Self {
            dir: dir.to_owned(),
            address: listener.local_addr()?,
            config,
            state: Arc::new(Mutex::new(state)),
            running: None,
        };
        server.rotate("first")?;
        server.serve(listener)?;
        Ok(server)
    }

    /// Returns the variables of a container in this pod.
    #[must_use]
    pub fn variables(&self, pod: &str) -> Vec<(String, String)> {
        [
            ("POD_NAME", pod.to_owned()),
            ("POD_NAMESPACE", NAMESPACE.to_owned()),
            ("KUBERNETES_SERVICE_HOST", self.address.ip().to_string()),
            ("KUBERNETES_SERVICE_PORT", self.address.port().to_string()),
            ("OVN_IC_DB_SERVICE_ACCOUNT", self.dir.display().to_string()),
            ("OVN_LEADER_PROBE_INTERVAL", "1".to_owned()),
        ]
        .map(|(name, value)| (name.to_owned(), value))
        .to_vec()
    }

    /// Replaces the token in the service account's directory. The server rejects older tokens from now on.
    ///
    /// # Errors
    /// If the token cannot be written.
    pub fn rotate(&self, token: &str) -> Result<()> {
        // The rename makes the new token appear completely, as in a real pod.
        let new = self.dir.join("token.new");
        fs::write(&new, token)?;
        let mut state = self.state();
        fs::rename(&new, self.dir.join("token"))?;
        state.token = token.to_owned();
        Ok(())
    }

    /// Adds a pod without labels.
    pub fn add_pod(&self, name: &str) {
        self.state().pods.insert(name.to_owned(), Labels::new());
    }

    /// Changes a pod's labels, as an operator can.
    pub fn edit(&self, pod: &str, edit: impl FnOnce(&mut Labels)) {
        edit(self.state().pods.entry(pod.to_owned()).or_default());
    }

    /// Returns the values of a pod's leader labels, for the northbound and the southbound database. `None` means that
    /// there is no valid label.
    #[must_use]
    pub fn leads(&self, pod: &str) -> [Option<bool>; 2] {
        let state = self.state();
        let labels = state.pods.get(pod);
        ["ovn-ic-nb-leader", "ovn-ic-sb-leader"].map(|name| {
            let value = labels.and_then(|labels| labels.get(name));
            value.and_then(|value| value.parse().ok())
        })
    }

    /// Sets the behaviour for later requests.
    pub fn set_behaviour(&self, behaviour: Behaviour) {
        self.state().behaviour = behaviour;
    }

    /// Returns all requests until now.
    #[must_use]
    pub fn seen(&self) -> Vec<Seen> {
        self.state().seen.clone()
    }

    /// Returns the invalid requests of clients.
    #[must_use]
    pub fn complaints(&self) -> Vec<String> {
        self.state().complaints.clone()
    }

    /// Stops the server: closes its port and its connections.
    pub fn end(&mut self) {
        if let Some(running) = self.running.take() {
            running.stopped.store(true, Ordering::Release);
            // After a panic of the thread, the test fails because clients get no replies.
            let _ = running.thread.join();
        }
    }

    /// Starts the server again after [`ApiServer::end`], at the same address.
    ///
    /// # Errors
    /// If the port is in use.
    pub fn start_again(&mut self) -> Result<()> {
        let listener = TcpListener::bind(self.address)?;
        self.serve(listener)
    }

    fn serve(&mut self, listener: TcpListener) -> Result<()> {
        listener.set_nonblocking(true)?;
        let stopped = Arc::new(AtomicBool::new(false));
        let state = Arc::clone(&self.state);
        let config = Arc::clone(&self.config);
        let flag = Arc::clone(&stopped);
        let thread = std::thread::spawn(move || accept(&listener, &config, &state, &flag));
        self.running = Some(RunningServer { stopped, thread });
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

impl Drop for ApiServer {
    fn drop(&mut self) {
        self.end();
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Accepts clients until the server is stopped, and waits for their threads.
fn accept(
    listener: &TcpListener,
    config: &Arc<ServerConfig>,
    state: &Arc<Mutex<State>>,
    stopped: &Arc<AtomicBool>,
) {
    let mut clients = Vec::new();
    while !stopped.load(Ordering::Acquire) {
        match listener.accept() {
            Ok((socket, _)) => {
                let (config, state, stopped) = (config.clone(), state.clone(), stopped.clone());
                clients.push(std::thread::spawn(move || {
                    // Clients may close a connection at any time.
                    let _ = serve_client(socket, config, &state, &stopped);
                }));
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                std::thread::sleep(POLL_INTERVAL / 2)
            }
            // The client closed the connection before it was accepted.
            Err(_) => {}
        }
    }
    for client in clients {
        let _ = client.join();
    }
}

fn serve_client(
    socket: TcpStream,
    config: Arc<ServerConfig>,
    state: &Mutex<State>,
    stopped: &AtomicBool,
) -> Result<()> {
    socket.set_nonblocking(false)?;
    socket.set_read_timeout(Some(POLL_INTERVAL))?;
    let mut stream = StreamOwned::new(ServerConnection::new(config)?, socket);
    let is_stopped = || stopped.load(Ordering::Acquire);
    while let Some(request) = http::read(&mut stream, is_stopped)? {
        let (behaviour, (code, body)) = {
            let mut state = lock(state);
            (state.behaviour, state.serve(&request))
        };
        match behaviour {
            Behaviour::Hangs => {
                while !is_stopped() && lock(state).behaviour == Behaviour::Hangs {
                    std::thread::sleep(POLL_INTERVAL);
                }
                return Ok(());
            }
            Behaviour::Closes => return Ok(()),
            Behaviour::Babbles => {
                stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n\"no\"")?;
                stream.flush()?;
            }
            Behaviour::Busy(seconds) => {
                let header = format!("Retry-After: {seconds}\r\n");
                http::answer(&mut stream, code, &header, &body)?;
            }
            _ => http::answer(&mut stream, code, "", &body)?,
        }
    }
    Ok(())
}
