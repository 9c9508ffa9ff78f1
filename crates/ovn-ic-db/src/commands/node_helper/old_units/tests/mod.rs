mod questions;
mod script;

use std::fs;
use std::process::Command;

use tempfile::TempDir;

use super::*;

const OLD: &str = "ExecStart=/usr/share/ovn/scripts/ovn-ctl start_ic_ovsdb";
const OWN: &str = include_str!("../../../../../../../packaging/ovn-ic-db.service");
const NODE_SCRIPT: &str = include_str!("../../../../../../../packaging/ovn-ic-db-node");
/// Knows only whether a unit is active, so the script reads the units' files.
const SYSTEMCTL: &str = r#"systemctl() { echo "$*" >>calls; [ -e "active-${3-}" ]; }"#;

struct Host(TempDir);

impl Host {
    /// Takes each unit's directory, name and text.
    fn with(units: &[(&str, &str, &str)]) -> Result<Host> {
        let host = Host(tempfile::tempdir()?);
        for (directory, name, text) in units {
            host.write(&format!("{directory}/systemd/system/{name}.service"), text)?;
        }
        Ok(host)
    }

    fn write(&self, path: &str, text: &str) -> Result<()> {
        let path = self.0.path().join(path);
        fs::create_dir_all(ovsdb_file::parent_dir(&path))?;
        Ok(fs::write(path, text)?)
    }

    fn run(&self, script: &str) -> Result<String> {
        let mut shell = Command::new("sh");
        shell.args([
            "-c",
            &format!("exec 2>&1; {SYSTEMCTL}\n{script}"),
            "sh",
            ".",
        ]);
        let output = shell.current_dir(&self.0).output()?;
        assert!(output.status.success(), "{output:?}");
        Ok(String::from_utf8(output.stdout)?)
    }

    fn block(&self, has_dpkg: bool) -> Result<String> {
        let script = block_for(Path::new("/etc/ovn"));
        self.run(&format!("command() {{ {has_dpkg}; }}\n{script}"))
    }

    fn blocked(&self) -> String {
        let path = |unit| format!("etc/systemd/system/{unit}.service.d/zz-ovn-ic-db.conf");
        let units = UNITS.iter().map(|it| it.0);
        Vec::from_iter(units.filter(|it| self.0.path().join(path(*it)).exists())).join(" ")
    }
}

#[test]
fn only_units_of_old_servers_get_a_drop_in() -> Result<()> {
    let (old, archive) = (
        ("usr/lib", "ovn-ic-db", OLD),
        ("usr/local/lib", "ovn-ic-db", OWN),
    );
    let by_hand = |text| ("etc", "ovn-ic-db", text);
    let debians = "ovn-ic-db ovn-ovsdb-server-ic-nb ovn-ovsdb-server-ic-sb";
    for (units, has_dpkg, expected) in [
        (vec![], false, ""),
        (vec![], true, debians),
        (vec![archive], true, debians),
        (vec![old], false, "ovn-ic-db"),
        (
            vec![("lib", "ovn-db@", OLD)],
            false,
            "ovn-db@ic ovn-db@ic_nb ovn-db@ic_sb",
        ),
        (vec![archive], false, ""),
        (vec![archive, old], false, "ovn-ic-db"),
        (vec![("usr/lib", "ovn-ic-db", OWN)], true, debians),
        (
            vec![old, by_hand("ExecStart=/usr/bin/podman start -a ic")],
            false,
            "",
        ),
        (
            vec![
                old,
                by_hand("ExecStart=docker run ic /usr/bin/ovn-ic-db run"),
            ],
            false,
            "",
        ),
        (
            vec![old, by_hand("ExecStart=/opt/ovn-ic-db\r\n")],
            false,
            "",
        ),
        (
            vec![old, by_hand("ExecStart=ovn-ic-db-node start")],
            false,
            "",
        ),
    ] {
        let host = Host::with(&units)?;
        let said = host.block(has_dpkg)?;
        assert_eq!(host.blocked(), expected, "{units:?}");
        assert!(!said.contains("warning"), "{said}");
        assert_eq!(
            host.run("cat calls")?.contains("daemon-reload"),
            !expected.is_empty()
        );
        assert_eq!(host.block(has_dpkg)?, "");
        assert_eq!(host.run(&unblock())? + &host.blocked(), "");
    }
    Ok(())
}

