//! Computes the new rules that each `guard` subcommand stores.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use anyhow::{Context, anyhow, bail, ensure};
use ic_addresses::{network_text, parse_network, unquoted};
use ic_guard::rules::{
    Hosts, MODE_KEY, NetworkOwners, Role, Rules, ZoneRule, is_default_route, zone_key,
};
use ic_view::format::short_name;
use ipnet::IpNet;

use super::store::StoredRules;
use crate::command_line::{GuardZoneFlags, Networks};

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
    let name = ic_guard::rules::typed::name(typed)
        .map_err(|why| anyhow!("\"{}\": {why}", short_name(typed)))?;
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

/// Checks that no two zones' prefixes overlap, unless `accepted` has both. With `zone`, checks only its prefixes.
fn check_overlaps(
    stored: &StoredRules,
    zone: Option<&str>,
    accepted: &NetworkOwners,
) -> anyhow::Result<()> {
    let rules = Rules::parse(stored);
    let zones = rules.zones().iter();
    for (name, rule) in zones.filter(|(name, _)| zone.is_none_or(|it| it == *name)) {
        for own in rule.owned_prefixes().filter(|it| !accepted.has(name, *it)) {
            // Of two zones with the same lone /0, one has to be narrowed first.
            let is_accepted = |owner: &str, other: IpNet| {
                is_default_route(&other) && accepted.has(name, other) && accepted.has(owner, other)
            };
            let mut overlaps = rules.prefix_owners().overlapping(name, own);
            if let Some((owner, other)) = overlaps.find(|(owner, it)| !is_accepted(owner, *it)) {
                let mut pair = [(name.as_str(), own), (owner, other)];
                pair.sort_by_key(|(zone, prefix)| (Reverse(prefix.prefix_len()), *zone));
                let [inner, outer] =
                    pair.map(|(zone, it)| format!("{it} of zone {}", short_name(zone)));
                bail!("{inner} overlaps {outer}; --force lets both advertise it");
            }
        }
    }
    Ok(())
}

/// Returns the rules with a zone's rule as the flags set or edit it. What the flags omit keeps its value.
pub fn set_zone(rules: &Rules, zone: &str, flags: &GuardZoneFlags) -> anyhow::Result<StoredRules> {
    let given = ZoneRule {
        hosts: flags.hosts.hosts(),
        prefixes: Networks::all(&flags.prefixes),
        max_prefixes: flags.max_prefixes,
        switches: flags.switches.clone(),
        former_names: Vec::new(),
    };
    ensure!(
        !given.hosts.is_empty() || rules.zones().contains_key(zone),
        "{} has no rule that parses; set one with --from or --certificate",
        short_name(zone)
    );
    let rule = edited(&with_parts(rules, zone, &given)?, flags)?;
    let accepted = if given.prefixes.is_empty() {
        rules.prefix_owners()
    } else {
        &NetworkOwners::default()
    };
    let mut stored = rules.stored().clone();
    stored.insert(zone_key(zone), rule.to_value());
    if !flags.force {
        check_overlaps(&stored, Some(zone), accepted)?;
    }
    Ok(stored)
}

/// Returns a zone's rule with the parts that `given` has in place of its own.
///
/// This works on the stored words, so that the repair of a broken rule keeps its other parts too. It fails if one of
/// those does not parse, as that part may have been meant to restrict the zone.
fn with_parts(rules: &Rules, zone: &str, given: &ZoneRule) -> anyhow::Result<ZoneRule> {
    fn part(word: &str) -> &str {
        word.split_once('=').map_or(word, |(name, _)| name)
    }
    let (key, given) = (zone_key(zone), given.to_value());
    let replaced: Vec<&str> = given.split_whitespace().map(part).collect();
    let present = rules.stored().get(&key).map_or("", String::as_str);
    let kept = present.split_whitespace();
    let kept = kept.filter(|word| !replaced.contains(&part(word)));
    let value = Vec::from_iter(kept.chain([given.as_str()])).join(" ");
    let merged = Rules::parse([(key, value)]);
    merged.zones().get(zone).cloned().with_context(|| {
        let error = merged.broken().first().map_or("", |it| &it.error);
        format!(
            "the rest of the rule of {} does not parse: {}; set that part too, or first run \"guard remove\"",
            short_name(zone),
            ovsdb_util::text::line(error)
        )
    })
}

/// Returns a sentence if the flags name only certificates, and the rule keeps addresses, which admit clients without one.
pub fn kept_addresses(rules: &Rules, zone: &str, flags: &GuardZoneFlags) -> Option<String> {
    let from = &rules.zones().get(zone)?.hosts.from;
    (flags.hosts.hosts().has_only_certificates() && !from.is_empty()).then(|| {
        let networks = Vec::from_iter(from.iter().map(network_text)).join(",");
        format!("the rule also admits {networks} without a certificate; --remove-from {networks} ends that")
    })
}

fn edit_list<T: Ord + Clone + ToString>(
    list: &mut Vec<T>,
    added: &[T],
    removed: &[T],
) -> anyhow::Result<()> {
    if let Some(missing) = removed.iter().find(|it| !list.contains(it)) {
        bail!(
            "the rule does not have {}",
            short_name(&missing.to_string())
        );
    }
    let kept = list.iter().filter(|it| !removed.contains(it));
    *list = Vec::from_iter(BTreeSet::from_iter(kept.chain(added).cloned()));
    Ok(())
}

