//! Looks for settings with which each database admits the same clients as its old server.
//!
//! Only options become settings. If rows alone have opened the ports, they keep doing so, as a copy of them in the
//! settings would override all later ones.
//!
//! Otherwise both databases share one list of addresses, one policy for plaintext and, unless the rows name them, one
//! set of keys. What these cannot express is a *cause*, which stops the start until the operator has made the deciding
//! settings.

use std::collections::BTreeSet;

use ic_schemas::IcDatabase;
use ic_settings::config::with_values;
use ic_settings::file::Values;
use ic_settings::{
    KeyFlags, LISTEN_BY_ROWS, is_listen_by_rows, key_files, list_items, tls_enabled,
};
use ovsdb_net::address::{Address, Host};
use ovsdb_server::admission::Plaintext;
use ovsdb_server::remotes::plan::{Listen, PlainClients, PortPlan, Rows};
use ovsdb_util::text;

use super::access::{
    Access, Keys, ListenAddress, Listener, Machine, OldServer, listen_value, widest,
};
use super::options::Options;
use super::virtual_addresses::{may_move, without_those_of_rows};

pub const LISTEN: &str = "OVN_IC_DB_LISTEN";
pub const PLAINTEXT: &str = "OVN_IC_DB_PLAINTEXT";
pub const ENABLE_SSL: &str = "ENABLE_SSL";
pub const CA_CERT: &str = "OVN_IC_DB_CA_CERT";
const CERTIFICATE: &str = "OVN_IC_DB_CERTIFICATE";
pub const KEYS: [&str; 3] = ["OVN_IC_DB_PRIVATE_KEY", CERTIFICATE, CA_CERT];
pub const PORTS: [&str; 2] = ["OVN_IC_DB_NB_PORT", "OVN_IC_DB_SB_PORT"];
/// Settings that belong together. If the operator has set one of a group, the others are left alone too.
const GROUPS: [[&str; 3]; 2] = [
    ["NODE_IPS", "LOCAL_IP", "POD_IP"],
    ["TS_NAME", "TS_NUM", "TS_CIDR"],
];

pub struct Migration<'a> {
    servers: &'a [OldServer],
    pub old: Vec<Access<'a>>,
    pub options: &'a Options,
    /// The operator's settings, which always stay.
    pub present: &'a Values,
    pub machine: &'a dyn Machine,
    /// Whether rows alone have opened the old ports, and the operator has not chosen addresses instead.
    pub follows_rows: bool,
    /// The settings to add. After a refusal, none of them concerns clients.
    pub values: Values,
    /// The ways in which the new server could be more open than the old ones.
    pub causes: Vec<String>,
    /// The addresses that reproduce the old servers, if one of them may move. Only the operator can choose those.
    pub unconfirmed: Vec<ListenAddress>,
    /// Differences that admit no further client, or that the operator has chosen.
    pub warnings: Vec<String>,
}

