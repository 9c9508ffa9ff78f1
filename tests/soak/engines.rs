//! Tests with Docker and Podman on a private host, so that the containers can really use host networking.

use anyhow::{Result, ensure};
use test_harness::process;
use test_harness::programs::{Program, executable, require};
use test_harness::repository;

fn follow(script: &str, engine: &str) -> Result<()> {
    let mut command = process::command(&[], require("unshare", "util-linux")?);
    command.args(["--net", "--mount", "--pid", "--fork", "--kill-child"]);
    command.args(["--mount-proc", "bash"]);
    command.arg(repository().join("tests/soak").join(script));
    command.arg(executable(Program::OvnIcDb)?);
    let output = command.arg(engine).output()?;
    ensure!(
        output.status.success(),
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

#[test]
#[ignore = "needs Podman: make soak"]
fn podman_runs_the_quick_start_and_starts_at_boot() -> Result<()> {
    follow("engines.sh", "podman")
}

#[test]
#[ignore = "starts a Docker daemon: make soak"]
fn docker_replaces_a_failing_container_and_a_lost_image() -> Result<()> {
    follow("engines.sh", "docker")
}

#[test]
#[ignore = "starts a Docker daemon: make soak"]
fn old_containers_of_any_name_stay_stopped_until_a_rollback() -> Result<()> {
    follow("engines.sh", "old_containers")
}

#[test]
#[ignore = "starts a Docker daemon and a registry: make soak"]
fn release_is_pushed_for_both_architectures() -> Result<()> {
    require("docker-registry", "docker-registry")?;
    follow("publish.sh", "docker")
}
