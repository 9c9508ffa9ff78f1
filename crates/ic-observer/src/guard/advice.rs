//! The advice for a client that the guard refuses.
//!
//! The rules do not record whom an operator has shut out, so such a client looks like one that was forgotten. A command
//! is therefore offered only if it weakens no rule, and the text says what to verify before running it. While the guard
//! is enforcing, a command also needs evidence that the client belongs to the zone whose rule it extends: a wrong guess
//! would give a removed zone the rights of another one.

use std::collections::BTreeSet;
use std::sync::Arc;

use ic_guard::rules::{Rules, ZoneRule, has_any_id, renewable_name, typed, without_id, zone_key};
use ic_view::text::{Text, text};
use ic_view::view::{Command, Connection, Refusal, RefusalKind, Zone};
use ovsdb_util::text::shell_word;

use super::publishers::PublisherHosts;
use super::refusals::inserted_switch;
use super::remedies::{command, zone_command};
use crate::renaming::rename_commands;
use crate::reports::guard::{GuardClient, address_of, known_writers};
use crate::reports::member::Sighting;

const VERIFY_OWNER: &str =
    "First verify whose client this is, and that it was not shut out on purpose.";

/// What to do about a refusal.
#[derive(Debug)]
pub struct Advice {
    pub remedy: Text,
    /// Empty if every command could undo a restriction or would rest on a guess, or if no flag can express a name.
    pub commands: Vec<Command>,
}

impl Advice {
    fn new(remedy: Text, commands: impl IntoIterator<Item = Command>) -> Advice {
        Advice {
            remedy,
            commands: commands.into_iter().collect(),
        }
    }
}

/// What the advice depends on, apart from the refusal.
pub struct Adviser<'a> {
    pub rules: &'a Rules,
    pub zones: &'a [Arc<Zone>],
    /// The connected clients of all members.
    pub clients: &'a BTreeSet<GuardClient>,
    pub sightings: &'a [Sighting],
    pub publishers: &'a PublisherHosts,
}

