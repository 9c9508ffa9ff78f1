//! Scripted peer, which sends and receives messages as JSON.

use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc;
use std::time::Duration;

use ovsdb::Uuid;
use serde_json::{Deserializer, Value, json};
use socket2::{Domain, Socket, Type};

use super::{CLUSTER, id};

/// Time to wait where no reply is expected. A reply usually takes a millisecond.
const NO_REPLY_TIME: Duration = Duration::from_millis(150);
const REPLY_TIMEOUT: Duration = Duration::from_secs(20);

/// Server that is connected to the member under test, but does not accept connections.
pub struct Peer {
    id: Uuid,
    /// Server ID in the `to` member of its messages.
    pub to: Uuid,
    stream: TcpStream,
    replies: mpsc::Receiver<Value>,
}

impl Peer {
    /// Connects peer `n` to the member at `to`. It acts as an `ovsdb-server` unless `comment` is an announcement.
    pub fn connect(n: u128, to: SocketAddr, own: SocketAddr, comment: Option<&str>) -> Peer {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
        let from = SocketAddr::new(own.ip(), 0);
        let connected = socket
            .bind(&from.into())
            .and_then(|()| socket.connect(&to.into()));
        connected.expect("connected");
        let stream = TcpStream::from(socket);
        let reading = stream.try_clone().expect("the same connection");
        let (sender, replies) = mpsc::channel();
        std::thread::spawn(move || {
            for message in Deserializer::from_reader(reading).into_iter::<Value>() {
                let Ok(message) = message else { return };
                let is_reply = message["method"]
                    .as_str()
                    .is_some_and(|m| m.ends_with("_reply"));
                if is_reply && sender.send(message).is_err() {
                    return;
                }
            }
        });
        let mut peer = Peer {
            id: id(n),
            to: id(1),
            stream,
            replies,
        };
        let mut hello = json!({"address": format!("tcp:{own}")});
        if let Some(comment) = comment {
            hello["comment"] = comment.into();
        }
        peer.send("hello_request", hello);
        peer
    }

    pub fn send(&mut self, method: &str, mut body: Value) {
        body["cluster"] = CLUSTER.to_string().into();
        body["from"] = self.id.to_string().into();
        body["to"] = self.to.to_string().into();
        let message = json!({"method": method, "params": [body], "id": null});
        self.stream
            .write_all(message.to_string().as_bytes())
            .expect("sent");
    }

    /// Returns the next reply as by [`plain`].
    pub fn reply(&self) -> Value {
        plain(self.replies.recv_timeout(REPLY_TIMEOUT).expect("a reply"))
    }

    /// Checks that the member does not reply.
    pub fn expect_no_reply(&self) {
        if let Ok(reply) = self.replies.recv_timeout(NO_REPLY_TIME) {
            panic!("a reply: {reply}");
        }
    }
}

/// Returns the body of a message, without the members that all messages have.
pub fn plain(mut message: Value) -> Value {
    let mut body = message["params"][0].take();
    for name in ["cluster", "from", "to", "comment"] {
        body.as_object_mut().expect("an object").remove(name);
    }
    body
}
