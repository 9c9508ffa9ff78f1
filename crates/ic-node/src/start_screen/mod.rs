//! The screen that `run` shows on a terminal: the addresses for the zones, and how to check the server's status.

mod host_address;

use std::fmt;
use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;

use ic_files::local_file;
use ic_schemas::IcDatabase;
use ic_settings::Settings;
use ic_settings::directories::Directories;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_server::remotes::RowHosts;
use ovsdb_util::text::shell_word;

/// The information on the start screen.
#[derive(Debug)]
pub struct StartScreen {
    /// The addresses for the zones: of all nodes if they are known, otherwise of this one.
    hosts: Vec<Host>,
    /// The client ports of the northbound and of the southbound database.
    ports: [u16; 2],
    /// Whether the server listens only where a row says, so that `hosts` and `ports` mean nothing.
    listens_by_rows: bool,
    is_clustered: bool,
    has_tls: bool,
    /// The URL of the status page, or `None` if HTTP is off.
    page: Option<String>,
    /// The directory of the sockets, or `None` if commands find it without a flag.
    run_directory: Option<PathBuf>,
    database_directory: PathBuf,
    log_directory: PathBuf,
}

impl StartScreen {
    /// Collects the information. `ports` and `http` come from the open sockets, because port 0 selects a free port.
    pub fn new(
        settings: &Settings,
        directories: &Directories,
        ports: [u16; 2],
        http: Option<(&str, SocketAddr)>,
    ) -> Self {
        let listen = settings.listen.iter().copied();
        let listen = listen.min_by_key(IpAddr::is_loopback);
        let awaited = settings.listen_hosts.first().filter(|_| listen.is_none());
        let listen = listen.unwrap_or(Ipv6Addr::UNSPECIFIED.into());
        // With a separate network for clients, the other nodes' addresses in it are not known.
        let cluster = settings.cluster.as_ref().filter(|cluster| {
            let is_own = |ip: &IpAddr| names::has_address(&cluster.nodes.own, *ip);
            (listen.is_unspecified() && awaited.is_none()) || settings.listen.iter().any(is_own)
        });
        let file = directories.database(IcDatabase::Northbound);
        StartScreen {
            hosts: match cluster {
                Some(cluster) => cluster.nodes.all.clone(),
                None if let Some(name) = awaited => vec![name.clone()],
                None => vec![host_address::for_clients(listen).into()],
            },
            ports,
            listens_by_rows: settings.listens_by_rows,
            is_clustered: settings.cluster.is_some() || local_file::is_clustered(&file),
            has_tls: settings.tls.is_some(),
            page: http.map(|(scheme, mut address)| {
                address.set_ip(host_address::for_clients(address.ip()));
                format!("{scheme}://{address}")
            }),
            run_directory: settings
                .directories
                .run
                .is_some()
                .then(|| directories.run.clone()),
            database_directory: directories.databases.clone(),
            log_directory: directories.logs.clone(),
        }
    }

    /// Shows an address of the rows, if they limit a standalone server to those.
    pub fn limited_to(mut self, rows: Option<RowHosts>) -> Self {
        if let Some(rows) = rows.filter(|_| !self.is_clustered) {
            let loopback = Host::V4(Ipv4Addr::LOCALHOST);
            self.hosts = vec![rows.local_host().cloned().unwrap_or(loopback)];
        }
        self
    }

    /// Prints the screen after any pending warnings. Uses a thread, because a suspended terminal must not block the
    /// server.
    pub fn show(&self) {
        let text = self.to_string();
        let printer = std::thread::Builder::new().spawn(move || {
            ovsdb_daemon::logging::flush();
            // The server also works if the terminal is gone.
            let _ = io::stderr().write_all(ovsdb_util::text::lines(&text).as_bytes());
        });
        if let Err(error) = printer {
            tracing::warn!("cannot print the start screen: {error}");
        }
    }

    /// Returns the remotes of one database in the notation of `ovn-ic`.
    fn remotes(&self, port: u16) -> String {
        let has_tls = self.has_tls || ovsdb_net::client::keys::of_port(port).is_some();
        let method = if has_tls { "ssl" } else { "tcp" };
        let remote = |host: &Host| match host.ip() {
            Some(ip) => format!("{method}:{}", SocketAddr::new(ip, port)),
            None => format!("{method}:{host}:{port}"),
        };
        self.hosts.iter().map(remote).collect::<Vec<_>>().join(",")
    }

