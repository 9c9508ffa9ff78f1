//! Explains a key file that the check of a new container does not find, although the host may have it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use ovsdb_file::resolve;
use ovsdb_util::text;

use super::{ThisHost, edit, migration};
use crate::commands::config::Forecast;
use crate::preflight::files::ExistingFile;

/// The files by which Docker and Podman mark a container.
const MARKS: [&str; 2] = ["/.dockerenv", "/run/.containerenv"];
/// The mount points that the engines add by themselves.
const OF_ENGINE: &str =
    "/dev /etc/hostname /etc/hosts /etc/resolv.conf /proc /run/.containerenv /run/secrets /sys";
pub const VARIABLES: &str = "OVN_IC_DB_PRIVATE_KEY, OVN_IC_DB_CERTIFICATE and OVN_IC_DB_CA_CERT";

/// Replaces the errors about such files, or warns of them if the server would start nevertheless. Blocks.
pub fn explain(host: &ThisHost, forecast: &mut Forecast) {
    if host.is_service() || !MARKS.iter().any(|it| Path::new(it).exists()) {
        return;
    }
    if let (Ok(table), Some((files, are_of_rows))) = (
        std::fs::read_to_string("/proc/self/mountinfo"),
        key_files(host),
    ) {
        add_explanation(&files, are_of_rows, &mount_points(&table), forecast);
    }
}

/// Returns the files that the server needs for TLS, and whether the rows name them.
pub fn key_files(host: &ThisHost) -> Option<(Vec<PathBuf>, bool)> {
    if let Some(tls) = edit::resolve(&host.server_values().ok()?).ok()?.tls {
        let files = tls.files;
        return Some((vec![files.key, files.certificate, files.authorities], false));
    }
    let mut files = Vec::new();
    for file in ExistingFile::all(&host.directory().ok()?) {
        if let (Some(keys), Some(config)) = (migration::ssl_row(&file), file.tls_rows())
            && config.rows().has_tls()
        {
            files.extend(keys.paths().map(PathBuf::from));
        }
    }
    Some((files, true))
}

/// Returns the mount points in the kernel's table that come from options of the container.
fn mount_points(table: &str) -> BTreeSet<String> {
    let all = table.lines().filter_map(|it| it.split(' ').nth(4));
    all.filter(|it| {
        *it != "/"
            && !OF_ENGINE
                .split(' ')
                .any(|own| Path::new(it).starts_with(own))
    })
    .map(|it| it.replace("\\040", " "))
    .collect()
}

/// Returns whether a file is missing, and its place, or that of the file that it links to, is in no mount.
fn is_unmounted(file: &Path, mounts: &BTreeSet<String>) -> bool {
    let target = resolve(file);
    let nearest = target.ancestors().find_map(|it| it.canonicalize().ok());
    file.is_absolute()
        && matches!(file.try_exists(), Ok(false))
        && nearest.is_some_and(|place| !mounts.iter().any(|it| place.starts_with(it)))
}

fn add_explanation(
    files: &[PathBuf],
    are_of_rows: bool,
    mounts: &BTreeSet<String>,
    forecast: &mut Forecast,
) {
    let missing = files.iter().filter(|it| is_unmounted(it, mounts));
    let missing = Vec::from_iter(missing.map(|it| text::path(it)));
    let Some(first) = missing.first() else {
        return;
    };
    let count = forecast.errors.len();
    forecast
        .errors
        .retain(|error| !missing.iter().any(|it| error.contains(it)));
    let is_fatal = forecast.errors.len() < count;
    let step = match (are_of_rows, is_fatal) {
        (false, _) => format!("set {VARIABLES} to the copies"),
        (true, true) => format!(
            "name the copies in the row SSL. Or name them in {VARIABLES}, and set ENABLE_SSL=true"
        ),
        (true, false) => {
            "name the copies in the row SSL. Until then, no client can use TLS".to_owned()
        }
    };
    let mounts = Vec::from_iter(mounts.iter().map(|it| text::value(it))).join(", ");
    let message = format!(
        "the container cannot see {first}, as it mounts only {mounts}. Copy the keys to /etc/ovn/tls, and {step}"
    );
    if is_fatal {
        forecast.errors.push(message);
    } else {
        forecast.warnings.push(message);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_outside_the_mounts_is_explained() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let root = directory.path().canonicalize()?;
        std::fs::create_dir(root.join("mounted"))?;
        std::fs::write(root.join("present"), "")?;
        std::os::unix::fs::symlink("../keys/key", root.join("mounted/link"))?;
        let mounts = BTreeSet::from([text::path(&root.join("mounted"))]);
        for (name, is_explained) in [
            ("keys/key", true),
            ("mounted/link", true),
            ("mounted/tls/key", false),
            ("present", false),
        ] {
            let (files, mut forecast) = ([root.join(name)], Forecast::default());
            add_explanation(&files, true, &mounts, &mut forecast);
            assert_eq!(forecast.warnings.len(), usize::from(is_explained), "{name}");
            forecast
                .errors
                .push(format!("{}: cannot be read", files[0].display()));
            add_explanation(&files, false, &mounts, &mut forecast);
            assert_eq!(forecast.errors.len(), 1);
            assert_eq!(
                forecast.errors[0].contains("mounted. Copy the keys to /etc/ovn/tls"),
                is_explained,
                "{name}"
            );
        }
        Ok(())
    }

    #[test]
    fn mounts_of_the_engine_are_left_out() {
        let table = [
            "/",
            "/proc/sys",
            "/etc/hosts",
            "/etc/ovn",
            "/srv/my\\040keys",
        ]
        .map(|it| format!("2 1 8:1 /a {it} rw - ext4 /dev/a rw"));
        assert_eq!(
            Vec::from_iter(mount_points(&table.join("\n"))),
            ["/etc/ovn", "/srv/my keys"]
        );
    }
}
