//! `migrate`: configures a node to serve the files of `ovn-ctl` in the same way as `ovsdb-server` did.
//!
//! A first start on another server's files goes ahead only if everything that decided who could connect is reproduced
//! for each database, or is known to be harmless. Otherwise the operator must decide.
//!
//! `service` and `command` read the old command line into `Options`, and `kube_ovn` does so for Kube-OVN's script.
//! `access` derives each old server's listeners, `settings` looks for equal ones, and `refusal` explains what remains.
//! That includes `virtual_addresses`, with which a later start could fail.

pub mod access;
mod command;
pub mod derived;
mod kube_ovn;
#[cfg(test)]
mod life;
pub mod options;
mod refusal;
mod seen_port;
mod service;
pub mod settings;
pub mod sockets;
pub mod sources;
#[cfg(test)]
mod tests;
mod virtual_addresses;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io::Write;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use ic_files::backup::copied;
use ic_schemas::IcDatabase;
use ic_settings::config::{Config, with_values};
use ic_settings::file::{Values, assignment, store};
use ic_settings::{KeyFlags, key_files, tls_enabled, variables};
use ovsdb_daemon::program;
use ovsdb_daemon::settings::own_address;
use ovsdb_file::Disk;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_net::tls::Tls;
use ovsdb_raft::file::{LogStart, Replayed};
use ovsdb_util::text;

use self::access::{Keys, Machine, OldServer};
use self::kube_ovn::OldContainer;
use self::options::Options;
use self::settings::Migration;
pub use self::sources::SCRIPT as OLD_SETTINGS_SCRIPT;
use super::container::Container;
use super::service::in_place::OldFiles;
use super::service::sandbox;
use super::{ThisHost, warn};
use crate::commands::named_rows::rows;
use crate::preflight::files::ExistingFile;

/// Time after which a host name counts as one that does not resolve.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Takes over from a service. `input` has the variables of our unit, and then the output of [`OLD_SETTINGS_SCRIPT`].
pub fn from_service(host: &ThisHost, input: &[u8]) -> Result<()> {
    let input = String::from_utf8_lossy(input);
    let own = input
        .lines()
        .take_while(|it| sources::header(it).is_none() && !it.starts_with('['));
    let host = &host.with_unit(&Vec::from_iter(own));
    let (present, in_place) = (begin(host)?, OldFiles::find(host)?);
    let directory = host.directory()?;
    let files = old_files(in_place.as_ref().map_or(&directory, |it| &it.directory));
    if !files.is_empty() {
        let (servers, options) = (old_servers(&files), Options::parse(&input));
        let machine = ThisMachine::default();
        let migration = Migration::of(&servers, &options, &present, &machine);
        apply(host, migration, None, &mut std::io::stdout())?;
    }
    in_place.map_or(Ok(()), |it| it.serve(host))?;
    finish(host, !files.is_empty())?;
    if host.is_service() {
        sandbox::open(host)?;
    }
    Ok(())
}

/// Takes over from a container that runs another program. Prints nothing to the standard output.
///
/// It does so even if this server has run here before: after a rollback, the container may have been created again.
pub fn from_container(host: &ThisHost, container: &Container) -> Result<()> {
    let present = begin(host)?;
    let directory = host.directory()?;
    let (servers, machine) = (old_servers(&old_files(&directory)), ThisMachine::default());
    let words = Vec::from_iter(container.command().into_iter().map(str::to_owned));
    let mut options = match command::kube_ovn_script(&words, container.text("/Config/WorkingDir")) {
        Some(script) => {
            let old = examine(host, container, &script)?;
            kube_ovn::options(&old, &servers, &present, &machine)
        }
        None => command::options(&words),
    };
    let missing = container
        .variables_in_command()
        .filter(|it| !present.contains_key(*it));
    options.unknown.extend(missing.map(|name| {
        format!("the container's command sets {name}, which the new server lacks until you add it to the set command")
    }));
    options.may_hide_tls |=
        options.is_guess && with_values(&container.variables(), tls_enabled) == Ok(true);
    let migration = Migration::of(&servers, &options, &present, &machine);
    apply(
        host,
        migration,
        Some(container.text("/Id")),
        &mut std::io::stderr(),
    )?;
    finish(host, true)
}

/// Gives the settings file back what an earlier take-over has derived, and returns the operator's settings.
fn begin(host: &ThisHost) -> Result<Values> {
    let present = present_values(host)?;
    host.edit(|config| {
        config.restore_derived();
        Ok(present)
    })
}

/// Writes the record of a take-over that has passed.
fn finish(host: &ThisHost, is_migration: bool) -> Result<()> {
    host.edit(|config| {
        config.record_take_over(&host.choose(config)?, host.is_service(), is_migration);
        Ok(())
    })
}

/// Looks at a container that runs Kube-OVN's script. Blocks.
fn examine(host: &ThisHost, container: &Container, script: &Path) -> Result<OldContainer> {
    let (file, variables) = (host.config()?.file, container.variables());
    // Unless it runs in the host's network, any sockets at its ports are those of another program.
    let has_other_network = container.text("/HostConfig/NetworkMode") != "host";
    let sockets = if container.get("/State/Running") == false || has_other_network {
        Default::default()
    } else {
        let own = sockets::of_container(container);
        kube_ovn::ports(&variables).map(|port| sockets::at_port(port, &own))
    };
    let mounts = container
        .list("/Mounts")
        .filter_map(|it| it["Destination"].as_str());
    Ok(OldContainer {
        variables,
        sockets,
        mount: command::mount_over(script, mounts).map(str::to_owned),
        recorded: derived::listen(&file, container.text("/Id")),
    })
}

