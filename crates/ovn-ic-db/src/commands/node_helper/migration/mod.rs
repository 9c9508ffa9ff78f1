//! `migrate`: configures a node to serve the files of `ovn-ctl` in the same way as `ovsdb-server` did.

pub mod options;
mod settings;

use std::path::Path;
use std::process::ExitCode;

use anyhow::{Result, bail, ensure};
use ic_files::backup::copied;
use ic_settings::file::{assignment, store};
use ic_settings::tls_rows::TlsConfig;
use ovsdb_daemon::program;
use ovsdb_engine::Version;
use ovsdb_file::Disk;
use ovsdb_raft::file::{LogStart, Replayed};

use self::options::Options;
use self::settings::{Migration, OldServer};
use crate::commands::restore::rows;
use crate::preflight::files::ExistingFile;

/// The exit status if the new server would accept clients that the old ones did not.
const MORE_OPEN: u8 = 10;
const LISTEN: &str = "OVN_IC_DB_LISTEN";

/// Adds the settings to the file at `path`, except for those that it has. `options` has the variables of the old unit.
pub fn migrate(path: &Path, directory: &Path, options: &[u8]) -> Result<ExitCode> {
    let mut files: Vec<ExistingFile> = ExistingFile::all(directory);
    // The rows of a backup describe another host.
    files.retain(|file| !copied::is_unserved(&Disk, &file.path).unwrap_or(false));
    let servers: Vec<OldServer> = files.iter().filter_map(old_server).collect();
    let options: Options = Options::parse(&String::from_utf8_lossy(options));
    let Migration {
        mut values,
        gaps,
        drops_tls,
    } = Migration::of(&servers, &options);
    // Debian's package asks for a decision when it is installed, but on other hosts this is the only chance. The setting
    // stays unset, so that repeating the command does not count as a decision.
    let needs_decision = options.is_rpm_host
        && !gaps.is_empty()
        && super::read(path)?.file.line_of(LISTEN).is_none();
    let proposal = needs_decision.then(|| values.remove(LISTEN).unwrap_or("127.0.0.1".to_owned()));
    let is_tls_decided = store::edit(path, |file| {
        settings::remove_already_set(&mut values, &file.values());
        values
            .iter()
            .for_each(|(name, value)| file.set(name, value));
        Ok(file.line_of("OVN_IC_DB_PLAINTEXT").is_some())
    })?;
    if !values.is_empty() {
        let lines = values.iter().map(|(name, value)| assignment(name, value));
        let lines: String = lines.map(|line| format!("  {line}\n")).collect();
        let path = path.display();
        program::print(&format!(
            "{path} now has these settings of the old servers:\n{lines}"
        ));
    }
    gaps.iter().for_each(|gap| super::warn(gap));
    ensure!(
        is_tls_decided || !drops_tls,
        "the server would accept clients without TLS, so it was not started"
    );
    if let Some(addresses) = proposal {
        bail!(
            "the server could accept clients that the old ones did not, so it was not started. Check the warnings, \
             and choose its addresses, for example with `ovn-ic-db-node set {LISTEN}={addresses}`"
        );
    }
    Ok(ExitCode::from(if gaps.is_empty() { 0 } else { MORE_OPEN }))
}

/// Returns what a file shows of its server, or `None` if it is damaged.
fn old_server(file: &ExistingFile) -> Option<OldServer> {
    let contents = file.contents.as_ref().ok()?;
    let version: Option<&Version> = contents.version.as_ref();
    let tls: Option<TlsConfig> = version.map(|it| TlsConfig::read(file.database, it.clone()));
    let mut switches = version
        .into_iter()
        .flat_map(|it| rows(it, "Transit_Switch"));
    Some(OldServer {
        database: file.database,
        targets: tls
            .iter()
            .flat_map(TlsConfig::targets)
            .map(str::to_owned)
            .collect(),
        has_ssl_row: tls.is_some_and(|it| it.has_ssl_row),
        // Kube-OVN gives each of its switches a subnet. A server that has yet to join may get such switches.
        is_plain_ovn: version.is_some()
            && !switches.any(|it| it.pairs("external_ids").contains_key("subnet")),
        members: file.member().map(addresses).unwrap_or_default(),
    })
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