#[test]
fn only_installed_old_units_are_announced() -> Result<()> {
    let server = "ovn-ovsdb-server-ic-nb";
    let archive = ("usr/local/lib", "ovn-ic-db", OWN);
    let edited = format!("{OWN}\n[Service]\nNice=5");
    let package = ("usr/lib", "ovn-ic-db", OWN);
    for (units, expected) in [
        (vec![], None),
        (vec![archive], None),
        (vec![package], None),
        (vec![package, ("etc", "ovn-ic-db", &edited)], None),
        (vec![("etc", server, "")], None),
        (vec![("lib", server, OLD)], Some(server)),
        (
            vec![archive, ("usr/lib", "ovn-ic-db", OLD)],
            Some("ovn-ic-db"),
        ),
    ] {
        let said = Host::with(&units)?.block(true)?;
        let line = |it| {
            format!(
                "Drop-ins keep these units from starting the old servers until a rollback: {it}.\n"
            )
        };
        assert_eq!(said, expected.map(line).unwrap_or_default(), "{units:?}");
    }
    Ok(())
}

#[test]
fn drop_ins_follow_the_directory_and_the_unit() -> Result<()> {
    let host = Host::with(&[])?;
    host.block(true)?;
    host.write(
        "etc/systemd/system/ovn-ic-db.service",
        "ExecStart=docker start -a ic",
    )?;
    host.run(&block_for(Path::new("/srv/ic/")))?;
    assert_eq!(
        host.blocked(),
        "ovn-ovsdb-server-ic-nb ovn-ovsdb-server-ic-sb"
    );
    let line = "AssertPathExistsGlob=!/srv/ic/{ovn_ic_zones.json,ovn_ic_events.jsonl,aside-*}\n";
    assert_eq!(host.run("grep -rh ^Assert etc")?, line.repeat(2));
    Ok(())
}

#[test]
fn failure_and_active_unit_are_warnings() -> Result<()> {
    let host = Host::with(&[("lib", "ovn-db@", OLD)])?;
    host.write("etc/systemd/system/ovn-db@ic.service.d", "")?;
    host.write("active-ovn-db@ic_sb.service", "")?;
    let said = host.block(false)?;
    assert!(said.contains("ovn-db@ic can still serve"), "{said}");
    assert!(said.contains("ovn-db@ic_sb is active"), "{said}");
    assert_eq!(host.blocked(), "ovn-db@ic_nb ovn-db@ic_sb");
    assert!(!host.run("cat calls")?.contains("stop"));
    Ok(())
}

#[test]
fn condition_fails_with_each_auxiliary_file_in_any_directory() -> Result<()> {
    let directory = "a b'c\"$d%e{f,g}\\ü";
    let text = drop_in(SERVICE, UnitKind::DebianServer, Path::new(directory));
    let (_, condition) = text.split_once("ExecCondition=").context("no condition")?;
    assert!(!condition.contains(['$', '%', '\\']), "{condition}");
    for (name, status) in [
        ("ovn_ic_nb_db.db", "0\n"),
        ("ovn_ic_zones.json", "1\n"),
        ("ovn_ic_events.jsonl", "1\n"),
        ("aside-1/ovn_ic_nb_db.db", "1\n"),
    ] {
        let host = Host::with(&[])?;
        host.write(&format!("{directory}/{name}"), "")?;
        assert_eq!(
            host.run(&format!("{condition}; echo $?"))?,
            status,
            "{name}"
        );
    }
    Ok(())
}

#[test]
fn way_back_of_the_comment_lifts_the_condition_only_with_the_current_data() -> Result<()> {
    for (directory, has_target, expected) in [
        ("./my 'dir", true, "current\nstatus 0\n"),
        (DISTRIBUTION_DIRECTORY, true, "current\nstatus 0\n"),
        ("./etc/ovn", false, "status 1\n"),
    ] {
        let host = Host::with(&[])?;
        if has_target {
            host.write("var/lib/ovn/ovn_ic_nb_db.db", "outdated\n")?;
        }
        for name in ["ovn_ic_nb_db.db", "ovn_ic_zones.json", "aside-1/file"] {
            host.write(&format!("./{directory}/{name}"), "current\n")?;
        }
        let text = drop_in(SERVICE, UnitKind::DebianServer, Path::new(directory));
        let target = format!("{}{DISTRIBUTION_DIRECTORY}", host.0.path().display());
        let text = text.replace(DISTRIBUTION_DIRECTORY, &target);
        let line = text.lines().find_map(|it| it.strip_prefix("#   "));
        let line = line.context("no command")?;
        let (_, condition) = text.split_once("ExecCondition=").context("no condition")?;
        let said = host.run(&format!(
            "({line}) 2>/dev/null; {condition} && cat {target}/*.db; echo status $?"
        ))?;
        assert_eq!(said, expected, "{line}");
    }
    Ok(())
}

/// The node script has a copy of this rule.
#[test]
fn node_script_spares_the_same_units() {
    let rule = FUNCTIONS.lines().find_map(|it| it.split_once("grep -E "));
    assert!(NODE_SCRIPT.contains(rule.expect("a pattern").1));
}
