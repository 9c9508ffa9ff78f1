//! `ovn-ic-db pki`: creates a CA with keys and certificates, issues additional ones, and renews them.

mod ca;
mod existing;
mod files;
mod renewal;

use std::io::ErrorKind;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, anyhow, bail, ensure};
use ic_client::exit;
use ovsdb_daemon::program;
use ovsdb_util::text::shell_word;
use time::{Duration, OffsetDateTime};

use crate::command_line::PkiFlags;
use crate::screen_output::print_unchanged;
use ca::{Ca, Usage};
use files::{Content, NewFiles};

/// The common name in the servers' certificate, which is the file `cert`.
const SERVER_NAME: &str = "ovn-ic-db";
/// Remaining validity of the CA below which the command warns, even if the certificates expire before.
const CA_WARNING_TIME: Duration = Duration::days(90);

/// Runs the command. Returns its exit status.
pub fn main(flags: &PkiFlags) -> Result<ExitCode, ExitCode> {
    run(flags).map_err(exit::failure)?;
    Ok(ExitCode::SUCCESS)
}

fn run(flags: &PkiFlags) -> anyhow::Result<()> {
    let directory = &flags.directory;
    for (name, usage) in named(flags) {
        check_name(name, usage)?;
    }
    if flags.may_exist && directory.join("cacert").exists() {
        let missing = existing::without_existing(flags)?;
        if !named(&missing).is_empty() {
            return run(&missing);
        }
        print_unchanged(&format!("{} has these certificates", directory.display()));
        return Ok(());
    }
    let now = OffsetDateTime::now_utc();
    let expiry = now + Duration::days(flags.days.into());
    let renews = flags.renew || flags.renew_ca;
    // Without a name, there is nothing to add, and the error names the file that exists.
    let is_new = !renews && (named(flags).is_empty() || !directory.join("cacert").exists());
    let ca = match is_new {
        true => Ca::new(expiry).context("cannot create the CA")?,
        false if flags.renew_ca => read_ca(directory)?.renewed(expiry)?,
        false => read_ca(directory)?,
    };
    let (end, quoted) = (ca.expiry.date(), shell_word(directory));
    let extend = format!("extend the CA with \"ovn-ic-db pki {quoted} --renew-ca\"");
    ensure!(
        ca.expiry > now,
        "the CA expired on {end}; nothing was changed; {extend}"
    );
    let text = if renews {
        renewal::renew(flags, &ca, expiry)?
    } else {
        create(flags, &ca, expiry, is_new)?
    };
    program::print(&format!(
        "{text}\nThe certificates are valid until {}, the CA until {end}.\n\
         {}/cakey is the CA's private key. Keep it off the nodes and zones.\n\
         It is only needed to add a zone and to renew.\n",
        expiry.min(ca.expiry).date(),
        directory.display()
    ));
    if ca.expiry < expiry.max(now + CA_WARNING_TIME) {
        let warning = format!(
            "warning: the CA expires on {end}, and no certificate is valid beyond that; {extend}, \
             and give the new files to all nodes and zones before that day"
        );
        program::notice(&warning);
    }
    Ok(())
}

/// Returns the names of `--name` and `--client`, each with the usage of a new certificate.
fn named(flags: &PkiFlags) -> Vec<(&str, Usage)> {
    let both = flags.name.iter().map(|it| (&**it, Usage::ServerAndClient));
    let clients = flags.client.iter().map(|it| (&**it, Usage::Client));
    both.chain(clients).collect()
}

/// Reads the CA of a directory.
fn read_ca(directory: &Path) -> anyhow::Result<Ca> {
    let read = |name: &str, advice: &str| {
        let path = directory.join(name);
        std::fs::read(&path).map_err(|error| match error.kind() {
            ErrorKind::NotFound => anyhow!("{}: does not exist; {advice}", path.display()),
            _ => anyhow!("{}: cannot be read: {error}", path.display()),
        })
    };
    let certificates = read("cacert", "name a directory that this command has created")?;
    let key = read(
        "cakey",
        "copy the CA's private key back for this command; if it is lost, create a new CA in another directory",
    )?;
    Ca::parse(&key, &certificates).with_context(|| directory.display().to_string())
}

/// Writes a key and a certificate for each name. For a new CA, also writes the CA's files and the nodes' key and
/// certificate. Returns the lines that tell the user what the files are for.
fn create(
    flags: &PkiFlags,
    ca: &Ca,
    expiry: OffsetDateTime,
    is_new: bool,
) -> anyhow::Result<String> {
    if let Some(name) = flags.client.iter().find(|it| flags.name.contains(it)) {
        bail!("{name} is given to both --client and --name; for a zone, use only --client");
    }
    let issue = |name: &str, usage| {
        let pair = ca.issue(name, usage, expiry);
        pair.with_context(|| format!("cannot create the certificate {name}"))
    };
    let directory = flags.directory.display();
    let mut files = NewFiles::in_directory(&flags.directory);
    let mut text = String::new();
    if is_new {
        let own = issue(SERVER_NAME, Usage::ServerAndClient)?;
        files.add("cacert", Content::Certificate(ca.certificates_pem()));
        files.add("cakey", Content::Key(ca.key_pem()));
        files.add("key", Content::ServerKey(own.key));
        files.add("cert", Content::Certificate(own.certificate));
        text += &format!("{directory}/key and {directory}/cert: for the nodes\n");
    }
    for (name, usage) in named(flags) {
        let pair = issue(name, usage)?;
        let [key, certificate] = ["key", "cert"].map(|kind| format!("{name}.{kind}"));
        files.add(&key, Content::Key(pair.key));
        files.add(&certificate, Content::Certificate(pair.certificate));
        text += &format!("{directory}/{key} and {directory}/{certificate}: for {name}\n");
    }
    files.write()?;
    text += &format!("{directory}/cacert: CA certificate for all nodes and zones\n");
    Ok(text)
}

/// Checks that a name can be used in file names.
fn check_name(name: &str, usage: Usage) -> anyhow::Result<()> {
    let flag = match usage {
        Usage::Client => "--client",
        Usage::ServerAndClient => "--name",
    };
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let is_valid = !name.is_empty()
        && name.len() <= 64
        && !name.starts_with('.')
        && name.chars().all(is_allowed);
    ensure!(
        is_valid,
        "{flag}={name}: must consist of letters, digits, \"-\", \"_\" and \".\""
    );
    Ok(())
}
