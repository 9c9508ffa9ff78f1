//! Works out where Kube-OVN's `start-ic-db.sh` has made the old servers listen.
//!
//! The script stands for `ovn-ctl` with the two insecure remotes. Its addresses differ between versions, and operators
//! edit it, so the sockets of a running server count for more than the container's variables. They count even
//! if they are silent: a firewall that admits only the zones drops the probe too, and may not cover other addresses.

use std::net::Ipv6Addr;

use ic_schemas::IcDatabase;
use ic_settings::file::Values;
use ic_settings::list_items;
use ovsdb_net::address::Host;
use ovsdb_util::text;

use super::access::{ListenAddress, Listener, Machine, OldServer, Source, listen_value, widest};
use super::options::Options;
use super::seen_port::{SeenPort, addresses, narrowed_by_other_row, narrowed_by_other_script};
use super::settings::{LISTEN, PORTS};
use super::sockets::Socket;
use crate::commands::node_helper::edit;

const ADDRESS_VARIABLES: [&str; 4] = ["NODE_IPS", "LOCAL_IP", "POD_IP", "ENABLE_BIND_LOCAL_IP"];
const NO_SOCKETS: &str = "the sockets of the old servers were not found, so their addresses are unknown. If their \
    container is stopped, starting it settles that";

/// What is known of a container that runs the script.
#[derive(Debug, Default)]
pub struct OldContainer {
    pub variables: Values,
    /// The sockets at the two client ports. There are none if the container is stopped or has another network.
    pub sockets: [Vec<Socket>; 2],
    /// The mount point that hides the image's script, if any.
    pub mount: Option<String>,
    /// The addresses that an earlier `stop` or `start` has found for this very container, if any.
    pub recorded: Option<String>,
}

/// The effect of the script.
#[derive(Debug)]
pub struct Script {
    /// The listeners of the two databases, without those of the rows.
    listeners: [Vec<Listener>; 2],
    /// The address at which the new server listens without `OVN_IC_DB_LISTEN`.
    pub default: ListenAddress,
    /// Whether the operator has chosen `default`, by changing the container's variables in the settings.
    pub is_default_chosen: bool,
    /// Whether the addresses are unknown, as the server was never seen running.
    pub is_assumed: bool,
    pub warning: Option<String>,
    /// The addresses at which the running servers have plaintext, whatever the rows ask for. Empty if they are unknown.
    plaintext: Vec<ListenAddress>,
    /// The addresses at which a row has a socket with TLS at a client port.
    tls: Vec<ListenAddress>,
}

impl Script {
    pub fn listeners(&self, database: IcDatabase) -> &[Listener] {
        let [northbound, southbound] = &self.listeners;
        match database {
            IcDatabase::Northbound => northbound,
            IcDatabase::Southbound => southbound,
        }
    }

    /// Returns addresses at which plaintext keeps the zones of the running servers, and replaces no socket with TLS. It
    /// prefers those that the operator has `chosen`.
    pub fn plaintext_addresses(
        &self,
        chosen: Option<Vec<ListenAddress>>,
    ) -> Option<Vec<ListenAddress>> {
        let has_tls = |address: &ListenAddress| self.tls.iter().any(|it| address.covers(it));
        let chosen = chosen.filter(|all| !all.is_empty() && !all.iter().any(has_tls));
        (!self.plaintext.is_empty()).then(|| chosen.unwrap_or(self.plaintext.clone()))
    }
}

/// Returns the two client ports that a container's variables select.
pub fn ports(variables: &Values) -> [u16; 2] {
    let settings = edit::resolve(&only(variables, &PORTS)).ok();
    IcDatabase::BOTH.map(|database| {
        settings
            .as_ref()
            .map_or(database.default_port(), |it| it.port(database))
    })
}

/// Returns the address for clients that the variables select, or `None` if they are invalid.
fn selected_host(variables: &Values) -> Option<Host> {
    let settings = edit::resolve(&only(variables, &ADDRESS_VARIABLES)).ok()?;
    let address = settings.listen.first().copied().map(Host::from);
    Some(
        address
            .or(settings.own_name_to_bind)
            .unwrap_or(all_addresses()),
    )
}

fn all_addresses() -> Host {
    Host::V6(Ipv6Addr::UNSPECIFIED, None)
}

fn only(variables: &Values, names: &[&str]) -> Values {
    let mut values = variables.clone();
    values.retain(|name, _| names.contains(&name.as_str()));
    values
}

