//! The steps of `start`: checking the settings, waiting for the server, and rolling back to the settings that last
//! worked.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use anyhow::Result;
use ic_schemas::IcDatabase;
use ic_settings::config::{Config, with_values};
use ic_settings::directories::Directories;
use ic_settings::file::{SettingsFile, Values, store};
use ic_settings::misspelled::UnknownVariable;
use ic_settings::{RunFlags, Settings, variables};
use ovsdb_daemon::program;

use super::ThisHost;
use crate::commands::config::{Forecast, NextStart, running};

/// The note with the name of the node's image.
pub const IMAGE: &str = "image";
/// The note with the image's ID and name. It counts only while [`IMAGE`] has that name, as stored files may have two
/// different ones.
pub const IMAGE_ID: &str = "image-id";
/// The exit status of `check` if the running server has these settings and this program.
const UNCHANGED: u8 = 10;
/// Time after which `wait` returns to the script, which has the deadline. Each `docker exec` is expensive.
const WAIT_TIME: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Examines the next start with the variables of the service: the caller's do not reach the server.
pub fn forecast(host: &ThisHost, replaces_server: bool) -> Result<Forecast> {
    let variables = host.unit_variables()?;
    let lookup = |name: &str| variables.get(name).map(OsString::from);
    let start = NextStart {
        flags: &RunFlags::default(),
        variables: &lookup,
        unknown: UnknownVariable::all(variables.iter().map(|(a, b)| (a.into(), b.into()))),
        config: Some(&Config::read(&host.settings_file)?),
        replaces_server,
    };
    Ok(start.forecast())
}

pub fn check(host: &ThisHost, replaces_server: bool) -> Result<ExitCode> {
    let mut forecast = forecast(host, replaces_server)?;
    // The script passes this as a variable, which other versions ignore.
    let keeps_failing = host.unit_entries.iter().any(|it| it == "STATUS=restarting");
    // A running server keeps the TLS connections that were opened before the expiry. A stopped one has none to lose.
    match &forecast.expiry {
        Some(expiry) if forecast.has_predecessor && !keeps_failing => forecast.errors.push(format!(
            "{expiry}. A restart would end all TLS connections until then; to restart anyway, stop the server first"
        )),
        Some(expiry) => forecast
            .warnings
            .push(format!("{expiry}. Until then, only connections without TLS work")),
        None => {}
    }
    // Debian's installer restarts the service after this check alone.
    if replaces_server && host.is_service() {
        forecast.errors.extend(super::unsaved::refusal(host, ""));
    }
    super::unmounted_keys::explain(host, &mut forecast);
    super::service::sandbox::check(host, &mut forecast);
    forecast.print();
    Ok(match forecast.changes.as_deref() {
        _ if !forecast.errors.is_empty() => ExitCode::FAILURE,
        Some([]) => ExitCode::from(UNCHANGED),
        _ => ExitCode::SUCCESS,
    })
}

fn run_directory(config: &Config) -> Result<PathBuf> {
    with_values(&config.file.values(), |it| {
        Ok(Directories::look_for_run(
            Settings::run_folder(&None, it)?,
            it,
        ))
    })
}

/// Repeats `health` with these flags inside a container, until that container's server passes or some time is over.
pub fn wait(config: &Config, flags: &[&str]) -> Result<ExitCode> {
    let (directory, start) = (run_directory(config)?, Instant::now());
    let mut health = Command::new(std::env::current_exe()?);
    health.arg("health").args(flags);
    loop {
        let output = health.output()?;
        let has_passed = output.status.success();
        if has_passed && !is_served_from_this_container(&directory) {
            program::print("unhealthy: the server that replies is not the one in this container\n");
            return Ok(ExitCode::FAILURE);
        }
        if has_passed || start.elapsed() >= WAIT_TIME {
            program::print(&String::from_utf8_lossy(
                &[output.stdout, output.stderr].concat(),
            ));
            return Ok(ExitCode::from(u8::from(!has_passed)));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// The sockets are shared with the host, but a process outside the container has no ID in it.
fn is_served_from_this_container(directory: &Path) -> bool {
    let socket = directory.join(Directories::socket_name(IcDatabase::Southbound));
    let process = program::block_on(async {
        tokio::net::UnixStream::connect(socket)
            .await
            .ok()?
            .peer_cred()
            .ok()?
            .pid()
    });
    matches!(process, Ok(Some(1..)))
}

/// Writes the values that the running server has read from the file to `copy`, if it tells them.
pub fn remember(config: &Config, copy: &Path) -> Result<()> {
    // The new settings may name another directory than the server has.
    let default = with_values(&Values::new(), |it| Directories::look_for_run(None, it));
    let running =
        running::settings(&run_directory(config)?).or_else(|| running::settings(&default));
    let Some(running) = running.filter(|it| it.file.is_some()) else {
        return Ok(());
    };
    let mut file = SettingsFile::default();
    file.set_all(&running.file_values);
    store::write(copy, &file.to_bytes(), None)
}

/// Gives the file the values of [`remember`], as the previous server would fail with the new ones, too.
pub fn revert(host: &ThisHost, copy: &Path) -> Result<()> {
    let Some(before) = store::read(copy)?.map(|it| it.values()) else {
        return Ok(());
    };
    host.edit(|config| {
        let mut values = config.values();
        values.retain(|name, _| !variables::has_effect(name));
        values.extend(before);
        if values != config.values() {
            let saved = store::save_copy(&config.path, "rejected", &config.file)?;
            config.set_all(&values);
            super::warn(&format!(
                "the previous settings apply again; the new ones are in {}",
                saved.display()
            ));
        }
        Ok(())
    })
}

/// Returns the name of the node's image and its ID, as far as they are known.
pub fn recorded_image(file: &SettingsFile) -> Vec<String> {
    let name = file.note(IMAGE).filter(|it| !it.starts_with('-'));
    let pinned = file.note(IMAGE_ID).and_then(|it| it.split_once(' '));
    let id = pinned
        .filter(|it| Some(it.1) == name && !it.0.starts_with('-'))
        .map(|it| it.0);
    name.into_iter().chain(id).map(str::to_owned).collect()
}

pub fn record_image(path: &Path, name: &str, id: &str) -> Result<()> {
    store::edit(path, |file| {
        file.set_note(IMAGE, name);
        file.set_note(IMAGE_ID, &format!("{id} {name}"));
        Ok(())
    })
}