impl Adviser<'_> {
    /// Returns the advice for a refusal.
    pub fn advise(&self, refusal: &Refusal) -> Advice {
        if let Some((old, new)) = self.renaming(refusal) {
            return self.for_new_name(old, new);
        }
        match (refusal.kind, &refusal.owner) {
            (RefusalKind::Raft, _) => self.for_node(refusal),
            (RefusalKind::Connection, _) => self.for_connection(refusal),
            (RefusalKind::Write, Some(owner)) => self.for_zone_rows(refusal, owner),
            (RefusalKind::Write, None) => self.for_shared_rows(refusal),
        }
    }

    /// Returns whether a refused connection is that of a node whose Raft connections are among `all` refusals. A node
    /// also queries the client ports, and needs no zone's rule for that.
    pub fn is_query_of_node(&self, refusal: &Refusal, all: &[Refusal]) -> bool {
        let is_of_node = |it: &Refusal| it.kind == RefusalKind::Raft && it.host == refusal.host;
        refusal.kind == RefusalKind::Connection
            && all.iter().any(is_of_node)
            && self.likely_owners(refusal).is_empty()
    }

    /// Detects a renamed zone: returns the old and new names if its own host writes under a name that no zone or rule has.
    pub fn renaming<'r>(&self, refusal: &'r Refusal) -> Option<(&'r str, &'r str)> {
        let ([old], Some(new)) = (&refusal.zones[..], &refusal.owner) else {
            return None;
        };
        let is_known =
            self.rules.rule_of(new).is_some() || refusal.enforced && self.zone(new).is_some();
        (!is_known && !new.is_empty() && !self.has_other_ovn_ic(old, refusal)).then_some((old, new))
    }

    fn zone(&self, name: &str) -> Option<&Zone> {
        self.zones.iter().find(|it| it.name == name).map(|it| &**it)
    }

    /// Returns whether `guard` takes a zone's name as it is, which it always does if it knows the zone.
    fn can_name(&self, zone: &str) -> bool {
        (typed::is_name(zone) && typed::is_whole(zone))
            || self.rules.zones().contains_key(zone)
            || self.zone(zone).is_some()
    }

    fn is_connected_under_rule(&self, name: &str) -> bool {
        // At a shared address, the client may be that of another zone.
        let is_gone = |zone: &Zone| matches!(zone.connection, Connection::Gone { .. });
        let mut grants = self.clients.iter().filter_map(|it| it.grant(self.rules));
        !self.zone(name).is_some_and(is_gone) && grants.any(|it| it.zones.contains(name))
    }

    /// Returns whether a zone is served by an `ovn-ic` other than the refused client, which only matches its rule.
    fn has_other_ovn_ic(&self, zone: &str, refusal: &Refusal) -> bool {
        let mut open = self
            .sightings
            .iter()
            .filter(|it| it.connected_since.is_some());
        let is_client = |it: &Sighting| {
            // A guard that only reports lets no transaction fail, so only the certificates tell two sessions apart.
            let is_other = |other: &GuardClient| {
                other.host == it.host
                    && other.certificate != refusal.certificate
                    && other.may_write(self.rules, zone)
            };
            it.host == refusal.host
                && (it.is_refused || !refusal.enforced && !self.clients.iter().any(is_other))
        };
        // Beside the session that has written the zone's rows, one that has written nothing is a standby.
        let has_written = open.clone().any(|it| it.zone == zone && is_client(it));
        let serves = |it: &Sighting| {
            it.zone == zone || !has_written && it.rule_zones.iter().any(|name| name == zone)
        };
        self.zone(zone).is_some() && open.any(|it| serves(it) && !is_client(it))
    }

    /// Returns the zones that a client's address or certificate points to.
    fn likely_owners(&self, refusal: &Refusal) -> Vec<&Arc<Zone>> {
        let name = refusal.certificate.as_deref().map(without_id);
        let zones = self.zones.iter();
        zones
            .filter(|zone| name == Some(&zone.name) || has_host(zone, &refusal.host))
            .collect()
    }

    fn is_reader(&self, refusal: &Refusal) -> bool {
        let grant = self
            .rules
            .identify(address_of(&refusal.host), refusal.certificate.as_deref());
        grant.is_some_and(|it| it.sees_all())
    }

    fn for_new_name(&self, old: &str, new: &str) -> Advice {
        let remedy = text!(
            "Verify that {:name} itself was renamed to {:name}, and then rename its rule. Otherwise correct the zone \
             name that the host uses.",
            old,
            new
        );
        let end = if old.starts_with('-') || new.starts_with('-') {
            "-- "
        } else {
            ""
        };
        let line = format!("guard rename {end}{} {}", shell_word(old), shell_word(new));
        Advice::new(remedy, self.can_name(new).then(|| command(line)))
    }

    fn for_node(&self, refusal: &Refusal) -> Advice {
        let line = format!("cluster add {}", shell_word(&refusal.host));
        let remedy = text!(
            "First verify that this node should join the cluster, and only then run {:code} on a \
             member. If it was removed from the cluster, stop it. If it is a zone or a tool, point it at the client ports (by default 6645 and 6646).",
            format!("ovn-ic-db {line}")
        );
        // A client that dials the wrong ports must not get the rights of a member.
        let is_client = !refusal.zones.is_empty()
            || self.is_reader(refusal)
            || !self.likely_owners(refusal).is_empty();
        Advice::new(remedy, (!is_client).then(|| command(line)))
    }

    fn for_connection(&self, refusal: &Refusal) -> Advice {
        if let Some(zone) = self.publishers.zone_of(&refusal.host)
            && let Some(rule) = self.rules.rule_of(zone)
        {
            return self.for_publisher(zone, rule, refusal);
        }
        let owners = self.likely_owners(refusal);
        let away: Vec<_> = self.zones.iter().filter(|it| !is_connected(it)).collect();
        let candidates = if owners.is_empty() { away } else { owners };
        if let [zone] = candidates[..] {
            return self.for_client_of(&zone.name, refusal);
        }
        let rules = self.rules.zones();
        let needs_certificate = |zone: &&Arc<Zone>| {
            self.rules
                .rule_of(&zone.name)
                .is_some_and(has_only_certificates)
        };
        let is_by_certificate = refusal.certificate.is_some()
            || rules.values().all(has_only_certificates)
            || candidates.iter().any(needs_certificate);
        if self.rules.uses_certificates() && is_by_certificate {
            let remedy = text!(
                "{} A zone's client needs the certificate in its rule, and a new zone needs \
                 `ovn-ic-db guard zone NAME --certificate COMMON-NAME`.",
                VERIFY_OWNER
            );
            return Advice::new(remedy, None);
        }
        let host = shell_word(&refusal.host);
        let line = if candidates.is_empty() {
            format!("guard zone NAME --from {host}  # a new zone")
        } else if refusal.enforced {
            return for_unknown_owner(&format!("--add-from {host}"));
        } else {
            format!("guard zone NAME --add-from {host}  # the zone that runs there")
        };
        let remedy = text!(
            "{} If it belongs to a zone or an operator, add it to the corresponding rule.",
            VERIFY_OWNER
        );
        Advice::new(remedy, [command(line)])
    }

    /// Any host can publish while the guard is not enforcing, so that is no evidence of its zone.
    fn for_publisher(&self, zone: &str, rule: &ZoneRule, refusal: &Refusal) -> Advice {
        let known = text!(
            "This host has published for a gateway of {:name}. {}",
            zone,
            VERIFY_OWNER
        );
        if !rule.hosts.certificates.is_empty() {
            let remedy = text!(
                "{} Its publisher needs a certificate of that zone's rule.",
                known
            );
            return Advice::new(remedy, None);
        }
        let flags = format!("--add-from {}", shell_word(&refusal.host));
        let command = zone_command(self.rules.present_name(zone), &flags);
        if refusal.enforced && !self.has_evidence(zone, refusal) {
            return Advice::new(
                text!("{} Only then run {:code}.", known, command.line),
                None,
            );
        }
        Advice::new(
            text!("{} Only then add it to that zone's rule.", known),
            [command],
        )
    }

    fn for_zone_rows(&self, refusal: &Refusal, owner: &str) -> Advice {
        if let [own] = &refusal.zones[..] {
            // Under the name `own`, such a client would delete the rows of that zone.
            let is_stranger = self.has_other_ovn_ic(own, refusal);
            if self.rules.rule_of(owner).is_none() && (is_stranger || refusal.enforced) {
                let remedy = text!(
                    "{:name} has no rule, but the client gets the rights of {:name}. Verify whose client it is; to \
                     shut it out, limit the rule of {:name} to that zone's own certificate or addresses.",
                    owner,
                    own,
                    own
                );
                return Advice::new(remedy, None);
            }
            if let Some(original) = self
                .zone(owner)
                .filter(|it| is_connected(it) && self.is_connected_under_rule(owner))
            {
                let remedy = text!(
                    "{:name} is connected under its own rule. Verify whose client this is, and correct the zone \
                     name that it uses.",
                    owner
                );
                let name = (!is_stranger).then_some(own.as_str());
                return Advice::new(remedy, rename_commands(original, &refusal.host, name));
            }
        }
        let has_listed_certificate = self
            .rules
            .identify(None, refusal.certificate.as_deref())
            .is_some();
        if has_listed_certificate || self.is_reader(refusal) {
            let remedy = text!(
                "Another rule identifies this client. Correct the zone name that it uses, or connect with a \
                 certificate or from an address of {:name}.",
                owner
            );
            return Advice::new(remedy, None);
        }
        self.for_client_of(owner, refusal)
    }

    fn for_shared_rows(&self, refusal: &Refusal) -> Advice {
        let remedy = text!(
            "Make such changes on a member or from an operator's host. Before you extend the client's rights, verify \
             whose it is."
        );
        let operators = self.rules.operators();
        let takes_addresses =
            operators.is_empty() || operators.values().any(|it| !it.from.is_empty());
        let extension = match &refusal.zones[..] {
            [own] => inserted_switch(refusal)
                .filter(|it| typed::is_switch(it) && typed::is_whole(it))
                .map(|it| zone_command(own, &format!("--add-switches={}", shell_word(it)))),
            // An enforcing guard also refuses the last write of a client that has just been shut out.
            [] if !refusal.enforced
                && takes_addresses
                && !self.is_reader(refusal)
                && self.likely_owners(refusal).is_empty() =>
            {
                Some(command(format!(
                    "guard operator --from {}",
                    shell_word(&refusal.host)
                )))
            }
            _ => None,
        };
        Advice::new(remedy, extension)
    }

    /// Returns the advice for a client that may belong to a zone.
    fn for_client_of(&self, zone: &str, refusal: &Refusal) -> Advice {
        if let Some(remedy) = self.objection(zone, refusal) {
            return Advice::new(remedy, None);
        }
        let (rule, host) = (self.rules.rule_of(zone), shell_word(&refusal.host));
        let flags = match (&refusal.certificate, rule) {
            (Some(name), Some(rule)) if !rule.hosts.certificates.is_empty() => {
                // A wildcard would also admit the earlier certificates that a rule with exact names leaves out.
                let has_wildcard = rule.hosts.certificates.iter().any(|it| has_any_id(it));
                certificate_flag("--add-certificate", name, has_wildcard)
            }
            (Some(name), None) if self.rules.uses_certificates() => {
                certificate_flag("--certificate", name, true)
            }
            (_, Some(_)) => Some(format!("--add-from {host}")),
            (_, None) => Some(format!("--from {host}")),
        };
        if refusal.enforced && !self.has_evidence(zone, refusal) {
            return for_unknown_owner(flags.as_deref().unwrap_or("--add-certificate COMMON-NAME"));
        }
        let remedy = text!(
            "First verify that the client belongs to {:name}, and that its address or key was not shut out on purpose. \
             Only then add it to that zone's rule.",
            zone
        );
        let zone = self.rules.present_name(zone);
        let flags = flags.filter(|_| self.can_name(zone));
        Advice::new(remedy, flags.map(|it| zone_command(zone, &it)))
    }

    /// Returns whether the certificate or address that a zone's rule would get is known to be that zone's.
    ///
    /// Zones can share the address that they write from, so that address alone proves nothing. Neither does the
    /// zone's absence, or an attempt to write its rows.
    fn has_evidence(&self, name: &str, refusal: &Refusal) -> bool {
        let (Some(zone), Some(rule)) = (self.zone(name), self.rules.rule_of(name)) else {
            return false;
        };
        let (listed, is_gateway) = (&rule.hosts.certificates, has_gateway(zone, &refusal.host));
        match refusal.certificate.as_deref().map(without_id) {
            Some(shown) if !listed.is_empty() => {
                let is_named = [name, self.rules.present_name(name)].contains(&shown)
                    || listed.iter().any(|it| without_id(it) == shown);
                let has_written = known_writers(zone).iter().any(|it| it.host == refusal.host);
                is_named && (is_gateway || has_written)
            }
            _ => is_gateway,
        }
    }

    /// Returns why no command adds a client to a zone's rule, and what to do instead. `None` if one may.
    fn objection(&self, name: &str, refusal: &Refusal) -> Option<Text> {
        let zone = self.zone(name);
        let Some(rule) = self.rules.rule_of(name) else {
            let is_broken = self.rules.stored().contains_key(&zone_key(name));
            return (is_broken || refusal.enforced).then(|| text!(
                "The client may belong to {:name}, which has no valid rule. Before you set one with \
                 `ovn-ic-db guard zone`, verify that the zone was not shut out on purpose.",
                name
            ));
        };
        let has_certificates = !rule.hosts.certificates.is_empty();
        if refusal.certificate.is_none() && has_only_certificates(rule) {
            return Some(text!(
                "The client has shown no certificate, and the rule of {:name} requires one. Verify that it belongs to \
                 that zone, and then connect it over TLS with the zone's certificate (`-p`, `-c` and `-C`).",
                name
            ));
        }
        // `ping` runs on the gateways, which a rule with addresses may lack.
        let is_for_ping = !has_certificates
            && refusal.kind == RefusalKind::Connection
            && zone.is_some_and(|it| has_gateway(it, &refusal.host));
        if self.is_connected_under_rule(name) && !is_for_ping {
            return Some(text!(
                "{:name} is connected under its rule, so this is some other client, which may have been shut out on \
                 purpose. Verify whose it is; a client of that zone needs a certificate or an address from its rule.",
                name
            ));
        }
        let is_elsewhere = zone.is_some_and(|it| !has_host(it, &refusal.host));
        (has_certificates && refusal.certificate.is_some() && is_elsewhere).then(|| text!(
            "{:name} has neither this certificate in its rule nor a known host at this address. Before you extend a \
             rule with `ovn-ic-db guard zone`, verify whose key it is, and that it was not shut out on purpose.",
            name
        ))
    }
}

