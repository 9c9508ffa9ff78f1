//! The image under test. It is built once, with the same files as in `make image`.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::docker::{docker, run};
use crate::programs::{Program, executable, require};

/// Returns the name of the image. Each build has its own tag, and removes those of earlier builds. So checkouts that share
/// a Docker daemon need different names.
fn name() -> String {
    std::env::var("OVN_IC_DB_TEST_IMAGE").unwrap_or_else(|_| "ovn-ic-db-test".to_owned())
}

/// The images that tests use.
#[derive(Clone, Debug)]
pub struct Images {
    /// The image under test.
    pub ours: String,
    /// The same image under a second tag, as the target of an upgrade.
    pub second: String,
    /// The image without a shell and OVN's client programs.
    pub minimal: String,
    /// Debian 12 with its programs. Its `ovn-ctl` and `ovsdb-server` are those of the `ovn-ic-db` container
    /// that ovn-ic-db replaces.
    pub debian: String,
}

/// Builds the images that do not exist yet. Other processes wait for the end of the build.
///
/// # Errors
/// If Docker or another program is missing, or the build fails.
pub fn images() -> Result<Images> {
    docker(&["version"]).context("cannot reach the Docker daemon: start it first")?;
    let dir = crate::repository().join("docker");
    let program = executable(Program::OvnIcDb)?;
    let beside = program.parent().context("the program's directory")?;
    let lock = File::create(beside.join(".image.lock"))?;
    lock.lock()?;
    let make_base = dir.join("make-base.sh");
    let debian = script(&make_base, &[], ("RELEASE", "bookworm"))?;
    let base = script(&make_base, &[], ("RELEASE", "trixie"))?;
    let tag = format!("{}:{}", name(), fingerprint(&dir, &program, &base)?);
    let second = format!("{tag}-second");
    let minimal = format!("{tag}-minimal");
    if docker(&["image", "inspect", &second, &minimal]).is_err() {
        remove_older()?;
        let program = program.to_str().context("UTF-8")?;
        let make_image = dir.join("make-image.sh");
        let base = ("BASE", base.as_str());
        script(&make_image, &[program, &tag, &second], base)?;
        script(&make_image, &["--minimal", program, &minimal], base)?;
    }
    Ok(Images {
        ours: tag,
        second,
        minimal,
        debian,
    })
}

fn script(path: &Path, arguments: &[&str], (name, value): (&str, &str)) -> Result<String> {
    let mut command = Command::new(path);
    let output = command.args(arguments).env(name, value).output()?;
    ensure!(
        output.status.success(),
        "{}: {}",
        path.display(),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// Returns a tag that depends on all files of the image.
fn fingerprint(dir: &Path, program: &Path, base: &str) -> Result<String> {
    require("sha256sum", "coreutils")?;
    let names = [
        "../Dockerfile",
        "../packaging/make-notices.sh",
        "../packaging/ovn-ic-db-node",
        "collect.sh",
        "start-ic-db.sh",
        "ovn-ic-healthcheck.sh",
        "clean-ic-az-db.sh",
        "make-image.sh",
    ];
    let mut files: Vec<PathBuf> = names.iter().map(|name| dir.join(name)).collect();
    files.push(program.to_owned());
    let files = files
        .iter()
        .map(|path| path.to_str().context("UTF-8"))
        .collect::<Result<Vec<&str>>>()?;
    let sums = run("sha256sum", "coreutils", &files)?;
    let sums = sums.lines().filter_map(|line| line.get(..8));
    let base = base.rsplit(':').next().unwrap_or_default();
    let all: Vec<&str> = sums.chain([base]).collect();
    Ok(all.join("-"))
}

/// Removes the images of earlier builds.
fn remove_older() -> Result<()> {
    let format = "--format={{.Repository}}:{{.Tag}}";
    let listed = docker(&["image", "ls", format, &name()])?;
    for image in listed.lines() {
        // Docker does not remove an image that a container uses. The next build removes it.
        let _ = docker(&["image", "rm", image]);
    }
    Ok(())
}
