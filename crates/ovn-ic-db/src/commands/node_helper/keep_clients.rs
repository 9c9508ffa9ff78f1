//! `keep-clients`: adds the settings with which the new version admits the clients of the one that it replaces. The
//! installers call it, as they cannot stop and ask.

use std::path::Path;

use anyhow::Result;
use ic_settings::config::database_directory;
use ic_settings::file::store;
use ic_settings::startup::Setting;
use ovsdb_daemon::program;
use ovsdb_util::text;

use super::migration::derived;
use super::{read, start};
use crate::commands::config::narrowing::{Narrowing, PortRows, has_earlier_defaults};
use crate::commands::config::running;
use crate::preflight::files::ExistingFile;

/// `replaced` is the version that was installed. If it is empty, that of a running server counts.
pub fn add_settings(path: &Path, replaced: &str, variables: &[&str]) -> Result<()> {
    let config = read(path)?;
    // The check before the next start reports these, and then offers the same settings.
    if !path.exists() || config.check_syntax().is_err() {
        return Ok(());
    }
    let after = start::server_values(&config, variables)?;
    let running = running::settings(&start::run_directory(&config)?);
    let version = match &running {
        Some(running) if replaced.is_empty() => &running.program,
        _ => replaced,
    };
    if !has_earlier_defaults(version) {
        return Ok(());
    }
    let before = running.map_or_else(|| after.clone(), |it| Setting::given(&it.settings));
    let rows = PortRows::of(&ExistingFile::all(&database_directory(&after)?));
    let Some(narrowing) = Narrowing::of(&before, &after, &rows) else {
        return Ok(());
    };
    store::edit(path, |file| {
        for (name, value) in &narrowing.keeping {
            derived::set(file, name, value);
        }
        Ok(())
    })?;
    program::print(&format!("{}\n", narrowing.notice(&text::path(path))));
    Ok(())
}
