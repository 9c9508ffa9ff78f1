//! The format of a record: a header line `OVSDB <magic> <length> <sha1>`, then `<length>` bytes
//! (ovsdb(5)).

use sha1::{Digest, Sha1};

use crate::hole::MARK;

/// The maximum length of a header line, in bytes, including the newline. `ovsdb-server` reads lines of at most 127
/// bytes; real ones have about 60.
pub const MAX_HEADER_LENGTH: usize = 127;

/// The beginning of every header line.
pub(crate) const HEADER_PREFIX: &[u8] = b"OVSDB ";

/// The kind of a log file. Every record's header line contains it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Magic {
    /// A standalone database.
    Json,
    /// A clustered database: the Raft log of one server.
    Cluster,
}

impl Magic {
    /// Returns the keyword that header lines use for this kind of file.
    pub fn keyword(self) -> &'static str {
        match self {
            Magic::Json => "JSON",
            Magic::Cluster => "CLUSTER",
        }
    }

    /// Returns the name of the service model for messages.
    pub fn model_name(self) -> &'static str {
        match self {
            Magic::Json => "standalone",
            Magic::Cluster => "clustered",
        }
    }
}

/// A parsed header line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The kind of file.
    pub magic: Magic,
    /// The length of the data after the header line, in bytes, including the trailing newline. Never 0.
    pub length: u64,
    /// The SHA-1 of the data.
    pub hash: [u8; 20],
}

/// Parses a header line, with or without its newline. An error names the problem, but never quotes
/// the line: the file may be anything, such as a private key.
///
/// Words are separated by exactly one space, as in ovsdb(5); `ovsdb-server` is less strict about
/// the length. Hash digits may be upper or lower case.
pub fn parse_header(line: &[u8]) -> Result<Header, String> {
    let line = line.strip_suffix(b"\n").unwrap_or(line);
    if line.len() >= MAX_HEADER_LENGTH {
        return Err("the header line is too long".to_owned());
    }
    let Some(rest) = line.strip_prefix(HEADER_PREFIX) else {
        return Err("there is no header line that begins with \"OVSDB\"".to_owned());
    };
    let mut words = rest.split(|&b| b == b' ');
    let (Some(magic), Some(length), Some(hash), None) =
        (words.next(), words.next(), words.next(), words.next())
    else {
        return Err("malformed header line".to_owned());
    };
    let magic = match magic {
        b"JSON" => Magic::Json,
        b"CLUSTER" => Magic::Cluster,
        _ => return Err("unknown kind of OVSDB file".to_owned()),
    };
    let length = std::str::from_utf8(length)
        .ok()
        .filter(|s| s.bytes().all(|b| b.is_ascii_digit()))
        .and_then(|s| s.parse::<u64>().ok())
        .filter(|&n| n > 0)
        .ok_or("bad length in the header line")?;
    let hash = parse_hash(hash).ok_or("bad SHA-1 in the header line")?;
    Ok(Header {
        magic,
        length,
        hash,
    })
}

fn parse_hash(hex: &[u8]) -> Option<[u8; 20]> {
    if hex.len() != 40 {
        return None;
    }
    let digit = |b: u8| char::from(b).to_digit(16);
    let mut hash = [0; 20];
    for (byte, pair) in hash.iter_mut().zip(hex.chunks_exact(2)) {
        *byte = u8::try_from(digit(pair[0])? * 16 + digit(pair[1])?).ok()?;
    }
    Some(hash)
}

/// Describes a file that is not an OVSDB file by its first bytes.
pub(crate) fn describe_foreign_file(start: &[u8]) -> &'static str {
    match start {
        [b'-', b'-', b'-', b'-', b'-', ..] => "PEM text, a key or a certificate",
        [b'{' | b'[', ..] => "JSON text without OVSDB's header lines",
        [0x1f, 0x8b, ..] => "compressed by gzip",
        [0, ..] => "it begins with zeros",
        _ => "it does not begin with an OVSDB header line",
    }
}

pub(crate) fn sha1(data: &[u8]) -> [u8; 20] {
    Sha1::digest(data).into()
}

/// A buffer of records with their header lines, ready to be appended to a file.
#[derive(Debug)]
pub struct RecordBuffer {
    magic: Magic,
    output: Vec<u8>,
    text: Vec<u8>,
    records: u64,
    /// Whether the first record gets the [`MARK`], as everything before it is synced.
    pub(crate) follows_sync: bool,
    /// Whether the next records get the [`MARK`], as they are acknowledged without a sync.
    pub(crate) is_acknowledged_early: bool,
}

/// The capacity that each vector of a cleared buffer keeps, in bytes. Without a limit, the memory for one huge record
/// would never be freed.
pub(crate) const MAX_RETAINED_CAPACITY: usize = 32 << 10;

impl RecordBuffer {
    /// Creates an empty buffer for a file of that kind.
    pub fn new(magic: Magic) -> RecordBuffer {
        RecordBuffer {
            magic,
            output: Vec::new(),
            text: Vec::new(),
            records: 0,
            follows_sync: false,
            is_acknowledged_early: false,
        }
    }

