//! Reads a database from a server, with a time limit and a progress bar.

use std::time::Duration;

use anyhow::anyhow;
use ic_client::{Export, Purpose, ServerConnection, within};

use crate::progress::Progress;

/// Reads all rows within `limit`.
pub async fn download(
    server: ServerConnection,
    purpose: Purpose,
    limit: Duration,
) -> anyhow::Result<Export> {
    let remote = server.remote.clone();
    let progress = Progress::stream(server.schema.name.to_string());
    let shown = progress.clone();
    let export = Export::read(server, purpose, move |bytes| shown.set_bytes(bytes as u64));
    let export = within(limit, export).await;
    progress.clear();
    export.map_err(|late| anyhow!("{remote}: {late}"))?
}
