//! The text of a refused take-over: its causes, and the commands that decide.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ic_settings::LISTEN_BY_ROWS;
use ovsdb_net::address::Host;
use ovsdb_util::text::{self, shell_word};

use super::access::{Access, Keys, ListenAddress, listen_value, widest};
use super::settings::{CA_CERT, ENABLE_SSL, KEYS, LISTEN, Migration, PLAINTEXT};
use super::virtual_addresses::{has_rows, may_move, without_those_of_rows};

/// Returns where the manual keeps the keys.
fn usual_keys() -> Keys {
    Keys {
        key: "/etc/ovn/tls/key".to_owned(),
        certificate: "/etc/ovn/tls/cert".to_owned(),
        ca: "/etc/ovn/tls/cacert".to_owned(),
    }
}

pub fn text(migration: &Migration) -> String {
    if migration.causes.is_empty() {
        return question_about_rows(migration);
    }
    let mut lines = vec![
        "the new server could accept clients that the old ones did not, so it was not started:"
            .to_owned(),
    ];
    // Only commands appear between backticks.
    lines.extend(
        migration
            .causes
            .iter()
            .map(|it| format!("  - {}", it.replace('`', "'"))),
    );
    lines.push(
        "Check that, and decide who may connect. Then run \"ovn-ic-db-node start\".".to_owned(),
    );
    if migration.follows_rows && migration.old.iter().all(|it| it.are_addresses_known) {
        lines.extend(choices_with_rows(migration).iter().map(Choice::text));
        return lines.join("\n");
    }
    lines.extend(choices(migration).iter().map(Choice::text));
    if migration.has_tls_sign() {
        lines.push(format!(
            "The old servers show signs of TLS, so the decision includes {PLAINTEXT}: allow admits clients without a \
             certificate, and refuse shuts them out."
        ));
    }
    if migration.old.iter().any(|it| !it.server.targets.is_empty()) {
        lines.push("A row Connection with another port or a specific address still opens its own listener.".to_owned());
    }
    lines.join("\n")
}

/// Asks whether addresses belong to this host, if nothing else is in doubt. The keys and the policy for plaintext can then
/// be derived at the next start. This takes Kube-OVN's script, as an option names a fixed address.
fn question_about_rows(migration: &Migration) -> String {
    let (addresses, old) = (&migration.unconfirmed, &migration.old);
    // At an address that the old servers lacked, any sign of TLS would make the port require it.
    let has_plaintext = old.iter().flat_map(|it| it.at_port()).any(|it| !it.is_tls);
    let needs_policy =
        has_plaintext && migration.has_tls_sign() && !migration.present.contains_key(PLAINTEXT);
    let elsewhere = |ip: IpAddr| {
        let mut choice = Choice::at(&[ListenAddress::new(ip.into(), migration.machine)], old);
        if needs_policy {
            choice.allow_plaintext();
        }
        choice
    };
    let mut choices = Vec::new();
    if addresses.iter().all(|it| has_rows(it, old)) {
        let mut choice = elsewhere(Ipv4Addr::LOCALHOST.into());
        choice.effect = format!(
            "Let the rows open {} whenever this host has it, and serve loopback too",
            listen_value(addresses)
        );
        if needs_policy {
            choice.effect += ", where clients need no certificate";
        }
        choices.push(choice);
    }
    choices.push(Choice::at(addresses, old));
    // Without the row's address, the script has the socket, which is usually one for all addresses.
    let has_ipv6 = addresses
        .iter()
        .any(|it| it.ip.is_some_and(|ip| ip.is_ipv6()));
    let all = if has_ipv6 {
        Ipv6Addr::UNSPECIFIED.into()
    } else {
        Ipv4Addr::UNSPECIFIED.into()
    };
    choices.push(elsewhere(all));
    format!(
        "only rows Connection name {}, which may move between hosts, so the new server was not started.\n\
         Decide where it listens. Then run \"ovn-ic-db-node start\".\n{}",
        listen_value(&movable(addresses, old)),
        Vec::from_iter(choices.iter().map(Choice::text)).join("\n")
    )
}

fn movable(addresses: &[ListenAddress], old: &[Access]) -> Vec<ListenAddress> {
    addresses
        .iter()
        .filter(|it| may_move(it, old))
        .cloned()
        .collect()
}

