//! Opens the service's sandbox for the directories in its settings, and finds the files that the sandbox hides.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use ic_settings::directories::choice::Origin;
use ic_settings::directories::host_data::{DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY};
use ic_settings::directories::{Directories, DirectorySettings};
use ic_settings::file::store;
use ovsdb_util::text;

use super::{DIRECTORIES, DROP_INS, UNIT, output_of, reload_units};
use crate::commands::config::Forecast;
use crate::commands::node_helper::{ThisHost, edit, unmounted_keys};

/// It is no part of the unit, so that it also serves an earlier version. The uninstallers know this name.
const DROP_IN: &str = "zz-directories.conf";
/// The text of the drop-in if the server itself would not refuse to start before the take-over.
const BEFORE_TAKE_OVER: &str = "# The old servers' databases wait for \"ovn-ic-db-node start\", which replaces this file.\n\
    [Unit]\nAssertFileIsExecutable=!/usr/bin/ovn-ic-db\n";

/// Brings the drop-in up to date, unless the service waits for the take-over.
pub fn adapt(host: &ThisHost) -> Result<()> {
    if is_waiting() {
        return Ok(());
    }
    open(host)
}

/// Keeps the service from starting, or ends that. It does nothing for a container.
pub fn set_waiting(host: &ThisHost, must_wait: bool) -> Result<()> {
    match (host.is_service(), must_wait) {
        (true, true) => write(Some(BEFORE_TAKE_OVER)),
        (true, false) if is_waiting() => open(host),
        _ => Ok(()),
    }
}

fn is_waiting() -> bool {
    fs::read_to_string(Path::new(DROP_INS).join(DROP_IN)).is_ok_and(|it| it == BEFORE_TAKE_OVER)
}

/// Writes, updates or removes the drop-in, and creates the directories that it names. That ends any wait.
pub fn open(host: &ThisHost) -> Result<()> {
    let config = host.config()?;
    config.check_syntax()?;
    let named = edit::resolve(&host.values_with(&config)?)?.directories;
    let choice = host.choose(&config)?;
    // The server can write the record, so that alone opens no directory in which it has never been.
    let is_standard = [DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY]
        .map(Path::new)
        .contains(&choice.directory());
    if choice.origin == Origin::Record && !choice.has_served() && !is_standard {
        return Ok(());
    }
    let [databases, run, logs] = [choice.named(), named.run, named.logs].map(prepare);
    write(drop_in(databases?, [run?, logs?].into_iter().flatten().collect()).as_deref())
}

fn write(text: Option<&str>) -> Result<()> {
    let file = Path::new(DROP_INS).join(DROP_IN);
    match text {
        Some(text) => {
            fs::create_dir_all(DROP_INS)?;
            store::write(&file, text.as_bytes(), None)?;
        }
        None if file.exists() => fs::remove_file(&file)?,
        None => return Ok(()),
    }
    reload_units()
}

/// Creates a directory, and returns its real path. Returns `None` if the unit lets the server write there already.
fn prepare(named: Option<PathBuf>) -> Result<Option<PathBuf>> {
    let Some(directory) = named.map(|it| Path::new("/").join(it)) else {
        return Ok(None);
    };
    Directories::check(&DirectorySettings {
        databases: Some(directory.clone()),
        ..DirectorySettings::default()
    })?;
    let is_open = |path: &Path| {
        let mut open = DIRECTORIES.iter().chain(&["/var/run/ovn"]);
        open.any(|it| path.starts_with(it))
    };
    if is_open(&directory) && !directory.exists() {
        return Ok(None);
    }
    let real = fs::create_dir_all(&directory).and_then(|()| directory.canonicalize());
    let real = real.with_context(|| format!("{}: cannot be created", text::path(&directory)))?;
    Ok((!is_open(&real)).then_some(real))
}

/// Returns the text of the drop-in, or `None` if it would name no directory.
fn drop_in(databases: Option<PathBuf>, others: BTreeSet<PathBuf>) -> Option<String> {
    let quote = |prefix: &str, path: &Path| {
        let path = path.to_string_lossy().replace('\\', r"\\");
        format!(
            "\"{prefix}{}\"",
            path.replace('"', "\\\"").replace('%', "%%")
        )
    };
    let (mut unit, mut service) = (String::new(), String::new());
    // The server would start empty below a volume that is not mounted yet, so the unit does not create that directory.
    if let Some(directory) = &databases {
        unit += &format!("[Unit]\nRequiresMountsFor={}\n", quote("", directory));
    }
    for directory in &others {
        let word = quote("", directory).replace('$', "$$");
        service += &format!("ExecStartPre=+mkdir --parents --mode=755 {word}\n");
    }
    for directory in databases.iter().chain(&others) {
        service += &format!("ReadWritePaths={}\n", quote("-", directory));
    }
    let heading = "# Written by ovn-ic-db-node for the directories in the settings.";
    (!service.is_empty()).then(|| format!("{heading}\n{unit}[Service]\n{service}"))
}

