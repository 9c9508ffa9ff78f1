//! Builds the commands that change the `Connection` rows.
//!
//! `set-connection` replaces all rows, so each command repeats their inactivity `probe`, in milliseconds, if they set one.

use ic_view::finding::tool_argument;

use crate::reports::clients::Side;

/// Returns the shell command that adds rows. It reads the present ones when it runs, because a fixed list would drop
/// those that were added since it was printed.
pub fn add(side: Side, probe: Option<u64>, targets: &[impl AsRef<str>]) -> String {
    let (start, tool) = (set_connection(side, probe), side.tool());
    format!("{start} $({tool} get-connection) {}", words(targets))
}

/// Returns the shell command that replaces all rows.
pub fn replace(side: Side, probe: Option<u64>, targets: &[String]) -> String {
    format!("{} {}", set_connection(side, probe), words(targets))
}

fn set_connection(side: Side, probe: Option<u64>) -> String {
    let option = probe.map_or(String::new(), |it| format!(" --inactivity-probe={it}"));
    format!("{}{option} set-connection", side.tool())
}

fn words(targets: &[impl AsRef<str>]) -> String {
    Vec::from_iter(targets.iter().map(|it| tool_argument(it.as_ref()))).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addition_keeps_the_other_rows_and_their_probe() {
        assert_eq!(
            add(Side::Northbound, Some(0), &["ptcp:1", "pssl:2:[fd00::1]"]),
            "ovn-ic-nbctl --no-leader-only --inactivity-probe=0 set-connection \
             $(ovn-ic-nbctl --no-leader-only get-connection) ptcp:1 'pssl:2:[fd00::1]'"
        );
    }
}
