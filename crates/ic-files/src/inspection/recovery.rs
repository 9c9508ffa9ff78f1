//! Recovers the data of a damaged file up to the damage. In a clustered file, log entries after the damage are
//! recovered, too, if they follow without a gap. That is the case if only a record between two entries is lost.

use std::fmt;
use std::path::Path;

use bytes::Bytes;
use ovsdb::json::Document;
use ovsdb_file::Disk;
use ovsdb_file::Magic;
use ovsdb_raft::entry::Payload;
use ovsdb_raft::file::{ClusterRecord, RecordBody, Replayed};

use super::clustered::{apply_all, start_replay};
use super::transaction::TransactionFacts;
use super::{Fault, Inspected, Problem, RecordLocation, Records, inspect, standalone};

/// The usable part of a file.
#[derive(Debug)]
pub struct Recovered {
    /// The file's data without the damaged part.
    pub file: Inspected,
    /// The damage, or `None` if the file is valid.
    pub damage: Option<Damage>,
}

/// The damage of a file.
#[derive(Debug)]
pub struct Damage {
    /// The first error.
    pub fault: Fault,
    /// The data that cannot be recovered.
    pub lost: Lost,
}

/// The data of a damaged file that cannot be recovered.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Lost {
    /// The number of transactions or log entries that can be read, but depend on lost ones.
    pub entries: usize,
    /// The number of rows that these transactions change, and the date of the last one.
    pub facts: TransactionFacts,
    /// The number of bytes that cannot be read.
    pub bytes: u64,
}

impl Lost {
    fn add(&mut self, facts: TransactionFacts) {
        self.entries += 1;
        self.facts.rows += facts.rows;
        self.facts.date = self.facts.date.max(facts.date);
    }
}

impl fmt::Display for Lost {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (entries, rows) = (self.entries, self.facts.rows);
        match (entries, self.bytes) {
            (0, 0) => return out.write_str("no entry"),
            (0, bytes) => return write!(out, "{bytes} bytes that cannot be read"),
            _ => {}
        }
        let last = self.facts.date_text();
        write!(
            out,
            "{entries} entries that change {rows} rows, the last one of {last}"
        )?;
        match self.bytes {
            0 => Ok(()),
            bytes => write!(out, ", and {bytes} bytes that cannot be read"),
        }
    }
}

/// Reads the usable part of a file. Calls `on_progress` with the number of bytes read so far. Blocks.
///
/// # Errors
/// If the file cannot be read, or if nothing can be recovered.
pub fn recover(path: &Path, on_progress: &dyn Fn(u64)) -> Result<Recovered, Problem> {
    let fault = match inspect(path, on_progress) {
        Ok(file) => return Ok(Recovered { file, damage: None }),
        Err(Problem::Fault(fault)) => fault,
        Err(problem) => return Err(problem),
    };
    // The first record contains the schema or the server's identity, without which the others cannot be used.
    let Some(location) = fault.location.filter(|location| location.record > 0) else {
        return Err(Problem::Fault(fault));
    };
    let mut recovery = Recovery {
        records: Records::open(&Disk, path, on_progress)?,
        lost: Lost::default(),
        damaged: false,
    };
    let (version, member, last) = match recovery.records.magic {
        Magic::Json => {
            let (version, last) = recovery.read_standalone(location)?;
            (Some(version), None, last)
        }
        Magic::Cluster => {
            let mut member = recovery.read_log()?;
            let version = recovery.apply_log(&mut member)?;
            let last = TransactionFacts::of_last(&member);
            (version, Some(member), last)
        }
    };
    let Recovery { records, lost, .. } = recovery;
    Ok(Recovered {
        file: records.finish(version, member, last)?,
        damage: Some(Damage { fault, lost }),
    })
}

struct Recovery<'a> {
    records: Records<'a>,
    lost: Lost,
    /// Whether a log entry may be missing among the records read so far.
    damaged: bool,
}

impl Recovery<'_> {
    /// Returns the next record that can be read, or `None` at the end.
    fn next(&mut self) -> Result<Option<Bytes>, Problem> {
        loop {
            let next = self.records.next();
            match next.map(|next| next.map(|(_, text)| text)) {
                Err(Problem::Fault(_)) => {
                    self.damaged = true;
                    self.lost.bytes += self.records.skip_damage()?;
                }
                next => return next,
            }
        }
    }

    /// Reads a standalone file. All transactions after the damage are lost, as each may depend on any earlier one.
    fn read_standalone(
        &mut self,
        damage: RecordLocation,
    ) -> Result<(ovsdb_engine::Version, TransactionFacts), Problem> {
        let recovered = standalone::read(&mut self.records, damage.record)?;
        while let Some(text) = self.next()? {
            let document = Document::parse(text.as_ref()).ok();
            let facts = document.map(|document| TransactionFacts::of_record(document.root()));
            self.lost.add(facts.unwrap_or_default());
        }
        Ok(recovered)
    }

    /// Replays a Raft log. Damaged records of other types than log entries cost no data: they only matter to the old
    /// cluster.
    fn read_log(&mut self) -> Result<Replayed, Problem> {
        let header = self.next()?.unwrap_or_default();
        let mut replay = start_replay(RecordLocation::START, header)?;
        while let Some(text) = self.next()? {
            let document = Document::parse(text.as_ref()).ok();
            let record = document.and_then(|document| ClusterRecord::parse(document.root()).ok());
            let Some(record) = record else {
                self.damaged = true;
                self.lost.bytes += text.len() as u64;
                continue;
            };
            let RecordBody::Entry(entry) = &record.body else {
                let _ = replay.apply(record);
                continue;
            };
            let facts = TransactionFacts::of_entry(&entry.payload);
            let follows = !self.damaged || replay.continues_with(entry);
            if !follows || replay.apply(record).is_err() {
                self.damaged = true;
                self.lost.add(facts);
            }
        }
        Ok(replay.finish())
    }

    /// Applies the log entries. Removes the first entry that cannot be applied and all later ones from the log.
    fn apply_log(
        &mut self,
        member: &mut Replayed,
    ) -> Result<Option<ovsdb_engine::Version>, Problem> {
        let applied = apply_all(member).map_err(|reason| RecordLocation::START.fault(reason))?;
        if let Some((failed, _)) = applied.failed {
            let last_applied = failed.saturating_sub(1);
            for entry in member.entries.entries_after(last_applied) {
                if let Payload::Data { .. } = entry.payload {
                    self.lost.add(TransactionFacts::of_entry(&entry.payload));
                }
            }
            member.entries.truncate_after(last_applied);
            member.commit_index = member.commit_index.min(last_applied);
        }
        Ok(applied.version)
    }
}