/// Returns the advice for a client whose zone only a person can name. `flags` would add it to that zone's rule.
fn for_unknown_owner(flags: &str) -> Advice {
    let remedy = text!(
        "{} If it belongs to a zone that has a rule, run {:code}; a new zone needs a rule of its own.",
        VERIFY_OWNER,
        zone_command("NAME", flags).line
    );
    Advice::new(remedy, None)
}

fn is_connected(zone: &Zone) -> bool {
    matches!(zone.connection, Connection::Connected { .. })
}

fn has_gateway(zone: &Zone, host: &str) -> bool {
    let mut addresses = zone.gateways.iter().flat_map(|it| &it.addresses);
    addresses.any(|it| it == host)
}

fn has_host(zone: &Zone, host: &str) -> bool {
    has_gateway(zone, host) || zone.writers.iter().any(|it| it.host == host)
}

fn has_only_certificates(rule: &ZoneRule) -> bool {
    rule.hosts.has_only_certificates()
}

/// Returns the flag that admits a certificate, and its renewals if `with_renewals`. `None` if no flag can express it.
pub fn certificate_flag(flag: &str, name: &str, with_renewals: bool) -> Option<String> {
    let renewable = renewable_name(name).filter(|_| with_renewals);
    let listed = renewable.as_deref().unwrap_or(name);
    // A certificate must not bring its own wildcard into a rule.
    (!has_any_id(name) && typed::is_common_name(listed))
        .then(|| format!("{flag}={}", shell_word(listed)))
}
