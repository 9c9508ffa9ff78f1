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

use super::absent::{self, Covers, check_uncovered};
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
    rules: &Rules,
    zone: Option<&str>,
    accepted: &NetworkOwners,
) -> anyhow::Result<()> {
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
    if flags.if_exists {
        absent::check_prefixes(rules, zone, flags)?;
        if only_removes(flags) && !rules.stored().contains_key(&zone_key(zone)) {
            return Ok(rules.stored().clone());
        }
    }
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
        check_overlaps(&rules.reparse(&stored), Some(zone), accepted)?;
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

fn only_removes(flags: &GuardZoneFlags) -> bool {
    flags.add_from.is_empty()
        && flags.add_certificate.is_empty()
        && flags.add_prefixes.is_empty()
        && flags.add_switches.is_empty()
        && flags.max_prefixes.is_none()
}

/// Adds and removes entries. With `if_exists`, skips those that the list neither has nor covers.
fn edit_list<T: Ord + Clone + ToString>(
    list: &mut Vec<T>,
    added: &[T],
    removed: &[T],
    if_exists: Option<Covers<T>>,
) -> anyhow::Result<()> {
    let kept = list.iter().filter(|it| !removed.contains(it));
    for missing in removed.iter().filter(|it| !list.contains(it)) {
        let covers = if_exists.with_context(|| {
            let missing = short_name(&missing.to_string());
            format!("the rule does not have {missing}")
        })?;
        // A command that widens an entry finds the wider one at its second run.
        let unmentioned = kept.clone().filter(|it| !added.contains(it));
        check_uncovered(missing, unmentioned, covers)?;
    }
    *list = Vec::from_iter(BTreeSet::from_iter(kept.chain(added).cloned()));
    Ok(())
}

fn edited(present: &ZoneRule, flags: &GuardZoneFlags) -> anyhow::Result<ZoneRule> {
    let (mut rule, all) = (present.clone(), Networks::all);
    edit_list(
        &mut rule.hosts.from,
        &all(&flags.add_from),
        &all(&flags.remove_from),
        flags.if_exists.then_some(absent::NETWORK),
    )?;
    edit_list(
        &mut rule.hosts.certificates,
        &flags.add_certificate,
        &flags.remove_certificate,
        flags.if_exists.then_some(absent::CERTIFICATE),
    )?;
    edit_list(
        &mut rule.prefixes,
        &all(&flags.add_prefixes),
        &all(&flags.remove_prefixes),
        flags.if_exists.then_some(absent::PREFIX),
    )?;
    edit_list(
        &mut rule.switches,
        &flags.add_switches,
        &flags.remove_switches,
        flags.if_exists.then_some(absent::SWITCH),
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

/// Returns whether only the new name has a rule, as after a rename.
///
/// # Errors
/// If neither has one.
pub fn is_renamed(rules: &Rules, old: &str, new: &str) -> anyhow::Result<bool> {
    let has_rule = |zone| rules.stored().contains_key(&zone_key(zone));
    ensure!(
        has_rule(old) || has_rule(new),
        "neither {} nor {} has a rule; ovn-ic-db guard shows the rules",
        short_name(old),
        short_name(new)
    );
    Ok(!has_rule(old))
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
        check_overlaps(&rules.reparse(&stored), None, rules.prefix_owners())?;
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
pub fn remove(
    rules: &Rules,
    name: Option<&str>,
    hosts: &Hosts,
    if_exists: bool,
) -> anyhow::Result<StoredRules> {
    let typed = name.unwrap_or(Role::Operator.as_str());
    let name = unquoted(typed);
    let role = Role::ALL.into_iter().find(|role| role.as_str() == name);
    if !hosts.is_empty() {
        let Some(role) = role else {
            bail!(
                "--from and --certificate remove operators and readers; \"guard zone NAME --remove-from\" removes a zone's hosts"
            );
        };
        return remove_hosts(rules, role, hosts, if_exists);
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
        ensure!(
            if_exists,
            "{} has no rule; ovn-ic-db guard shows the rules",
            short_name(name)
        );
        return absent::check_not_renamed(rules, name).map(|()| stored);
    };
    let hosts = Hosts {
        from: vec![network],
        ..Hosts::default()
    };
    remove_hosts(rules, Role::Operator, &hosts, if_exists)
}

fn remove_hosts(
    rules: &Rules,
    role: Role,
    removed: &Hosts,
    if_exists: bool,
) -> anyhow::Result<StoredRules> {
    let (holders, word) = (rules.holders(role), role.as_str());
    for network in &removed.from {
        if !holders.values().any(|hosts| hosts.from.contains(network)) {
            ensure!(
                if_exists,
                "no {word} has the network {}",
                network_text(network)
            );
            let kept = holders.values().flat_map(|hosts| &hosts.from);
            let kept = kept.filter(|it| !removed.from.contains(it));
            check_uncovered(network, kept, absent::NETWORK)?;
        }
    }
    for name in &removed.certificates {
        if !holders
            .values()
            .any(|hosts| hosts.certificates.contains(name))
        {
            ensure!(
                if_exists,
                "no {word} has the certificate {}",
                short_name(name)
            );
            let kept = holders.values().flat_map(|hosts| &hosts.certificates);
            let kept = kept.filter(|it| !removed.certificates.contains(it));
            check_uncovered(name, kept, absent::CERTIFICATE)?;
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
