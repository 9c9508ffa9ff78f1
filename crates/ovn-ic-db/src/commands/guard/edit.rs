//! What `guard zone`, `guard operator` and `guard remove` make of the stored rules.

use anyhow::{anyhow, bail};
use ic_guard::rules::{Hosts, Rules, ZoneRule, network_text, parse_network, unquoted, zone_key};
use ic_view::format::short_name;

use super::store::StoredRules;
use crate::command_line::parse_name;

/// The name that stands for the operators.
const OPERATOR: &str = "operator";

/// Returns the zone that a typed name means. Quotes and spaces around it only count if a zone has them.
pub fn zone_name(
    typed: &str,
    rules: &Rules,
    registered: &[String],
    force: bool,
) -> anyhow::Result<String> {
    let is_known = |name: &str| {
        registered.iter().any(|zone| zone == name) || rules.stored().contains_key(&zone_key(name))
    };
    if is_known(typed) {
        return Ok(typed.to_owned());
    }
    let name = parse_name(typed).map_err(|why| anyhow!("\"{}\": {why}", short_name(typed)))?;
    if !force && !is_known(&name) {
        let lower = name.to_lowercase();
        let mut known = registered.iter().chain(rules.zones().keys());
        if let Some(other) = known.find(|other| other.to_lowercase() == lower) {
            let (name, other) = (short_name(&name), short_name(other));
            bail!(
                "no zone is named {name}, but one is named {other}; --force sets the rule for {name}"
            );
        }
    }
    Ok(name)
}

/// Returns the rules with another rule for a zone.
pub fn set_zone(
    rules: &Rules,
    zone: &str,
    rule: &ZoneRule,
    force: bool,
) -> anyhow::Result<StoredRules> {
    let mut stored = rules.stored().clone();
    stored.insert(zone_key(zone), rule.to_value());
    if force {
        return Ok(stored);
    }
    let new = Rules::parse(&stored);
    for (name, rule) in new.zones() {
        for inner in &rule.prefixes {
            let mut owners = new.prefix_owners(*inner);
            if let Some((owner, outer)) =
                owners.find(|(owner, _)| (*owner == zone) != (name == zone))
            {
                let (name, owner) = (short_name(name), short_name(owner));
                bail!(
                    "{inner} of zone {name} overlaps {outer} of zone {owner}; --force lets both advertise it"
                );
            }
        }
    }
    Ok(stored)
}

/// Returns the rules with further operators.
pub fn add_operators(rules: &Rules, hosts: &Hosts) -> StoredRules {
    let mut stored = rules.stored().clone();
    stored.extend(hosts.operator_entries());
    stored
}

/// Returns the rules without a zone's rule, without operators, or without a key that does not parse.
pub fn remove(rules: &Rules, name: Option<&str>, hosts: &Hosts) -> anyhow::Result<StoredRules> {
    let typed = name.unwrap_or(OPERATOR);
    let name = unquoted(typed);
    if !hosts.is_empty() {
        if name != OPERATOR {
            let name = short_name(name);
            bail!(
                "--from and --certificate remove operators; \"guard zone {name}\" replaces a zone's hosts"
            );
        }
        return remove_operators(rules, hosts);
    }
    let mut stored = rules.stored().clone();
    let broken = rules.broken().iter().map(|rule| &rule.key);
    let keys = [zone_key(typed), zone_key(name)].into_iter();
    let mut keys = keys.chain(broken.filter(|key| *key == typed).cloned());
    if keys.any(|key| stored.remove(&key).is_some()) {
        return Ok(stored);
    }
    if name == OPERATOR && !rules.operators().is_empty() {
        stored.retain(|key, _| !rules.operators().contains_key(key));
        return Ok(stored);
    }
    let Ok(network) = parse_network(name) else {
        bail!(
            "{} has no rule; ovn-ic-db guard shows the rules",
            short_name(name)
        );
    };
    let hosts = Hosts {
        from: vec![network],
        ..Hosts::default()
    };
    remove_operators(rules, &hosts)
}

fn remove_operators(rules: &Rules, removed: &Hosts) -> anyhow::Result<StoredRules> {
    let operators = || rules.operators().values();
    for network in &removed.from {
        if !operators().any(|hosts| hosts.from.contains(network)) {
            bail!("no operator has the network {}", network_text(network));
        }
    }
    for name in &removed.certificates {
        if !operators().any(|hosts| hosts.certificates.contains(name)) {
            bail!("no operator has the certificate {}", short_name(name));
        }
    }
    let mut stored = rules.stored().clone();
    let mut kept = Vec::new();
    for (key, hosts) in rules.operators() {
        let mut rest = hosts.clone();
        rest.from.retain(|it| !removed.from.contains(it));
        rest.certificates
            .retain(|it| !removed.certificates.contains(it));
        if rest != *hosts {
            stored.remove(key);
            kept.extend(rest.operator_entries());
        }
    }
    stored.extend(kept);
    Ok(stored)
}