/// Returns the commands to offer. The first admits no other host that is known to have been shut out.
fn choices(migration: &Migration) -> Vec<Choice> {
    let mut choices = Vec::from_iter(plaintext_as_seen(migration));
    for addresses in address_lists(migration) {
        let mut choice = Choice::at(&addresses, &migration.old);
        choice.add_tls(migration, &addresses);
        if choices.iter().all(|it| it.settings != choice.settings) {
            choices.push(choice);
        }
    }
    choices
}

/// Returns the commands for old servers whose ports came from rows alone. An unknown word may have narrowed a row for all
/// addresses, or replaced the CA, so that the rows are not the first choice then.
fn choices_with_rows(migration: &Migration) -> Vec<Choice> {
    let mut rows = Choice {
        effect: "Listen where the rows Connection say, now and after each change of them"
            .to_owned(),
        settings: vec![(LISTEN, LISTEN_BY_ROWS.to_owned())],
    };
    if migration
        .present
        .get(PLAINTEXT)
        .is_some_and(|it| it.eq_ignore_ascii_case("allow"))
    {
        rows.allow_plaintext();
    }
    let needs_settings = |old: &Access| {
        old.uses_tls && (old.has_key_options || old.keys.is_none() || migration.is_tls_enabled())
    };
    if migration.old.iter().any(needs_settings) {
        rows.add_keys(migration);
    } else if migration.old.iter().any(|it| it.uses_tls) && migration.options.may_hide_tls {
        rows.effect += ". First verify that the old servers trusted the CA in their row SSL";
    }
    let has_wildcard = migration.old_addresses().any(ListenAddress::is_wildcard);
    let is_narrow = migration.options.unknown.is_empty() || !has_wildcard;
    if is_narrow && is_ca_known(migration) {
        return vec![rows];
    }
    let loopback = [ListenAddress::new(
        Host::V4(Ipv4Addr::LOCALHOST),
        migration.machine,
    )];
    let mut closed = Choice::at(&loopback, &migration.old);
    closed.add_tls(migration, &loopback);
    vec![closed, rows]
}

/// Returns whether one known CA stands for both old servers, or they needed none.
fn is_ca_known(migration: &Migration) -> bool {
    let (old, keys) = (&migration.old, migration.keys());
    !migration.options.may_hide_tls
        && old.iter().all(|it| !it.uses_tls || it.keys.is_some())
        && keys.is_none_or(|it| migration.with_other_ca(&it.ca).is_empty())
}

/// Returns the command that keeps the plaintext of Kube-OVN's running servers. Their zones cannot use TLS, and a `pssl:`
/// row that has never got the port would otherwise put it into every command.
fn plaintext_as_seen(migration: &Migration) -> Option<Choice> {
    if !migration.has_tls_sign()
        || migration.options.is_guess
        || migration.present.contains_key(PLAINTEXT)
    {
        return None;
    }
    let script = migration.options.script.as_ref()?;
    let addresses = script.plaintext_addresses(migration.chosen_addresses())?;
    let mut choice = Choice::at(&addresses, &migration.old);
    choice.allow_plaintext();
    Some(choice)
}

fn address_lists(migration: &Migration) -> Vec<Vec<ListenAddress>> {
    if let Some(chosen) = migration.chosen_addresses().filter(|it| !it.is_empty()) {
        return vec![chosen];
    }
    let only = |host: Host| vec![ListenAddress::new(host, migration.machine)];
    let has_wildcard = |all: &[ListenAddress]| all.iter().any(ListenAddress::is_wildcard);
    let old: &[Access] = &migration.old;
    let of_either = widest(migration.old_addresses());
    let of_both = widest(
        migration
            .old_addresses()
            .filter(|address| old.iter().all(|it| it.listener_at(address).is_some())),
    );
    // An unknown word can have narrowed a wildcard, but is no reason to offer more than a specific address.
    let are_known = old
        .iter()
        .all(|it| it.are_addresses_known && !it.listeners.is_empty())
        && (migration.options.unknown.is_empty() || !has_wildcard(&of_either));
    let is_safe =
        !of_both.is_empty() && is_ca_known(migration) && (are_known || !has_wildcard(&of_both));

    let mut lists = Vec::new();
    for (is_offered, addresses) in [
        (is_safe, of_both),
        (!is_safe || !are_known, only(Host::V4(Ipv4Addr::LOCALHOST))),
        (are_known || !has_wildcard(&of_either), of_either),
        (!are_known, only(Host::V4(Ipv4Addr::UNSPECIFIED))),
        (!are_known, only(Host::V6(Ipv6Addr::UNSPECIFIED, None))),
    ] {
        let addresses = without_those_of_rows(addresses, old);
        if is_offered && !addresses.is_empty() {
            lists.push(addresses);
        }
    }
    lists
}

