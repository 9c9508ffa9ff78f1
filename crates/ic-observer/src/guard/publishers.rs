//! The gateways' publishers, which need their zone's rights although they are no `ovn-ic`.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use ic_guard::rules::{Mode, Rules, zone_key};
use ic_view::format::short_name;
use ic_view::view::{Timestamp, View};

use super::cutoff::{Lockout, describe};
use super::suggest::Suggestion;
use crate::reports::guard::{GuardPublisher, known_writers};
use crate::time::Time;

/// Time for which a host is remembered after its last publication.
const MEMORY: Duration = Duration::from_secs(86_400);
/// Maximum number of remembered hosts.
const MAX_HOSTS: usize = 8192;

/// The hosts that have published, each with its zone and its last time. A refused connection does not show what it is for.
#[derive(Debug, Default)]
pub struct PublisherHosts(HashMap<String, (String, Timestamp)>);

impl PublisherHosts {
    pub fn add(&mut self, now: Timestamp, publishers: &[GuardPublisher]) {
        self.0.retain(|_, (_, time)| now.since(*time) < MEMORY);
        for GuardPublisher { zone, client } in publishers {
            if let Some(zone) = zone
                && (self.0.len() < MAX_HOSTS || self.0.contains_key(&client.host))
            {
                self.0.insert(client.host.clone(), (zone.clone(), now));
            }
        }
    }

    pub fn zone_of(&self, host: &str) -> Option<&str> {
        self.0.get(host).map(|(zone, _)| zone.as_str())
    }
}

impl GuardPublisher {
    /// Returns whether its results are taken while the rules are enforced.
    fn is_admitted(&self, rules: &Rules) -> bool {
        match &self.zone {
            Some(zone) => self.client.may_write(rules, zone),
            None => {
                let grant = self.client.grant(rules);
                self.client.is_operator(rules) || grant.is_some_and(|it| !it.zones.is_empty())
            }
        }
    }
}

/// Returns the publishers whose results the rules refuse while they are enforced.
pub fn shut_out_publishers(rules: &Rules, publishers: &[GuardPublisher]) -> Vec<Lockout> {
    let refused = publishers.iter().filter(|it| !it.is_admitted(rules));
    let texts = refused.map(|publisher| {
        let who = describe(&publisher.client);
        match &publisher.zone {
            Some(zone) => format!(
                "the publisher of zone {} at {who} is not in that zone's rule, so its results are refused",
                short_name(zone)
            ),
            None => format!("the publisher at {who} is in no zone's rule, so its results are refused"),
        }
    });
    texts.map(Lockout::of_client).collect()
}

/// Adds the address of each publisher that the suggested rules would shut out, or a note if a person has to decide.
pub fn suggest_publishers(
    suggestions: &mut [Suggestion],
    present: &Rules,
    view: &View,
    publishers: &[GuardPublisher],
) {
    let mut stored = present.stored().clone();
    let mut places = HashMap::new();
    for (place, suggestion) in suggestions.iter().enumerate() {
        if let Some(zone) = &suggestion.zone {
            stored.insert(zone_key(zone), suggestion.rule.to_value());
            places.insert(zone.clone(), place);
        }
    }
    let rules = present.reparse(stored);
    let mut zones_at: HashMap<&str, BTreeSet<&str>> = HashMap::new();
    for zone in &view.zones {
        for writer in known_writers(zone) {
            zones_at.entry(&writer.host).or_default().insert(&zone.name);
        }
    }
    for publisher in publishers {
        let zones = zones_at.entry(&publisher.client.host).or_default();
        zones.extend(publisher.zone.as_deref());
    }
    for publisher in publishers.iter().filter(|it| !it.is_admitted(&rules)) {
        let who = describe(&publisher.client);
        let zone = publisher.zone.as_deref();
        let Some(place) = zone.and_then(|it| places.get(present.present_name(it))) else {
            if let Some(first) = suggestions.first_mut() {
                first.notes.push(format!(
                    "the publisher at {who} has named no zone yet, and no rule admits it: add it to its zone's rule"
                ));
            }
            continue;
        };
        let Suggestion { rule, notes, .. } = &mut suggestions[*place];
        // An address must not weaken a rule with certificates, take another zone's host, or undo a lockout. A rule
        // without hosts must stay incomplete, as it lacks the zone's ovn-ic.
        let is_safe = present.mode() != Mode::Enforce
            && rule.hosts.certificates.is_empty()
            && !rule.hosts.from.is_empty()
            && zones_at[publisher.client.host.as_str()].len() == 1
            && rules
                .identify(None, publisher.client.certificate.as_deref())
                .is_none()
            && publisher.client.grant(present).is_none();
        match publisher.client.address().filter(|_| is_safe) {
            Some(address) if rule.hosts.from.contains(&address.into()) => {}
            Some(address) => {
                rule.hosts.from.push(address.into());
                notes.push(format!(
                    "{address} runs a publisher for one of its gateways: verify that, as it gets the zone's rights"
                ));
            }
            None => notes.push(format!(
                "this rule would shut out its publisher at {who}: verify whose it is, and give it a certificate or an \
                 address of the rule"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::suggest::suggest;
    use super::super::tests::{client, connected};
    use super::*;

    /// Reads `ZONE CLIENT`, with `-` for an unknown zone.
    fn publisher(line: &str) -> GuardPublisher {
        let (zone, host) = line.split_once(' ').expect("two words");
        GuardPublisher {
            zone: (zone != "-").then(|| zone.to_owned()),
            client: client(host),
        }
    }

    #[test]
    fn publisher_needs_the_rights_of_its_own_zone() {
        let rules = Rules::parse([
            ("guard.zone.a", "from=10.0.1.0/24"),
            ("guard.zone.b", "certificate=b"),
            ("guard.reader.x", "from=10.0.9.1"),
        ]);
        for (line, refused) in [
            ("a 10.0.1.5", 0),
            ("b 10.0.5.5/b", 0),
            ("- 10.0.1.5", 0),
            ("b 10.0.1.5", 1),
            ("a 10.0.9.1", 1),
            ("- 10.0.5.5", 1),
        ] {
            let found = shut_out_publishers(&rules, &[publisher(line)]);
            assert_eq!(found.len(), refused, "{line}");
        }
    }

    #[test]
    fn suggestion_admits_a_publisher_only_if_that_weakens_nothing() {
        let by_address = ["a 10.0.1.1", "b 10.0.2.1"];
        for (zones, line, hosts, is_named) in [
            (by_address, "a 10.0.1.5", "from=10.0.1.0/24", false),
            (by_address, "a 10.7.0.5", "from=10.0.1.0/24,10.7.0.5", true),
            (by_address, "a 10.0.2.1", "from=10.0.1.0/24", true),
            (by_address, "- 10.7.0.5", "from=10.0.1.0/24", true),
            (
                ["a 10.0.1.1/a", "b 10.0.2.1/b"],
                "a 10.7.0.5",
                "certificate=a",
                true,
            ),
        ] {
            let (view, clients) = connected(&zones);
            let advertised = ["a", "b"].map(|it| (it.to_owned(), BTreeSet::new())).into();
            let (rules, publishers) = (Rules::default(), [publisher(line)]);
            let mut all = suggest(&rules, &advertised, &view, &client(""), &clients);
            suggest_publishers(&mut all, &rules, &view, &publishers);
            assert_eq!(all[0].rule.to_value(), format!("{hosts} max-prefixes=100"));
            assert_eq!(
                all[0].notes.concat().contains("publisher"),
                is_named,
                "{line}"
            );
        }
    }
}
