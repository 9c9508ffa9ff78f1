//! The part of a member's log that is on the disk, and so survives a power cut.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use bytes::Bytes;
use ovsdb::json::Document;
use ovsdb_file::parse_header;
use ovsdb_file::testing::SimulatedDisk;
use ovsdb_raft::entry::{Entry, Index, Payload, ServerId, Term};
use ovsdb_raft::file::{ClusterRecord, Header, RecordBody, Replay, Replayed};

/// Number of bytes before the read offset that are compared to detect whether the file has only grown.
const TAIL_SIZE: usize = 64;

/// A reader of a member's log, which reads only new records if the file has grown.
pub struct SyncedLog {
    disk: SimulatedDisk,
    path: PathBuf,
    /// The id of the file that was read last.
    file: u64,
    /// The offset after the last record that was read.
    offset: usize,
    /// The last bytes before `offset`.
    tail: Vec<u8>,
    replay: Option<Replay>,
    /// All votes that were ever on the disk.
    votes: BTreeMap<Term, ServerId>,
    /// The highest term that was ever on the disk.
    term: Term,
}

/// The terms and indexes of the log entries with each row, by the row's number. A row has several entries if one was
/// replaced and the transaction was executed again in a later term.
pub type RowLocations = BTreeMap<i64, BTreeSet<(Term, Index)>>;

impl SyncedLog {
    /// Creates the reader of a file, which need not exist yet.
    pub fn new(disk: SimulatedDisk, path: PathBuf) -> SyncedLog {
        SyncedLog {
            disk,
            path,
            file: u64::MAX,
            offset: 0,
            tail: Vec::new(),
            replay: None,
            votes: BTreeMap::new(),
            term: 0,
        }
    }

    /// Reads new records, and adds their rows to `numbers`.
    pub fn update(&mut self, numbers: &mut RowLocations) {
        let (disk, path) = (self.disk.clone(), self.path.clone());
        disk.read_synced(&path, |file, bytes| {
            let begin = self.offset.saturating_sub(TAIL_SIZE);
            let grown = file == self.file && bytes.get(begin..self.offset) == Some(&self.tail[..]);
            if !grown {
                (self.file, self.offset, self.replay) = (file, 0, None);
            }
            while let Some(end) = self.record(&bytes[self.offset..], numbers) {
                self.offset += end;
            }
            let begin = self.offset.saturating_sub(TAIL_SIZE);
            self.tail = bytes[begin..self.offset].to_vec();
        });
    }

    /// Reads one record. Returns its length, or `None` if the record is incomplete or invalid.
    fn record(&mut self, bytes: &[u8], numbers: &mut RowLocations) -> Option<usize> {
        let line = bytes.iter().position(|byte| *byte == b'\n')? + 1;
        let header = parse_header(&bytes[..line]).ok()?;
        let end = line + usize::try_from(header.length).ok()?;
        let text = Bytes::copy_from_slice(bytes.get(line..end)?);
        let document = Document::parse(text).ok()?;
        let Some(replay) = &mut self.replay else {
            self.replay = Some(Replay::new(Header::parse(document.root()).ok()?));
            return Some(end);
        };
        let record = ClusterRecord::parse(document.root()).ok()?;
        match &record.body {
            RecordBody::Entry(entry) => add_row_location(entry, numbers),
            RecordBody::Vote { term, server } => drop(self.votes.insert(*term, *server)),
            _ => {}
        }
        replay.apply(record).ok()?;
        self.term = self.term.max(replay.state().term);
        Some(end)
    }

    /// Returns the state of the log, or `None` if no header was read.
    pub fn state(&self) -> Option<&Replayed> {
        self.replay.as_ref().map(Replay::state)
    }

    /// Returns the server's vote in a term, or `None` if no such vote was ever on the disk.
    pub fn vote(&self, term: Term) -> Option<ServerId> {
        self.votes.get(&term).copied()
    }

    /// Returns the highest term that was ever on the disk.
    pub fn term(&self) -> Term {
        self.term
    }

    /// Returns whether the log contains an entry, or a snapshot of a later one.
    pub fn has(&self, index: Index, term: Term) -> bool {
        let entries = self.state().map(|state| &state.entries);
        entries.is_some_and(|entries| {
            index < entries.preceding().index || entries.term_at(index) == Some(term)
        })
    }
}

/// Adds the row of an entry, whose number is in the text of the transaction, to `numbers`.
pub fn add_row_location(entry: &Entry, numbers: &mut RowLocations) {
    if let Some(number) = row_of(entry) {
        let positions = numbers.entry(number).or_default();
        positions.insert((entry.term, entry.index));
    }
}

/// Returns the number of an entry's row, or `None` if it has none.
pub fn row_of(entry: &Entry) -> Option<i64> {
    let Payload::Data { data, .. } = &entry.payload else {
        return None;
    };
    rows_in(&String::from_utf8_lossy(data)).next()
}

/// Returns the numbers of the rows in a text with transactions or their changes. A conversion has none, as its schema
/// comes first.
pub fn rows_in(text: &str) -> impl Iterator<Item = i64> {
    let values = text.split("\"number\":").skip(1);
    values.map_while(|rest| {
        rest.split(|c: char| !c.is_ascii_digit())
            .next()?
            .parse()
            .ok()
    })
}
