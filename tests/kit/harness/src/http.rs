//! A minimal HTTP client: one GET request per connection.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use anyhow::{Context, Result};

use crate::wait::DEADLINE;

/// A reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The status code.
    pub status: u16,
    /// The status line and the headers.
    pub head: String,
    /// The body.
    pub body: String,
}

/// Requests a path, and returns the reply.
///
/// # Errors
/// If there is no valid reply.
pub fn get(address: SocketAddr, path: &str) -> Result<Answer> {
    say(address, &format!("GET {path} HTTP/1.0\r\n\r\n"))
}

/// Sends any bytes, and returns the reply when the server has closed the connection.
///
/// # Errors
/// If there is no valid reply.
pub fn say(address: SocketAddr, request: &str) -> Result<Answer> {
    let mut stream = TcpStream::connect_timeout(&address, DEADLINE)?;
    stream.set_read_timeout(Some(DEADLINE))?;
    stream.write_all(request.as_bytes())?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    let (head, body) = text.split_once("\r\n\r\n").with_context(|| text.clone())?;
    let status = head.split(' ').nth(1).with_context(|| head.to_owned())?;
    Ok(Answer {
        status: status.parse()?,
        head: head.to_owned(),
        body: body.to_owned(),
    })
}
