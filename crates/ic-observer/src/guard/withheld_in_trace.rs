//! Adds to a trace the endpoints' routes that the guard withholds.

use std::sync::Arc;

use ic_addresses::route_prefix;
use ic_guard::rules::Mode;
use ic_rows::contents::Contents;
use ic_view::format::counted;
use ic_view::guard_wording;
use ic_view::text::{Text, text};
use ic_view::view::{Answer, GuardedZone, Trace};

use super::{GuardObserver, issues};

/// The withheld routes of one trace endpoint.
struct Withholding<'a> {
    zone: &'a Arc<GuardedZone>,
    /// What is withheld, as the object of a sentence.
    routes: Text,
    /// Whether no other route leads to the endpoint.
    is_only_way: bool,
}

impl GuardObserver {
    /// Names the guard as the cause of a missing path, or else adds a note about what it withholds.
    pub fn explain_trace(&self, contents: &Contents, trace: &mut Trace) {
        let Some([_, rules]) = &self.rules else {
            return;
        };
        let verb = match rules.mode() {
            Mode::Off => return,
            Mode::Report => "would withhold ",
            Mode::Enforce => "withholds ",
        };
        for (direction, end) in [("from ", trace.from.clone()), ("to ", trace.to.clone())] {
            let Some(found) = self.withholding(contents, &end) else {
                continue;
            };
            if rules.mode() == Mode::Enforce && found.is_only_way && !trace.has_path {
                let text = text!("There is no path {}{:name}", direction, end);
                let text = text!("{}: the guard {}{}.", text, verb, found.routes);
                trace.conclude(Answer::NoPath, text);
                let issue = issues::withheld(found.zone, rules, None, None);
                trace.finding = Some(issue.key);
                (trace.remedy, trace.commands) = (issue.remedy, issue.commands);
            } else if let Some(way) = trace.ways.first_mut() {
                way.notes.push(text!("The guard {}{}.", verb, found.routes));
            }
        }
    }

    /// Returns a zone's withheld routes, or the longest withheld prefix that contains an address or subnet.
    fn withholding(&self, contents: &Contents, end: &str) -> Option<Withholding<'_>> {
        let ([_, rules], view) = (self.rules.as_ref()?, self.view.as_ref()?);
        let mut zones = view.zones.iter().filter(|zone| zone.withheld_count > 0);
        if contents.zone_id(end).is_some() {
            let zone = zones.find(|zone| zone.name == end)?;
            let routes = Text::from(counted(zone.withheld_count, "route"));
            return Some(Withholding {
                zone,
                routes: text!("{} of {:name}", routes, end),
                is_only_way: zone.routes == 0,
            });
        }
        let network = route_prefix(end)?;
        let around = zones.filter_map(|zone| {
            let (length, route) = self
                .routes
                .withheld_around(&zone.name, network, contents, rules)?;
            Some((length, route, zone))
        });
        let (length, route, zone) = around.max_by_key(|(length, ..)| *length)?;
        let routes = text!("{:address} of {:name}", route.network, zone.name);
        Some(Withholding {
            zone,
            routes: text!("{} ({})", routes, guard_wording::reason(&route)),
            is_only_way: contents
                .longest_offer(network)
                .is_none_or(|offered| offered < length),
        })
    }
}