    fn write_addresses(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.listens_by_rows {
            writeln!(
                out,
                "Zones connect where a Connection row says. To list those:"
            )?;
            return writeln!(
                out,
                "  ovn-ic-nbctl get-connection; ovn-ic-sbctl get-connection"
            );
        }
        let [northbound, southbound] = self.ports;
        let hosts: Vec<String> = self.hosts.iter().map(ToString::to_string).collect();
        writeln!(
            out,
            "Give each zone these addresses. With Kube-OVN, in the ConfigMap ovn-ic-config:"
        )?;
        writeln!(out, "  ic-db-host: \"{}\"", hosts.join(","))?;
        writeln!(out, "  ic-nb-port: \"{northbound}\"")?;
        writeln!(out, "  ic-sb-port: \"{southbound}\"")?;
        writeln!(out, "With OVN alone, as options of ovn-ic:")?;
        writeln!(out, "  --ic-nb-db={}", self.remotes(northbound))?;
        writeln!(out, "  --ic-sb-db={}", self.remotes(southbound))?;
        if self.is_clustered && hosts.len() == 1 {
            writeln!(
                out,
                "Add the addresses of the other nodes, separated by commas."
            )?;
        }
        if self
            .hosts
            .iter()
            .all(|host| host.ip().is_some_and(|ip| ip.is_loopback()))
        {
            writeln!(
                out,
                "Only zones on this machine can reach a loopback address."
            )?;
        }
        Ok(())
    }
}

impl fmt::Display for StartScreen {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = if self.is_clustered {
            "runs as a node of a cluster. Zones are served once it has a leader"
        } else {
            "serves both databases as a standalone server"
        };
        writeln!(out, "ovn-ic-db {role}.\n")?;
        self.write_addresses(out)?;
        write!(out, "\nStatus     ovn-ic-db status")?;
        if let Some(directory) = &self.run_directory {
            write!(out, " --run-dir {}", shell_word(directory))?;
        }
        match &self.page {
            Some(url) => writeln!(out, "\nPage       {url}")?,
            None => writeln!(out, "\nPage       off; start with --http 127.0.0.1:6649")?,
        }
        writeln!(out, "Databases  {}", shell_word(&self.database_directory))?;
        writeln!(out, "Logs       {}\n", shell_word(&self.log_directory))?;
        writeln!(
            out,
            "Warnings appear here; --log-level info shows the whole log. Ctrl-C stops it."
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn standalone() -> StartScreen {
        StartScreen {
            hosts: vec![Host::V4([192, 168, 65, 3].into())],
            ports: [6645, 6646],
            listens_by_rows: false,
            is_clustered: false,
            has_tls: false,
            page: None,
            run_directory: None,
            database_directory: "/etc/ovn".into(),
            log_directory: "/var/log/ovn".into(),
        }
    }

    #[test]
    fn manual_shows_the_screen() {
        let manual = include_str!("../../../../docs/user/reference/log.md");
        let screen = standalone().to_string();
        assert!(manual.contains(&screen), "{screen}");
    }

    #[test]
    fn cluster_of_three_fits_80_columns() {
        let screen = StartScreen {
            hosts: [3, 4, 5]
                .map(|last| Host::V4([192, 168, 65, last].into()))
                .to_vec(),
            is_clustered: true,
            ..standalone()
        };
        let text = screen.to_string();
        assert!(
            text.contains("\"192.168.65.3,192.168.65.4,192.168.65.5\""),
            "{text}"
        );
        assert!(text.lines().all(|line| line.len() <= 80), "{text}");
    }

    #[test]
    fn remotes_follow_tls_and_address_family() {
        let screen = StartScreen {
            hosts: vec![
                Host::V6(Ipv6Addr::LOCALHOST, None),
                Host::V4([10, 0, 0, 1].into()),
                Host::Name("db1".into()),
            ],
            has_tls: true,
            ..standalone()
        };
        assert_eq!(
            screen.remotes(6645),
            "ssl:[::1]:6645,ssl:10.0.0.1:6645,ssl:db1:6645"
        );
    }
}
