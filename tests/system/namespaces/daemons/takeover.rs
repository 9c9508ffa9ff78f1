//! Compares who can write to the servers of the real `ovn-ctl`, and to the server that takes over from them.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use test_harness::namespace::{Isolation, Namespace};
use test_harness::process::output_of;
use test_harness::programs::{Program, executable, require, unpacked};
use test_harness::wait::eventually;

const FUNCTIONS: &str = include_str!("takeover.sh");
const INSECURE: &str = "--db-ic-DB-create-insecure-remote=yes";
const KEYS: &str = "--ovn-ic-DB-db-ssl-key=@a/key --ovn-ic-DB-db-ssl-cert=@a/cert --ovn-ic-DB-db-ssl-ca-cert=@a/cacert";

/// Checks each line of a table. Its columns are the options of `ovn-ctl`, the targets, the CA of the row `SSL`, the
/// number of clients that could write, and a part of the refusal, which is empty if none is expected.
///
/// After `RUNNING` or `STOPPED`, the options are those in the script of Kube-OVN's container, which the take-over cannot
/// read. The word says how it finds the container. With `SILENT` as well, its probe reaches no socket.
///
/// With `LATE`, the servers get their rows while they run. With `KEPT`, the take-over or the refusal's first command
/// shuts out no client, and may add loopback.
pub fn check_table(table: &str) -> Result<()> {
    table
        .lines()
        .try_for_each(|line| check(line, None).context(line.to_owned()))
}

/// Checks that the units of Debian's package in this directory need no decision.
pub fn check_units(directory: &Path) -> Result<()> {
    check("INSECURE | | | 6 |", Some(directory))
}

fn check(line: &str, units: Option<&Path>) -> Result<()> {
    require("ovn-ic-nbctl", "ovn-common")?;
    let (is_running, is_stopped) = (line.contains("RUNNING"), line.contains("STOPPED"));
    let is_silent = line.contains("SILENT");
    let (are_rows_late, are_clients_kept) = (line.contains("LATE"), line.contains("KEPT"));
    let words = ["RUNNING", "STOPPED", "SILENT", "LATE", "KEPT"];
    let line = words
        .iter()
        .fold(line.to_owned(), |line, it| line.replace(it, ""));
    let line = line.replace("INSECURE", INSECURE).replace("KEYS", KEYS);
    let [options, targets, ca, count, cause] = Vec::from_iter(line.split('|').map(str::trim))[..]
    else {
        anyhow::bail!("a line needs five columns");
    };
    let (directory, program) = (
        tempfile::tempdir()?,
        executable(Program::OvnIcDb)?.canonicalize()?,
    );
    let kinds = [Isolation::Network, Isolation::Processes, Isolation::Mounts];
    let host = Namespace::create(&kinds, "mount -t proc proc /proc")?;
    host.ip("link set lo up\naddress add 192.0.2.1/32 dev lo\naddress add 192.0.2.2/32 dev lo\n")?;
    let run = |script: &str| {
        let mut command = host.command("bash");
        command.args(["-ec", &format!("cd \"$0\"\n{FUNCTIONS}\n{script}")]);
        command.envs(units.map(|it| ("UNITS", it)));
        command.envs((is_running || is_stopped).then_some(("IPV6_ADDRESS", "[::1]")));
        output_of(command.arg(directory.path()).env("PROGRAM", &program))
    };

    if are_rows_late {
        run(&format!(
            "start_old '{options}' '' '{ca}'; set_targets '{targets}'"
        ))?;
    } else {
        run(&format!("start_old '{options}' '{targets}' '{ca}'"))?;
    }
    let before = eventually(|| {
        let writers = run("print_writers")?;
        ensure!(writers.lines().count().to_string() == count, "{writers}");
        Ok(writers)
    })?;
    if !is_running {
        run("stop_old")?;
    }

    let migrate = match units {
        Some(_) => "migrate_units \"$UNITS\" 2>&1",
        None if is_silent => "without_loopback migrate_container true 2>&1",
        None if is_running => "migrate_container true 2>&1",
        None if is_stopped => "migrate_container false 2>&1",
        None => "ovn-ic-db-node migrate <options 2>&1",
    };
    if !cause.is_empty() {
        // Repeating the command is no decision.
        let said = run(&format!(
            "for _ in 1 2; do {migrate} && exit 1; [ $? = 1 ]; done"
        ))?;
        ensure!(said.contains(cause), "{said}");
        run(&format!(
            "{} </dev/null",
            said.split('`').nth(1).context("no command")?
        ))?;
    }
    run(migrate)?;
    if is_running {
        // A start that is repeated after an interruption finds the servers stopped.
        run("stop_old; migrate_container false 2>&1")?;
    }
    run("\"$PROGRAM\" run --config settings &>new.log &")?;
    eventually(|| run("\"$PROGRAM\" health --run-dir . || ! cat new.log"))?;
    eventually(|| {
        let after = run("print_writers")?;
        // A certificate gains nothing where plaintext was accepted.
        let could_write = |client: &str| {
            let place = client.rsplit_once(' ').unwrap_or_default().0;
            before.contains(client) || before.contains(&format!("{place} plaintext"))
        };
        let is_right = match cause {
            "" if !are_clients_kept => {
                after.lines().all(could_write) && before.lines().all(|it| after.contains(it))
            }
            _ => {
                !after.is_empty()
                    && after
                        .lines()
                        .all(|it| could_write(it) || it.contains("127.0.0.1"))
            }
        };
        let is_right =
            is_right && (!are_clients_kept || before.lines().all(|it| after.contains(it)));
        ensure!(is_right, "before:\n{before}after:\n{after}");
        Ok(())
    })
}

#[test]
fn same_clients_can_write_or_the_start_is_refused() -> Result<()> {
    check_table(
        "INSECURE --db_ic_DB_addr=192.0.2.1 |                                     |   | 2 |
        KEYS                                | pssl:PORT                           | b | 6 |
        INSECURE --db-ic-nb-addr=192.0.2.1  |                                     |   | 4 | differ
                                            | nb/pssl:6645 sb/ptcp:6646:192.0.2.1 | a | 4 |",
    )
}

#[test]
fn same_clients_can_write_after_the_container_of_kube_ovn() -> Result<()> {
    check_table("RUNNING SILENT INSECURE | pssl:1PORT | a | 6 |")
}

#[test]
fn installed_units_of_debian_are_known() -> Result<()> {
    check_units(Path::new("/lib/systemd/system"))
}

#[test]
fn units_of_debian_13_are_known() -> Result<()> {
    check_units(&unpacked(
        "ovsdb-3.5/root/usr/lib/systemd/system",
        "unpack-newer-ovsdb.sh",
    )?)
}
