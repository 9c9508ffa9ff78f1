//! The rules by which a router's port selects the routes to learn by their tags.

use std::collections::HashMap;

use ic_rows::routes::Origin;
use ic_view::short_list::{Remainder, short_list};
use ic_view::text::{Text, text};

use crate::Evidence;
use crate::filters::release;
use crate::interconnection::{Interconnection, Offer, TransitPort};
use crate::tables::is_on;
use crate::zone::{RouterPort, Zone};

const RULES: &str = "ic-route-learn-tag-rules";
const FILTER: &str = "ic-route-filter-tag";

/// Maximum number of a zone's rules that the notes name, and of the tags in each note.
const MAX_NAMED: usize = 4;

/// The option of a port that `ovn-ic` obeys. Case and spaces matter in its tags.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TagRule<'a> {
    /// Only these tags are learned, and no route without a tag. Commas separate them.
    Allow(&'a str),
    /// All but these are learned.
    Block(&'a str),
    /// The older option, which blocks one tag.
    Filter(&'a str),
}

impl<'a> TagRule<'a> {
    /// Returns the rule of a port. `None` if it learns all tags.
    ///
    /// From OVN 26.09 on, valid rules override the older option. `ovn-ic` ignores rules without an action or a tag.
    pub fn of(zone: &Zone, port: &'a RouterPort) -> Option<TagRule<'a>> {
        let option = |key: &str, since| {
            let is_known = release(zone).is_none_or(|release| release >= since);
            port.options.get(key).filter(|_| is_known)
        };
        match option(RULES, (26, 9)).and_then(|rules| rules.split_once(':')) {
            Some((_, tags)) if tags.split(',').all(str::is_empty) => {}
            Some(("allow", tags)) => return Some(TagRule::Allow(tags)),
            Some(("block", tags)) => return Some(TagRule::Block(tags)),
            _ => {}
        }
        option(FILTER, (24, 9)).map(|tag| TagRule::Filter(tag))
    }

    /// Returns whether routes with a tag are learned. It is empty for those without one.
    pub fn admits(self, tag: &str) -> bool {
        let has = |tags: &str| !tag.is_empty() && tags.split(',').any(|listed| listed == tag);
        match self {
            TagRule::Allow(tags) => has(tags),
            TagRule::Block(tags) => !has(tags),
            TagRule::Filter(blocked) => tag.is_empty() || tag != blocked,
        }
    }

    /// Returns the option as it is set.
    pub fn text(self) -> Text {
        let option = match self {
            TagRule::Allow(tags) => format!("{RULES}=allow:{tags}"),
            TagRule::Block(tags) => format!("{RULES}=block:{tags}"),
            TagRule::Filter(tag) => format!("{FILTER}={tag}"),
        };
        text!("{:code}", option)
    }
}

/// Returns whether the tag rules of a port let it learn a route.
pub fn admits(zone: &Zone, port: &RouterPort, offer: &Offer) -> bool {
    TagRule::of(zone, port).is_none_or(|rule| rule.admits(&offer.tag))
}

impl Offer {
    /// Returns whether the route leads to a port.
    pub(crate) fn leads_to(&self, port: &TransitPort) -> bool {
        self.switch == port.switch
            && port
                .networks
                .iter()
                .any(|network| network.addr() == self.next_hop)
    }
}

impl Interconnection {
    /// Returns the tag of the routes that a port advertises. Empty if they have none, or if there are none.
    pub(crate) fn tag_of<'a>(&'a self, port: &'a TransitPort) -> &'a str {
        let mut offers = self.offers_of(&port.zone);
        offers
            .find(|offer| offer.leads_to(port))
            .map_or("", |offer| &offer.tag)
    }
}

impl Evidence {
    /// Returns notes on the options of a zone that keep it from learning, and that may well be a mistake.
    pub(crate) fn learning_notes(&self, zone: &Zone) -> Vec<Text> {
        let mut on_switches: HashMap<&str, Vec<&Offer>> = HashMap::new();
        for offer in self
            .interconnection
            .offers
            .iter()
            .filter(|offer| !offer.is_withheld)
        {
            on_switches.entry(&offer.switch).or_default().push(offer);
        }
        let (mut notes, mut balancer) = (Vec::new(), None);
        for (transit, _, port) in self
            .attachments(zone)
            .filter(|(.., port)| !port.is_from_tsp)
        {
            // A router also learns from the other routers of its own zone.
            let offers = on_switches
                .get(transit.switch.as_str())
                .into_iter()
                .flatten()
                .copied();
            let mut offers = offers.filter(|offer| !offer.leads_to(transit));
            if let Some(rule @ TagRule::Allow(_)) = TagRule::of(zone, port)
                && !offers.clone().any(|offer| rule.admits(&offer.tag))
            {
                notes.push(unmatched_rule(transit, port, rule, offers.clone()));
            }
            balancer = balancer.or_else(|| {
                offers.find(|offer| {
                    offer.origin == Origin::LoadBalancer
                        && offer.is_for(transit, port)
                        && admits(zone, port, offer)
                })
            });
        }
        if notes.len() > MAX_NAMED {
            let count = notes.split_off(MAX_NAMED - 1).len();
            notes.push(text!(
                "In {:name}, the `allow:` rules of {} more ports match no route.",
                zone.name,
                count
            ));
        }
        if let Some(offer) = balancer.filter(|_| !is_on(&zone.options, "ic-route-learn-lb")) {
            notes.push(text!(
                "{:name} is offered the load balancer address {:address} of {:name}, but does not learn it: \
                 `ic-route-learn-lb` is off.",
                zone.name,
                ic_addresses::network_text(&offer.prefix),
                offer.zone
            ));
        }
        notes
    }
}

fn unmatched_rule<'a>(
    transit: &TransitPort,
    port: &RouterPort,
    rule: TagRule,
    offers: impl Iterator<Item = &'a Offer>,
) -> Text {
    let note = text!(
        "In {:name}, port {:name} has {}, which matches no other router's route on {:name}. Check it for a typo.",
        transit.zone,
        port.name,
        rule.text(),
        transit.switch
    );
    let mut tags: Vec<&str> = offers
        .map(|offer| offer.tag.as_str())
        .filter(|tag| !tag.is_empty())
        .collect();
    if tags.is_empty() {
        return note;
    }
    // A tag that differs only in its case is the likeliest to be meant.
    let lowercase = rule.text().to_string().to_lowercase();
    tags.sort_by_cached_key(|tag| (!lowercase.contains(&tag.to_lowercase()), *tag));
    tags.dedup();
    let tags = tags.into_iter().map(|tag| text!("{:name}", tag));
    text!(
        "{} Their tags: {}.",
        note,
        short_list(tags, MAX_NAMED, Remainder::More("and"))
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_read_as_ovn_ic_reads_them() {
        for (version, rules, filter, expected) in [
            ("26.09.0", "allow:a,b", "a", "a b"),
            ("26.09.0", "allow:,a,", "", "a"),
            ("26.09.0", "allow:b, a", "", "b"),
            ("26.09.0", "block:a,b", "A", "A -"),
            ("26.09.0", "allow:,", "a", "b A -"),
            ("26.09.0", "Allow:a", "b", "a A -"),
            ("26.09.0", "deny:a", "a,b", "a b A -"),
            ("26.03.1", "allow:a", "a", "b A -"),
            ("24.03.6", "allow:a", "a", "a b A -"),
        ] {
            let (mut zone, mut port) = (Zone::default(), RouterPort::default());
            zone.options
                .insert("northd_internal_version".into(), version.into());
            port.options
                .extend([(RULES.into(), rules.into()), (FILTER.into(), filter.into())]);
            let mut tags = vec!["a", "b", "A", "-"];
            tags.retain(|tag| {
                TagRule::of(&zone, &port).is_none_or(|rule| rule.admits(tag.trim_matches('-')))
            });
            assert_eq!(tags.join(" "), expected, "{version} {rules} {filter}");
        }
    }
}
