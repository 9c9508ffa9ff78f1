//! The scripts behind `make test`.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use test_harness::process::output_of;
use test_harness::programs::require;
use test_harness::repository;

const SETUP: &str = "tests/kit/setup";

/// Runs a script of the repository in a tree whose other programs are stand-ins. The call that contains `failing` fails,
/// and the packages in `missing` cannot be installed. Returns whether the script succeeds, and its output.
fn run(script: &str, failing: &str, missing: &str, require_all: &str) -> Result<(bool, String)> {
    let tree = tempfile::tempdir()?;
    let setup = tree.path().join(SETUP);
    fs::create_dir_all(&setup)?;
    symlink(
        repository().join(SETUP).join("needs.txt"),
        setup.join("needs.txt"),
    )?;
    fs::create_dir(tree.path().join(".ci"))?;
    symlink(repository().join(script), tree.path().join(script))?;
    let programs = "cargo docker make nextest install-packages.sh install-python.sh make-bases.sh unpack-newer-ovsdb.sh";
    for name in programs.split(' ') {
        symlink(
            repository().join("tests/system/ovn/stand-in.sh"),
            setup.join(name),
        )?;
    }
    let output = Command::new(tree.path().join(script))
        .arg("nextest")
        .env_clear()
        .env("PATH", format!("{}:/usr/bin:/bin", setup.display()))
        .envs([
            ("FAILING", failing),
            ("MISSING", missing),
            ("REQUIRE_ALL", require_all),
        ])
        .output()?;
    Ok((output.status.success(), String::from_utf8(output.stdout)?))
}

fn make_test(failing: &str, missing: &str, require_all: &str) -> Result<(bool, String)> {
    run(
        &format!("{SETUP}/run-tests.sh"),
        failing,
        missing,
        require_all,
    )
}

#[test]
fn tests_that_lack_something_are_named_last_unless_all_are_required() -> Result<()> {
    for (failing, missing, left_out) in [
        ("docker version", "", "docker::"),
        ("make-bases", "", "docker::"),
        ("install-python", "", "ovn::python_idl::"),
        ("unpack-newer", "", "ovn::world::"),
        ("install-packages", " gpg faketime", "ovn::cluster::clock::"),
        ("install-packages", " ovn-ic", "ovn::"),
    ] {
        let (succeeded, text) = make_test(failing, missing, "0")?;
        let (_, rest) = text.split_once("nextest run").context(text.clone())?;
        let (filter, report) = rest.split_once('\n').context("no report")?;
        ensure!(
            succeeded && filter.contains(left_out) && !text.contains("lint"),
            "{text}"
        );
        ensure!(report.contains(&format!("  {left_out}*\n")), "{text}");
        ensure!(
            report.contains("  ovn::*") == (left_out == "ovn::"),
            "{text}"
        );
        ensure!(!make_test(failing, missing, "1")?.0, "{failing}");
    }
    Ok(())
}

#[test]
fn cargo_runs_the_tests_if_nextest_cannot_be_built() -> Result<()> {
    let (succeeded, text) = make_test("test-runner", " faketime", "0")?;
    ensure!(
        succeeded && text.contains("--exact --skip=ovn::cluster::clock::a\n"),
        "{text}"
    );
    Ok(())
}

#[test]
fn failed_test_fails_the_run() -> Result<()> {
    for failing in ["doctests", "nextest run"] {
        ensure!(!make_test(failing, "", "0")?.0, "{failing}");
    }
    Ok(())
}

#[test]
fn ci_fails_with_any_of_its_steps() -> Result<()> {
    for failing in ["lint", "base-images", "REQUIRE_ALL=1", "nothing"] {
        let (succeeded, text) = run(".ci/run", failing, "", "0")?;
        ensure!(succeeded == (failing == "nothing"), "{failing}: {text}");
    }
    Ok(())
}

/// A renamed test would otherwise fail on the machines that cannot run it.
#[test]
fn each_need_names_existing_tests() -> Result<()> {
    let tests = output_of(Command::new(std::env::current_exe()?).arg("--list"))?;
    let needs = fs::read_to_string(repository().join(SETUP).join("needs.txt"))?;
    let mut unknown: Vec<&str> = needs
        .split_whitespace()
        .filter(|it| {
            matches!(
                it.split_once("::"),
                Some(("docker" | "namespaces" | "ovn" | "root", _))
            )
        })
        .collect();
    unknown.retain(|prefix| !tests.lines().any(|it| it.starts_with(prefix)));
    // The chart's tests exist for one CPU only.
    unknown.retain(|prefix| cfg!(target_arch = "x86_64") || *prefix != "ovn::helm_chart::");
    ensure!(unknown.is_empty(), "{unknown:?}");
    Ok(())
}

#[test]
fn scripts_pass_shellcheck() -> Result<()> {
    // Each script names its shell, and many have no extension. A copy of the sources may have no Git repository.
    let mut search = Command::new("grep");
    search.current_dir(repository());
    search.args(["-rlIzP", r"\A#(!.*sh\b| shellcheck shell=)"]);
    search.args([".git", "dist", "target"].map(|it| format!("--exclude-dir={it}")));
    let scripts = output_of(&mut search)?;
    ensure!(scripts.contains("packaging/deb/postinst"), "{scripts}");
    let mut command = Command::new(require("shellcheck", "shellcheck")?);
    command.current_dir(repository());
    command.arg("--external-sources").args(scripts.lines());
    output_of(&mut command).map(drop)
}
