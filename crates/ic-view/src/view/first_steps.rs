//! What a server without zones advises: the commands that connect the first one.

use ovsdb_util::text::shell_word;
use serde::{Deserialize, Serialize};

use super::{Command, View};
use crate::kube_ovn;
use crate::text::{Text, text};

/// The command that makes a chassis a gateway.
pub const MARK_GATEWAY: &str = "ovs-vsctl set Open_vSwitch . external_ids:ovn-is-interconn=true";

/// Where and how zones can connect.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerAddresses {
    /// The addresses or host names of the nodes. An IPv6 address has no brackets.
    pub hosts: Vec<String>,
    /// The client ports of the northbound and of the southbound database.
    pub ports: [u16; 2],
    /// Whether each of them takes TLS.
    pub has_tls: [bool; 2],
    /// Whether both take clients without TLS.
    pub has_plaintext: bool,
    /// Whether the server listens at all addresses of its machine, and has picked the likeliest one.
    pub is_picked: bool,
    /// Whether the cluster has, or is going to have, nodes that `hosts` lacks.
    pub lacks_nodes: bool,
}

impl ServerAddresses {
    /// Returns the remotes of the northbound and of the southbound database, in the notation of `ovn-ic`.
    pub fn remotes(&self) -> [String; 2] {
        [0, 1].map(|side| {
            let method = if self.has_tls[side] { "ssl" } else { "tcp" };
            let port = self.ports[side];
            let remotes = self.hosts.iter().map(|host| {
                if host.contains(':') {
                    format!("{method}:[{host}]:{port}")
                } else {
                    format!("{method}:{host}:{port}")
                }
            });
            Vec::from_iter(remotes).join(",")
        })
    }

    /// Returns the sentence that says why zones may need other addresses, or `None` if these are certain.
    pub fn caveat(&self) -> Option<&'static str> {
        let is_loopback = |host: &String| {
            let ip = host.parse::<std::net::IpAddr>();
            host == "localhost" || ip.is_ok_and(|ip| ip.is_loopback())
        };
        if self.lacks_nodes {
            Some("Add the addresses of any other nodes, separated by commas.")
        } else if self.hosts.iter().all(is_loopback) {
            Some("Only zones on this machine can reach a loopback address.")
        } else if self.is_picked {
            Some("If zones reach this server at another address, as through NAT, use that one.")
        } else {
            None
        }
    }
}

/// A paragraph of advice, and the commands that follow it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FirstStep {
    pub text: Text,
    pub commands: Vec<Command>,
}

impl FirstStep {
    fn without_commands(text: Text) -> FirstStep {
        FirstStep {
            text,
            commands: Vec::new(),
        }
    }
}

impl View {
    /// Returns what to do with a server that works and has no zones, and nothing for any other. After a loss of data,
    /// these steps would cost the former zones their ports.
    pub fn first_steps(&self) -> Vec<FirstStep> {
        let is_served = !self.databases.is_empty() && self.databases.iter().all(|it| it.served);
        let has_no_zone = self.totals().zones == 0 && self.selection.is_none();
        if !is_served || !has_no_zone || self.misses_zones() {
            return Vec::new();
        }
        let placeholder = ServerAddresses {
            hosts: vec!["ADDRESS".to_owned()],
            ports: [6645, 6646],
            has_plaintext: true,
            ..ServerAddresses::default()
        };
        let (addresses, caveat) = match &self.server_addresses {
            Some(addresses) => (addresses, addresses.caveat()),
            None => (&placeholder, Some(UNKNOWN_ADDRESS)),
        };
        // `ovn-ctl` would only say that it is running already.
        let as_service =
            text!("If `ovn-ic` is a service, give that these options instead, and restart it.");
        let mut steps = vec![
            with_plain_ovn(addresses),
            FirstStep::without_commands(as_service),
            with_kube_ovn(addresses),
        ];
        steps.extend(caveat.map(|caveat| FirstStep::without_commands(caveat.into())));
        steps.push(FirstStep::without_commands(text!(
            "`docs/user/zones.md` has the whole path, with TLS, the guard and a publisher."
        )));
        steps
    }
}

const UNKNOWN_ADDRESS: &str = "This server does not know where zones can reach it. Replace ADDRESS, and check the \
                               ports and the protocol.";

