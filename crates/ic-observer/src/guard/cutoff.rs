//! Which clients the rules cut off while they are enforced.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::Hash;

use ic_guard::rules::Rules;
use ic_view::format::short_name;
use ic_view::view::{Connection, View, Zone};

use super::privileged_hosts::role_of;
use crate::reports::guard::{GuardClient, known_writers};

/// A client or a zone that loses its rights.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Lockout {
    /// The zone. `None` for other clients.
    pub zone: Option<String>,
    pub text: String,
}

impl Lockout {
    fn of_zone(zone: &str, text: String) -> Lockout {
        let zone = Some(zone.to_owned());
        Lockout { zone, text }
    }

    pub(super) fn of_client(text: String) -> Lockout {
        Lockout { zone: None, text }
    }
}

/// The effect of enforcing the rules on the current clients. Each text is a sentence without a full stop.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cutoff {
    /// Problems that would cut off the caller, or a zone that is or may be connected.
    pub obstacles: Vec<Lockout>,
    /// Problems that would cut off other clients, or disconnected zones.
    pub warnings: Vec<Lockout>,
    /// The zones that the guard does not confine, as they are connected from an operator's host.
    pub unconfined: Vec<String>,
}

impl Cutoff {
    /// Removes the problems that `known` has too.
    pub fn remove_known(&mut self, known: &Cutoff) {
        fn remove<T: Eq + Hash>(all: &mut Vec<T>, known: &[T]) {
            let known: HashSet<&T> = known.iter().collect();
            all.retain(|it| !known.contains(it));
        }
        remove(&mut self.obstacles, &known.obstacles);
        remove(&mut self.warnings, &known.warnings);
        remove(&mut self.unconfined, &known.unconfined);
    }
}

/// Returns the effect of enforcing the rules. `registered` lists the zones in the database, which the view may not have
/// yet.
pub fn cutoff(
    rules: &Rules,
    registered: &[String],
    view: &View,
    caller: &GuardClient,
    connected: &[GuardClient],
) -> Cutoff {
    let mut cutoff = Cutoff::default();
    if !caller.is_operator(rules) {
        cutoff.obstacles.push(Lockout::of_client(format!(
            "this command comes from {}, which no operator rule covers",
            describe(caller)
        )));
    }
    let mut clients: HashMap<&str, Vec<&GuardClient>> = HashMap::new();
    for client in connected {
        clients.entry(&client.host).or_default().push(client);
    }
    let zones: HashMap<&str, &Zone> = view.zones.iter().map(|z| (&*z.name, &**z)).collect();
    let mut located = BTreeSet::new();
    let mut unlocated = Vec::new();
    for name in registered {
        let zone = zones.get(name.as_str());
        let writers = zone.iter().flat_map(|zone| known_writers(zone));
        let hosts: BTreeSet<&str> = writers
            .filter(|writer| writer.connected)
            .map(|writer| writer.host.as_str())
            .collect();
        located.extend(hosts.iter().copied());
        let is_gone = zone.is_some_and(|zone| matches!(zone.connection, Connection::Gone { .. }));
        let shown = short_name(name);
        let is_operator = |it: &&GuardClient| it.address().is_some() && it.is_operator(rules);
        let mut sessions = hosts.iter().filter_map(|host| clients.get(host));
        if let Some(client) = sessions
            .find(|all| all.iter().all(is_operator))
            .and_then(|all| all.first())
        {
            cutoff.unconfined.push(format!(
                "zone {shown} is connected from {}, an operator's host: it learns all withheld routes, and may change all rows",
                client.host
            ));
        }
        if rules.rule_of(name).is_none() {
            if is_gone {
                cutoff.warnings.push(Lockout::of_zone(
                    name,
                    format!(
                        "zone {shown}, which is not connected, has no rule: its routes are withheld"
                    ),
                ))
            } else {
                cutoff
                    .obstacles
                    .push(Lockout::of_zone(name, format!("zone {shown} has no rule")))
            }
            continue;
        }
        if hosts.is_empty() && !is_gone {
            unlocated.push(name);
        }
        let may_write = |host: &&str| match clients.get(host) {
            Some(clients) => clients.iter().any(|client| client.may_write(rules, name)),
            None => without_certificate(host).may_write(rules, name),
        };
        let (allowed, refused): (Vec<&str>, Vec<&str>) = hosts.into_iter().partition(may_write);
        // If several clusters share a name and the rule allows one of them, refusing the others is only a warning.
        let list = if allowed.is_empty() {
            &mut cutoff.obstacles
        } else {
            &mut cutoff.warnings
        };
        list.extend(refused.iter().map(|host| {
            Lockout::of_zone(
                name,
                format!("zone {shown} is connected from {host}, which its rule does not allow"),
            )
        }));
    }
    let others = connected.iter();
    let others: Vec<_> = others
        .filter(|it| !located.contains(it.host.as_str()))
        .collect();
    for client in others.iter().filter(|it| it.address().is_some()) {
        cutoff.unconfined.extend(role_of(rules, client).map(|role| {
            let (role, who) = (role.as_str(), describe(client));
            format!("{role} {who} behaves like an ovn-ic: if it is one, its zone learns all withheld routes")
        }));
    }
    // A zone whose session is not known is safe if some client has its rights.
    let granted: BTreeSet<&String> = connected
        .iter()
        .filter_map(|client| client.grant(rules))
        .flat_map(|grant| &grant.zones)
        .collect();
    let at_risk = unlocated.into_iter().find(|zone| !granted.contains(zone));
    for client in others.into_iter().filter(|it| !it.is_operator(rules)) {
        let who = describe(client);
        match at_risk {
            Some(zone) => cutoff.obstacles.push(Lockout::of_zone(
                zone,
                format!(
                    "zone {} may be connected from {who}, which its rule does not allow",
                    short_name(zone)
                ),
            )),
            None if client.grant(rules).is_some() => {}
            None => cutoff.warnings.push(Lockout::of_client(format!(
                "{who} is connected, but matches no rule"
            ))),
        }
    }
    cutoff
}

fn without_certificate(host: &str) -> GuardClient {
    GuardClient {
        host: host.to_owned(),
        certificate: None,
    }
}

pub(super) fn describe(client: &GuardClient) -> String {
    match &client.certificate {
        Some(name) => format!("{} (certificate {})", client.host, short_name(name)),
        None => client.host.clone(),
    }
}
