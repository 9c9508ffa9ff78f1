//! Finds the zones that a change of the rules frees. A rule without prefixes or without a limit allows more than any
//! other, and `guard apply` drops them by omission.

use std::collections::BTreeMap;

use ic_guard::rules::{Rules, ZoneRule};

use super::effects::listed;

/// Returns a sentence for each way to free zones: their rules lose the last prefix, the last one beside a /0, or the limit.
pub fn lifted_limits(old: &Rules, new: &Rules) -> Vec<String> {
    let names = old.zones().keys().chain(new.zones().keys());
    let valid = names.filter_map(|zone| Some((zone.as_str(), old.rule_of(zone)?.clone())));
    // The repair of a broken rule can lose what that rule was meant to restrict.
    let broken = old.broken().iter();
    let broken = broken.filter_map(|it| Some((it.zone()?, it.readable_part())));
    let former: BTreeMap<&str, ZoneRule> = valid.chain(broken).collect();
    let sentence = |is_lifted: fn(&ZoneRule, &ZoneRule) -> bool, what: &str, result: &str| {
        let zones = former.iter();
        let zones =
            zones.filter(|(zone, rule)| new.rule_of(zone).is_some_and(|it| is_lifted(rule, it)));
        let zones: Vec<&str> = zones.map(|(zone, _)| *zone).collect();
        let subject = match zones.len() {
            0 => return None,
            1 => "the zone",
            _ => "each zone",
        };
        Some(format!(
            "this removes {what} of {}, so {subject} may advertise {result}",
            listed(&zones)
        ))
    };
    let sentences = [
        sentence(
            |old, new| !old.prefixes.is_empty() && new.prefixes.is_empty(),
            "all prefixes",
            "whatever no other zone owns",
        ),
        sentence(
            |old, new| new.widened_default(old).is_some(),
            "all prefixes beside the /0",
            "any address of that family",
        ),
        sentence(
            |old, new| old.max_prefixes.is_some() && new.max_prefixes.is_none(),
            "the limit (max-prefixes)",
            "any number of prefixes",
        ),
    ];
    sentences.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use ic_guard::rules::zone_key;

    use super::*;

    /// Returns what each sentence says is removed. Rules are `ZONE VALUE`, separated by semicolons.
    fn removed(old: &str, new: &str) -> Vec<String> {
        let rules = |text: &str| {
            let rules = text.split("; ").filter_map(|it| it.split_once(' '));
            Rules::parse(rules.map(|(zone, value)| (zone_key(zone), value)))
        };
        let sentences = lifted_limits(&rules(old), &rules(new)).into_iter();
        sentences
            .filter_map(|it| {
                Some(
                    it.strip_prefix("this removes ")?
                        .split_once(", so ")?
                        .0
                        .to_owned(),
                )
            })
            .collect()
    }

    #[test]
    fn only_the_loss_of_all_prefixes_or_of_the_limit_counts() {
        let old = "a from=::1 prefixes=10.1.0.0/16,10.2.0.0/16 max-prefixes=9";
        let (prefixes, limit) = ("all prefixes of a", "the limit (max-prefixes) of a");
        let cases: [(&str, &[&str]); 7] = [
            ("a from=::1", &[prefixes, limit]),
            ("a from=::1 max-prefixes=9", &[prefixes]),
            ("a from=::1 prefixes=10.1.0.0/16", &[limit]),
            ("b from=::1 formerly=a", &[prefixes, limit]),
            (
                "a from=::2 prefixes=10.3.0.0/16 max-prefixes=99; b from=::3",
                &[],
            ),
            // Without a valid rule, a zone may advertise nothing.
            ("", &[]),
            ("a from=x", &[]),
        ];
        for (new, expected) in cases {
            assert_eq!(removed(old, new), expected, "{new}");
        }
    }

    #[test]
    fn default_route_that_is_left_alone_counts() {
        let (narrow, lone) = (
            "a from=::1 prefixes=::/0,fd00::/8",
            "a from=::1 prefixes=::/0",
        );
        assert_eq!(removed(narrow, lone), ["all prefixes beside the /0 of a"]);
        assert!(removed(lone, narrow).is_empty() && removed(lone, lone).is_empty());
    }

    #[test]
    fn broken_and_renamed_rules_count() {
        let old =
            "a from=x prefixes=10.1.0.0/16; b from=::2 prefixes=10.2.0.0/16 formerly=c; d from=::4";
        let new = "a from=::1; b from=::2 prefixes=10.2.0.0/16; c from=::3; d from=::5";
        assert_eq!(removed(old, new), ["all prefixes of a, c"]);
    }
}
