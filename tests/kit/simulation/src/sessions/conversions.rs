//! Schema conversions: the clients that request them, and the check of the final schema.

use std::sync::Arc;

use ovsdb_net::in_memory_stream::InMemoryStream;
use ovsdb_net::stream::Stream;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::io::Interest;
use tokio::time::Instant;

use super::client::serve;
use super::protocol::{self, Incoming, Reader};
use crate::database::schema;
use crate::member::Process;
use crate::trace::Trace;

/// The number in log lines of clients that only request conversions.
const CLIENT: usize = 1000;

/// A conversion that a client has requested.
#[derive(Debug)]
struct Conversion {
    schema_version: String,
    begun: Instant,
    /// When it was acknowledged, or `None` if its outcome is unknown.
    acknowledged: Option<Instant>,
    /// Whether the client is still connected and has no reply.
    is_pending: bool,
}

/// All conversions of a scenario.
#[derive(Clone, Debug, Default)]
pub struct Conversions {
    all: Arc<Mutex<Vec<Conversion>>>,
}

impl Conversions {
    /// Requests a conversion to a schema with this number of unused columns, from a new client of a member.
    pub fn convert(&self, process: &Process, member: usize, columns: usize, trace: &Trace) {
        let (stream, far) = InMemoryStream::pair();
        serve(&process.service, Stream::InMemory(far), CLIENT);
        let (conversions, lifetime) = (self.clone(), process.lifetime.clone());
        let trace = trace.clone();
        let schema_version = format!("1.{}.0", self.all.lock().len() + 1);
        let number = self.begin(&schema_version);
        let schema: Value =
            serde_json::from_str(&schema(&schema_version, columns)).expect("a schema");
        let request = protocol::request("convert", "convert", &json!(["Story", schema]));
        let _ = stream.try_write(request.as_bytes());
        tokio::spawn(async move {
            let reply = tokio::select! {
                biased;
                () = lifetime.wait_for_end() => None,
                reply = reply(&stream) => reply,
            };
            trace.note(format_args!(
                "conversion to {schema_version} at member {member}: {reply:?}"
            ));
            conversions.all.lock()[number].is_pending = false;
            if matches!(reply, Some(Ok(_))) {
                conversions.acknowledged(number);
            }
        });
    }

    /// Records a requested conversion. Returns its number.
    fn begin(&self, schema_version: &str) -> usize {
        let mut all = self.all.lock();
        all.push(Conversion {
            schema_version: schema_version.to_owned(),
            begun: Instant::now(),
            acknowledged: None,
            is_pending: true,
        });
        all.len() - 1
    }

    /// Records that a conversion was acknowledged.
    fn acknowledged(&self, number: usize) {
        self.all.lock()[number].acknowledged = Some(Instant::now());
    }

    /// Returns a conversion whose client still waits for the reply, or `None` if there is none.
    pub fn pending(&self) -> Option<String> {
        let all = self.all.lock();
        let pending = all.iter().find(|it| it.is_pending);
        pending.map(|it| it.schema_version.clone())
    }

    /// Returns an acknowledged conversion that should have replaced a schema, because it was requested after the
    /// conversion to that schema was acknowledged. Returns `None` if there is none.
    pub fn lost(&self, schema_version: &str) -> Option<String> {
        let all = self.all.lock();
        let present = all.iter().rfind(|it| it.schema_version == schema_version);
        let replaces = |later: &&Conversion| {
            let after = present.is_none_or(|it| it.acknowledged.is_some_and(|at| later.begun > at));
            after && later.acknowledged.is_some()
        };
        all.iter()
            .find(replaces)
            .map(|it| it.schema_version.clone())
    }
}

/// Returns the reply to a conversion, or `None` if the connection ends before that.
async fn reply(stream: &InMemoryStream) -> Option<Result<Value, Value>> {
    let mut reader = Reader::default();
    let mut buffer = [0; 4096];
    loop {
        stream.ready(Interest::READABLE).await;
        let count = stream
            .try_read(&mut buffer)
            .ok()
            .filter(|count| *count > 0)?;
        reader.push(&buffer[..count]);
        while let Some(message) = reader.next() {
            match message {
                Incoming::Reply(id, reply) if id == "convert" => return Some(reply),
                Incoming::Probe(id) => {
                    let reply = json!({"id": id, "result": [], "error": null});
                    let _ = stream.try_write(reply.to_string().as_bytes());
                }
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn later_acknowledged_conversion_is_reported_lost() {
        let conversions = Conversions::default();
        let first = conversions.begin("1.1.0");
        let second = conversions.begin("1.2.0");
        assert_eq!(conversions.lost("1.0.0"), None);
        conversions.acknowledged(second);
        conversions.acknowledged(first);
        // Both conversions were requested before one was acknowledged, so either can be the last.
        assert_eq!(conversions.lost("1.1.0"), None);
        assert_eq!(conversions.lost("1.2.0"), None);
        assert!(conversions.lost("1.0.0").is_some());
        tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        let third = conversions.begin("1.3.0");
        assert_eq!(conversions.lost("1.2.0"), None);
        conversions.acknowledged(third);
        assert_eq!(conversions.lost("1.2.0"), Some("1.3.0".to_owned()));
        assert_eq!(conversions.lost("1.3.0"), None);
    }
}
