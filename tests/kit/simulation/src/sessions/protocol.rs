//! The JSON-RPC messages of simulated clients (RFC 7047; ovsdb-server(7)).

use ovsdb::jsonrpc::Framer;
use serde_json::{Value, json};

/// The name of the only lock.
pub const LOCK: &str = "story";
/// The id of the only monitor.
const MONITOR: &str = "rows";
/// The `last-txn-id` of a client without data.
const NO_TRANSACTION: &str = "00000000-0000-0000-0000-000000000000";

/// A message of a member.
#[derive(Debug, PartialEq)]
pub enum Incoming {
    /// The result or error of a request, by the request's id.
    Reply(String, Result<Value, Value>),
    /// Changes up to a transaction.
    Update(String, Value),
    /// Changed rows of a plain `monitor`.
    Rows(Value),
    /// The monitor has ended, because the schema was changed.
    MonitorCanceled,
    /// The client now owns the lock.
    Locked,
    /// A probe, with the id for its reply.
    Probe(Value),
    /// Any other message, which the client ignores.
    Other,
}

/// Returns a request.
pub fn request(id: &str, method: &str, params: &Value) -> String {
    json!({"id": id, "method": method, "params": params}).to_string()
}

/// Returns the request for a monitor. It resumes after the transaction `since`, or starts with all rows if that is
/// `None`.
pub fn monitor(requests: &Value, since: Option<&str>) -> String {
    let since = since.unwrap_or(NO_TRANSACTION);
    let params = json!(["Story", MONITOR, requests, since]);
    request("monitor", "monitor_cond_since", &params)
}

/// Returns the id of a request for new conditions.
pub fn change_id(number: u64) -> String {
    format!("change-{number}")
}

/// Returns a request for new conditions.
pub fn change(number: u64, requests: &Value) -> String {
    let params = json!([MONITOR, MONITOR, requests]);
    request(&change_id(number), "monitor_cond_change", &params)
}

/// Splits the data of a connection into messages.
#[derive(Default)]
pub struct Reader(Framer);

impl Reader {
    /// Adds received data.
    pub fn push(&mut self, bytes: &[u8]) {
        self.0.tidy();
        self.0.push(bytes);
    }

    /// Returns the next complete message, or `None` if there is none.
    pub fn next(&mut self) -> Option<Incoming> {
        let message = self.0.take().ok()??;
        Some(parse(
            serde_json::from_slice(message.text()).unwrap_or_default(),
        ))
    }
}

fn parse(mut message: Value) -> Incoming {
    let mut take = |name: &str| message.get_mut(name).map(Value::take).unwrap_or_default();
    let (method, id, mut params) = (take("method"), take("id"), take("params"));
    let mut param = |index: usize| params.get_mut(index).map(Value::take).unwrap_or_default();
    match method.as_str() {
        None => {
            let id = id.as_str().unwrap_or_default().to_owned();
            let (result, error) = (take("result"), take("error"));
            Incoming::Reply(
                id,
                if error.is_null() {
                    Ok(result)
                } else {
                    Err(error)
                },
            )
        }
        Some("echo") => Incoming::Probe(id),
        Some("update3") => {
            let transaction = param(1).as_str().unwrap_or_default().to_owned();
            Incoming::Update(transaction, param(2))
        }
        Some("update") => Incoming::Rows(param(1)),
        Some("monitor_canceled") => Incoming::MonitorCanceled,
        Some("locked") => Incoming::Locked,
        Some(_) => Incoming::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn split_messages_are_returned_when_complete() {
        let mut reader = Reader::default();
        reader.push(br#"{"id":"x","result":[1],"error":null}{"id":null,"method":"locked","par"#);
        let reply = Incoming::Reply("x".to_owned(), Ok(json!([1])));
        assert_eq!(reader.next(), Some(reply));
        assert_eq!(reader.next(), None);
        reader.push(br#"ams":["story"]}{"id":"y","result":null,"error":"no"}"#);
        assert_eq!(reader.next(), Some(Incoming::Locked));
        let reply = Incoming::Reply("y".to_owned(), Err(json!("no")));
        assert_eq!(reader.next(), Some(reply));
    }
}
