//! Hints for addresses, ports and sockets on which the program cannot listen.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::path::Path;

use super::{append_hint, disk_hint};
use ic_schemas::IcDatabase;

/// Returns the error of a client port with a hint, if there is one for it.
pub fn with_port_hint(error: io::Error, database: IcDatabase, port: u16) -> anyhow::Error {
    let settings = match database {
        IcDatabase::Northbound => "OVN_IC_DB_NB_PORT or --nb-port",
        IcDatabase::Southbound => "OVN_IC_DB_SB_PORT or --sb-port",
    };
    let hint = port_hint(&error, port, settings);
    append_hint(error.into(), hint)
}

/// Returns the error of the HTTP address with a hint, if there is one for it.
pub fn with_http_hint(error: io::Error, address: SocketAddr) -> anyhow::Error {
    let hint = port_hint(&error, address.port(), "OVN_IC_DB_HTTP or --http");
    append_hint(anyhow::Error::from(error).context("HTTP"), hint)
}

/// Returns the hint for a Raft port, or `None`. The error does not contain the number of the port.
pub(super) fn raft_port_hint(error: &io::Error) -> Option<String> {
    let settings =
        "OVN_IC_DB_NB_RAFT_PORT and OVN_IC_DB_SB_RAFT_PORT (the same on all nodes)".to_owned();
    match error.kind() {
        ErrorKind::AddrInUse => Some(format!(
            "another program uses this port, to listen or for an outgoing connection (`ss -atnp` shows it): stop it, or set another port with {settings}"
        )),
        _ => None,
    }
}

/// Returns the error of a client or control socket with a hint.
pub fn with_socket_hint(error: io::Error, path: &Path) -> anyhow::Error {
    let hint = match error.kind() {
        ErrorKind::AddrInUse => {
            let path = ovsdb_util::text::shell_word(path);
            format!(
                "stop the server that uses it (`ss -lxp src {path}`), or set a separate directory with --run-dir or OVN_RUNDIR"
            )
        }
        _ => disk_hint(path, &error, "--run-dir or OVN_RUNDIR"),
    };
    append_hint(error.into(), Some(hint))
}

fn port_hint(error: &io::Error, port: u16, settings: &str) -> Option<String> {
    match error.kind() {
        ErrorKind::AddrInUse => Some(format!(
            "another program uses this port, to listen or for an outgoing connection (`ss -atnp sport = :{port}` shows it): stop it, or set another port with {settings}"
        )),
        ErrorKind::PermissionDenied => Some(format!(
            "this user may not use a port below 1024: set another one with {settings}"
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hints_name_the_settings() {
        let in_use = || io::Error::new(ErrorKind::AddrInUse, "ptcp:6645:[::]: in use");
        let text = with_port_hint(in_use(), IcDatabase::Northbound, 6645).to_string();
        assert!(
            text.starts_with("ptcp:6645:[::]: in use; another"),
            "{text}"
        );
        assert!(text.contains(":6645` shows it"), "{text}");
        assert!(text.ends_with("OVN_IC_DB_NB_PORT or --nb-port"), "{text}");
        let text = with_port_hint(in_use(), IcDatabase::Southbound, 1).to_string();
        assert!(text.ends_with("OVN_IC_DB_SB_PORT or --sb-port"), "{text}");
        let text = with_http_hint(in_use(), ([127, 0, 0, 1], 1).into()).to_string();
        assert!(text.starts_with("HTTP: ptcp:"), "{text}");
        assert!(text.ends_with("OVN_IC_DB_HTTP or --http"), "{text}");
        let text = with_socket_hint(in_use(), Path::new("/run/a.sock")).to_string();
        assert!(text.contains("OVN_RUNDIR"), "{text}");
        let other = with_port_hint(ErrorKind::TimedOut.into(), IcDatabase::Southbound, 1);
        assert_eq!(
            other.to_string(),
            io::Error::from(ErrorKind::TimedOut).to_string()
        );
    }
}
