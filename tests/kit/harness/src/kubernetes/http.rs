//! The part of HTTP/1.1 that a client of the Kubernetes API uses.

use std::io::{ErrorKind, Read, Write};

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

/// Maximum length of a request in bytes. ovn-ic-db sends no longer ones.
const MAX_REQUEST_SIZE: usize = 64 * 1024;

/// One request.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) method: String,
    /// The path with its query.
    pub(super) target: String,
    /// The headers, with names in lower case.
    headers: Vec<(String, String)>,
    pub(super) body: Vec<u8>,
}

impl Request {
    /// Returns the value of a header, or an empty string if there is none.
    pub(super) fn header(&self, name: &str) -> &str {
        let found = self.headers.iter().find(|(known, _)| known == name);
        found.map_or("", |(_, value)| value)
    }

    /// Returns the path without its query.
    pub(super) fn path(&self) -> &str {
        self.target.split('?').next().unwrap_or_default()
    }
}

/// Reads a request. Returns `None` if the client closes the connection or `stopped` returns true. The stream must have
/// a short read timeout, as `stopped` is called after each one.
pub(super) fn read(stream: &mut impl Read, stopped: impl Fn() -> bool) -> Result<Option<Request>> {
    let mut bytes = Vec::new();
    let head = loop {
        if let Some(end) = bytes.windows(4).position(|part| part == b"\r\n\r\n") {
            break end + 4;
        }
        if !more(stream, &mut bytes, &stopped)? {
            ensure!(bytes.is_empty(), "incomplete request");
            return Ok(None);
        }
    };
    let text = std::str::from_utf8(&bytes[..head])?;
    let mut lines = text.split("\r\n");
    let mut first = lines.next().unwrap_or_default().split(' ');
    let (method, target) = (first.next(), first.next());
    let headers = lines.filter_map(|line| line.split_once(':'));
    let headers = headers.map(|(name, value)| (name.to_ascii_lowercase(), value.trim().to_owned()));
    let mut request = Request {
        method: method.context("no method")?.to_owned(),
        target: target.context("no path")?.to_owned(),
        headers: headers.collect(),
        body: Vec::new(),
    };
    let length = match request.header("content-length") {
        "" => 0,
        length => length.parse()?,
    };
    while bytes.len() < head + length {
        ensure!(more(stream, &mut bytes, &stopped)?, "incomplete body");
    }
    request.body = bytes.split_off(head);
    Ok(Some(request))
}

/// Reads more bytes. Returns false at the end of the connection.
fn more(stream: &mut impl Read, bytes: &mut Vec<u8>, stopped: impl Fn() -> bool) -> Result<bool> {
    let mut part = [0; 4096];
    loop {
        match stream.read(&mut part) {
            Ok(0) => return Ok(false),
            Ok(count) => bytes.extend_from_slice(&part[..count]),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                if stopped() {
                    return Ok(false);
                } else {
                    continue;
                }
            }
            // Clients may close a connection without a TLS `close_notify`.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(false),
            Err(error) => return Err(error.into()),
        }
        if bytes.len() > MAX_REQUEST_SIZE {
            bail!("the request is longer than {MAX_REQUEST_SIZE} bytes")
        } else {
            return Ok(true);
        }
    }
}

/// Sends a reply with a status, additional header lines and a JSON body.
pub(super) fn answer(
    stream: &mut impl Write,
    code: u16,
    headers: &str,
    body: &Value,
) -> Result<()> {
    let body = body.to_string();
    write!(
        stream,
        "HTTP/1.1 {code} Whatever\r\nContent-Type: application/json\r\n{headers}Content-Length: {}\r\n\r\n{body}",
        body.len()
    )?;
    Ok(stream.flush()?)
}
