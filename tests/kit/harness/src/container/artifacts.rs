//! The images and the Debian packages under test, built by the scripts of a release.
//!
//! The first test that needs one builds it, while the others wait for a file lock. It is kept until an input changes.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use super::docker::docker;
use crate::process::output_of;
use crate::programs::{Program, executable, require};
use crate::repository;

/// The files and directories of the repository that go into the images and the packages, besides the program.
const INPUTS: [&str; 4] = ["Dockerfile", "LICENSE", "docker", "packaging"];

/// The images under test.
#[derive(Clone, Debug)]
pub struct Images {
    /// The full image.
    pub ours: String,
    /// The same image under a second tag, as the target of an upgrade.
    pub second: String,
    /// The image without a shell and OVN's client programs.
    pub minimal: String,
}

/// Returns the name of a base image of `tests/kit/setup/make-bases.sh`, and builds the image if it is missing.
///
/// # Errors
/// If the build fails.
pub fn base_image(base: &str) -> Result<String> {
    let script = repository().join("tests/kit/setup/make-bases.sh");
    Ok(output_of(Command::new(script).arg(base))?.trim().to_owned())
}

/// Returns the images under test, and builds them if they are missing.
///
/// # Errors
/// If Docker or another program is missing, or the build fails.
pub fn images() -> Result<Images> {
    let program = executable(Program::OvnIcDb)?;
    // Checkouts that share a Docker daemon must not remove each other's images.
    let mut checkout = DefaultHasher::new();
    program.hash(&mut checkout);
    let prefix = format!("ovn-ic-db-test:{:x}", checkout.finish());
    let ours = format!("{prefix}-{}", fingerprint(&program)?);
    let (second, minimal) = (format!("{ours}-second"), format!("{ours}-minimal"));

    let _lock = lock(&program.with_file_name(".images.lock"))?;
    if docker(&["image", "inspect", &ours, &second, &minimal]).is_err() {
        let format = "--format={{.Repository}}:{{.Tag}}";
        for outdated in docker(&["image", "ls", format, &format!("{prefix}-*")])?.lines() {
            // Docker does not remove an image that a container uses. The next build removes it.
            let _ = docker(&["image", "rm", outdated]);
        }
        let work = tempfile::tempdir()?;
        let mut build = Command::new(repository().join("docker/make-image.sh"));
        build.arg("--both").arg(strip(&program, work.path())?);
        output_of(build.arg(&ours).env("BASE", base_image("product")?))?;
        docker(&["tag", &ours, &second])?;
    }
    Ok(Images {
        ours,
        second,
        minimal,
    })
}

/// Returns a directory with the package in two versions, `0.0.1.deb` and `0.0.2.deb`, and builds them if they are
/// missing.
///
/// # Errors
/// If a program is missing, or the build fails.
pub fn packages() -> Result<PathBuf> {
    // Repacking takes a fraction of the time of a second build.
    const REPACK: &str = "dpkg-deb --raw-extract 0.0.1.deb files
        sed -i 's/^Version: .*/Version: 0.0.2/' files/DEBIAN/control
        dpkg-deb --root-owner-group -Znone --build files 0.0.2.deb
        rm -r files ovn-ic-db";

    let program = executable(Program::OvnIcDb)?;
    let cache = program.with_file_name("test-packages");
    let directory = cache.join(fingerprint(&program)?);
    let _lock = lock(&program.with_file_name(".packages.lock"))?;
    if !directory.exists() {
        if cache.exists() {
            fs::remove_dir_all(&cache)?;
        }
        let work = cache.join("unfinished");
        fs::create_dir_all(&work)?;
        let package = make_package(&strip(&program, &work)?, "none", &work)?;
        fs::rename(package, work.join("0.0.1.deb"))?;
        output_of(Command::new("sh").args(["-ec", REPACK]).current_dir(&work))?;
        fs::rename(work, &directory)?;
    }
    Ok(directory.canonicalize()?)
}

/// Builds a package of version 0.0.1 in a directory, with one of the compressors of `dpkg-deb`. Returns its path.
///
/// # Errors
/// If the program or a tool is missing.
pub fn make_package(program: &Path, compressor: &str, directory: &Path) -> Result<PathBuf> {
    let mut build = Command::new(repository().join("packaging/make-deb.sh"));
    build.arg(program).arg(directory).env("VERSION", "0.0.1");
    build.env("DPKG_DEB_COMPRESSOR_TYPE", compressor);
    Ok(output_of(&mut build)?.trim().into())
}

fn lock(path: &Path) -> Result<File> {
    let file = File::create(path).with_context(|| path.display().to_string())?;
    file.lock()?;
    Ok(file)
}

/// Copies the program without its symbols, which are a quarter of what each installation of a test build would write.
fn strip(program: &Path, directory: &Path) -> Result<PathBuf> {
    let copy = directory.join("ovn-ic-db");
    let mut strip = Command::new(require("strip", "binutils")?);
    output_of(strip.arg(program).arg("-o").arg(&copy))?;
    Ok(copy)
}

/// Returns a name that changes with any input. Like `make`, it goes by file times, as reading the program is slow.
fn fingerprint(program: &Path) -> Result<String> {
    let mut hasher = DefaultHasher::new();
    let mut pending = Vec::from(INPUTS.map(|name| repository().join(name)));
    pending.push(program.to_owned());
    while let Some(path) = pending.pop() {
        let metadata = fs::metadata(&path).with_context(|| path.display().to_string())?;
        if metadata.is_dir() {
            for entry in fs::read_dir(&path)? {
                pending.push(entry?.path());
            }
            pending.sort();
        } else {
            (path, metadata.len(), metadata.modified()?).hash(&mut hasher);
        }
    }
    Ok(format!("{:x}", hasher.finish()))
}
