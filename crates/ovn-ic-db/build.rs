//! Adds the commit to the version, and links jemalloc's settings into the program.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

/// Freed memory returns to the system after 0.1 s instead of 10 s. A growing message buffer frees several times its
/// final size, so with the default, peers that send endless messages triple the peak.
///
/// All threads share one arena behind their own caches. Tasks move between threads, so with an arena for each thread,
/// long-lived rows spread over partly used pages in all of them, and resident memory creeps up under a steady load.
/// Buffers from 256 KiB on have a second arena. `src/allocator.rs` can have them returned at once. One
/// background thread serves both, because jemalloc retries in a busy loop if it cannot start a second one.
///
/// The settings are linked in, as `cargo install --git` does not read the Cargo configuration of the sources.
const JEMALLOC_SETTINGS: &str =
    "dirty_decay_ms:100,narenas:1,oversize_threshold:262144,max_background_threads:1";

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
    link_jemalloc_settings()
}

fn link_jemalloc_settings() -> Result<(), Box<dyn Error>> {
    let source = Path::new(&env::var("OUT_DIR")?).join("settings.c");
    // This definition takes precedence over jemalloc's weak symbol, if the linker is made to include it.
    let definition = format!("const char *_rjem_malloc_conf = \"{JEMALLOC_SETTINGS}\";\n");
    fs::write(&source, definition)?;
    cc::Build::new()
        .file(source)
        .link_lib_modifier("+whole-archive")
        .try_compile("allocator_settings")?;
    Ok(())
}

/// Returns the commit of the sources, or `None` if they are not in a repository of their own.
fn commit(directory: &Path) -> Option<String> {
    // Sources from an archive can be in the repository of another project.
    let repository = directory.join("../../.git");
    if !repository.exists() {
        return None;
    }
    let commit = commit_from_git(directory).or_else(|| commit_from_files(&repository))?;
    commit.get(..COMMIT_LENGTH).map(str::to_owned)
}

fn commit_from_git(directory: &Path) -> Option<String> {
    // Each commit changes the first file. The others exist only for some kinds of checkouts.
    for name in ["logs/HEAD", "HEAD"] {
        let path = git(directory, &["rev-parse", "--git-path", name])?;
        let path = directory.join(path);
        if path.exists() {
            println!("cargo::rerun-if-changed={}", path.display());
        }
    }
    git(directory, &["rev-parse", "HEAD"])
}

/// Reads the commit without `git`. Docker's build stage lacks that program, and has only these files of the repository.
fn commit_from_files(repository: &Path) -> Option<String> {
    let read = |name: &str| {
        let path = repository.join(name);
        let text = fs::read_to_string(&path).ok()?;
        println!("cargo::rerun-if-changed={}", path.display());
        Some(text.trim().to_owned())
    };
    let head = read("HEAD")?;
    let Some(branch) = head.strip_prefix("ref: ") else {
        return Some(head);
    };
    read(branch).or_else(|| {
        let packed = read("packed-refs")?;
        let mut references = packed.lines().filter_map(|line| line.split_once(' '));
        let (commit, _) = references.find(|(_, name)| *name == branch)?;
        Some(commit.to_owned())
    })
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