    /// Adds one record. `encode` receives an empty vector and appends the record's JSON text: an
    /// object on one line, without a newline at its end.
    pub fn record(&mut self, encode: impl FnOnce(&mut Vec<u8>)) {
        self.text.clear();
        encode(&mut self.text);
        self.finish_record();
    }

    /// Like [`RecordBuffer::record`], but adds the record only if `encode` returns true.
    pub fn record_if(&mut self, encode: impl FnOnce(&mut Vec<u8>) -> bool) {
        self.text.clear();
        if encode(&mut self.text) {
            self.finish_record();
        }
    }

    fn finish_record(&mut self) {
        if self.is_acknowledged_early || (self.follows_sync && self.records == 0) {
            self.text.extend_from_slice(MARK)
        } else {
            self.text.push(b'\n')
        }
        self.push_header();
        if self.text.len() > self.output.len().max(MAX_RETAINED_CAPACITY) {
            // A copy would double the memory of a large record.
            self.text.splice(..0, self.output.drain(..));
            std::mem::swap(&mut self.text, &mut self.output);
        } else {
            self.output.extend_from_slice(&self.text);
        }
        self.records += 1;
    }

    fn push_header(&mut self) {
        const HEX: &[u8; 16] = b"0123456789abcdef";
        self.output.extend_from_slice(HEADER_PREFIX);
        self.output
            .extend_from_slice(self.magic.keyword().as_bytes());
        self.output.push(b' ');
        self.output
            .extend_from_slice(self.text.len().to_string().as_bytes());
        self.output.push(b' ');
        for byte in sha1(&self.text) {
            self.output.push(HEX[usize::from(byte >> 4)]);
            self.output.push(HEX[usize::from(byte & 15)]);
        }
        self.output.push(b'\n');
    }

    /// Returns the records with their header lines.
    pub fn as_bytes(&self) -> &[u8] {
        &self.output
    }

    /// Returns the length of the records in bytes, header lines included.
    pub fn len(&self) -> usize {
        self.output.len()
    }

    pub fn is_empty(&self) -> bool {
        self.output.is_empty()
    }

    pub fn records(&self) -> u64 {
        self.records
    }

    /// Returns the kind of file that the records are for.
    pub fn magic(&self) -> Magic {
        self.magic
    }

    /// Removes all records, but keeps some memory for the next ones.
    pub fn clear(&mut self) {
        self.output.clear();
        self.text.clear();
        self.output.shrink_to(MAX_RETAINED_CAPACITY);
        self.text.shrink_to(MAX_RETAINED_CAPACITY);
        self.records = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn length_includes_the_newline() {
        let mut buffer = RecordBuffer::new(Magic::Json);
        buffer.record(|text| {
            text.extend_from_slice(br#"{"name":"d","tables":{},"version":"1.0.0"}"#)
        });
        let expected = "OVSDB JSON 43 ";
        assert!(buffer.as_bytes().starts_with(expected.as_bytes()));
        assert!(buffer.as_bytes().ends_with(b"\"1.0.0\"}\n"));
        assert_eq!(buffer.records(), 1);
    }

    #[test]
    fn written_header_is_parsed() {
        let mut buffer = RecordBuffer::new(Magic::Cluster);
        buffer.record(|text| text.extend_from_slice(b"{}"));
        let newline = buffer.as_bytes().iter().position(|&b| b == b'\n').unwrap();
        let header = parse_header(&buffer.as_bytes()[..=newline]).unwrap();
        assert_eq!(
            header,
            Header {
                magic: Magic::Cluster,
                length: 3,
                hash: sha1(b"{}\n")
            }
        );
    }

    #[test]
    fn malformed_headers_are_rejected() {
        let hash = "0123456789abcdef0123456789abcdef01234567";
        assert!(parse_header(format!("OVSDB JSON 5 {hash}\n").as_bytes()).is_ok());
        for line in [
            String::new(),
            "\n".to_owned(),
            "OVSDB".to_owned(),
            format!("OVSDB  JSON 5 {hash}"),
            format!("OVSDB JSON  5 {hash}"),
            format!("OVSDB JSON 5 {hash} "),
            format!("OVSDB JSON 5 {hash}0"),
            format!("OVSDB JSON 0 {hash}"),
            format!("OVSDB JSON -5 {hash}"),
            format!("OVSDB JSON +5 {hash}"),
            format!("OVSDB JSON 99999999999999999999999 {hash}"),
            format!("OVSDB JSN 5 {hash}"),
            format!("ovsdb JSON 5 {hash}"),
            format!("OVSDB JSON 5 {}g", &hash[1..]),
            format!("OVSDB JSON {}5 {hash}", "0".repeat(100)),
        ] {
            assert!(parse_header(line.as_bytes()).is_err(), "{line:?}");
        }
    }

    #[test]
    fn cleared_buffer_releases_memory() {
        let mut buffer = RecordBuffer::new(Magic::Json);
        buffer.record(|text| text.resize(8 << 20, b' '));
        buffer.clear();
        assert!(
            buffer.is_empty()
                && buffer.output.capacity() <= 2 * MAX_RETAINED_CAPACITY
                && buffer.text.capacity() <= 2 * MAX_RETAINED_CAPACITY
        );
    }
}