fn with_plain_ovn(addresses: &ServerAddresses) -> FirstStep {
    let [northbound, southbound] = addresses.remotes().map(shell_word);
    let mut text = text!("Next, connect a zone under a unique NAME. With OVN alone");
    let mut start = format!(
        "/usr/share/ovn/scripts/ovn-ctl --ovn-ic-nb-db={northbound} --ovn-ic-sb-db={southbound}"
    );
    if addresses.has_tls.contains(&true) {
        text = text!("{}, and the zone's TLS files in `/etc/ovn`", text);
        start.push_str(
            " --ovn-ic-ssl-key=/etc/ovn/NAME.key --ovn-ic-ssl-cert=/etc/ovn/NAME.cert \
             --ovn-ic-ssl-ca-cert=/etc/ovn/cacert",
        );
    }
    let name =
        "ovn-nbctl set NB_Global . name=NAME options:ic-route-adv=true options:ic-route-learn=true";
    FirstStep {
        text: text!("{}:", text),
        commands: vec![
            Command::new("zone", name),
            Command::new("gateway", MARK_GATEWAY),
            Command::new("zone", format!("{start} start_ic")),
        ],
    }
}

fn with_kube_ovn(addresses: &ServerAddresses) -> FirstStep {
    if !addresses.has_plaintext {
        return FirstStep::without_commands(text!(
            "Kube-OVN cannot connect, because it does not use TLS, and this server requires it."
        ));
    }
    let [northbound, southbound] = addresses.ports.map(|port| port.to_string());
    let hosts = addresses.hosts.join(",");
    let settings = [
        ("enable-ic", "true"),
        ("az-name", "NAME"),
        ("gw-nodes", "NODE"),
        ("auto-route", "true"),
        ("ic-db-host", hosts.as_str()),
        ("ic-nb-port", northbound.as_str()),
        ("ic-sb-port", southbound.as_str()),
    ];
    FirstStep {
        text: text!("With Kube-OVN, where NODE is the name of the gateway node:"),
        commands: vec![kube_ovn::create("zone", &settings)],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::Database;

    fn cluster() -> ServerAddresses {
        ServerAddresses {
            hosts: vec!["10.0.0.1".to_owned(), "db2".to_owned()],
            ports: [1, 2],
            has_plaintext: true,
            ..ServerAddresses::default()
        }
    }

    fn advice(server_addresses: Option<ServerAddresses>) -> String {
        let database = Database {
            served: true,
            ..Database::default()
        };
        let view = View {
            databases: vec![database],
            server_addresses,
            ..View::default()
        };
        let mut lines = Vec::new();
        // `status` gets only an excerpt.
        for step in view.brief().first_steps() {
            lines.push(step.text.to_string());
            lines.extend(step.commands.into_iter().map(|command| command.line));
        }
        lines.join("\n")
    }

    #[test]
    fn commands_have_all_nodes() {
        let advice = advice(Some(cluster()));
        for expected in [
            " --ovn-ic-nb-db=tcp:10.0.0.1:1,tcp:db2:1 --ovn-ic-sb-db=tcp:10.0.0.1:2,tcp:db2:2 start_ic\n",
            "=ic-db-host=10.0.0.1,db2 --from-literal=ic-nb-port=1 --from-literal=ic-sb-port=2\ndocs/",
        ] {
            assert!(advice.contains(expected), "{advice}");
        }
    }

    #[test]
    fn server_that_requires_tls_has_no_command_for_kube_ovn() {
        let advice = advice(Some(ServerAddresses {
            hosts: vec!["fd00::1".to_owned()],
            has_tls: [true; 2],
            has_plaintext: false,
            ..cluster()
        }));
        let expected = "='ssl:[fd00::1]:1' --ovn-ic-sb-db='ssl:[fd00::1]:2' --ovn-ic-ssl-key=";
        assert!(advice.contains(expected), "{advice}");
        assert!(!advice.contains("kubectl"), "{advice}");
    }

    #[test]
    fn unknown_address_is_a_placeholder() {
        let advice = advice(None);
        assert!(advice.contains("=tcp:ADDRESS:6645 "), "{advice}");
        assert!(advice.contains(UNKNOWN_ADDRESS), "{advice}");
    }

    #[test]
    fn host_cannot_add_a_command() {
        let advice = advice(Some(ServerAddresses {
            hosts: vec!["a; b".to_owned()],
            ..cluster()
        }));
        assert!(advice.contains("='tcp:a; b:1' "), "{advice}");
        assert!(advice.contains("=ic-db-host='a; b' "), "{advice}");
    }
}
