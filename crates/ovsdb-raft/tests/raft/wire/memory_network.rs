//! A network without the kernel. On a single thread, the order of its events does not depend on the machine's speed.

use std::collections::BTreeMap;
use std::io;

use ovsdb_net::address::Address;
use ovsdb_net::in_memory_stream::InMemoryStream;
use ovsdb_net::stream::Stream;
use ovsdb_raft::wire::transport::{Connecting, Incoming, ListenAddress, Network};
use parking_lot::Mutex;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

#[derive(Debug, Default)]
pub struct MemoryNetwork {
    listeners: Mutex<BTreeMap<String, UnboundedSender<(Stream, String)>>>,
}

impl Network for MemoryNetwork {
    fn connect(&self, address: &Address) -> Connecting {
        let (near, far) = InMemoryStream::pair();
        let incoming = (Stream::InMemory(far), "memory".to_owned());
        let sent = self.listeners.lock()[&address.to_string()].send(incoming);
        let result = match sent {
            Ok(()) => Ok(Stream::InMemory(near)),
            Err(_) => Err(io::ErrorKind::ConnectionRefused.into()),
        };
        Box::pin(std::future::ready(result))
    }

    fn listen(&self, at: &ListenAddress) -> io::Result<Incoming> {
        let (sender, incoming) = unbounded_channel();
        self.listeners.lock().insert(format!("tcp:{at}"), sender);
        Ok(incoming)
    }
}
