//! Finds out whether a server would start, without locking, creating or serving anything. Another server may run meanwhile.

pub mod files;
mod keys;
mod listen_hosts;
mod own_address;
mod ports;

use ic_settings::config::has_databases;
use ic_settings::directories::Directories;
use ic_settings::directories::choice::Choice;
use ic_settings::directories::host_data::{Decision, Host, Starter};
use ic_settings::{Settings, TlsSettings};
use ovsdb_daemon::settings::Environment;

/// The server that the next one replaces.
#[derive(Debug, Clone, Copy)]
pub enum Predecessor<'a> {
    None,
    /// A server that has not told its settings, so any port may be one of its own.
    Unknown,
    Known(&'a Settings),
}

/// What speaks against a start.
#[derive(Debug, Default)]
pub struct Objections {
    /// Reasons for which the server would exit, or would lack the data of the running one.
    pub errors: Vec<String>,
    pub warnings: Vec<String>,
    /// A certificate that has expired or is not valid yet. The server would start, but only plaintext would work.
    pub expiry: Option<String>,
}

/// Checks keys, directories, ports, and the `files` in the database directory of the settings. Blocks.
pub fn check(
    settings: &Settings,
    choice: &Choice,
    environment: &Environment<'_>,
    files: &[files::ExistingFile],
    predecessor: Predecessor<'_>,
) -> Objections {
    let mut found = Objections::default();
    match settings.tls.as_ref().map(TlsSettings::load) {
        Some(Ok(tls)) => found.expiry = tls.date_error().map(|it| it.to_string()),
        Some(Err(error)) => found.errors.push(error),
        None => {}
    }
    // Kubernetes mounts a secret in memory, but does so again for each start.
    if environment.get("KUBERNETES_SERVICE_HOST").is_none() {
        let files = settings.tls.as_ref().map(|it| &it.files);
        found.warnings.extend(files.and_then(keys::lost_at_reboot));
    }
    found.errors.extend(
        Directories::check(&settings.directories)
            .err()
            .map(|it| it.to_string()),
    );
    let directory_of = |it: &Settings| {
        Directories::look_for_databases(it.directories.databases.clone(), environment)
    };
    let directory = directory_of(settings);
    files::check(settings, files, &mut found);
    let is_served = !matches!(predecessor, Predecessor::None);
    let host = Host::read(settings, choice, &directory, is_served);
    match choice
        .check(Starter::Server)
        .map(|()| host.decide(Starter::Server))
    {
        Ok(Decision::Start) => {}
        Ok(Decision::Warn(conflict)) => found.warnings.push(conflict.to_string()),
        Ok(Decision::Refuse(conflict)) => found.errors.push(conflict.to_string()),
        Err(refusal) => found.errors.push(refusal.to_string()),
    }
    if let Predecessor::Known(running) = predecessor
        && has_databases(&directory_of(running))
        && !has_databases(&directory)
    {
        found.errors.push(format!(
            "{} has no databases; those of the running server are in {}. To change the directory, first stop the server and move them",
            directory.display(),
            directory_of(running).display()
        ));
    }
    found
        .warnings
        .extend(own_address::without_interface(settings));
    // No working server is stopped for one that the others cannot reach.
    let on_loopback = if is_served {
        &mut found.errors
    } else {
        &mut found.warnings
    };
    on_loopback.extend(own_address::on_loopback(settings));
    listen_hosts::check(settings, files, predecessor, &mut found);
    found
        .errors
        .extend(ports::check(settings, files, predecessor));
    found
}
