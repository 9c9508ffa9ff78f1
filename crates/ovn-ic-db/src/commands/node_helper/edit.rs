//! `set` and `unset`. If the existing container was started in another way, each change first imports its settings.

use anyhow::{Context, Result, bail, ensure};
use ic_settings::config::{CONFIG, Config, with_values};
use ic_settings::directories::host_data::HostFiles;
use ic_settings::file::{Values, assignment, store};
use ic_settings::record::RECORD_FILE;
use ic_settings::{RunFlags, SettingError, Settings, http_has_tls, variables};
use ovsdb_daemon::program;
use ovsdb_daemon::settings::{Sources, hosts};
use ovsdb_file::parent_dir;
use ovsdb_util::text;

use super::container::Container;
use super::migration::derived;
use super::service::lost_settings;
use super::start::IMAGE;
use super::{ThisHost, warn};
use crate::screen_output::print_unchanged;

/// Prints the settings, with those that the container will add. Writes nothing.
pub fn show(mut config: Config, container: Option<&Container>) -> Result<()> {
    if let Err(error) = add_container(&mut config, container, &[]) {
        warn(&error.to_string());
    }
    let recorded = config.recorded();
    for (name, value) in config
        .values()
        .iter()
        .filter(|(name, _)| variables::has_effect(name))
    {
        if recorded.contains_key(name) {
            program::print(&format!("# from {RECORD_FILE}:\n"));
        }
        program::print(&format!("{}\n", assignment(name, &text::value(value))));
    }
    if let Some(image) = config.file.note(IMAGE) {
        program::print(&format!("# {IMAGE}={image}\n"));
    }
    warn_of_mistakes(&config);
    Ok(())
}

/// Adds the settings of a container that was started in another way, except for the `decided` names.
fn add_container(
    config: &mut Config,
    container: Option<&Container>,
    decided: &[&str],
) -> Result<()> {
    let Some(container) = container else {
        return Ok(());
    };
    // The variables of an old container replace derived settings, and so must find them in the file.
    if !container.is_own() {
        config.restore_derived();
    }
    config.change(|it| container.add_settings(&it.path, &mut it.file, decided))
}

/// Fails if a change would put a new file, which restricts nothing, in the place of a container's lost one. That was
/// beside the databases. An existing container decides this itself, as it may have the settings.
fn check_not_lost(host: &ThisHost, container: Option<&Container>) -> Result<()> {
    let path = &host.settings_file;
    let config = host.config()?;
    // The record alone may be that of the service, from which the node moves to its first container.
    let has_served = HostFiles::read(&parent_dir(path)).auxiliary_files().count() > 0
        || store::was_edited(path) && lost_settings::is_recorded(host, &config)?;
    ensure!(
        container.is_some() || path.symlink_metadata().is_ok() || !has_served,
        "{} is missing, although ovn-ic-db has served on this node: restore the file, or run copy-to on another node. \
         An empty file selects the settings of a take-over, or else the defaults, which admit every client",
        path.display()
    );
    Ok(())
}

pub fn adopt(host: &ThisHost, container: Option<&Container>) -> Result<()> {
    check_not_lost(host, container)?;
    host.edit(|config| add_container(config, container, &[]))
}

pub fn set(host: &ThisHost, container: Option<&Container>, assignments: &[&str]) -> Result<()> {
    let path = &host.settings_file;
    let values = assignments
        .iter()
        .map(|it| parse_argument(it))
        .collect::<Result<Values>>()?;
    // A node that has never had a file gets its first one this way, also after a container that was started by hand.
    if store::was_edited(path) {
        check_not_lost(host, container)?;
    }
    let names: Vec<_> = values.keys().map(String::as_str).collect();
    host.edit(|config| {
        add_container(config, container, &names)?;
        for (name, value) in &values {
            derived::confirm(&mut config.file, name);
            config.set(name, value);
        }
        // A reboot would apply the value. Settings that only lack another one are completed by the next command.
        if resolve(&config.values()).is_err() {
            values
                .iter()
                .try_for_each(|(name, value)| check_alone(name, value))
                .context("nothing was changed")?;
        }
        Ok(())
    })?;
    warn_of_mistakes(&host.config()?);
    Ok(())
}

