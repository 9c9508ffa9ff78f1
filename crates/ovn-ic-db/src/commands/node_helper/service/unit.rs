//! Finds files that make systemd run another program, or none, under the name of the service.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use ovsdb_util::text::shell_word;

use super::{UNIT, entries};
use crate::commands::node_helper::migration::sources::values;

/// The directories whose units take precedence over installed ones, and the flag of `systemctl` that selects each.
const DIRECTORIES: [(&str, &str); 2] = [
    ("/etc/systemd/system", ""),
    ("/run/systemd/system", " --runtime"),
];

/// Fails with the way out if there is such a file. It does not ask systemd, which may not run during an installation.
pub fn check_not_hidden() -> Result<()> {
    let read =
        |path: &Path| String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned();
    for (directory, flag) in DIRECTORIES {
        let unit = Path::new(directory).join(UNIT);
        let mut foreign = entries(&unit.with_added_extension("d"));
        foreign.retain(|it| it.extension() == Some("conf".as_ref()) && runs_old_servers(&read(it)));
        if unit.exists() {
            let text = read(&unit);
            ensure!(
                !text.is_empty(),
                "{} masks the service: run `systemctl unmask{flag} ovn-ic-db`",
                unit.display()
            );
            foreign.extend((!runs_this_program(&text)).then_some(unit));
        }
        if let Some(path) = foreign.first().map(shell_word) {
            anyhow::bail!(
                "{path} makes the service ovn-ic-db run another program. To stop and replace that, run \
                 `systemctl stop ovn-ic-db; mv {path} {path}.old && systemctl daemon-reload`"
            );
        }
    }
    Ok(())
}

pub fn runs_old_servers(text: &str) -> bool {
    let is_old = |word: &str| {
        ["ovn-ctl", "ovsdb-server"]
            .iter()
            .any(|it| word.ends_with(it))
    };
    let commands = values(text, "ExecStart=").join(" ");
    commands.split([' ', '\t', '"', '\'']).any(is_old)
}

/// Returns whether a unit is an edited copy of the installed one. It may start the program through a wrapper.
pub fn runs_this_program(text: &str) -> bool {
    let has_settings = values(text, "Environment")
        .concat()
        .contains("OVN_IC_DB_CONFIG=");
    let commands = values(text, "ExecStart=");
    !runs_old_servers(text) && (has_settings || commands.iter().any(|it| is_own_command(it)))
}

pub fn is_own_command(command: &str) -> bool {
    let mut words = command.split_whitespace();
    words.clone().next() == Some("ovn-ic-db") || words.any(|it| it.ends_with("bin/ovn-ic-db"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edited_copy_is_told_from_a_unit_of_other_servers() {
        for (text, is_own, is_old) in [
            (
                "# ExecStart=ovn-ctl\r\nExecStart = nice \\\r\n /usr/bin/ovn-ic-db run\r\n",
                true,
                false,
            ),
            (
                "Environment=OVN_IC_DB_CONFIG=/a\nExecStart=/opt/wrapper",
                true,
                false,
            ),
            (
                "ExecStartPre=ovn-ctl stop_ic_ovsdb\nExecStart=ovn-ic-db run",
                true,
                false,
            ),
            ("ExecStart=/usr/bin/docker start -a ovn-ic-db", false, false),
            ("ExecStart=/usr/local/bin/ovn-ic-db.sh", false, false),
            (
                "ExecStart=\nExecStart=sh -c \\\n '/usr/share/ovn/scripts/ovn-ctl start_ic_ovsdb'",
                false,
                true,
            ),
        ] {
            assert_eq!(
                (runs_this_program(text), runs_old_servers(text)),
                (is_own, is_old),
                "{text}"
            );
        }
    }
}
