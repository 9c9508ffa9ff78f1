//! Builds the commands that change the `Connection` rows.

use ic_view::finding::{column_argument, tool_argument};
use ic_view::view::Command;

use crate::reports::clients::Side;
use crate::reports::shut_out::ShutOutReport;

/// Returns a command that adds rows. `set-connection` would drop the options of the others, such as `read_only`.
pub(super) fn add<'a>(side: Side, targets: impl IntoIterator<Item = &'a str>) -> String {
    let table = match side {
        Side::Northbound => "IC_NB_Global",
        Side::Southbound => "IC_SB_Global",
    };
    let steps = targets.into_iter().enumerate().map(|(number, target)| {
        let (id, target) = (format!("@c{number}"), column_argument("target", target));
        format!(" -- --id={id} create Connection {target} -- add {table} . connections {id}")
    });
    format!("{}{}", side.tool(), String::from_iter(steps))
}

/// Returns the command that replaces the `pssl:` rows by `ptcp:` rows, or `None` if the report does not list them.
pub(super) fn end_tls(side: Side, host: &str, report: &ShutOutReport) -> Option<Command> {
    let targets = Vec::from_iter(report.plain_targets.iter().map(|it| tool_argument(it)));
    if targets.is_empty() {
        return None;
    }
    let (tool, targets) = (side.tool(), targets.join(" "));
    let line = format!("{tool} set-connection {targets}  # admits any client without TLS");
    Some(Command::new(host, line))
}
