//! `ovn-ic-db pki --may-exist`: finds out which keys a directory has already. That does not need the CA's private key,
//! which is kept elsewhere between its uses.

use std::fs;
use std::path::Path;

use anyhow::{Context, ensure};
use ovsdb_daemon::program;
use time::OffsetDateTime;

use super::ca::{Usage, check_issued};
use crate::command_line::PkiFlags;

/// Returns the flags of a command that creates only the missing keys.
///
/// # Errors
/// If the directory has files for a name that are not what the command would have created.
pub fn without_existing(flags: &PkiFlags) -> anyhow::Result<PkiFlags> {
    let missing = |names: &[String], usage| {
        let mut missing = Vec::new();
        for name in names {
            if !has_pair(&flags.directory, name, usage)? {
                missing.push(name.clone());
            }
        }
        anyhow::Ok(missing)
    };
    Ok(PkiFlags {
        client: missing(&flags.client, Usage::Client)?,
        name: missing(&flags.name, Usage::ServerAndClient)?,
        may_exist: false,
        ..flags.clone()
    })
}

/// Returns whether a directory has the key and the certificate for a name. Warns if that has expired.
fn has_pair(directory: &Path, name: &str, usage: Usage) -> anyhow::Result<bool> {
    let [key, certificate] = ["key", "cert"].map(|kind| directory.join(format!("{name}.{kind}")));
    if !key.exists() && !certificate.exists() {
        return Ok(false);
    }
    ensure!(
        key.exists() && certificate.exists(),
        "{}: has only one of {name}.key and {name}.cert; put the other one back, or remove it for a new key",
        directory.display()
    );
    let read =
        |path: &Path| fs::read(path).with_context(|| format!("{}: cannot be read", path.display()));
    let shown = certificate.display();
    let expiry = check_issued(
        &read(&certificate)?,
        &read(&directory.join("cacert"))?,
        usage,
    )
    .with_context(|| format!("{shown}: exists already and is not replaced"))?;
    if expiry < OffsetDateTime::now_utc() {
        let end = expiry.date();
        program::notice(&format!(
            "warning: {shown} expired on {end}; --renew renews it"
        ));
    }
    Ok(true)
}
