//! Finds old servers that run beside ours, and the commands that stop only them. It performs no I/O.
//!
//! Such servers wait for our ports. Their units' `ExecStop` uses pid files and control sockets that may be ours, so it
//! could end our server first. Without that command, systemd signals only the unit's own processes.

use super::survey::SurveyItem;
use super::{SERVICE, wants_debians_servers};
use crate::commands::node_helper::migration::sources::values;
use crate::commands::node_helper::service::unit::runs_old_servers;

/// Returns why our running server must not stop, or `None` if it may.
pub fn objection(units: &[SurveyItem<'_>]) -> Option<String> {
    if !units.iter().any(is_old_server) {
        return None;
    }
    let is_parent = |it: &SurveyItem<'_>| it.is_active() && wants_debians_servers(it.text);
    let units = Vec::from_iter(units.iter().filter(|it| is_old_server(it) || is_parent(it)));
    let names = Vec::from_iter(units.iter().map(|it| it.name));
    let commands = if units.iter().all(|it| can_mask(it)) {
        stop_with_mask(&names.join(" "))
    } else {
        stop_with_drop_ins(&names)
    };
    Some(format!(
        "units of the old servers are active: {}. When this server stops, they can take its ports and serve outdated \
         databases, and the zones then delete transit switches with their ports. Stopping those units in the usual \
         way, or removing their package, can end this server first. To stop only them, run:\n  {}",
        names.join(", "),
        commands.join("\n  ")
    ))
}

/// A unit of the service's name may also be Debian's, which has no process, or start a container through a script.
fn is_old_server(unit: &SurveyItem<'_>) -> bool {
    let starts_server = unit.name != SERVICE || runs_old_servers(unit.text);
    !unit.has("spared") && (unit.has("has-server") || unit.is_active() && starts_server)
}

/// A mask in `/run` hides neither a file in `/etc` nor a drop-in. `systemctl cat` begins with the path of the file.
fn can_mask(unit: &SurveyItem<'_>) -> bool {
    let is_packaged = unit.text.starts_with("# /usr/") || unit.text.starts_with("# /lib/");
    is_packaged && values(unit.text, "ExecStop").len() <= 1
}

fn stop_with_mask(names: &str) -> Vec<String> {
    vec![
        format!("systemctl mask --runtime --now {names}"),
        format!("systemctl unmask --runtime {names}"),
    ]
}

fn stop_with_drop_ins(names: &[&str]) -> Vec<String> {
    let path = |name| format!("/run/systemd/system/{name}.service.d/zz-stop.conf");
    let paths = Vec::from_iter(names.iter().map(path));
    let text = r"[Service]\nExecStop=\nExecStopPost=\nKillMode=control-group\n";
    let write = |path| format!("printf '{text}' | install -D -m 644 /dev/stdin {path}");
    let rest = [
        format!(
            "systemctl daemon-reload && systemctl stop {}",
            names.join(" ")
        ),
        format!("rm {} && systemctl daemon-reload", paths.join(" ")),
    ];
    paths.iter().map(write).chain(rest).collect()
}
