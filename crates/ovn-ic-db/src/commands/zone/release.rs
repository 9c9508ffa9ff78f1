//! `ovn-ic-db zone release`: serves the zones that a northbound database holds back because it was created empty
//! or from a backup.

use std::process::ExitCode;

use anyhow::Context;
use ic_client::flags::OutputFormat;
use ic_client::view_query::{ViewQuery, record};
use ic_client::{GlobalExternalIds, LeaderRequirement, exit};
use ic_files::hold_mark;
use ic_schemas::IcDatabase;
use serde_json::json;

use crate::command_line::ReleaseZonesFlags;
use crate::commands::preview::Preview;
use crate::screen_output::{print_json, print_screen};

const DATABASE: IcDatabase = IcDatabase::Northbound;

/// Runs the command. Returns its exit status.
pub fn main(flags: &ReleaseZonesFlags) -> Result<ExitCode, ExitCode> {
    let query = ViewQuery::for_change(&flags.query)?;
    // The view only names the missing switches. The way out of a hold must not depend on it.
    let reply = exit::block_on(async { Ok(query.view(None).await.ok()) })?;
    let missing = reply.map(|it| it.view.missing_switches).unwrap_or_default();
    let preview = preview_of(&missing);
    let was_marked = exit::block_on(release(&query, flags, &preview))?;
    if flags.query.format == OutputFormat::Json {
        let released = was_marked && !flags.dry_run;
        let warnings = if was_marked {
            preview.warnings()
        } else {
            Vec::new()
        };
        return Ok(print_json(
            &json!({"released": released, "warnings": warnings}),
        ));
    }
    Ok(match (was_marked, flags.dry_run) {
        (false, _) => print_screen("No zone is held back. Nothing was changed.\n"),
        (true, true) => print_screen(&format!("All zones would be served.\n{}", preview.text())),
        (true, false) => print_screen("All zones are served from their next attempt on.\n"),
    })
}

/// Returns what the zones lose. A zone that has not connected yet can lose its ports too.
fn preview_of(missing: &[String]) -> Preview {
    let mut harms = vec![
        "zones delete each transit switch that this database lacks, with their ports on it"
            .to_owned(),
    ];
    harms.extend(
        missing
            .iter()
            .map(|name| format!("transit switch {name} is missing")),
    );
    let mut preview = Preview::default();
    preview.effects.harms = harms;
    preview
}

/// Removes the mark, unless this is a dry run. Returns whether the database had it.
async fn release(
    query: &ViewQuery,
    flags: &ReleaseZonesFlags,
    preview: &Preview,
) -> anyhow::Result<bool> {
    let is_marked = is_marked(query).await.context("nothing was changed")?;
    if !is_marked || flags.dry_run {
        return Ok(is_marked);
    }
    if flags.query.format == OutputFormat::Text {
        preview.confirm(!flags.yes)?;
    }
    // A connection from before the question may have missed an inactivity probe.
    let ids = GlobalExternalIds::read(query.servers.of(DATABASE), DATABASE, query.limit).await;
    let mut ids = ids.context("nothing was changed")?;
    let removal =
        |_: &GlobalExternalIds| Ok(hold_mark::KEYS.map(|key| (key.to_owned(), None)).into());
    ids.change("ovn-ic-db zone release", removal).await?;
    record(&query.servers, "released the zones of an earlier database").await;
    Ok(true)
}

/// Reads a copy, because `GlobalExternalIds::read` sends an operation that a read-only remote rejects, and a dry run
/// must work there.
async fn is_marked(query: &ViewQuery) -> anyhow::Result<bool> {
    let server = query.connect(DATABASE, LeaderRequirement::Leader).await?;
    let ids = GlobalExternalIds::read_copy(&server.remote, DATABASE, query.limit).await?;
    Ok(ids.contains_key(hold_mark::KEY))
}
