//! The command line that `ovn-northd` and `ovn-ic` have in common.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use crate::daemon::Daemon;

/// Returns a client of a northbound and a southbound database, without starting it. Its files in `dir` are named after
/// `name`, and `more` is appended to its arguments.
pub(super) fn central_daemon(
    executable: PathBuf,
    name: &str,
    dir: &Path,
    [northbound, southbound]: [&str; 2],
    more: Vec<String>,
) -> Daemon {
    let file = |end: &str| dir.join(format!("{name}{end}"));
    let mut arguments = vec![
        format!("--ovnnb-db={northbound}"),
        format!("--ovnsb-db={southbound}"),
        format!("--unixctl={}", control_socket(name, dir).display()),
        format!("--pidfile={}", file(".pid").display()),
        format!("--log-file={}", file(".log").display()),
        "-vconsole:off".to_owned(),
    ];
    arguments.extend(more);
    let arguments = arguments.into_iter().map(OsString::from).collect();
    Daemon::new(executable, arguments, file(".out"))
}

/// Returns the control socket of a [`central_daemon`].
pub(super) fn control_socket(name: &str, dir: &Path) -> PathBuf {
    dir.join(format!("{name}.ctl"))
}
