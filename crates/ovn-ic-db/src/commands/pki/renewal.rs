//! `ovn-ic-db pki --renew`.
//!
//! Renewal keeps the existing keys. So a single rename replaces a certificate, a server never sees a key and a
//! certificate that do not match, and no secret has to be copied again.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use time::OffsetDateTime;

use super::ca::Ca;
use super::files::replace_certificate;
use super::{SERVER_NAME, named};
use crate::command_line::PkiFlags;

/// Replaces the certificates that the flags select, once all new ones are made. Returns a text that names them.
pub fn renew(flags: &PkiFlags, ca: &Ca, expiry: OffsetDateTime) -> anyhow::Result<String> {
    let directory = &flags.directory;
    let (paths, advice) = match named(flags).as_slice() {
        [] => (all_certificates(directory)?, "--name selects the others"),
        names => (
            names
                .iter()
                .map(|(name, _)| certificate_of(directory, name))
                .collect::<Vec<_>>(),
            "--client without --renew adds a zone",
        ),
    };
    let mut renewed = Vec::new();
    if flags.renew_ca {
        renewed.push((directory.join("cacert"), ca.certificates_pem()));
    }
    for path in paths {
        let old = fs::read(&path).map_err(anyhow::Error::from);
        let new = old.and_then(|old| ca.renew(&old, expiry));
        let new = new.map_err(|error| {
            let path = path.display();
            anyhow::anyhow!("{path}: cannot be renewed: {error:#}; nothing was changed; {advice}")
        })?;
        renewed.push((path, new));
    }
    ensure!(
        !renewed.is_empty(),
        "{}: contains neither cert nor a file NAME.cert; copy the certificates to renew there",
        directory.display()
    );
    let mut text = String::new();
    for (path, certificate) in &renewed {
        replace_certificate(path, certificate)
            .with_context(|| format!("{text}{}: cannot be replaced", path.display()))?;
        text += &format!("{}: renewed\n", path.display());
    }
    if !flags.client.is_empty() {
        text += "Each certificate keeps its usage: one from --name is still valid for a server.\n";
    }
    Ok(text + "Copy each file to where it is used. The keys stay, and nodes need no restart.\n")
}

/// Returns the paths of `cert` and of all files `NAME.cert`.
fn all_certificates(directory: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let entries = fs::read_dir(directory).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let entries = entries.with_context(|| format!("{}: cannot be read", directory.display()))?;
    let mut paths: Vec<_> = entries.iter().map(fs::DirEntry::path).collect();
    paths.retain(|path| path.ends_with("cert") || path.extension().is_some_and(|it| it == "cert"));
    paths.sort();
    Ok(paths)
}

fn certificate_of(directory: &Path, name: &str) -> PathBuf {
    let path = directory.join(format!("{name}.cert"));
    if name == SERVER_NAME && !path.exists() {
        directory.join("cert")
    } else {
        path
    }
}
