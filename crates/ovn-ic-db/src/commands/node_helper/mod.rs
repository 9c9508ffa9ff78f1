//! `ovn-ic-db node-helper FILE VERB ...`: handles settings, containers and files for the `ovn-ic-db-node` script.
//!
//! The command is hidden, and only that script and the installers call it. During an upgrade or a rollback, the script
//! also calls the other version, or passes one version's output to the other. So every verb must keep working for the
//! script of the previous release, and the script must work with that release's verbs.

mod container;
mod databases;
mod edit;
mod host;
mod host_data;
mod keys;
mod localize;
mod migration;
mod missing_rows;
mod old_containers;
mod old_units;
mod options;
mod roll_back;
mod service;
mod start;
mod transfer;
mod unmounted_keys;
mod unsaved;

use std::ffi::OsString;
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use ic_settings::file::store;
use ovsdb_daemon::program;

use container::Container;
use host::{Runner, ThisHost};

pub const NAME: &str = "node-helper";
const SCRIPT: &str = "ovn-ic-db-node";
/// The error for a call that the scripts of this release and the previous one do not make.
const OTHER_VERSION: &str =
    "this script and ovn-ic-db have different versions: install both from one image or package";
/// Maximum size of the standard input in bytes. More is an error.
const MAX_INPUT: u64 = 16 << 20;

pub fn main(arguments: &[OsString]) -> ExitCode {
    run(arguments)
        .unwrap_or_else(|error| program::fail_as(SCRIPT, &format!("{error:#}"), ExitCode::FAILURE))
}

fn run(arguments: &[OsString]) -> Result<ExitCode> {
    let words: Option<Vec<&str>> = arguments.iter().map(|it| it.to_str()).collect();
    let words = words.context("an argument is not UTF-8")?;
    let (path, words) = words.split_first().context(OTHER_VERSION)?;
    let host = &ThisHost::new(Path::new(path));
    let container = || Container::parse(&input()?);
    if let ["settings", step @ ("keep" | "started"), variables @ ..] = words {
        service::in_place::keep(&host.with_unit(variables), *step == "started")?;
        return Ok(ExitCode::SUCCESS);
    }
    // These verbs would create the file, or act on the defaults.
    if let [
        "settings" | "adopt" | "data" | "migrate" | "sandbox" | "unset" | "directory",
        ..,
    ]
    | ["set", _, ..]
    | ["old-units", "block", ..] = words
    {
        service::lost_settings::check(host)?;
    }
    match words {
        ["settings", ..] => Ok(()),
        ["check", state, variables @ ..] => {
            return start::check(&host.with_unit(variables), *state == "running");
        }
        ["wait", flags @ ..] => return start::wait(&host.config()?, flags),
        ["old-settings"] => reply(&[migration::OLD_SETTINGS_SCRIPT.to_owned()]),
        ["migrate"] => migration::from_service(host, &input()?),
        ["installed", package, unpacked] => {
            let is_installed = service::package::is_installed(package, Path::new(unpacked));
            return Ok(ExitCode::from(u8::from(!is_installed)));
        }
        ["data", caller, variables @ ..] => {
            reply(&[
                host_data::next_step(&host.with_unit(variables), caller, &input()?)?.to_owned(),
            ])
        }
        ["roll-back", facts, options, variables @ ..] => reply(&roll_back::steps(
            &host.with_unit(variables),
            facts,
            options,
            &input()?,
        )?),
        ["restart-policy", record] => {
            let policy = container()?
                .context("there is no container")?
                .restart_policy();
            store::write(Path::new(record), policy.as_bytes(), None)
        }
        // The scripts pass how the program is installed, which must not be taken for a variable.
        ["old-units", "block", _, variables @ ..] => {
            reply(&[old_units::block(&host.with_unit(variables))?])
        }
        ["old-units", "survey", question] => reply(&[old_units::survey::script(question)?]),
        ["old-units", "judge", question] => {
            reply(&[old_units::survey::judge(host, question, &input()?)?])
        }
        ["old-units", "unblock"] => reply(&[old_units::unblock()]),
        ["unsaved", engine, variables @ ..] => {
            reply(unsaved::refusal(&host.with_unit(variables), engine).as_slice())
        }
        ["unit"] => service::unit::check_not_hidden(),
        ["sandbox", variables @ ..] => service::sandbox::adapt(&host.with_unit(variables)),
        ["selinux", variables @ ..] => service::selinux::adapt(&host.with_unit(variables)),
        ["access", variables @ ..] => service::access::check(&host.with_unit(variables)),
        ["set"] => edit::show(host.config()?, container()?.as_ref()),
        ["set", assignments @ ..] => edit::set(host, container()?.as_ref(), assignments),
        ["unset", names @ ..] => edit::unset(host, container()?.as_ref(), names),
        ["adopt"] => edit::adopt(host, container()?.as_ref()),
        ["options", log_driver] => {
            let container = container()?;
            // This refusal comes first, as the addresses of a container with its own network must not be taken over.
            let options = options::of(
                container.as_ref(),
                log_driver,
                options::old_directory(&host.directory()?),
            )?;
            if let Some(own) = container.as_ref().filter(|it| it.is_own()) {
                own.check_spelling(&host.config()?.values())?;
            }
            // The scripts of both releases call this verb before they replace a container, so none skips the check.
            if let Some(old) = container
                .as_ref()
                .filter(|it| !it.is_own() && !it.is_managed())
            {
                migration::from_container(host, old)?;
            }
            reply(&options)
        }
        ["image"] => reply(&start::recorded_image(&host.config()?.file)),
        ["image", name, id] => start::record_image(&host.settings_file, name, id),
        ["remember", copy] => start::remember(&host.config()?, Path::new(copy)),
        ["revert", copy] => start::revert(host, Path::new(copy)),
        ["directory"] => reply(&[host.directory()?.display().to_string()]),
        ["formats"] => reply(&databases::formats(&host.directory()?)),
        ["set-aside", variables @ ..] => databases::set_aside(&host.with_unit(variables)),
        ["send", keys] => reply(&[transfer::send(host, Path::new(keys))?]),
        ["receive", keys, flags @ ..] => transfer::receive(host, Path::new(keys), flags, &input()?),
        _ => bail!(OTHER_VERSION),
    }?;
    Ok(ExitCode::SUCCESS)
}

fn input() -> Result<Vec<u8>> {
    ovsdb_util::read_limited(std::io::stdin(), MAX_INPUT).context("the input cannot be read")
}

/// Prints lines for the script, without escapes.
fn reply(lines: &[String]) -> Result<()> {
    Ok(lines
        .iter()
        .try_for_each(|line| writeln!(std::io::stdout(), "{line}"))?)
}

fn warn(warning: &str) {
    program::notice_as(SCRIPT, &format!("warning: {warning}"));
}

/// Creates a directory that only its owner can enter, with the date and a random part after `prefix` in its name.
fn create_dated_directory(parent: &Path, prefix: &str) -> Result<PathBuf> {
    let date = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%SZ");
    let path = parent.join(format!(
        "{prefix}-{date}-{:.4}",
        uuid::Uuid::new_v4().to_string()
    ));
    let created = std::fs::DirBuilder::new().mode(0o700).create(&path);
    created.with_context(|| format!("{}: cannot be created", path.display()))?;
    Ok(path)
}