/// Objects to keys and databases that the caller can read, but the service cannot. Blocks.
pub fn check(host: &ThisHost, forecast: &mut Forecast) {
    let (true, Ok(values)) = (host.is_service(), host.server_values()) else {
        return;
    };
    let names = "--property=InaccessiblePaths,ProtectHome,PrivateTmp,BindPaths,BindReadOnlyPaths";
    let hidden = hidden_paths(&output_of("systemctl", &["show", names, UNIT]).unwrap_or_default());
    let explain = |file: &PathBuf, remedy: &str| {
        let real = file.canonicalize().ok()?;
        let mut all = hidden.iter();
        let place = all.find(|it| file.starts_with(it) || real.starts_with(it))?;
        let (file, place) = (text::path(file), text::path(place));
        Some(format!("{file}: the service cannot read {place}; {remedy}"))
    };
    let directory = host.directory().ok();
    let remedy = "move the databases to /etc/ovn, and unset OVN_DBDIR";
    let errors = directory.and_then(|it| explain(&it, remedy));
    forecast.errors.extend(errors);

    let (files, are_of_rows) = unmounted_keys::key_files(host).unwrap_or_default();
    let remedy = format!(
        "copy the keys to /etc/ovn/tls, and name the copies in {}{}",
        unmounted_keys::VARIABLES,
        if are_of_rows {
            ", with ENABLE_SSL=true and OVN_IC_DB_PLAINTEXT=refuse"
        } else {
            ""
        }
    );
    // A server that runs, or may fall back to plaintext, can do without the keys of the rows.
    let may_fall_back = values.get("OVN_IC_DB_PLAINTEXT");
    let may_fall_back = may_fall_back.is_some_and(|it| it.eq_ignore_ascii_case("allow"));
    let objections = if are_of_rows && (forecast.has_predecessor || may_fall_back) {
        &mut forecast.warnings
    } else {
        &mut forecast.errors
    };
    objections.extend(files.iter().find_map(|it| explain(it, &remedy)));
}

/// Returns the paths that a unit with these properties cannot read.
fn hidden_paths(properties: &str) -> Vec<PathBuf> {
    let value = |name: &str| {
        let mut pairs = properties.lines().filter_map(|it| it.split_once('='));
        pairs.find(|it| it.0 == name).map_or("", |it| it.1)
    };
    let mut words = Vec::from_iter(value("InaccessiblePaths").split_whitespace());
    if value("ProtectHome") == "yes" {
        words.extend(["/home", "/root", "/run/user"]);
    }
    // A mount can bring files into the private directories.
    if value("PrivateTmp") == "yes"
        && value("BindPaths").is_empty()
        && value("BindReadOnlyPaths").is_empty()
    {
        words.extend(["/tmp", "/var/tmp"]);
    }
    let paths = words.iter().map(|it| it.trim_start_matches(['-', '+']));
    paths
        .filter(|it| it.starts_with('/'))
        .map(PathBuf::from)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_stay_text_in_the_drop_in() {
        assert_eq!(drop_in(None, BTreeSet::new()), None);
        let text = drop_in(Some("/a b/%i".into()), ["/$c\"\\".into()].into());
        assert_eq!(
            Vec::from_iter(text.expect("a drop-in").lines().skip(1)),
            [
                "[Unit]",
                r#"RequiresMountsFor="/a b/%%i""#,
                "[Service]",
                r#"ExecStartPre=+mkdir --parents --mode=755 "/$$c\"\\""#,
                r#"ReadWritePaths="-/a b/%%i""#,
                r#"ReadWritePaths="-/$c\"\\""#,
            ]
        );
    }

    #[test]
    fn only_what_the_unit_hides_counts_as_hidden() {
        for (properties, expected) in [
            ("", ""),
            ("InaccessiblePaths=-/a /b\nProtectHome=read-only", "/a /b"),
            ("ProtectHome=yes", "/home /root /run/user"),
            ("PrivateTmp=yes\nBindPaths=", "/tmp /var/tmp"),
            ("PrivateTmp=yes\nBindPaths=/tmp/a:/tmp/a:rbind", ""),
        ] {
            let expected = Vec::from_iter(expected.split_whitespace().map(PathBuf::from));
            assert_eq!(hidden_paths(properties), expected, "{properties}");
        }
    }
}