fn is_loopback(addresses: &[ListenAddress]) -> bool {
    addresses.iter().all(ListenAddress::is_loopback)
}

fn describe(addresses: &[ListenAddress]) -> String {
    match listen_value(addresses).as_str() {
        "::" => "Serve both databases at all addresses, which shuts out no host".to_owned(),
        "0.0.0.0" => {
            "Serve both databases at all IPv4 addresses, which shuts out only IPv6".to_owned()
        }
        _ if is_loopback(addresses) => {
            "Serve only loopback, which shuts out the zones and other clients on all other hosts"
                .to_owned()
        }
        list => format!(
            "Serve both databases at {list}, which shuts out the clients of other addresses"
        ),
    }
}

/// A command that decides.
struct Choice {
    /// Whom it admits and shuts out.
    effect: String,
    settings: Vec<(&'static str, String)>,
}

impl Choice {
    fn at(addresses: &[ListenAddress], old: &[Access]) -> Choice {
        let (mut effect, movable) = (describe(addresses), movable(addresses, old));
        if !movable.is_empty() {
            effect += &format!(
                ". The server cannot start while this host lacks {}",
                listen_value(&movable)
            );
        }
        Choice {
            effect,
            settings: vec![(LISTEN, listen_value(addresses))],
        }
    }

    fn text(&self) -> String {
        let words = self
            .settings
            .iter()
            .map(|(name, value)| shell_word(format!("{name}={}", text::value(value))));
        format!(
            "  {}:\n    `ovn-ic-db-node set {}`",
            self.effect,
            Vec::from_iter(words).join(" ")
        )
    }

    fn allow_plaintext(&mut self) {
        self.effect += ". Clients need no certificate";
        self.settings.push((PLAINTEXT, "allow".to_owned()));
    }

    fn add_tls(&mut self, migration: &Migration, addresses: &[ListenAddress]) {
        if !migration.has_tls_sign() {
            return;
        }
        match migration.present.get(PLAINTEXT) {
            Some(chosen) if chosen.eq_ignore_ascii_case("allow") => return self.allow_plaintext(),
            Some(chosen) => return self.settings.push((PLAINTEXT, chosen.clone())),
            None => {}
        }
        let was_plain = |old: &Access| {
            let is_plain_at = |address| old.listener_at(address).is_some_and(|it| !it.is_tls);
            old.are_addresses_known
                && (addresses.iter().all(is_plain_at) || migration.is_plain_port_of_script(old))
        };
        let has_keys = migration.keys().is_some() || migration.is_tls_enabled();
        if migration.old.iter().all(was_plain) || !has_keys && is_loopback(addresses) {
            return self.allow_plaintext();
        }
        self.settings.push((PLAINTEXT, "refuse".to_owned()));
        self.effect += ". Clients need a certificate";
        self.add_keys(migration);
    }

    fn add_keys(&mut self, migration: &Migration) {
        self.settings.push((ENABLE_SSL, "true".to_owned()));
        if migration.is_tls_enabled() && migration.keys().is_none() {
            return;
        }
        let keys = migration.keys().cloned().unwrap_or_else(usual_keys);
        let ca: &str = migration.present.get(CA_CERT).unwrap_or(&keys.ca);
        for (name, own) in migration.with_other_ca(ca) {
            self.effect += &format!(
                ". {name} then trusts the CA in {} instead of that in {own}",
                text::value(ca)
            );
        }
        if migration.keys().is_none() {
            self.effect += ". First copy the old servers' keys to these paths";
        } else if !migration.options.unknown.is_empty() {
            self.effect += &format!(
                ". First verify that the old servers trusted the CA in {}",
                text::value(ca)
            );
        }
        let missing = KEYS
            .into_iter()
            .zip(keys.paths().map(str::to_owned))
            .filter(|(name, _)| !migration.present.contains_key(*name));
        self.settings.extend(missing);
    }
}
