//! The paths of the programs.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, ensure};

/// The program to start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    /// Debian's `ovsdb-server`, or the one in `OVSDB_SERVER_BIN`.
    OvsdbServer,
    /// `ovn-ic-db ovsdb-server`, from `OVN_IC_DB_BIN` or the target directory.
    OvnIcDb,
}

/// The variable that sets the number of a server's worker threads.
pub const WORKER_THREADS: &str = "TOKIO_WORKER_THREADS";

static HAS_DEFAULT_WORKERS: AtomicBool = AtomicBool::new(false);

/// Lets all servers that start from now on choose their number of workers, as a benchmark needs.
pub fn use_default_workers() {
    HAS_DEFAULT_WORKERS.store(true, Ordering::Relaxed);
}

/// Returns the variable that gives a server the workers that it has on a large host. A small test machine would
/// otherwise run all sessions on one thread, and hide their races.
pub(crate) fn workers() -> Option<(&'static str, &'static str)> {
    (!HAS_DEFAULT_WORKERS.load(Ordering::Relaxed)).then_some((WORKER_THREADS, "4"))
}

/// Finds an executable in `PATH` or in the directories of system programs.
///
/// # Errors
/// If there is no such program. The error names the Debian package to install.
pub fn require(program: &str, debian_package: &str) -> Result<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .chain(["/usr/sbin", "/usr/bin", "/sbin", "/bin"].map(PathBuf::from))
        .map(|dir| dir.join(program))
        .find(|candidate| candidate.is_file())
        .with_context(|| format!("{program} is missing: apt-get install {debian_package}"))
}

/// Returns the executable of a program under test.
///
/// # Errors
/// If it does not exist. The error says how to get it.
pub fn executable(program: Program) -> Result<PathBuf> {
    match program {
        Program::OvsdbServer => match std::env::var_os("OVSDB_SERVER_BIN") {
            Some(path) => Ok(path.into()),
            None => require("ovsdb-server", "openvswitch-common"),
        },
        Program::OvnIcDb => {
            if let Some(path) = std::env::var_os("OVN_IC_DB_BIN") {
                return Ok(path.into());
            }
            built("ovn-ic-db").context("build it first: cargo build -p ovn-ic-db")
        }
    }
}

/// Returns the ovn-ic-db of an earlier version.
///
/// # Errors
/// If none is named. The error says how to get it.
pub fn earlier_ovn_ic_db() -> Result<PathBuf> {
    let path = std::env::var_os("EARLIER_OVN_IC_DB");
    path.map(PathBuf::from)
        .context("EARLIER_OVN_IC_DB does not name a program: run make upgrade-test")
}

/// Returns the `ovsdb-server` of Open vSwitch 3.5.
///
/// # Errors
/// If it does not exist. The error says how to get it.
pub fn newer_ovsdb_server() -> Result<PathBuf> {
    unpacked("ovsdb-3.5/ovsdb-server", "unpack-newer-ovsdb.sh")
}

/// Returns a file that a script of `tests/kit/setup` unpacks into the target folder.
///
/// # Errors
/// If it does not exist. The error names the script.
pub fn unpacked(file: &str, script: &str) -> Result<PathBuf> {
    let test: PathBuf = std::env::current_exe().context("cannot find the path of the test")?;
    test.ancestors()
        .map(|dir| dir.join(file))
        .find(|candidate| candidate.exists())
        .with_context(|| format!("{file} is missing: run tests/kit/setup/{script}"))
}

/// Returns a program of this workspace that was built with the test.
///
/// # Errors
/// If the program was not built.
pub fn built(program: &str) -> Result<PathBuf> {
    // The path of a test is target/PROFILE/deps/NAME-HASH, or target/PROFILE/NAME.
    let test = std::env::current_exe().context("cannot find the path of the test")?;
    test.ancestors()
        .skip(1)
        .take(2)
        .map(|dir| dir.join(program))
        .find(|candidate| candidate.is_file())
        .with_context(|| format!("no {program} near {}", test.display()))
}

/// Returns the interpreter of the virtual environment that `tests/kit/setup/install-python.sh` has created in the target
/// directory, or the one in `OVN_IC_DB_PYTHON`.
///
/// # Errors
/// If there is none. The error says how to get it.
pub fn python_environment() -> Result<PathBuf> {
    if let Some(named) = std::env::var_os("OVN_IC_DB_PYTHON") {
        return Ok(named.into());
    }
    // The path of a test is target/PROFILE/deps/NAME-HASH, or target/PLATFORM/PROFILE/deps/NAME-HASH.
    let test = std::env::current_exe().context("the path of the test")?;
    test.ancestors()
        .skip(2)
        .take(3)
        .map(|folder| folder.join("python/bin/python"))
        .find(|candidate| candidate.is_file())
        .with_context(|| {
            let test = test.display();
            format!("no virtual environment in the target folder of {test}: make packages")
        })
}

/// Runs a tool of Open vSwitch or OVN. Returns its output, or an error with its message if it fails.
pub fn tool<S: AsRef<OsStr>>(name: &str, arguments: impl IntoIterator<Item = S>) -> Result<String> {
    let package = if name.starts_with("ovn-ic") {
        "ovn-ic"
    } else {
        "openvswitch-common"
    };
    let output = Command::new(require(name, package)?)
        .args(arguments)
        .output()?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{name}: {}: {said}", output.status);
    Ok(String::from_utf8(output.stdout)?)
}
