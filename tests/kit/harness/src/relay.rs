//! A TCP proxy between a client and a server. It closes a connection at a moment that the test selects.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result};
use rustix::net::{self, AddressFamily, SocketFlags, SocketType};

use crate::wait::wait_for;

/// The moment at which the connection is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// Before the server has received the complete request.
    InRequest,
    /// After the server has replied, and before the client has received the reply.
    BeforeAnswer,
}

/// The treatment of later connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Afterwards {
    /// They are forwarded and never closed by the proxy.
    Relayed,
    /// They are closed at once.
    Closed,
    /// They are forwarded, and closed at the same moment.
    CutAgain,
}

/// The proxy. Its threads end with their connections, and with the process.
#[derive(Debug)]
pub struct Relay {
    address: SocketAddr,
    plan: Arc<Plan>,
}

#[derive(Debug)]
struct Plan {
    server: SocketAddr,
    /// The address that the server sees.
    source: Ipv4Addr,
    /// The text by which the request is recognized.
    text: &'static [u8],
    moment: Moment,
    afterwards: Afterwards,
    cut: AtomicBool,
}

impl Relay {
    /// Starts the proxy. It acts on a request with `text`, which must be near the end of the request.
    ///
    /// # Errors
    /// If there is no free port.
    pub fn start(
        server: SocketAddr,
        text: &'static str,
        moment: Moment,
        afterwards: Afterwards,
    ) -> Result<Relay> {
        Relay::with(Plan {
            server,
            source: Ipv4Addr::UNSPECIFIED,
            text: text.as_bytes(),
            moment,
            afterwards,
            cut: AtomicBool::new(false),
        })
    }

    /// Starts a proxy that closes nothing, and connects to the server from another loopback address.
    ///
    /// # Errors
    /// If there is no free port.
    pub fn from_host(server: SocketAddr, source: Ipv4Addr) -> Result<Relay> {
        Relay::with(Plan {
            server,
            source,
            text: b"",
            moment: Moment::InRequest,
            afterwards: Afterwards::Relayed,
            cut: AtomicBool::new(true),
        })
    }

    fn with(plan: Plan) -> Result<Relay> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = listener.local_addr()?;
        let plan = Arc::new(plan);
        let shared = Arc::clone(&plan);
        std::thread::spawn(move || {
            for near in listener.incoming().flatten() {
                let closed = shared.afterwards == Afterwards::Closed;
                if shared.cut.load(Ordering::SeqCst) && closed {
                    continue;
                }
                let plan = Arc::clone(&shared);
                // An error closes the connection, as on a real network.
                std::thread::spawn(move || plan.serve(near));
            }
        });
        Ok(Relay { address, plan })
    }

    /// Returns the address as a remote for clients.
    #[must_use]
    pub fn remote(&self) -> String {
        format!("tcp:{}", self.address)
    }

    /// Waits until the proxy has closed the connection.
    ///
    /// # Errors
    /// If that takes too long.
    pub fn wait_until_cut(&self) -> Result<()> {
        wait_for("the end of the connection", || {
            Ok(self.plan.cut.load(Ordering::SeqCst).then_some(()))
        })
    }
}

impl Plan {
    fn serve(self: Arc<Self>, near: TcpStream) -> Result<()> {
        let far = net::socket_with(
            AddressFamily::INET,
            SocketType::STREAM,
            SocketFlags::CLOEXEC,
            None,
        )?;
        net::bind(&far, &SocketAddr::from((self.source, 0)))?;
        net::connect(&far, &self.server).context("the server")?;
        let far = TcpStream::from(far);
        far.set_nodelay(true)?;
        near.set_nodelay(true)?;
        // Set when the next reply on this connection must not be forwarded.
        let drop_replies = Arc::new(AtomicBool::new(false));
        let back = {
            let (plan, drop_replies) = (Arc::clone(&self), Arc::clone(&drop_replies));
            let (from, to) = (far.try_clone()?, near.try_clone()?);
            std::thread::spawn(move || {
                let forwarded = forward(&from, &to, |_| {
                    if drop_replies.load(Ordering::SeqCst) {
                        plan.record_cut()
                    } else {
                        true
                    }
                });
                end(&[&from, &to]);
                forwarded
            })
        };
        let mut seen = Vec::new();
        let there = forward(&near, &far, |piece| {
            if self.cut.load(Ordering::SeqCst) && self.afterwards != Afterwards::CutAgain {
                return true;
            }
            seen.extend_from_slice(piece);
            let length = self.text.len();
            if !seen.windows(length).any(|part| part == self.text) {
                seen.drain(..seen.len().saturating_sub(length));
                return true;
            }
            match self.moment {
                Moment::InRequest => self.record_cut(),
                Moment::BeforeAnswer => {
                    drop_replies.store(true, Ordering::SeqCst);
                    true
                }
            }
        });
        end(&[&near, &far]);
        let back = back.join();
        there.and(back.unwrap_or(Ok(()))).context("a connection")
    }

    /// Records that the connection is closed. Returns false, so that nothing more is forwarded.
    fn record_cut(&self) -> bool {
        self.cut.store(true, Ordering::SeqCst);
        false
    }
}

/// Forwards data until the connection ends or `may` returns false.
fn forward(
    mut from: &TcpStream,
    mut to: &TcpStream,
    mut may: impl FnMut(&[u8]) -> bool,
) -> std::io::Result<()> {
    let mut buffer = vec![0; 64 * 1024];
    loop {
        let length = from.read(&mut buffer)?;
        let piece = &buffer[..length];
        if piece.is_empty() || !may(piece) {
            return Ok(());
        }
        to.write_all(piece)?;
    }
}

fn end(streams: &[&TcpStream]) {
    for stream in streams {
        // An error means that the connection has already ended.
        let _ = stream.shutdown(Shutdown::Both);
    }
}
