//! The scripts behind `make test`.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use test_harness::process::output_of;
use test_harness::programs::require;
use test_harness::repository;

/// Runs the steps of `make test` without Docker, and with stand-ins for the Makefile and the runner. Returns whether
/// they succeed, and their output.
fn run_without_docker(
    failing_target: &str,
    runner: &str,
    require_all: &str,
) -> Result<(bool, String)> {
    let directory = tempfile::tempdir()?;
    let makefile = directory.path().join("Makefile");
    fs::write(&makefile, format!("%:\n\ttest $@ != {failing_target}\n"))?;
    let make = format!("make -C {}", directory.path().display());
    let no_daemon = format!("unix://{}/docker.sock", directory.path().display());
    let output = Command::new(repository().join("tests/kit/setup/run-tests.sh"))
        .arg(runner)
        .envs([("MAKE", make.as_str()), ("REQUIRE_ALL", require_all)])
        .env("DOCKER_HOST", no_daemon)
        .env_remove("DOCKER_CONTEXT")
        .env_remove("MAKEFLAGS")
        .output()?;
    Ok((output.status.success(), String::from_utf8(output.stdout)?))
}

#[test]
fn missing_docker_is_named_first_and_last_and_other_tests_run() -> Result<()> {
    let (succeeded, text) = run_without_docker("none", "echo", "0")?;
    ensure!(
        succeeded && text.starts_with("This machine lacks:"),
        "{text}"
    );
    ensure!(text.ends_with(" tests/system/docker\n"), "{text}");
    ensure!(
        text.contains("- (binary(system) & test(/^docker::/))"),
        "{text}"
    );
    ensure!(
        !text.contains("^ovn::") && !text.contains("base-images"),
        "{text}"
    );
    Ok(())
}

#[test]
fn leaving_out_fails_where_all_tests_are_required() -> Result<()> {
    let (succeeded, text) = run_without_docker("none", "echo", "1")?;
    ensure!(!succeeded && text.contains("Docker"), "{text}");
    Ok(())
}

#[test]
fn failed_lint_or_test_fails_the_run() -> Result<()> {
    for (target, runner) in [("lint", "true"), ("packages", "true"), ("none", "false")] {
        let (succeeded, text) = run_without_docker(target, runner, "0")?;
        ensure!(!succeeded, "{target}: {text}");
    }
    Ok(())
}

#[test]
fn scripts_pass_shellcheck() -> Result<()> {
    let mut command = Command::new(require("shellcheck", "shellcheck")?);
    command.current_dir(repository());
    command.args(["--external-sources", ".ci/run", "packaging/ovn-ic-db-node"]);
    command.args(["packaging/archive/install", "packaging/archive/uninstall"]);
    let of_harness = [
        "manual/stand-ins/docker",
        "manual/stand-ins/ssh",
        "packets/on.sh",
    ];
    command.args(of_harness.map(|it| format!("tests/kit/harness/src/{it}")));
    command.arg("tests/system/namespaces/daemons/no-time-limits.sh");
    for directory in [
        ".github",
        "benches",
        "packaging",
        "tests/kit/setup",
        "tests/soak",
    ] {
        for entry in fs::read_dir(repository().join(directory))? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "sh") {
                command.arg(path);
            }
        }
    }
    output_of(&mut command).map(drop)
}
