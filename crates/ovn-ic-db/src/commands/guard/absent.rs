//! Decides whether `--if-exists` may skip an entry that is to be removed, but that the rules lack.
//!
//! A script takes success to mean that the access has ended. So an entry is not skipped while a wider one grants it.

use anyhow::{bail, ensure};
use ic_guard::rules::{Rules, matches_certificate, matches_pattern};
use ic_view::format::short_name;
use ipnet::IpNet;

use crate::command_line::{GuardZoneFlags, Networks};

/// Returns whether an entry of a list grants all that another one does.
pub type Covers<T> = fn(&T, &T) -> bool;

pub const NETWORK: Covers<IpNet> = |wider, other| wider.contains(other);
/// What a prefix covers depends on the whole rule, so [`check_prefixes`] decides that.
pub const PREFIX: Covers<IpNet> = |_, _| false;
pub const CERTIFICATE: Covers<String> = |wider, other| matches_certificate(wider, other);
pub const SWITCH: Covers<String> = |wider, other| matches_pattern(wider, other);

/// Checks that none of the entries that stay covers an absent one.
pub fn check_uncovered<'a, T: ToString + 'a>(
    absent: &T,
    kept: impl IntoIterator<Item = &'a T>,
    covers: Covers<T>,
) -> anyhow::Result<()> {
    if let Some(wider) = kept.into_iter().find(|it| covers(it, absent)) {
        let [absent, wider] = [absent, wider].map(|it| short_name(&it.to_string()));
        bail!("{absent} is not listed, but {wider} still covers it; replace that entry instead");
    }
    Ok(())
}

/// Checks that a zone's rule does not cover the prefixes that are to be removed, but that it lacks.
pub fn check_prefixes(rules: &Rules, zone: &str, flags: &GuardZoneFlags) -> anyhow::Result<()> {
    let Some(rule) = rules.zones().get(zone) else {
        return Ok(());
    };
    let [added, removed] =
        [&flags.add_prefixes, &flags.remove_prefixes].map(|it| Networks::all(it));
    for absent in removed.iter().filter(|it| !rule.prefixes.contains(it)) {
        ensure!(
            flags.force || !rule.prefixes.is_empty() || !rules.may_advertise(zone, *absent),
            "{absent} is not listed, but a rule without prefixes still covers it"
        );
        let owners = rules.prefix_owners().containing(*absent);
        let kept = Vec::from_iter(owners.filter(|it| it.0 == zone).map(|it| it.1));
        let kept = kept
            .iter()
            .filter(|it| !added.contains(it) && !removed.contains(it));
        check_uncovered(absent, kept, NETWORK)?;
    }
    Ok(())
}

/// Checks that a zone without a rule of its own is not covered by the rule of its new name.
pub fn check_not_renamed(rules: &Rules, zone: &str) -> anyhow::Result<()> {
    let present = rules.present_name(zone);
    ensure!(
        present == zone,
        "{} has no rule, but that of its new name {} still covers it",
        short_name(zone),
        short_name(present)
    );
    Ok(())
}
