//! JSON-RPC requests to another server, and their IDs.

use ovsdb::json::{Json, write};
use ovsdb::jsonrpc::envelope;

use super::Outgoing;

/// Writes requests with consecutive numbers as IDs.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    last_id: u64,
}

impl Requests {
    /// Sends a request and returns its ID.
    pub(crate) fn send(&mut self, out: &mut Outgoing, method: &str, params: &[u8]) -> u64 {
        self.last_id += 1;
        envelope::request(out, self.last_id.to_string().as_bytes(), method, params);
        self.last_id
    }
}

/// Returns the request's number from the ID of a reply, or `None` if the ID is not such a number.
pub(crate) fn parse_request_id(id: Json<'_>) -> Option<u64> {
    u64::try_from(id.integer()?).ok()
}

/// Returns `params` that consist of one string.
pub(crate) fn string_params(text: &str) -> Vec<u8> {
    let mut params = vec![b'['];
    write::string(&mut params, text);
    params.push(b']');
    params
}