/// Adds the settings to the settings file, and lists them in `output`. Fails for a refusal.
fn apply(
    host: &ThisHost,
    migration: Migration,
    container: Option<&str>,
    output: &mut dyn Write,
) -> Result<()> {
    let mut earlier = derived::tls(&host.config()?.file);
    earlier.retain(|_, _| migration.may_lack_keys());
    if migration.follows_rows {
        earlier.remove(settings::PLAINTEXT);
    }
    let present = Values::from_iter(earlier.clone().into_iter().chain(migration.present.clone()));
    let migration = &migration.keeping(earlier, &present);
    host.edit(|Config { file, .. }| {
        migration
            .values
            .iter()
            .for_each(|(name, value)| file.set(name, value));
        if !migration.is_refused() {
            derived::record(file, migration, container);
        }
        Ok(())
    })?;
    if !migration.values.is_empty() {
        let lines = migration
            .values
            .iter()
            .map(|(name, value)| assignment(name, &text::value(value)));
        let lines = Vec::from_iter(lines).join("\n  ");
        // A closed terminal must not stop the start.
        let _ = writeln!(
            output,
            "{} now has these settings of the old servers:\n  {lines}",
            host.settings_file.display()
        );
    }
    ensure!(!migration.is_refused(), refusal::text(migration));
    migration
        .causes
        .iter()
        .chain(&migration.warnings)
        .for_each(|it| warn(it));
    Ok(())
}

/// Returns the operator's settings. An empty value decides nothing.
pub fn present_values(host: &ThisHost) -> Result<Values> {
    let mut config = host.config()?;
    config.check_syntax()?;
    config.restore_derived();
    let mut values = host.values_with(&config)?;
    values.retain(|name, value| !value.trim().is_empty() || variables::may_be_empty(name));
    values.retain(|name, value| !derived::is_derived(&config.file, name, value));
    Ok(values)
}

/// Returns the databases of other servers in a directory. Blocks.
pub fn old_files(directory: &Path) -> Vec<ExistingFile> {
    let mut files: Vec<ExistingFile> = ExistingFile::all(directory);
    // The rows of a backup describe another host.
    files.retain(|file| !copied::is_unserved(&Disk, &file.path).unwrap_or(false));
    files
}

/// Returns the files that the row `SSL` names, or `None` if there is no such row.
pub fn ssl_row(file: &ExistingFile) -> Option<Keys> {
    rows(file.version()?, "SSL").next().map(|row| Keys {
        key: row.text("private_key"),
        certificate: row.text("certificate"),
        ca: row.text("ca_cert"),
    })
}

fn old_servers(files: &[ExistingFile]) -> [OldServer; 2] {
    IcDatabase::BOTH
        .map(|database| old_server(database, files.iter().find(|it| it.database == database)))
}

fn old_server(database: IcDatabase, file: Option<&ExistingFile>) -> OldServer {
    let version = file.and_then(ExistingFile::version);
    let tls = file.and_then(ExistingFile::tls_rows);
    let table = |name: &'static str| version.into_iter().flat_map(move |it| rows(it, name));
    OldServer {
        database,
        has_rows: version.is_some(),
        targets: tls
            .iter()
            .flat_map(|it| it.targets())
            .map(str::to_owned)
            .collect(),
        ssl_row: file.and_then(ssl_row),
        // Kube-OVN gives each of its switches a subnet. A server that has yet to join may get such switches.
        is_plain_ovn: version.is_some()
            && !table("Transit_Switch").any(|it| it.pairs("external_ids").contains_key("subnet")),
        members: file
            .and_then(ExistingFile::member)
            .map(addresses)
            .unwrap_or_default(),
    }
}

#[derive(Default)]
struct ThisMachine {
    /// The names that have been waited for, so that a silent name server delays each only once.
    looked_up: RefCell<BTreeSet<Host>>,
}

impl Machine for ThisMachine {
    fn resolve(&self, host: &Host) -> Option<IpAddr> {
        host.ip().or_else(|| {
            if self.looked_up.borrow_mut().insert(host.clone()) {
                // A failure leaves the name unresolved.
                let _ = program::block_on(names::resolve_all(vec![host], LOOKUP_TIMEOUT));
            }
            names::listen_address(host)
                .ok()
                .or(names::addresses(host).into_iter().min())
        })
    }

    fn has_address(&self, address: IpAddr) -> bool {
        own_address(settings::LISTEN, address).is_ok()
    }

    fn is_same_file(&self, a: &str, b: &str) -> bool {
        let read = |path: &str| {
            Some(Path::new(path))
                .filter(|it| it.is_file())
                .and_then(|it| store::read_bytes(it).ok()?)
        };
        a == b || read(a).is_some_and(|bytes| read(b) == Some(bytes))
    }

    fn can_load(&self, keys: &Keys) -> bool {
        let names = settings::KEYS.map(str::to_owned);
        let values = Values::from_iter(names.into_iter().zip(keys.paths().map(str::to_owned)));
        let files = with_values(&values, |it| key_files(&KeyFlags::default(), it));
        files.is_ok_and(|it| Tls::load(it).is_ok())
    }
}

/// Returns the Raft addresses in a member's file, its own first.
pub fn addresses(file: &Replayed) -> Vec<String> {
    let mut all: Vec<String> = vec![file.header.identity.local_address.clone()];
    all.extend(
        file.servers()
            .into_iter()
            .flat_map(|it| it.values().cloned()),
    );
    if let LogStart::Joining { remote_addresses } = &file.header.origin {
        all.extend(remote_addresses.iter().cloned());
    }
    all
}
