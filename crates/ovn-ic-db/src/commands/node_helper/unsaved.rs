//! `unsaved`: keeps the node script and the installers from stopping a server whose data exists only in its memory.

use std::path::Path;

use ic_observer::messages;
use ic_schemas::IcDatabase;
use ic_settings::config::with_values;
use ic_settings::directories::Directories;
use ic_settings::{SettingError, Settings};
use ovsdb_util::text::{self, shell_word};

use super::ThisHost;
use crate::commands::config::running;

/// Returns the refusal, or `None` if no such server answers. `engine` is the program that stops a container. Blocks.
pub fn refusal(host: &ThisHost, engine: &str) -> Option<String> {
    // The settings may be invalid, or have been deleted with the databases.
    let values = host.server_values().unwrap_or_default();
    let run = with_values(&values, |it| {
        let named: Result<_, SettingError> = Settings::run_folder(&None, it);
        [named.unwrap_or_default(), None].map(|named| Directories::look_for_run(named, it))
    });
    // The settings may also name another directory than the server has.
    let (run, status) = run.iter().find_map(|run| {
        let all = IcDatabase::BOTH.map(|it| running::status(run, it));
        all.iter().any(Option::is_some).then_some((run, all))
    })?;
    let (file, failure, member) = status.iter().flatten().find_map(|it| {
        let (file, member) = (it.file.as_ref()?, it.member.as_ref());
        let failure = file.failure.as_ref()?;
        let is_alone = member.is_none_or(|it| it.servers.len() == 1);
        // A server of 0.12.0 says it only in the text.
        let is_unsaved = file.is_only_in_memory || messages::is_only_in_memory(failure);
        (is_alone && is_unsaved).then_some((file, failure, member))
    })?;

    let date = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%SZ");
    let backup = format!("/var/backups/ovn-rescued-{date}");
    let flag = member.map_or("", |_| " --without-leader");
    let stop = if host.is_service() {
        "systemctl"
    } else {
        engine
    };
    let (first, directory) = match host.directory() {
        Ok(directory) if host.settings_file.exists() => (String::new(), directory),
        _ => (
            format!(
                "First restore {}; \"ovn-ic-db report\" shows the settings. ",
                text::path(&host.settings_file)
            ),
            ovsdb_file::parent_dir(Path::new(&file.path)),
        ),
    };
    Some(format!(
        "the server's data exists only in its memory, so nothing was stopped:\n{}\n\
         {first}To save the data, and to restart the server with it, run:\n  \
         ovn-ic-db backup{flag} --run-dir={} {backup} && {stop} stop ovn-ic-db && ovn-ic-db-node set-aside && \
         ovn-ic-db restore --to {} {backup} && ovn-ic-db-node start\n\
         Then repeat any other command",
        // Only commands to run may look like one.
        text::line(failure.split("; the data in use").next().unwrap_or(failure)),
        shell_word(run),
        shell_word(directory)
    ))
}
