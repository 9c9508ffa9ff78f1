//! Monitors: requests, changed conditions, and updates.

use ovsdb::json::Document;
use ovsdb_engine::monitor::UpdateFormat;
use ovsdb_engine::{Changes, Monitor, Outcome, Transaction};

use crate::sample_database::{UuidSequence, unrestricted, version};

/// Monitors a database during transactions. The first byte selects the update format. The first line contains the
/// monitor requests, the second line new conditions, and each further line a transaction.
pub fn run(data: &[u8]) {
    let Some((format, lines)) = data.split_first() else {
        return;
    };
    let format = match format % 3 {
        0 => UpdateFormat::Update,
        1 => UpdateFormat::Update2,
        _ => UpdateFormat::Update3,
    };
    let mut lines = lines.split(|byte| *byte == b'\n');
    let mut next = || lines.next().and_then(|line| Document::parse(line).ok());
    let mut now = version();
    let Some(requests) = next() else { return };
    let Ok(mut monitor) = Monitor::parse(requests.root(), format, now.schema()) else {
        return;
    };
    assert_json(Some(monitor.initial(&now)));
    if let Some(conditions) = next()
        && let Ok(other) = monitor.with_conditions(conditions.root(), now.schema())
    {
        assert_json(monitor.condition_change(&other, &now));
        let unchanged = other.condition_change(&other, &now);
        assert_eq!(unchanged, None, "an update for unchanged conditions");
        monitor = other;
    }
    let mut uuids = UuidSequence(1 << 32);
    while let Some(params) = next() {
        let transaction = Transaction::parse(params.root(), now.schema(), || uuids.next());
        let outcome = transaction.execute(&now, &mut unrestricted(&mut || uuids.next()));
        if let Outcome::Done {
            version, changes, ..
        } = outcome
        {
            assert_json(monitor.update(&changes));
            let none = Changes::none(now.schema().clone());
            assert_eq!(monitor.update(&none), None, "an update without changes");
            now = version;
        }
    }
    assert_json(Some(monitor.initial(&now)));
}

fn assert_json(text: Option<Vec<u8>>) {
    if let Some(text) = text {
        Document::parse(text).expect("an update is JSON");
    }
}
