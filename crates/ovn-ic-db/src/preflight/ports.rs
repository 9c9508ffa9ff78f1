//! Checks whether a server's ports will be free once the previous server has stopped.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};

use ic_schemas::IcDatabase;
use ic_settings::Settings;
use ovsdb_server::remotes::plan::Listen;
use ovsdb_util::text::os_error_text;

use super::Predecessor;
use super::files::ExistingFile;
use super::listen_hosts::own_port;

/// Returns the sockets that a server listens on, each with the variable that sets its port.
fn sockets(settings: &Settings) -> Vec<(String, SocketAddr)> {
    let any = IpAddr::from(Ipv4Addr::UNSPECIFIED);
    let mut all = Vec::from_iter(settings.http.map(|it| ("OVN_IC_DB_HTTP".to_owned(), it)));
    for database in IcDatabase::BOTH {
        let prefix = format!("OVN_IC_DB_{}", database.short().to_uppercase());
        let plan = own_port(settings, database);
        for ip in plan.addresses {
            let ip = if plan.listen == Listen::Unset {
                any
            } else {
                ip
            };
            all.push((format!("{prefix}_PORT"), (ip, plan.port).into()));
        }
        if let Some(cluster) = &settings.cluster {
            let ip = cluster.nodes.own.ip().unwrap_or(any);
            all.push((
                format!("{prefix}_RAFT_PORT"),
                (ip, cluster.raft_port(database)).into(),
            ));
        }
    }
    all.retain(|(_, socket)| socket.port() != 0);
    all
}

fn overlap(a: SocketAddr, b: SocketAddr) -> bool {
    a.port() == b.port() && (a.ip() == b.ip() || a.ip().is_unspecified() || b.ip().is_unspecified())
}

/// Returns an error for each socket that the server could not listen on.
pub(super) fn check(
    settings: &Settings,
    files: &[ExistingFile],
    predecessor: Predecessor<'_>,
) -> Vec<String> {
    let may_become_free = |name: &str, socket| match predecessor {
        Predecessor::None => false,
        Predecessor::Unknown => true,
        // A member without cluster settings has the Raft ports that its files name.
        Predecessor::Known(running)
            if running.cluster.is_none() && name.ends_with("_RAFT_PORT") =>
        {
            true
        }
        // The running server also has the sockets of its rows `Connection`.
        Predecessor::Known(running) => {
            let of_settings = sockets(running).into_iter().map(|(_, it)| it);
            let of_plans = files.iter().flat_map(|file| client_sockets(file, running));
            let mut all = of_settings.chain(of_plans);
            all.any(|it| overlap(it, socket))
        }
    };
    let all = sockets(settings);
    let error = |(name, socket): &(String, SocketAddr)| {
        if let Some((other, _)) = all
            .iter()
            .find(|(other, it)| other < name && overlap(*it, *socket))
        {
            return Some(format!(
                "{other} and {name} have the same port, {}",
                socket.port()
            ));
        }
        if may_become_free(name, *socket) {
            return None;
        }
        // The server accepts `::` on a machine without IPv6, too.
        let ip = Some(socket.ip())
            .filter(|it| !it.is_unspecified())
            .unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        let error = TcpListener::bind((ip, socket.port())).err()?;
        Some(format!(
            "{name}: cannot listen on {socket}: {}",
            os_error_text(&error)
        ))
    };
    let mut errors = Vec::from_iter(all.iter().filter_map(error));
    if settings.listens_by_rows && matches!(predecessor, Predecessor::None) {
        errors.extend(files.iter().filter_map(|file| taken_rows(file, settings)));
    }
    errors
}

/// Returns an error if other programs have the sockets of all rows of a database that name an address of this host.
fn taken_rows(file: &ExistingFile, settings: &Settings) -> Option<String> {
    let mut taken = None;
    for socket in client_sockets(file, settings) {
        match TcpListener::bind(socket) {
            Ok(_) => return None,
            Err(error) if error.kind() == ErrorKind::AddrInUse => taken = Some((socket, error)),
            Err(_) => {}
        }
    }
    let (socket, error) = taken?;
    Some(format!(
        "the row Connection of {} cannot listen on {socket}: {}",
        file.database.database(),
        os_error_text(&error)
    ))
}

/// Returns the sockets for the clients of a database, or none if its rows are unknown.
fn client_sockets(file: &ExistingFile, settings: &Settings) -> Vec<SocketAddr> {
    let plan = file.plan(settings).unwrap_or_default();
    plan.sockets().map(|socket| socket.address).collect()
}
