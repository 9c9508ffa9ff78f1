//! Adds the commit to the version, and gives the linker the layout of a release build.

use std::env;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Number of characters of the commit in the version.
const COMMIT_LENGTH: usize = 12;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    let directory = PathBuf::from(env::var("CARGO_MANIFEST_DIR")?);
    let number = env::var("CARGO_PKG_VERSION")?;
    let version = match commit(&directory) {
        Some(commit) => format!("{number} ({commit})"),
        None => number,
    };
    // `cargo run` passes this variable on, and the program warns about unknown ones with its own prefix.
    println!("cargo::rustc-env=PROGRAM_VERSION={version}");
    let layout = directory.join("../../packaging/layout/servers.ld");
    let argument = format!("-T{}", layout.display());
    println!("cargo::rerun-if-changed={}", layout.display());
    println!("cargo::rerun-if-env-changed=WITHOUT_LAYOUT");
    if env::var("PROFILE")? == "release" && env::var_os("WITHOUT_LAYOUT").is_none() {
        match linker_accepts(&argument)? {
            true => println!("cargo::rustc-link-arg-bins={argument}"),
            false => println!("cargo::warning=cannot link with {argument}: linking without it"),
        }
    }
    Ok(())
}

/// Returns whether an empty program links with this argument. gold and mold do not understand the layout.
fn linker_accepts(argument: &str) -> Result<bool, Box<dyn Error>> {
    let output = Command::new(env::var("RUSTC")?)
        .args(["-", "--test", "--target", &env::var("TARGET")?])
        .args(["--out-dir", &env::var("OUT_DIR")?])
        .args(env::var("CARGO_ENCODED_RUSTFLAGS")?.split_terminator('\x1f'))
        .args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")))
        .arg(format!("-Clink-arg={argument}"))
        .output()?;
    Ok(output.status.success())
}

/// Returns the commit of the sources, or `None` if they are not in a repository of their own or `git` is missing.
fn commit(directory: &Path) -> Option<String> {
    // Sources from an archive can be in the repository of another project.
    if !directory.join("../../.git").exists() {
        return None;
    }
    // Each commit changes the first file. The others exist only for some kinds of checkouts.
    for name in ["logs/HEAD", "HEAD"] {
        let path = git(directory, &["rev-parse", "--git-path", name])?;
        let path = directory.join(path);
        if path.exists() {
            println!("cargo::rerun-if-changed={}", path.display());
        }
    }
    let mut commit = git(directory, &["rev-parse", "HEAD"])?;
    commit.truncate(COMMIT_LENGTH);
    Some(commit)
}

fn git(directory: &Path, arguments: &[&str]) -> Option<String> {
    let output = Command::new("git")
        .current_dir(directory)
        .args(arguments)
        .output()
        .ok()
        .filter(|output| output.status.success())?;
    let text = String::from_utf8(output.stdout).ok()?;
    Some(text.trim().to_owned())
}
