//! Each question's survey of a host, with its answer.

use super::*;

const DEBIAN: &str = "Wants=ovn-ovsdb-server-ic-nb.service\nExecStart=/bin/true";
const WRAPPER: &str = "# Replaces ovn-ctl\r\nExecStart=/usr/local/bin/start-ic.sh\r\n";
const NORTHBOUND: &str = "ovn-ovsdb-server-ic-nb";
/// Files have the replies of systemd.
const PROGRAMS: &str = r##"
    systemctl() {
        [ $1 = cat ] || { cat "$1" && grep -qxE 'active|enabled' "$1"; return; }
        for it in etc usr/lib; do
            [ ! -e "$it/systemd/system/$2" ] || { echo "# /$it/systemd/system/$2"; cat "$it/systemd/system/$2"; return; }
        done
    }"##;

impl Host {
    fn ask(&self, question: &str) -> Result<String> {
        let output = self.run(&format!("{PROGRAMS}\n{}", survey::script(question)?))?;
        Ok(survey::judge(
            &ThisHost::new(Path::new("file")),
            question,
            output.as_bytes(),
        )
        .unwrap_or_else(|it| format!("refused: {it}")))
    }
}

#[track_caller]
fn assert_says(said: &str, expected: &str) {
    assert!(
        said.contains(expected) && said.is_empty() == expected.is_empty(),
        "{said:?} instead of {expected:?}"
    );
}

#[test]
fn only_active_units_with_old_servers_are_an_objection() -> Result<()> {
    let (service, server) = (("usr/lib", SERVICE, DEBIAN), ("usr/lib", NORTHBOUND, OLD));
    let both = "\n  systemctl mask --runtime --now ovn-ic-db ovn-ovsdb-server-ic-nb\n";
    for (units, state, expected) in [
        (vec![service, server], "active", both),
        (vec![service, server], "activating", both),
        (vec![service, server], "failed", ""),
        (vec![service, server], "inactive", ""),
        (vec![service], "active", ""),
        (
            vec![("usr/lib", SERVICE, OLD)],
            "active",
            "--now ovn-ic-db\n",
        ),
        (
            vec![("usr/lib", SERVICE, OWN), server],
            "active",
            "--now ovn-ovsdb-server-ic-nb\n",
        ),
        (
            vec![("etc", "ovn-db@ic", OLD)],
            "active",
            "ovn-db@ic.service.d/zz-stop.conf",
        ),
        (vec![("etc", SERVICE, WRAPPER)], "active", ""),
        (
            vec![("etc", NORTHBOUND, "ExecStart=docker start ic")],
            "active",
            "",
        ),
    ] {
        let host = Host::with(&units)?;
        host.write("is-active", state)?;
        assert_says(&host.ask("active")?, expected);
    }
    Ok(())
}

#[test]
fn server_behind_a_script_is_found_by_its_process() -> Result<()> {
    let host = Host::with(&[("etc", SERVICE, WRAPPER)])?;
    host.write("proc/7/comm", "ovsdb-server\n")?;
    for (unit, expected) in [("ovsdb-server", ""), (SERVICE, "active: ovn-ic-db.")] {
        host.write(
            "proc/7/cgroup",
            &format!("0::/system.slice/{unit}.service\n"),
        )?;
        assert_says(&host.ask("active")?, expected);
    }
    // The same server in a system container is harmless.
    let namespaces = host.0.path().join("proc/7/ns");
    std::fs::create_dir(&namespaces)?;
    std::os::unix::fs::symlink("net:[2]", namespaces.join("net"))?;
    assert_says(&host.ask("active")?, "");
    Ok(())
}

#[test]
fn rollback_to_the_container_keeps_only_the_distributions_units_blocked() -> Result<()> {
    for (directory, text, stays) in [
        ("etc", WRAPPER, false),
        ("usr/lib", WRAPPER, false),
        ("nowhere", "", false),
        ("usr/lib", DEBIAN, true),
        ("usr/lib", OLD, true),
        ("usr/lib", OWN, true),
        ("etc", OLD, true),
        ("etc", "", true),
    ] {
        let host = Host::with(&[(directory, SERVICE, text)])?;
        host.block(true)?;
        let said = host.run(&host.ask("operators")?)?;
        assert_eq!(
            said.contains("systemctl enable ovn-ic-db"),
            text == WRAPPER,
            "{said}"
        );
        assert_eq!(
            host.blocked().contains(SERVICE),
            stays,
            "{directory}: {text}"
        );
        assert!(host.blocked().contains(NORTHBOUND));
    }
    Ok(())
}

#[test]
fn docker_is_silent_only_if_it_is_enabled_and_gives_no_list() -> Result<()> {
    for (state, active, ps, is_silent) in [
        ("enabled", "", "false", true),
        ("enabled", "", "true", false),
        ("enabled", "docker.socket", "true", true),
        ("disabled", "docker.socket", "true", false),
        ("disabled", "", "false", false),
        ("static", "", "false", false),
    ] {
        let programs = format!(
            "systemctl() {{ case $1 in is-enabled) echo {state} ;; *) [ \"$2 $3\" = 'is-active {active}' ] ;; esac; }}\ntimeout() {{ {ps}; }}"
        );
        let survey =
            Host::with(&[])?.run(&format!("{programs}\n{}", survey::script("policies")?))?;
        assert_eq!(
            survey.contains("docker silent\n"),
            is_silent,
            "{state} {active} {ps}"
        );
    }
    Ok(())
}