impl<'a> Migration<'a> {
    pub fn of(
        servers: &'a [OldServer],
        options: &'a Options,
        present: &'a Values,
        machine: &'a dyn Machine,
    ) -> Migration<'a> {
        let follows_rows = servers.iter().all(|it| it.has_ports_of_rows_alone(options))
            && present.get(LISTEN).is_none_or(|it| is_listen_by_rows(it));
        let old: Vec<Access> = servers
            .iter()
            .map(|it| Access::of(it, options, follows_rows, machine))
            .collect();
        let causes = options
            .unknown
            .iter()
            .chain(old.iter().flat_map(|it| &it.causes))
            .cloned()
            .collect();
        let mut migration = Migration {
            servers,
            old,
            options,
            present,
            machine,
            follows_rows,
            values: Values::new(),
            causes,
            unconfirmed: Vec::new(),
            warnings: Vec::from_iter(options.script.as_ref().and_then(|it| it.warning.clone())),
        };
        migration.add_ports();
        migration.add_keys();
        if follows_rows {
            migration.set(LISTEN, LISTEN_BY_ROWS);
        } else if !migration.has_chosen_rows() {
            migration.add_addresses();
        }
        if migration.is_refused() {
            // Repeating the command must not count as a decision, and `ENABLE_SSL` alone could admit plaintext.
            migration.values.clear();
        } else {
            migration.warn_of_changed_listeners();
            migration.warn_of_kept_settings();
        }
        for server in servers {
            if server.database == IcDatabase::Northbound
                && server.is_plain_ovn
                && options.script.is_none()
            {
                migration.set("TS_NAME", "");
            }
            migration.add_cluster(server);
        }
        migration
    }

    /// Derives the settings again with some of an `earlier` take-over, which stay derived. `present` includes them.
    pub fn keeping(self, earlier: Values, present: &'a Values) -> Migration<'a> {
        if earlier.is_empty() {
            return self;
        }
        let mut migration = Migration::of(self.servers, self.options, present, self.machine);
        if !migration.is_refused() {
            migration.values.extend(earlier);
        }
        migration
    }

    pub fn is_refused(&self) -> bool {
        let lacks = |name: &str| !self.present.contains_key(name);
        // Each row names its protocol.
        let lacks_policy = self.has_tls_sign() && lacks(PLAINTEXT) && !self.has_chosen_rows();
        !self.unconfirmed.is_empty() || !self.causes.is_empty() && (lacks(LISTEN) || lacks_policy)
    }

    /// Returns whether the operator has set `OVN_IC_DB_LISTEN=rows`.
    fn has_chosen_rows(&self) -> bool {
        let value = self.present.get(LISTEN);
        value.is_some_and(|it| is_listen_by_rows(it))
    }

    /// Returns the addresses at which Kube-OVN's script is known to have listened, unless the operator has chosen some.
    pub fn found_addresses(&self) -> Option<String> {
        let script = self.options.script.as_ref()?;
        (!script.is_assumed && !self.present.contains_key(LISTEN))
            .then(|| listen_value(&widest(self.old_addresses())))
    }

    /// Returns whether the source of the old servers' keys may be gone, as after the removal of their container.
    pub fn may_lack_keys(&self) -> bool {
        self.old.iter().all(|it| !it.has_key_options)
            && self.old.iter().any(|it| {
                self.options.is_guess || it.listeners.is_empty() || it.uses_tls && it.keys.is_none()
            })
    }

    /// Returns whether Kube-OVN's script has opened a database's port, and it had no TLS at any address.
    pub fn is_plain_port_of_script(&self, old: &Access) -> bool {
        self.options.script.is_some() && old.at_port().all(|it| !it.is_tls)
    }

    pub fn has_tls_sign(&self) -> bool {
        self.old.iter().any(|it| it.has_tls_sign)
    }

    /// Returns whether the operator has set `ENABLE_SSL=true`.
    pub fn is_tls_enabled(&self) -> bool {
        with_values(self.present, tls_enabled) == Ok(true)
    }

    /// Returns the keys that stand for both old servers, or `None` if none are known.
    pub fn keys(&self) -> Option<&Keys> {
        let known = self.old.iter().filter(|it| it.keys.is_some());
        known.min_by_key(|it| !it.uses_tls)?.keys.as_ref()
    }

    /// Returns the databases that trusted another CA than this one, each with the path of its own.
    pub fn with_other_ca(&self, ca: &str) -> Vec<(&'static str, String)> {
        let all = self.old.iter().filter(|it| it.uses_tls);
        let all = all.filter_map(|it| Some((it.name(), &it.keys.as_ref()?.ca)));
        let others = all.filter(|(_, own)| !self.machine.is_same_file(own, ca));
        others.map(|(name, own)| (name, text::value(own))).collect()
    }

    /// Returns the addresses in the operator's `OVN_IC_DB_LISTEN`, or `None` if it lists none.
    pub fn chosen_addresses(&self) -> Option<Vec<ListenAddress>> {
        if self.has_chosen_rows() {
            return None;
        }
        let hosts = list_items(self.present.get(LISTEN)?).filter_map(Host::parse);
        Some(
            hosts
                .map(|it| ListenAddress::new(it, self.machine))
                .collect(),
        )
    }

    /// Returns the old addresses of the two ports that the new server takes over.
    pub fn old_addresses(&self) -> impl Iterator<Item = &ListenAddress> {
        self.old
            .iter()
            .flat_map(|it| it.at_port())
            .map(|it| &it.address)
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.present
            .get(name)
            .or(self.values.get(name))
            .map(String::as_str)
    }

    /// Adds a setting unless the operator has made it. If the other database needs another value, the first stays.
    fn set(&mut self, name: &str, value: &str) {
        let group = GROUPS.iter().filter(|it| it.contains(&name)).flatten();
        if group
            .chain([&name])
            .any(|it| self.present.contains_key(*it))
        {
            return;
        }
        let first = self
            .values
            .entry(name.to_owned())
            .or_insert(value.to_owned());
        if first != value {
            self.warnings.push(format!(
                "the old servers differ: {name} is {first}, but the southbound one had {value}"
            ));
        }
    }

    fn add_cluster(&mut self, server: &OldServer) {
        let Some(Ok(Address::Network { host, port, .. })) =
            server.members.first().map(|it| it.parse())
        else {
            return;
        };
        let hosts: BTreeSet<Host> = server
            .members
            .iter()
            .filter_map(|it| Host::of_address(it))
            .collect();
        let hosts: Vec<String> = hosts.iter().map(Host::to_string).collect();
        self.set("NODE_IPS", &hosts.join(","));
        self.set("LOCAL_IP", &host.to_string());
        if port != server.database.default_port() + 2 {
            self.set(&variable(server.database, "RAFT_PORT"), &port.to_string());
        }
    }

    fn add_ports(&mut self) {
        let ports = Vec::from_iter(self.old.iter().map(|it| (it.server.database, it.port)));
        if let [(_, port), (_, other)] = ports[..]
            && port == other
        {
            // Rows with different addresses can share a port, but the settings cannot.
            if !self.follows_rows {
                self.causes.push(format!(
                    "the databases cannot share port {port}, so the new server opens the usual ports"
                ));
            }
            return;
        }
        for (database, port) in ports {
            if port != database.default_port() {
                self.set(&variable(database, "PORT"), &port.to_string());
            }
        }
    }

    /// Returns whether the new server takes its keys from the settings instead of the rows.
    fn has_own_keys(&self) -> bool {
        self.is_tls_enabled() || self.values.contains_key(ENABLE_SSL)
    }

    fn refuses_plaintext(&self) -> bool {
        self.get(PLAINTEXT)
            .is_some_and(|it| it.eq_ignore_ascii_case("refuse"))
    }

    /// Returns whether options gave both old servers the same usable keys, with which a later `pssl:` row would work.
    fn has_keys_for_later_rows(&self) -> bool {
        let Some(keys) = self.keys().filter(|_| self.follows_rows) else {
            return false;
        };
        let is_same = |old: &Access| {
            let own = old.keys.as_ref().filter(|_| old.has_key_options);
            own.is_some_and(|it| self.machine.is_same_file(&it.ca, &keys.ca))
        };
        self.old.iter().all(is_same) && self.machine.can_load(keys)
    }

    fn add_keys(&mut self) {
        // An unknown part of the command may have had a listener for the keys.
        let may_use_tls =
            |it: &Access| it.uses_tls || !it.are_addresses_known || self.options.may_hide_tls;
        let needs_own = self.refuses_plaintext()
            || self.has_keys_for_later_rows()
            || self
                .old
                .iter()
                .any(|it| it.has_key_options && may_use_tls(it));
        if needs_own
            && self.get(ENABLE_SSL).is_none()
            && let Some(keys) = self.keys().cloned()
        {
            self.set(ENABLE_SSL, "true");
            KEYS.iter()
                .zip(keys.paths())
                .for_each(|(name, path)| self.set(name, path));
        }
        let has_own_keys = self.has_own_keys();
        for old in self.old.iter().filter(|it| it.uses_tls) {
            let name = old.name();
            match (&old.keys, self.values.get(CERTIFICATE)) {
                _ if old.has_key_options
                    && self.present.contains_key(ENABLE_SSL)
                    && !has_own_keys =>
                {
                    self.causes
                        .push(format!("{name} used TLS, but {ENABLE_SSL} turns it off"))
                }
                (None, _) if !self.is_tls_enabled() => self
                    .causes
                    .push(format!("{name} used TLS, but its keys are unknown")),
                (
                    Some(Keys {
                        certificate: own, ..
                    }),
                    Some(shared),
                ) if !self.machine.is_same_file(own, shared) => self.warnings.push(format!(
                    "{name} gets the certificate {} in place of {}",
                    text::value(shared),
                    text::value(own)
                )),
                _ => {}
            }
        }
        if has_own_keys && !self.present.contains_key(CA_CERT) {
            let files = with_values(&self.values, |it| key_files(&KeyFlags::default(), it));
            let ca = files
                .map(|it| text::path(&it.authorities))
                .unwrap_or_default();
            for (name, own) in self.with_other_ca(&ca) {
                self.causes.push(format!(
                    "{name} trusted the CA in {own}, but would trust that in {ca}"
                ));
            }
        }
    }

    /// Tries each policy for plaintext, and keeps the first with which some addresses reproduce both servers.
    fn add_addresses(&mut self) {
        // Each of these has its own cause already.
        let lacks_keys = |it: &Access| it.uses_tls && it.keys.is_none() && !self.has_own_keys();
        if self
            .old
            .iter()
            .any(|it| it.listeners.is_empty() || lacks_keys(it))
        {
            return;
        }
        let script = self.options.script.as_ref();
        let by_variables = script
            .filter(|it| it.is_default_chosen)
            .map(|it| vec![it.default.clone()]);
        let chosen = self.chosen_addresses().or(by_variables);
        for policy in [None, Some(Plaintext::Allow)] {
            let addresses = match &chosen {
                Some(chosen) => self.keeps_protocols(chosen, policy).then(|| chosen.clone()),
                None => self.reproducing_addresses(policy),
            };
            let Some(addresses) = addresses else { continue };
            let value = listen_value(&addresses);
            let is_default = match script {
                Some(script) => addresses.iter().all(|it| it.is_same(&script.default)),
                None => value == "::",
            };
            // Without the setting, the rows would shut out clients that an option or the script has admitted.
            if !is_default || value == "::" && self.do_rows_limit_addresses() {
                if chosen.is_none() && addresses.iter().any(|it| may_move(it, &self.old)) {
                    self.unconfirmed = addresses;
                    return;
                }
                self.set(LISTEN, &value);
            }
            if policy.is_some() {
                self.set(PLAINTEXT, "allow");
            }
            return;
        }
        let describe = |old: &Access| {
            let listeners = Vec::from_iter(old.at_port().map(Listener::to_string));
            format!("{} accepted {}", old.name(), listeners.join(" and "))
        };
        let both = Vec::from_iter(self.old.iter().map(describe)).join(", and ");
        self.causes
            .push(format!("{both}, but the settings would differ from that"));
    }

    /// Returns the plan of a database's new port, without settings for its addresses and protocol.
    fn new_plan(&self, old: &Access) -> PortPlan {
        let port = self.get(&variable(old.server.database, "PORT"));
        PortPlan {
            port: port.and_then(|it| it.parse().ok()).unwrap_or(old.port),
            rows: Rows::parse(&old.server.targets),
            ..PortPlan::default()
        }
    }

    /// Returns whether the rows would limit the addresses of either new port, unless a setting selects them.
    fn do_rows_limit_addresses(&self) -> bool {
        let mut plans = self.old.iter().map(|old| self.new_plan(old));
        plans.any(|plan| plan.limiting_rows().is_some())
    }

    /// Returns whether the new port of a database accepts plaintext at an address, if `policy` is `OVN_IC_DB_PLAINTEXT`.
    fn accepts_plaintext(
        &self,
        old: &Access,
        address: &ListenAddress,
        policy: Option<Plaintext>,
    ) -> bool {
        let mut plan = self.new_plan(old);
        (plan.listen, plan.plaintext) = (Listen::List, policy);
        plan.rows = plan.rows.resolved(|name| self.machine.resolve(name));
        match address.ip {
            Some(ip) => plan.admits(ip, false),
            None => {
                plan.plain_clients() == PlainClients::Everywhere
                    || plan.has_plain_row_for(&address.host)
            }
        }
    }

    /// Returns whether both databases require TLS at these addresses exactly where they did, or the operator has decided.
    /// At a new address, a database that had any TLS listener must require it.
    fn keeps_protocols(&self, addresses: &[ListenAddress], policy: Option<Plaintext>) -> bool {
        let is_kept = |old: &Access, address: &ListenAddress| {
            let had_tls = old
                .listener_at(address)
                .map_or(old.listeners.iter().any(|it| it.is_tls), |it| it.is_tls);
            let accepts = self.accepts_plaintext(old, address, policy);
            // Kube-OVN's zones cannot use TLS, so only the operator may turn their port into one that requires it.
            let has_zones = self.is_plain_port_of_script(old)
                || self.options.script.is_some()
                    && old
                        .at_port()
                        .any(|it| !it.is_row() && !it.is_tls && address.covers(&it.address));
            had_tls != accepts && (accepts || !has_zones)
        };
        self.present.contains_key(PLAINTEXT)
            || self
                .old
                .iter()
                .all(|old| addresses.iter().all(|it| is_kept(old, it)))
    }

    /// Returns addresses with which no listener is added or lost, or `None` if there are none.
    fn reproducing_addresses(&self, policy: Option<Plaintext>) -> Option<Vec<ListenAddress>> {
        let addresses = widest(self.old_addresses().filter(|address| {
            self.old.iter().all(|it| it.listener_at(address).is_some())
                && self.keeps_protocols(std::slice::from_ref(*address), policy)
        }));
        // A row with a single address that the port lacks gets its own socket.
        let is_kept = |listener: &Listener| {
            addresses.iter().any(|it| it.covers(&listener.address))
                || listener.is_row() && !listener.address.is_wildcard()
        };
        let is_complete = self.old.iter().flat_map(|it| it.at_port()).all(is_kept);
        (is_complete && !addresses.is_empty()).then(|| without_those_of_rows(addresses, &self.old))
    }

    /// Names settings that differ from the old servers. They count as the operator's, but may be an earlier take-over's.
    fn warn_of_kept_settings(&mut self) {
        if let Some(ca) = self.present.get(CA_CERT).filter(|_| self.has_own_keys()) {
            for (name, own) in self.with_other_ca(ca) {
                self.warnings.push(format!(
                    "{name} trusted the CA in {own}, but {CA_CERT} is {}",
                    text::value(ca)
                ));
            }
        }
        for old in self.old.iter().filter(|it| !it.listeners.is_empty()) {
            let setting = variable(old.server.database, "PORT");
            let port = self.get(&setting).and_then(|it| it.parse::<u16>().ok());
            if let Some(port) = port.filter(|it| *it != old.port) {
                let (name, own) = (old.name(), old.port);
                self.warnings
                    .push(format!("{name} had port {own}, but {setting} is {port}"));
            }
        }
        if let Some(script) = &self.options.script
            && script.is_default_chosen
            && !self.present.contains_key(LISTEN)
            && self.old_addresses().any(|it| !it.is_same(&script.default))
        {
            self.warnings.push(format!(
                "the new server listens at {} instead of {}, because POD_IP, ENABLE_BIND_LOCAL_IP or the node's \
                 addresses differ between the settings and the container",
                script.default.host,
                listen_value(&widest(self.old_addresses()))
            ));
        }
    }

    fn warn_of_changed_listeners(&mut self) {
        let refuses_plaintext = self.refuses_plaintext();
        let is_assumed = self.options.script.as_ref().is_some_and(|it| it.is_assumed);
        let chosen = self
            .chosen_addresses()
            .filter(|_| !is_assumed)
            .unwrap_or_default();
        let has_chosen_rows = self.has_chosen_rows();
        let allows_plaintext = self.get(PLAINTEXT);
        let allows_plaintext = allows_plaintext.is_some_and(|it| it.eq_ignore_ascii_case("allow"));
        for old in &self.old {
            let name = old.name();
            for listener in &old.listeners {
                if has_chosen_rows && !listener.is_row() {
                    self.warnings.push(format!(
                        "{name} no longer accepts {listener}, because {LISTEN} is {LISTEN_BY_ROWS}"
                    ));
                } else if (self.follows_rows || has_chosen_rows)
                    && allows_plaintext
                    && listener.is_tls
                {
                    self.warnings.push(format!(
                        "{name} accepted only {listener}, but now plaintext too, because {PLAINTEXT} is allow"
                    ));
                }
            }
            for address in chosen
                .iter()
                .filter(|it| old.are_addresses_known && old.listener_at(it).is_none())
            {
                self.warnings.push(format!(
                    "{} did not listen at {}, which {LISTEN} lists",
                    old.name(),
                    address.host
                ));
            }
            for listener in old
                .listeners
                .iter()
                .filter(|it| refuses_plaintext && !it.is_tls)
            {
                self.warnings.push(format!(
                    "{} no longer accepts {listener}, because {PLAINTEXT} is refuse",
                    old.name()
                ));
            }
        }
    }
}

fn variable(database: IcDatabase, suffix: &str) -> String {
    format!("OVN_IC_DB_{}_{suffix}", database.short().to_uppercase())
}
