//! The files of `guard export` and `guard apply`.

use std::fs::File;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, anyhow, ensure};
use ic_client::flags::OutputFormat;
use ic_client::view_query::ViewQuery;
use ic_guard::rules;
use ovsdb_daemon::program;
use ovsdb_util::read_limited;
use ovsdb_util::text::to_utf8;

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
    let bytes = if path == Path::new("-") {
        read_limited(std::io::stdin(), MAX_SIZE)
    } else {
        File::open(path).and_then(|it| read_limited(it, MAX_SIZE))
    };
    let bytes = bytes.with_context(|| format!("not changed: {name}"))?;
    let stored = rules::import(&String::from_utf8_lossy(&to_utf8(&bytes)))
        .map_err(|(line, why)| anyhow!("not changed: {name}: line {line}: {why}"))?;
    // That is what a failed `guard export >FILE` leaves behind.
    ensure!(
        !stored.is_empty(),
        "not changed: {name} has no rules; to remove all, apply the line \"mode off\""
    );
    Ok(stored)
}
