//! The steps that the node script takes without the helper.

use super::*;

/// Runs the script's functions with a Podman that can only inspect. Returns the output, the exit status and the calls.
fn run(inspected: &str, commands: &str) -> Result<String> {
    let (functions, _) = NODE_SCRIPT
        .split_once("\ncommand=${1-}")
        .context("no main part")?;
    Host::with(&[])?.run(&format!(
        r#"touch calls boot.service; ({functions}
        engine=podman boot_unit=./boot.service
        docker() {{ [ $1 = container ] || {{ echo "$1 has failed"; return 125; }}; echo '{inspected}'; }}
        systemctl() {{ echo "$1 $2" >>calls; }}
        helper() {{ echo "$1 $2" >>calls; }}
        remove_pid_files() {{ :; }}
        {commands}); echo "status $?"; cat calls"#
    ))
}

#[test]
fn failed_command_counts_if_the_container_has_ended() -> Result<()> {
    for (verb, status, is_done) in [
        ("stop", "exited", true),
        ("stop", "stopped", true),
        ("stop", "", true),
        ("stop", "running", false),
        ("stop", "stopping", false),
        ("rm --force", "", true),
        ("rm --force", "exited", false),
    ] {
        let said = run(status, &format!("end_container ovn-ic-db {verb}; true"))?;
        let expected = if is_done {
            "status 0\n"
        } else {
            "has failed\nstatus 1\n"
        };
        assert!(said.ends_with(expected), "{verb}, {status}: {said}");
    }
    Ok(())
}

#[test]
fn boot_unit_is_active_while_the_container_runs() -> Result<()> {
    assert!(run("running", "activate_boot_unit")?.contains("start boot.service"));
    assert!(!run("exited", "activate_boot_unit")?.contains("start"));
    assert!(run("exited", "status=running; stop_container")?.contains("stop boot.service"));
    Ok(())
}

#[test]
fn policy_is_read_before_it_is_changed() -> Result<()> {
    for (policy, is_warned) in [
        ("no", false),
        ("", false),
        ("on-failure", false),
        ("always", true),
    ] {
        let said = run(policy, "set_policy old no")?;
        assert!(said.ends_with("status 0\n"), "{said}");
        assert_eq!(
            said.contains("keeps the restart policy"),
            is_warned,
            "{said}"
        );
    }
    assert!(run("always", "engine=docker; set_policy old no")?.ends_with("status 1\n"));
    Ok(())
}

#[test]
fn moved_files_are_synced_by_old_coreutils() -> Result<()> {
    let commands =
        "sync() { [ $# = 0 ] && echo synced; }; mkdir to; moved_to=to; move_away ./boot.service";
    assert_eq!(run("", commands)?, "synced\nstatus 0\n");
    Ok(())
}

/// The script ignores `SIGPIPE`, and so do its children. A writer then prints an error if its reader ends early.
#[test]
fn no_pipe_has_a_reader_that_ends_early() {
    let scripts = [NODE_SCRIPT, &survey::script("files").expect("a question")].concat();
    for reader in scripts.replace("||", ";").split('|').map(str::trim_start) {
        let words = Vec::from_iter(reader.split_whitespace().take(2));
        let ends_early = match words[..] {
            ["grep", flags] => flags.starts_with('-') && flags.contains(['q', 'm']),
            [program, ..] => program == "head",
            [] => false,
        };
        assert!(!ends_early, "{reader}");
    }
}
