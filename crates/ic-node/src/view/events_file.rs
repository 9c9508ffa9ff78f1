//! The file that stores this node's events. The server works without it, so a failure is only a warning.
//!
//! After a header, each line is a [`HistoryChange`] as JSON. Lines are appended without a sync, which would compete
//! with the databases' syncs. A power cut can therefore lose the last lines and leave an incomplete one, which is
//! skipped. A finding's start and its event share one line, so that neither is stored without the other.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use ic_observer::events::history::{History, HistoryChange};
use ic_view::view::Timestamp;
use ovsdb_util::text::os_error_text;

use crate::zones_file::{replace, warn};

/// Name of the file, in the database directory.
const NAME: &str = "ovn_ic_events.jsonl";
/// The first line. Later versions may add JSON members to the other lines without changing it.
const HEADER: &str = "{\"format\":\"ovn-ic-db events\",\"version\":1}\n";
/// Maximum number of bytes that are read. Only the end of a larger file is read.
const MAX_READ: u64 = 16 << 20;
/// Number of bytes that may be appended before the file is rewritten without its old events.
const MAX_APPENDED: u64 = 512 << 10;
/// Time between two attempts to write after a failure, in milliseconds.
const RETRY_INTERVAL: u64 = 10_000;

pub struct EventsFile {
    path: PathBuf,
    /// What the file contains, or will after the next successful write.
    history: History,
    /// The size of the file. `None` if it must be rewritten before lines are appended.
    size: Option<u64>,
    /// The size above which the file is rewritten.
    max_size: u64,
    /// Time of the last attempt to write, if it has failed. Only the first failure is logged.
    failed: Option<Timestamp>,
}

impl EventsFile {
    /// Reads the file in `directory`. Unusable content is logged, and dropped by the next write.
    pub fn open(directory: &Path) -> EventsFile {
        let path = directory.join(NAME);
        let mut history = History::default();
        let size = match read(&path, &mut history) {
            Ok(size) => Some(size),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => {
                let why = os_error_text(&error);
                warn(&path, &format!("events may be missing: {why}"));
                None
            }
        };
        EventsFile {
            max_size: length(&whole_text(&history)) + MAX_APPENDED,
            path,
            history,
            size,
            failed: None,
        }
    }

    pub fn history(&self) -> &History {
        &self.history
    }

    /// Adds a change. An empty change only retries an earlier write that failed.
    pub fn write(&mut self, now: Timestamp, change: HistoryChange) {
        let line = (change != HistoryChange::default()).then(|| line(&change));
        if change.is_whole {
            self.size = None;
        }
        self.history.apply(change);
        let written = match (self.failed, line) {
            (Some(failed), _) if now.abs_diff(failed) < RETRY_INTERVAL => return,
            (Some(_), _) => self.rewrite(),
            (None, Some(line)) => self.append(&line),
            (None, None) => return,
        };
        if let (Err(error), None) = (&written, self.failed) {
            let why = os_error_text(error);
            warn(&self.path, &format!("not written: {why}"));
        }
        self.failed = written.is_err().then_some(now);
    }

    /// Appends a line, or rewrites the file if it is too large or was changed externally.
    fn append(&mut self, line: &[u8]) -> io::Result<()> {
        let found = fs::symlink_metadata(&self.path)
            .ok()
            .filter(fs::Metadata::is_file);
        let size = found.map(|found| found.len());
        let size = size.filter(|size| Some(*size) == self.size && *size <= self.max_size);
        let Some(size) = size else {
            return self.rewrite();
        };
        let mut file = OpenOptions::new().append(true).open(&self.path)?;
        file.write_all(line)?;
        self.size = Some(size + length(line));
        Ok(())
    }

    fn rewrite(&mut self) -> io::Result<()> {
        let text = whole_text(&self.history);
        // Without a sync, a power cut could replace the former events by an empty file.
        replace(&self.path, &text, self.path.exists())?;
        self.size = Some(length(&text));
        self.max_size = length(&text) + MAX_APPENDED;
        Ok(())
    }
}

fn length(bytes: &[u8]) -> u64 {
    u64::try_from(bytes.len()).unwrap_or(u64::MAX)
}

fn line(change: &HistoryChange) -> Vec<u8> {
    // Serializing strings and numbers cannot fail.
    let mut line = serde_json::to_vec(change).unwrap_or_default();
    line.push(b'\n');
    line
}

fn whole_text(history: &History) -> Vec<u8> {
    let lines = history.changes().flat_map(|change| line(&change));
    HEADER.bytes().chain(lines).collect()
}

