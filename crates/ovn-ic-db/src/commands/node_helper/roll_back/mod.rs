//! `roll-back`: examines the node, and gives `ovn-ic-db-node roll-back` the steps of its way back to `ovsdb-server`.

mod checks;
mod hold;
mod loss;
mod node;
mod plan;
mod ports;
#[cfg(test)]
pub mod tests;

use std::path::PathBuf;

use anyhow::{Result, ensure};
use ic_files::backup::before_conversion::oldest_schema;
use ic_files::misfits;
use ic_guard::judge::RulesCache;
use ic_guard::rules::Mode;
use ic_schemas::IcDatabase;
use ic_settings::Settings;
use ic_settings::directories::host_data::Starter;
use ic_settings::file::Values;
use ic_settings::record::SettingsRecord;
use ovsdb_server::admission::Plaintext;
use ovsdb_server::remotes::plan::PlainClients;

use self::node::{Databases, Misfits, Node, Services};
use super::container::Container;
use super::migration;
use super::migration::options::Options;
use super::migration::settings::{ENABLE_SSL, KEYS};
use super::{OTHER_VERSION, ThisHost, edit};
use crate::preflight::files::ExistingFile;

/// Returns the steps, one on each line. Changes nothing.
///
/// `facts` has the words of [`Services::parse`], and `options` the old settings. The first line of `input` describes
/// our container, and the rest lists the host's files.
pub fn steps(host: &ThisHost, facts: &str, options: &str, input: &[u8]) -> Result<Vec<String>> {
    // The minimal image does not update the script, and one without this fact would meet an unknown step only after it
    // has stopped the server.
    let knows_all_steps = facts.split(' ').any(|it| it == "can-unblock=operators");
    ensure!(knows_all_steps, OTHER_VERSION);
    let line_end = input.iter().position(|it| *it == b'\n');
    let (description, listing) = input.split_at(line_end.map_or(0, |it| it + 1));
    let mut config = host.config()?;
    config.check_syntax()?;
    if let Some(container) = Container::parse(description)? {
        // Settings that are lost or contradict each other must not block the way back.
        let _ = container.add_settings(&config.path, &mut config.file, &[]);
    }
    let values = host.values_with(&config)?;
    let choice = host.choose(&config)?;
    // The old server would start empty or with outdated files, and has no hold.
    choice.check(Starter::Operator)?;
    let names_default = choice.names_default();
    let mut files = choice.files;
    files.add_listing(listing)?;
    let options = Options::parse(options);
    let old_file = |database| options.get(database, "db-ic-DB-file").map(PathBuf::from);
    let databases = ExistingFile::all(&files.directory);
    let found = examine(&databases, edit::resolve(&values).ok().as_ref());
    let settings = with_keys_of_rows(values, &databases, found.refuses_plaintext);
    let node = Node {
        services: Services::parse(facts)?,
        databases: Databases {
            has_started_empty: hold::has_started_empty(&databases),
            loss: hold::find_loss(&databases, &files.directory, &settings),
            ..found
        },
        old_files: IcDatabase::BOTH.map(old_file),
        lacks: ports::lacks(&databases, &options),
        has_unread_options: options.is_guess,
        old_directory: options.directory,
        files,
        names_default,
        has_record: matches!(
            config.record,
            SettingsRecord::Present(_) | SettingsRecord::Damaged(_)
        ),
    };
    Ok(node.plan()?.iter().map(ToString::to_string).collect())
}

/// Returns what the files show, except for the hold. `settings` is `None` if they are invalid.
fn examine(files: &[ExistingFile], settings: Option<&Settings>) -> Databases {
    let tls = settings.and_then(|it| it.tls.as_ref());
    let mut found = Databases {
        refuses_plaintext: tls.is_some_and(|it| it.plaintext == Plaintext::Refuse),
        misfits: files.iter().find_map(find_misfits),
        ..Databases::default()
    };
    for file in files {
        let addresses = file.member().map(migration::addresses).unwrap_or_default();
        let tls_address = addresses.into_iter().find(|it| it.starts_with("ssl:"));
        found.tls_address = found.tls_address.or(tls_address);
        match &file.contents {
            Err(problem) => found.damage = Some((file.path.clone(), problem.to_string())),
            Ok(contents) => {
                let Some(version) = &contents.version else {
                    continue;
                };
                found.is_guard_enforcing |=
                    RulesCache::default().rules_of(version).mode() == Mode::Enforce;
                let plan = settings.and_then(|it| Some(file.tls_rows()?.plan(it)));
                found.refuses_plaintext |=
                    plan.is_some_and(|it| it.plain_clients() != PlainClients::Everywhere);
            }
        }
    }
    found
}

/// Tries the conversion that `ovn-ctl` starts with. It never converts a cluster to an older schema. Blocks.
fn find_misfits(file: &ExistingFile) -> Option<Misfits> {
    let version = file.version().filter(|_| file.member().is_none())?;
    let (copy, schema) = oldest_schema(&file.path)?;
    let rows = misfits::find(version, &schema);
    (!rows.is_empty()).then_some(Misfits {
        database: file.database,
        copy,
        rows,
    })
}

/// Adds the keys of the row `SSL` if the other members require TLS because of it. Only a running server lists them for
/// commands.
fn with_keys_of_rows(mut values: Values, files: &[ExistingFile], requires_tls: bool) -> Values {
    let southbound = files
        .iter()
        .find(|it| it.database == IcDatabase::Southbound);
    let row = southbound.and_then(migration::ssl_row);
    if let Some(row) = row.filter(|_| requires_tls && !values.contains_key(ENABLE_SSL)) {
        let paths = row.paths().map(str::to_owned);
        values.extend(KEYS.map(str::to_owned).into_iter().zip(paths));
        values.insert(ENABLE_SSL.to_owned(), "true".to_owned());
    }
    values
}
