//! Splits a stream into JSON-RPC messages, as sessions, control sockets and members do.

use ovsdb::json::{Document, Json};
use ovsdb::jsonrpc::{Framer, Message};

/// Splits the stream twice, at once and in pieces, and checks that the messages are the same. The first byte is the
/// size of the pieces.
pub fn run(data: &[u8]) {
    let Some((size, stream)) = data.split_first() else {
        return;
    };
    let at_once = messages(stream, stream.len().max(1));
    assert_eq!(at_once, messages(stream, usize::from(*size).max(1)));
}

/// Returns descriptions of the messages in a stream, and the error after them if there is one.
fn messages(stream: &[u8], size: usize) -> Vec<String> {
    let mut found = Vec::new();
    let mut framer = Framer::default();
    for piece in stream.chunks(size) {
        framer.push(piece);
        loop {
            match framer.take() {
                Ok(Some(document)) => found.push(describe(document.root())),
                Ok(None) => break,
                Err(error) => {
                    found.push(error.to_string());
                    return found;
                }
            }
        }
        framer.tidy();
    }
    found
}

/// Returns a description of a message, and checks its values.
fn describe(json: Json<'_>) -> String {
    let canonical = json.canonical();
    // A real of 15 digits can parse as an integer. So only the second printed text has to be the same.
    let again = printed_again(&canonical);
    assert_eq!(printed_again(&again), again);
    visit(json);
    let message = match Message::parse(json) {
        Ok(Message::Request { method, params, id }) => {
            format!("{method}{}{}", params.canonical(), id.canonical())
        }
        Ok(Message::Notification { method, params }) => format!("{method}{}", params.canonical()),
        Ok(Message::Reply { id, result, error }) => {
            let text = |json: Option<Json<'_>>| json.map(Json::canonical);
            format!("{}{:?}{:?}", id.canonical(), text(result), text(error))
        }
        Err(why) => why,
    };
    format!("{canonical} {message}")
}

/// Reads each value as every type.
fn visit(json: Json<'_>) {
    let mut rest = vec![json];
    while let Some(json) = rest.pop() {
        assert_eq!(json.len(), json.elements().count() + json.members().count());
        let _ = (json.string(), json.number(), json.integer(), json.boolean());
        rest.extend(json.elements());
        for (name, value) in json.members() {
            assert!(name.string().is_some(), "a name is a string");
            rest.push(value);
        }
    }
}

fn printed_again(text: &str) -> String {
    let document = Document::parse(text.as_bytes()).expect("printed JSON is valid");
    document.root().canonical()
}