/// The error that ends an edit which has nothing to remove, so that the file is neither written nor created.
#[derive(Debug, thiserror::Error)]
#[error("nothing to remove")]
struct NothingToRemove;

pub fn unset(host: &ThisHost, container: Option<&Container>, arguments: &[&str]) -> Result<()> {
    let names = Vec::from_iter(arguments.iter().copied().filter(|it| *it != "--if-exists"));
    let if_exists = names.len() < arguments.len();
    let edited = host.edit(|config| {
        add_container(config, container, &names)?;
        let applied = config.recorded();
        let is_set = |name: &str| {
            config.file.line_of(name).is_some()
                || config.has_recorded(name)
                || applied.contains_key(name)
        };
        for name in &names {
            // `ts_num` or `TS_NUM=3` is a mistake, and not a setting that is gone.
            let is_known = is_set(name) || (if_exists && is_name(name));
            ensure!(is_known, "{} is not set", text::value(name));
        }
        ensure!(names.iter().any(|name| is_set(name)), NothingToRemove);
        names.iter().for_each(|name| config.unset(name));
        Ok(())
    });
    match edited {
        Err(error) if error.is::<NothingToRemove>() => {
            let verb = if names.len() == 1 { "is" } else { "are" };
            print_unchanged(&format!("{} {verb} not set", names.join(", ")));
        }
        result => result?,
    }
    warn_of_mistakes(&host.config()?);
    Ok(())
}

/// Returns whether a text can be the name of a setting.
pub fn is_name(text: &str) -> bool {
    !text.is_empty()
        && text
            .chars()
            .all(|it| matches!(it, 'A'..='Z' | '0'..='9' | '_'))
}

fn parse_argument(argument: &str) -> Result<(String, String)> {
    let (name, value) = argument
        .split_once('=')
        .filter(|(name, _)| is_name(name))
        .with_context(|| {
            let start = argument.split(['=', ':', ' ']).next().unwrap_or_default();
            let name = ic_settings::misspelled::intended_in_file(start);
            let hint = name.map(|it| format!(": {it}=VALUE")).unwrap_or_default();
            format!("each setting must be NAME=VALUE, with the name in capitals{hint}")
        })?;
    let value = with_values(&Values::new(), |it| it.clean(name, value.as_ref()));
    let value = value.to_string_lossy().into_owned();
    ensure!(
        !value.contains(['\n', '\r']),
        "the value of {name} has several lines"
    );
    if let Some(intended) = ic_settings::misspelled::restriction_in_file(name, &value) {
        bail!("nothing was changed: {name} is not a setting; the setting is named {intended}");
    }
    ensure!(name != CONFIG, "a settings file cannot name another one");
    Ok((name.to_owned(), value))
}

/// Reads the settings without looking at this machine.
pub fn resolve(values: &Values) -> Result<Settings, SettingError> {
    with_values(values, |it| {
        http_has_tls(it).and_then(|_| Settings::resolve(&RunFlags::default(), it))
    })
}

/// Fails for a value that no other setting could make valid.
fn check_alone(name: &str, value: &str) -> Result<(), SettingError> {
    let values = [("ENABLE_SSL", "true"), ("TS_NUM", "1"), (name, value)];
    let values = values
        .into_iter()
        .filter(|it| it.0 != "TS_NUM" || name != "TS_NAME");
    let values = Values::from_iter(values.map(|(name, value)| (name.to_owned(), value.to_owned())));
    match ["NODE_IPS", "LOCAL_IP", "POD_IP", "LEADER_IP"]
        .into_iter()
        .find(|it| *it == name)
    {
        Some(name) => with_values(&values, |environment| {
            Sources { environment }
                .variable(name)?
                .map_or(Ok(()), |it| hosts(&it).map(drop))
        }),
        None => resolve(&values).map(drop),
    }
}

fn warn_of_mistakes(config: &Config) {
    let values = config.values();
    let checked = config
        .check_alone()
        .map_err(|it| it.to_string())
        .and_then(|()| {
            config.warnings().iter().for_each(|it| warn(it));
            let settings = resolve(&values).map_err(|it| config.locate(&it, &values))?;
            settings.tls.map_or(Ok(()), |it| it.load().map(drop))
        });
    if let Err(error) = checked {
        warn(&format!(
            "the server would not start with these settings: {error}"
        ));
    }
}
