//! The screen that `run` shows on a terminal: the addresses for the zones, and how to check the server's status.

use std::fmt;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use ic_files::local_file;
use ic_schemas::IcDatabase;
use ic_settings::Settings;
use ic_settings::directories::Directories;
use ic_view::view::ServerAddresses;
use ovsdb_util::text::shell_word;

use crate::observed_server::ObservedServer;
use crate::server_addresses::{self, ClusterHosts, host_address};

/// The information on the start screen.
#[derive(Debug)]
pub struct StartScreen {
    /// Where zones can connect, or `None` if that is unknown.
    addresses: Option<ServerAddresses>,
    /// Whether the server listens only where a row says.
    listens_by_rows: bool,
    is_clustered: bool,
    /// The URL of the status page, or `None` if HTTP is off.
    page: Option<String>,
    /// The directory of the sockets, or `None` if commands find it without a flag.
    run_directory: Option<PathBuf>,
    database_directory: PathBuf,
    log_directory: PathBuf,
}

impl StartScreen {
    /// Collects the information. `http` comes from the open socket, because port 0 selects a free port.
    pub fn new(
        settings: &Settings,
        directories: &Directories,
        servers: &[(IcDatabase, Arc<ObservedServer>)],
        http: Option<(&str, SocketAddr)>,
    ) -> Self {
        let cluster = settings.cluster.as_ref().map(|cluster| ClusterHosts {
            own: &cluster.nodes.own,
            all: &cluster.nodes.all,
        });
        let file = directories.database(IcDatabase::Northbound);
        let is_clustered = cluster.is_some() || local_file::is_clustered(&file);
        let mut addresses = server_addresses::of(servers, cluster);
        if let Some(addresses) = &mut addresses {
            // Without `NODE_IPS`, the other members are not known this early.
            addresses.lacks_nodes |= is_clustered && cluster.is_none();
        }
        StartScreen {
            addresses,
            listens_by_rows: settings.listens_by_rows,
            is_clustered,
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
        let Some(addresses) = &self.addresses else {
            return writeln!(out, "No address is open for zones yet.");
        };
        if addresses.has_plaintext {
            let [northbound, southbound] = addresses.ports;
            writeln!(
                out,
                "Give each zone these addresses. With Kube-OVN, in the ConfigMap ovn-ic-config:"
            )?;
            writeln!(out, "  ic-db-host: \"{}\"", addresses.hosts.join(","))?;
            writeln!(out, "  ic-nb-port: \"{northbound}\"")?;
            writeln!(out, "  ic-sb-port: \"{southbound}\"")?;
            writeln!(out, "With OVN alone, as options of ovn-ic:")?;
        } else {
            writeln!(out, "Give each zone's ovn-ic these options:")?;
        }
        let [northbound, southbound] = addresses.remotes();
        writeln!(out, "  --ic-nb-db={northbound}")?;
        writeln!(out, "  --ic-sb-db={southbound}")?;
        if let Some(caveat) = addresses.caveat() {
            writeln!(out, "{caveat}")?;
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

    fn at(hosts: &[&str]) -> Option<ServerAddresses> {
        Some(ServerAddresses {
            hosts: hosts.iter().map(ToString::to_string).collect(),
            ports: [6645, 6646],
            has_plaintext: true,
            ..ServerAddresses::default()
        })
    }

    fn standalone() -> StartScreen {
        StartScreen {
            addresses: at(&["192.168.65.3"]),
            listens_by_rows: false,
            is_clustered: false,
            page: None,
            run_directory: None,
            database_directory: "/etc/ovn".into(),
            log_directory: "/var/log/ovn".into(),
        }
    }

    #[test]
    fn manual_shows_the_screen() {
        let manual = include_str!("../../../docs/user/reference/log.md");
        let screen = standalone().to_string();
        assert!(manual.contains(&screen), "{screen}");
    }

    #[test]
    fn cluster_of_three_fits_80_columns() {
        let screen = StartScreen {
            addresses: at(&["192.168.65.3", "192.168.65.4", "192.168.65.5"]),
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
}