/// Applies all readable lines. Returns the size of the file, or an error if any part of it was unusable.
fn read(path: &Path, history: &mut History) -> io::Result<u64> {
    let found = fs::metadata(path)?;
    if !found.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    let mut file = File::open(path)?;
    let skipped = file.seek(SeekFrom::Start(found.len().saturating_sub(MAX_READ)))?;
    let mut lines = BufReader::new(file.take(MAX_READ));
    let mut line = Vec::new();
    // Apply every line that parses as a change, even if the header is missing.
    let (mut has_header, mut is_damaged) = (false, false);
    while lines.read_until(b'\n', &mut line)? > 0 {
        match serde_json::from_slice(&line) {
            Ok(change) if line.ends_with(b"\n") => history.apply(change),
            _ => is_damaged = true,
        }
        has_header |= line == HEADER.as_bytes();
        line.clear();
    }
    match (skipped, has_header, is_damaged) {
        (1.., ..) => Err(io::Error::other(format!("larger than {MAX_READ} bytes"))),
        (_, false, _) => Err(io::Error::other("damaged, or of a newer version")),
        (_, _, true) => Err(io::Error::other("a line is damaged")),
        _ => Ok(found.len()),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use ic_observer::observer::Observer;
    use ic_view::view::Event;

    use super::*;

    /// A file of the first version. It must not be changed: every later version reads it.
    const SAMPLE: &str = include_str!("../../testdata/ovn_ic_events.jsonl");

    fn change(number: u64) -> HistoryChange {
        let event = Event {
            number,
            time: number,
            subject: "az\n1".to_owned(),
            what: "x".repeat(200).as_str().into(),
            author: Default::default(),
        };
        HistoryChange {
            events: vec![event],
            ..HistoryChange::default()
        }
    }

    fn numbers(directory: &Path) -> Vec<u64> {
        let mut observer = Observer::new("s".to_owned());
        observer.restore_history(EventsFile::open(directory).history());
        let events = observer.events_after(0);
        events.iter().map(|event| event.number).collect()
    }

    fn with_file(text: &[u8]) -> tempfile::TempDir {
        let directory = tempfile::tempdir().expect("a directory");
        fs::write(directory.path().join(NAME), text).expect("written");
        directory
    }

    #[test]
    fn sample_is_read() {
        let directory = with_file(SAMPLE.as_bytes());
        let file = EventsFile::open(directory.path());
        assert_eq!(file.size, Some(length(SAMPLE.as_bytes())));
        let changes = file.history().changes();
        let open: Vec<String> = changes.flat_map(|it| it.findings.into_keys()).collect();
        assert_eq!(open, ["gone-az3"]);
        let expected = [1_797_601_112_000, 1_797_601_142_000, 1_797_601_200_000];
        assert_eq!(numbers(directory.path()), expected);
    }

    #[test]
    fn events_are_appended_and_the_file_stays_small() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join(NAME);
        let mut file = EventsFile::open(directory.path());
        file.write(1, HistoryChange::default());
        assert!(!path.exists());
        let mut inodes = Vec::new();
        for number in 1..=3000 {
            file.write(number, change(number));
            let found = fs::metadata(&path).expect("the file");
            assert!(found.len() < 2 * MAX_APPENDED);
            inodes.push(found.ino());
        }
        inodes.dedup();
        assert_eq!(inodes.len(), 2, "created, and written anew once");
        assert_eq!(numbers(directory.path()), Vec::from_iter(2501..=3000));
    }

    #[test]
    fn damage_costs_only_its_lines() {
        let [one, two] = [1, 2].map(|number| line(&change(number)));
        let header = HEADER.as_bytes();
        let huge = vec![0; usize::try_from(MAX_READ).expect("a size")];
        let cases: [(&[&[u8]], &[u64]); 7] = [
            (&[], &[9]),
            (&[header, &one, &two[..two.len() - 1]], &[1, 9]),
            (&[header, &one, b"\0\0\xff\n", &two], &[1, 2, 9]),
            (&[b"{\"version\":2}\n", &one], &[1, 9]),
            (&[header, &two, &one], &[2, 9]),
            (&[header, &line(&change(u64::MAX)), &one], &[1, 9]),
            (&[header, &one, &huge, b"\n", &two], &[2, 9]),
        ];
        for (parts, expected) in cases {
            let directory = with_file(&parts.concat());
            EventsFile::open(directory.path()).write(9, change(9));
            assert_eq!(numbers(directory.path()), expected);
            assert!(EventsFile::open(directory.path()).size.is_some());
        }
    }

    #[test]
    fn events_wait_until_the_file_can_be_written() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join(NAME);
        fs::create_dir(&path).expect("a directory in its place");
        let mut file = EventsFile::open(directory.path());
        file.write(1, change(1));
        fs::remove_dir(&path).expect("removed");
        file.write(2, change(2));
        assert!(!path.exists());
        file.write(1 + RETRY_INTERVAL, HistoryChange::default());
        assert_eq!(numbers(directory.path()), [1, 2]);
        fs::remove_file(&path).expect("removed");
        file.write(2 + RETRY_INTERVAL, change(3));
        assert_eq!(numbers(directory.path()), [1, 2, 3]);
    }
}
