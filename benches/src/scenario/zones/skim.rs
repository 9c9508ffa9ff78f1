//! Splits a zone's stream into messages, and finds the routes in them without storing the rows.
//!
//! A thousand zones receive gigabytes, for which [`crate::frame::Framer`] is too slow: it stops at each string. This
//! one stops only at braces. That is enough, as the only strings with braces are schemas, in which they are balanced.

use std::sync::LazyLock;

use memchr::memchr2_iter;
use memchr::memmem::Finder;

use super::requests::{MARKED_LENGTH, ROUTE_MARK, route_number};

static ROUTE: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(ROUTE_MARK));

const UUID_LENGTH: usize = 36;

#[derive(Debug, Default)]
pub struct Message {
    /// The message, with `{}` in place of the rows.
    pub text: Vec<u8>,
    /// The ID of the transaction, in `update3` and in the reply to `monitor_cond_since`. Only these have rows.
    pub transaction: Option<[u8; UUID_LENGTH]>,
    /// Numbers of the routes among the rows.
    pub routes: Vec<u32>,
}

#[derive(Debug, Default)]
pub struct Skimmer {
    message: Message,
    depth: u32,
    in_rows: bool,
    complete: bool,
    /// The last bytes of the rows so far, fewer than a marked number has.
    seam: Vec<u8>,
}

impl Skimmer {
    /// Consumes `piece` up to the end of a message and returns that, or consumes all of it.
    pub fn next(&mut self, piece: &mut &[u8]) -> Option<&Message> {
        if std::mem::take(&mut self.complete) {
            self.message.text.clear();
            self.message.routes.clear();
            self.message.transaction = None;
        }
        let bytes = std::mem::take(piece);
        let mut from = 0;
        for at in memchr2_iter(b'{', b'}', bytes) {
            if bytes[at] == b'{' {
                self.depth += 1;
                if self.depth == 2 {
                    self.message.text.extend_from_slice(&bytes[from..=at]);
                    from = at + 1;
                    self.enter_object();
                }
                continue;
            }
            self.depth = self.depth.saturating_sub(1);
            if self.depth == 1 && self.in_rows {
                self.search(&bytes[from..at]);
                (from, self.in_rows) = (at, false);
            } else if self.depth == 0 {
                self.message.text.extend_from_slice(&bytes[from..=at]);
                *piece = &bytes[at + 1..];
                self.complete = true;
                return Some(&self.message);
            }
        }
        if self.in_rows {
            self.search(&bytes[from..]);
        } else {
            self.message.text.extend_from_slice(&bytes[from..]);
        }
        None
    }

    /// The rows are the object that follows a UUID. This holds in any order of the message's members.
    fn enter_object(&mut self) {
        let before = self.message.text.strip_suffix(b"\",{");
        let uuid = before.and_then(<[u8]>::last_chunk::<UUID_LENGTH>);
        if let Some(uuid) = uuid.filter(|uuid| [8, 13, 18, 23].iter().all(|at| uuid[*at] == b'-')) {
            self.message.transaction = Some(*uuid);
            self.in_rows = true;
            self.seam.clear();
        }
    }

    fn search(&mut self, rows: &[u8]) {
        // Neither side of the seam holds a whole marked number, so none is found twice.
        let side = rows.len().min(MARKED_LENGTH - 1);
        self.seam.extend_from_slice(&rows[..side]);
        for text in [&self.seam[..], rows] {
            let marked = ROUTE.find_iter(text);
            let marked = marked.filter_map(|at| text.get(at..at + MARKED_LENGTH));
            self.message.routes.extend(marked.map(route_number));
        }
        if side < rows.len() {
            self.seam.clear();
            self.seam.extend_from_slice(&rows[rows.len() - side..]);
        }
        let excess = self.seam.len().saturating_sub(MARKED_LENGTH - 1);
        self.seam.drain(..excess);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "01234567-89ab-4def-8123-456789abcdef";

    #[test]
    fn messages_and_routes_do_not_depend_on_piece_size() {
        let rows = r#"{"Route":{"a":{"insert":{"ip_prefix":"10.100.100.107/32"}},"b":{"insert":{"ip_prefix":"10.101.123.145/32"}},"c":{"insert":{"ip_prefix":"10.1.2.3/32","x":1}}}}"#;
        let update = |rows: &str| format!(r#"{{"params":["m","{ID}",{rows}],"method":"update3"}}"#);
        let other = r#"{"id":2,"result":{"Database":{"schema":"{\"a\":{}}"}}}"#;
        let stream = [&update(rows), other, &update("{}")].concat();
        let id = ID.as_bytes().first_chunk().copied();
        let expected = [
            (update("{}").into_bytes(), id, vec![7, 12_345, u32::MAX]),
            (other.into(), None, vec![]),
            (update("{}").into_bytes(), id, vec![]),
        ];
        for size in 1..=stream.len() {
            let mut skimmer = Skimmer::default();
            let mut found = Vec::new();
            for mut piece in stream.as_bytes().chunks(size) {
                while let Some(message) = skimmer.next(&mut piece) {
                    let (text, routes) = (message.text.clone(), message.routes.clone());
                    found.push((text, message.transaction, routes));
                }
            }
            assert_eq!(found, expected, "pieces of {size} bytes");
        }
    }
}