fn edited(present: &ZoneRule, flags: &GuardZoneFlags) -> anyhow::Result<ZoneRule> {
    let (mut rule, all) = (present.clone(), Networks::all);
    edit_list(
        &mut rule.hosts.from,
        &all(&flags.add_from),
        &all(&flags.remove_from),
    )?;
    edit_list(
        &mut rule.hosts.certificates,
        &flags.add_certificate,
        &flags.remove_certificate,
    )?;
    edit_list(
        &mut rule.prefixes,
        &all(&flags.add_prefixes),
        &all(&flags.remove_prefixes),
    )?;
    edit_list(
        &mut rule.switches,
        &flags.add_switches,
        &flags.remove_switches,
    )?;
    ensure!(
        !rule.hosts.is_empty(),
        "the rule would have no host; \"guard remove\" removes a rule"
    );
    // An empty list allows more than any other, so the flag would do the opposite of its name.
    ensure!(
        flags.force || rule.prefixes.is_empty() == present.prefixes.is_empty(),
        "a rule without prefixes allows all that is not another zone's, so this would {} the zone; --force does that",
        if present.prefixes.is_empty() {
            "restrict"
        } else {
            "free"
        }
    );
    if let Some(default) = rule.widened_default(present).filter(|_| !flags.force) {
        bail!(
            "{default} would be left alone, and then allows every address; remove it too, or keep only the default route \
             with --add-prefixes {}; --force frees the zone",
            default.addr()
        );
    }
    Ok(rule)
}

/// Returns the rules with a zone's rule under a new name. It also covers the former names that `registered` has.
pub fn rename(
    rules: &Rules,
    (old, new): (&str, &str),
    registered: &[String],
    force: bool,
) -> anyhow::Result<StoredRules> {
    let mut stored = rules.stored().clone();
    if rules.present_name(old) == new && rules.zones().contains_key(new) {
        return Ok(stored);
    }
    let mut rule = rules
        .zones()
        .get(old)
        .with_context(|| format!("{} has no rule that parses", short_name(old)))?
        .clone();
    let is_other = rules.zones().get(new).is_none_or(|it| *it != rule);
    ensure!(
        force || !is_other || !stored.contains_key(&zone_key(new)),
        "{} has a rule already; --force replaces it",
        short_name(new)
    );
    rule.former_names.push(old.to_owned());
    rule.former_names
        .retain(|it| it != new && registered.contains(it));
    stored.remove(&zone_key(old));
    stored.insert(zone_key(new), rule.to_value());
    Ok(stored)
}

/// Returns the rules of a file, with the present mode unless it has another one.
pub fn replace_all(
    rules: &Rules,
    wanted: &StoredRules,
    force: bool,
) -> anyhow::Result<StoredRules> {
    let mut stored = wanted.clone();
    let present = rules.stored().get(MODE_KEY);
    match (wanted.get(MODE_KEY), present) {
        (None, Some(mode)) => drop(stored.insert(MODE_KEY.to_owned(), mode.clone())),
        (Some(mode), None) if mode == rules.mode().as_str() => drop(stored.remove(MODE_KEY)),
        _ => {}
    }
    if !force {
        check_overlaps(&stored, None, rules.prefix_owners())?;
    }
    Ok(stored)
}

/// Returns the rules with further operators or readers.
pub fn add_hosts(rules: &Rules, role: Role, hosts: &Hosts) -> StoredRules {
    let mut stored = rules.stored().clone();
    stored.extend(hosts.entries(role));
    stored
}

/// Returns the rules without a zone's rule, without operators or readers, or without a key that does not parse.
pub fn remove(rules: &Rules, name: Option<&str>, hosts: &Hosts) -> anyhow::Result<StoredRules> {
    let typed = name.unwrap_or(Role::Operator.as_str());
    let name = unquoted(typed);
    let role = Role::ALL.into_iter().find(|role| role.as_str() == name);
    if !hosts.is_empty() {
        let Some(role) = role else {
            bail!(
                "--from and --certificate remove operators and readers; \"guard zone NAME --remove-from\" removes a zone's hosts"
            );
        };
        return remove_hosts(rules, role, hosts);
    }
    let mut stored = rules.stored().clone();
    let broken = rules.broken().iter().map(|rule| &rule.key);
    // A finding suggests the key of a broken rule, which must not remove a zone of that name instead.
    let keys = broken.filter(|key| *key == typed).cloned();
    let mut keys = keys.chain([zone_key(typed), zone_key(name)]);
    if keys.any(|key| stored.remove(&key).is_some()) {
        return Ok(stored);
    }
    if let Some(holders) = role
        .map(|role| rules.holders(role))
        .filter(|it| !it.is_empty())
    {
        stored.retain(|key, _| !holders.contains_key(key));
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
    remove_hosts(rules, Role::Operator, &hosts)
}

fn remove_hosts(rules: &Rules, role: Role, removed: &Hosts) -> anyhow::Result<StoredRules> {
    let (holders, word) = (rules.holders(role), role.as_str());
    for network in &removed.from {
        if !holders.values().any(|hosts| hosts.from.contains(network)) {
            bail!("no {word} has the network {}", network_text(network));
        }
    }
    for name in &removed.certificates {
        if !holders
            .values()
            .any(|hosts| hosts.certificates.contains(name))
        {
            bail!("no {word} has the certificate {}", short_name(name));
        }
    }
    let mut stored = rules.stored().clone();
    let mut kept = Vec::new();
    for (key, hosts) in holders {
        let mut rest = hosts.clone();
        rest.from.retain(|it| !removed.from.contains(it));
        rest.certificates
            .retain(|it| !removed.certificates.contains(it));
        if rest != *hosts {
            stored.remove(key);
            kept.extend(rest.entries(role));
        }
    }
    stored.extend(kept);
    Ok(stored)
}
