//! What tests take from their environment, so that they give the same result on every machine.

use std::env;
use std::io::{Write, stderr};
use std::net::{Ipv6Addr, TcpListener};
use std::path::PathBuf;

use anyhow::{Context, Result};

/// Maximum length of a `TMPDIR` for sockets, in bytes. A socket's address has 107, and the tests need the rest.
const MAX_TEMP_DIR: usize = 32;

/// Returns the seed for a random test, which is that of the property tests. `.cargo/config.toml` sets it. If Cargo has
/// not started the test, it is 0.
///
/// # Errors
/// If the variable is not a number.
pub fn seed() -> Result<u64> {
    const VARIABLE: &str = "PROPTEST_RNG_SEED";
    env::var(VARIABLE).map_or(Ok(0), |text| text.parse().context(VARIABLE))
}

/// Returns the parent for temporary directories with Unix sockets: `TMPDIR`, or `/tmp` if that is too long.
#[must_use]
pub fn short_temp_dir() -> PathBuf {
    let directory = env::temp_dir();
    if directory.as_os_str().len() <= MAX_TEMP_DIR {
        directory
    } else {
        PathBuf::from("/tmp")
    }
}

/// Returns whether a test must skip its use of `::1`, which many containers lack, and prints the reason if so.
///
/// # Panics
/// If the address is missing and `REQUIRE_ALL` is set.
#[must_use]
pub fn must_skip_ipv6() -> bool {
    let Err(error) = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)) else {
        return false;
    };
    let reason = format!("this machine lacks the address ::1 ({error})");
    let requires_all = env::var("REQUIRE_ALL").is_ok_and(|it| !matches!(&*it, "" | "0"));
    assert!(!requires_all, "REQUIRE_ALL is set, but {reason}");
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    // The test runner would hide the output of `eprintln!`, because the test passes.
    let _ = writeln!(stderr(), "{test}: IPv6 is skipped, as {reason}");
    true
}
