//! `ovn-ic-db pki`: creates a CA with keys and certificates, for testing TLS.

mod authority;
mod files;

use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;

use crate::command_line::PkiFlags;
use authority::{Authority, KeyPairPem};
use files::{Content, NewFiles};
use ovsdb_daemon::program;

/// Runs the command. Returns its exit status.
pub fn main(flags: &PkiFlags) -> ExitCode {
    match create(flags) {
        Ok(text) => program::print(&text),
        Err(error) => program::fail(&format!("{error:#}"), ExitCode::FAILURE),
    }
}

/// Creates the files. Returns a text that describes them and how to use them.
fn create(flags: &PkiFlags) -> anyhow::Result<String> {
    let directory = &flags.directory;
    for name in &flags.name {
        check_name(name)?;
    }
    let authority = Authority::new(flags.days).context("cannot create the CA")?;
    let issue = |name: &str| -> anyhow::Result<KeyPairPem> {
        let pair = authority.issue(name, flags.days);
        pair.with_context(|| format!("cannot create the certificate {name}"))
    };
    let own = issue("ovn-ic-db")?;
    let mut files = NewFiles::in_directory(directory);
    files.add("cakey", Content::Key(authority.key_pem()));
    files.add("cacert", Content::Certificate(authority.certificate_pem()));
    files.add("key", Content::ServerKey(own.key));
    files.add("cert", Content::Certificate(own.certificate));
    for name in &flags.name {
        let pair = issue(name)?;
        files.add(&format!("{name}.key"), Content::Key(pair.key));
        files.add(
            &format!("{name}.cert"),
            Content::Certificate(pair.certificate),
        );
    }
    files.write()?;
    Ok(usage(directory, &flags.name))
}

/// Checks that a name can be used in file names.
fn check_name(name: &str) -> anyhow::Result<()> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let is_valid = !name.is_empty()
        && name.len() <= 64
        && !name.starts_with('.')
        && name.chars().all(is_allowed);
    anyhow::ensure!(
        is_valid,
        "--name={name}: must consist of letters, digits, \"-\", \"_\" and \".\""
    );
    Ok(())
}

/// Describes the created files, and how to use them.
fn usage(directory: &Path, names: &[String]) -> String {
    let directory = directory.display();
    let mut text = format!(
        "{directory}/key and {directory}/cert: key and certificate for servers and clients\n\
         {directory}/cacert: CA certificate for servers and clients\n\
         {directory}/cakey: private key of the CA, to be kept secret\n"
    );
    for name in names {
        text.push_str(&format!(
            "{directory}/{name}.key and {directory}/{name}.cert\n"
        ));
    }
    text.push_str(&format!(
        "\nENABLE_SSL=true ovn-ic-db run -p {directory}/key -c {directory}/cert -C {directory}/cacert\n\
         ovn-ic-nbctl --db=ssl:127.0.0.1:6645 -p {directory}/key -c {directory}/cert -C {directory}/cacert ts-list\n"
    ));
    text
}
