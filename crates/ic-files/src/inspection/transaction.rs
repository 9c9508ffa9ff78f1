//! The date and size of a transaction, for messages.

use jiff::Timestamp;
use ovsdb::json::{Document, Json, JsonKind};
use ovsdb_raft::entry::Payload;
use ovsdb_raft::file::{LogStart, Replayed};

/// The date and size of a transaction.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TransactionFacts {
    /// The date in milliseconds since 1970, or `None` if the record does not contain it.
    pub date: Option<i64>,
    /// The number of rows that the transaction changes.
    pub rows: usize,
}

impl TransactionFacts {
    /// Returns the facts of a transaction in the format of standalone files.
    pub fn of_record(record: Json<'_>) -> TransactionFacts {
        if record.kind() != JsonKind::Object {
            return TransactionFacts::default();
        }
        let tables = record
            .members()
            .filter(|(name, _)| name.string().is_some_and(|name| !name.starts_with('_')));
        TransactionFacts {
            date: record.member("_date").and_then(Json::integer),
            rows: tables.map(|(_, rows)| rows.len()).sum(),
        }
    }

    /// Returns the facts of a log entry.
    pub fn of_entry(payload: &Payload) -> TransactionFacts {
        match payload {
            Payload::Data { data, .. } => TransactionFacts::of_data(data),
            _ => TransactionFacts::default(),
        }
    }

    /// Returns the facts of a log entry's data, a JSON array of a schema and a transaction. Either may be null.
    fn of_data(data: &[u8]) -> TransactionFacts {
        let document = Document::parse(data).ok();
        let record = document.as_ref().and_then(|data| data.root().element(1));
        record.map_or_else(TransactionFacts::default, TransactionFacts::of_record)
    }

    /// Returns the facts of the last transaction in a log, or of its snapshot if there is none.
    pub fn of_last(member: &Replayed) -> TransactionFacts {
        let entries = member.entries.iter().rev();
        let last = entries
            .map(|entry| TransactionFacts::of_entry(&entry.payload))
            .find(|facts| facts.date.is_some());
        last.unwrap_or_else(|| match &member.header.origin {
            LogStart::Snapshot(snapshot) => TransactionFacts::of_data(&snapshot.data),
            LogStart::Joining { .. } => TransactionFacts::default(),
        })
    }

    /// Returns the date as text.
    pub fn date_text(&self) -> String {
        let date = self
            .date
            .and_then(|date| Timestamp::from_millisecond(date).ok());
        match date {
            Some(date) => date.strftime("%Y-%m-%d %H:%M:%S UTC").to_string(),
            None => "an unknown date".to_owned(),
        }
    }
}