/// Returns the options that stand for the script. `present` has the operator's settings.
pub fn options(
    container: &OldContainer,
    servers: &[OldServer; 2],
    present: &Values,
    machine: &dyn Machine,
) -> Options {
    let default = selected_host(present).unwrap_or(all_addresses());
    let selected = selected_host(&container.variables).unwrap_or(default.clone());
    let mut edited = container.variables.clone();
    edited.extend(present.clone());
    let mut script = Script {
        listeners: Default::default(),
        default: ListenAddress::new(default, machine),
        is_default_chosen: selected_host(&edited).is_some_and(|it| it != selected),
        is_assumed: false,
        warning: None,
        plaintext: Vec::new(),
        tls: Vec::new(),
    };
    let selected = ListenAddress::new(selected, machine);
    let ports = ports(&container.variables);
    let seen = [0, 1].map(|at| {
        let sockets = &container.sockets[at];
        SeenPort::of(ports[at], sockets, &servers[at], &selected, machine)
    });

    let mut options = Options::default();
    let unknown = "the effect of the container's script is unknown";
    if let Some(reason) = seen.iter().find_map(SeenPort::sign_of_tls) {
        options.add_unread(format!("{unknown}, as {reason}"), "");
        options.may_hide_tls = true;
        script.listeners = seen.map(|it| it.of_script);
    } else {
        let is_running = seen.iter().all(SeenPort::has_socket);
        if let Some(mount) = &container.mount
            && (!is_running || seen.iter().any(SeenPort::is_silent))
        {
            let cause = format!(
                "{unknown}, as it comes from the mount {}, and its servers do not answer",
                text::value(mount)
            );
            options.add_unread(cause, "");
        }
        if is_running {
            script.follow(&seen, machine);
        } else {
            let recorded = list_items(container.recorded.as_deref().unwrap_or_default());
            let hosts = recorded.filter_map(Host::parse);
            let mut addresses = Vec::from_iter(hosts.map(|it| ListenAddress::new(it, machine)));
            script.is_assumed = addresses.is_empty();
            // A mounted script has its own cause, and need not follow the variables.
            if script.is_assumed && container.mount.is_none() {
                addresses.push(selected.clone());
                if !present.contains_key(LISTEN) {
                    options.unknown.insert(NO_SOCKETS.to_owned());
                }
            }
            script.listeners = assumed_listeners(&seen, &addresses, &selected, machine);
        }
    }
    options.script = Some(script);
    options
}

impl Script {
    /// Takes the listeners of a running server.
    ///
    /// A plaintext row competes with the script for the socket, and may have won in only one database. Zones need both,
    /// so both get the narrower addresses. The wider ones would admit new clients to one of them.
    fn follow(&mut self, seen: &[SeenPort; 2], machine: &dyn Machine) {
        for (at, port) in seen.iter().enumerate() {
            let other = &seen[1 - at];
            self.listeners[at] = port.of_script.clone();
            if let Some(addresses) = narrowed_by_other_row(port, other) {
                let narrowed = addresses.iter().map(|it| port.narrowed_to(it, machine));
                self.listeners[at] = narrowed.collect();
                self.warning = Some(format!(
                    "port {} was open only at {}, because of a row Connection, so that now applies to port {} too",
                    other.number,
                    listen_value(&addresses),
                    port.number
                ));
            } else if let Some(addresses) = narrowed_by_other_script(port, other) {
                self.listeners[at] = plain_listeners(port.number, &addresses);
                self.warning = Some(format!(
                    "port {} was open only at {}, so that now applies to port {} too, despite its row Connection",
                    other.number,
                    listen_value(&addresses),
                    port.number
                ));
            }
        }
        let [northbound, southbound] = [0, 1].map(|at| match &self.listeners[at][..] {
            [] => addresses(&seen[at].of_rows),
            of_script => addresses(of_script),
        });
        let all = || northbound.iter().chain(&southbound);
        let is_in = |list: &[ListenAddress], address: &ListenAddress| {
            list.iter().any(|it| it.covers(address))
        };
        self.plaintext =
            widest(all().filter(|it| is_in(&northbound, it) && is_in(&southbound, it)));
        let of_rows = seen.iter().flat_map(|it| &it.of_rows);
        self.tls = of_rows
            .filter(|it| it.is_tls)
            .map(|it| it.address.clone())
            .collect();
    }
}

/// Returns the listeners of stopped servers. As with a socket, an address that only a row explains is the row's, and may
/// be a virtual one.
fn assumed_listeners(
    ports: &[SeenPort; 2],
    addresses: &[ListenAddress],
    selected: &ListenAddress,
    machine: &dyn Machine,
) -> [Vec<Listener>; 2] {
    let is_of_row = |address: &ListenAddress| {
        !address.is_wildcard()
            && !address.is_same(selected)
            && ports.iter().any(|it| it.has_plain_row(address, machine))
    };
    ports.each_ref().map(|port| {
        let mut listeners = plain_listeners(port.number, addresses);
        for listener in listeners.iter_mut().filter(|it| is_of_row(&it.address)) {
            *listener = port.narrowed_to(&listener.address, machine);
        }
        listeners
    })
}

fn plain_listeners(port: u16, addresses: &[ListenAddress]) -> Vec<Listener> {
    let listener = |address: &ListenAddress| Listener {
        port,
        address: address.clone(),
        is_tls: false,
        source: Source::Command,
    };
    addresses.iter().map(listener).collect()
}
