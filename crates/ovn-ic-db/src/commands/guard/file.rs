//! The files of `guard export` and `guard apply`.

use std::io::Read;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, anyhow, ensure};
use ic_client::flags::OutputFormat;
use ic_client::view_query::ViewQuery;
use ic_guard::rules;
use ovsdb_daemon::program;

use super::store::{RulesCopy, StoredRules};
use crate::screen_output::print_json;

/// Maximum size of a file of rules, in bytes. A larger one is an error.
const MAX_SIZE: u64 = 16 << 20;

/// Prints all rules.
pub async fn export(query: &ViewQuery, format: OutputFormat) -> anyhow::Result<ExitCode> {
    let (southbound, _) = RulesCopy::read_both(query).await?;
    Ok(match format {
        OutputFormat::Text => program::print(&rules::export(&southbound.rules)),
        OutputFormat::Json => print_json(southbound.rules.stored()),
    })
}

/// Reads the rules in a file, or for `-` in the standard input.
pub fn read(path: &Path) -> anyhow::Result<StoredRules> {
    let name = path.display();
    let mut bytes = Vec::new();
    let read = if path == Path::new("-") {
        std::io::stdin().take(MAX_SIZE + 1).read_to_end(&mut bytes)
    } else {
        std::fs::File::open(path).and_then(|it| it.take(MAX_SIZE + 1).read_to_end(&mut bytes))
    };
    let size = read.with_context(|| format!("not changed: {name}"))?;
    ensure!(
        size as u64 <= MAX_SIZE,
        "not changed: {name}: larger than {} MiB",
        MAX_SIZE >> 20
    );
    let stored = rules::import(&decode(&bytes))
        .map_err(|(line, why)| anyhow!("not changed: {name}: line {line}: {why}"))?;
    // That is what a failed `guard export >FILE` leaves behind.
    ensure!(
        !stored.is_empty(),
        "not changed: {name} has no rules; to remove all, apply the line \"mode off\""
    );
    Ok(stored)
}

/// Returns the text of a file in UTF-8, or in UTF-16 with a byte order mark as PowerShell writes it.
fn decode(bytes: &[u8]) -> String {
    let unit: fn([u8; 2]) -> u16 = match bytes {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ => return String::from_utf8_lossy(bytes).into_owned(),
    };
    String::from_utf16_lossy(
        &bytes
            .as_chunks()
            .0
            .iter()
            .copied()
            .map(unit)
            .collect::<Vec<_>>(),
    )
}
