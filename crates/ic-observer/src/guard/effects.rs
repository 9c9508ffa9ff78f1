//! Predicts how a change to the southbound rows affects routes and paths.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use ic_guard::rules::NetworkOwners;
use ic_paths::TraceRequest;
use ic_paths::analysis::Analysis;
use ic_rows::network::Network;
use ic_rows::row::{Row, RowId};
use ic_view::format::{counted, short_name};
use ipnet::IpNet;

/// Maximum number of prefixes or zones that a sentence names.
const MAX_NAMED: usize = 10;
/// Maximum number of paths that are traced. A sentence says so if there are more.
const MAX_TRACES: usize = 2_000;
/// Number of examined rows after which no further path is traced. Each trace examines the ports and routes of its source.
const MAX_EXAMINED_ROWS: usize = 400_000;

/// The rows of the southbound database. Two states of it share the rows that are the same.
pub type Rows = HashMap<RowId, Arc<Row>>;

/// The effects of a change. Each entry is a sentence without a full stop.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Effects {
    /// Effects that lose traffic or protection.
    pub harms: Vec<String>,
    /// Other effects that an operator should know about.
    pub notes: Vec<String>,
}

/// The routes and links of one zone.
#[derive(Default)]
struct Offer<'a> {
    published: BTreeSet<Network>,
    withheld: BTreeSet<Network>,
    /// Its ports and gateways that other zones see.
    links: BTreeMap<RowId, &'a Row>,
}

fn zones(rows: &Rows) -> BTreeMap<RowId, &str> {
    let zones = rows.iter().filter_map(|(id, row)| match &**row {
        Row::Zone { name } => Some((*id, name.as_str())),
        _ => None,
    });
    zones.collect()
}

fn offers(rows: &Rows) -> BTreeMap<&str, Offer<'_>> {
    offers_of(rows, &zones(rows))
}

/// Returns the offers of some zones.
fn offers_of<'a>(rows: &'a Rows, zones: &BTreeMap<RowId, &'a str>) -> BTreeMap<&'a str, Offer<'a>> {
    let mut offers: BTreeMap<&str, Offer> = BTreeMap::new();
    for (id, row) in rows {
        let row: &Row = row;
        let Some(&name) = zones.get(&row.zone().unwrap_or(*id)) else {
            continue;
        };
        let offer = offers.entry(name).or_default();
        match row {
            Row::Route { prefix, .. } => drop(offer.published.insert(Network::new(prefix))),
            Row::Withheld(route) => {
                if let Row::Route { prefix, .. } = &**route {
                    offer.withheld.insert(Network::new(prefix));
                }
            }
            Row::Port { .. } | Row::Gateway { .. } => drop(offer.links.insert(*id, row)),
            _ => {}
        }
    }
    offers
}

pub(super) fn listed(items: &[impl ToString]) -> String {
    let named = items
        .iter()
        .take(MAX_NAMED)
        .map(|it| short_name(&it.to_string()));
    let more = (items.len() > MAX_NAMED).then(|| "...".to_owned());
    named.chain(more).collect::<Vec<_>>().join(", ")
}

fn prefixes<'a>(networks: impl IntoIterator<Item = &'a Network>) -> impl Iterator<Item = IpNet> {
    networks.into_iter().filter_map(|it| match it {
        Network::Prefix(prefix) => Some(*prefix),
        Network::Text(_) => None,
    })
}

/// Returns the effects of replacing `before` with `after`. Both must already carry the guard's marks.
pub fn effects(before: &Rows, after: &Rows) -> Effects {
    let removed = before.keys().filter(|id| !after.contains_key(id));
    let written = after.iter().filter(|(id, row)| before.get(id) != Some(row));
    let changed = Vec::from_iter(removed.chain(written.map(|(id, _)| id)).copied());
    // Only the zones with changed rows are compared.
    let states = [before, after].map(|rows| (rows, zones(rows)));
    let mut affected: BTreeSet<&str> = BTreeSet::new();
    for (rows, zones) in &states {
        let owners = changed
            .iter()
            .filter_map(|id| Some(rows.get(id)?.zone().unwrap_or(*id)));
        affected.extend(owners.filter_map(|id| zones.get(&id).copied()));
    }
    let [old, new] = states.clone().map(|(rows, mut zones)| {
        zones.retain(|_, name| affected.contains(*name));
        offers_of(rows, &zones)
    });
    let (mut effects, none) = (Effects::default(), Offer::default());
    // The subnets to which a path may be lost, each with its zone.
    let mut at_risk: BTreeSet<(&str, IpNet)> = BTreeSet::new();
    let subnets = LazyCell::new(|| {
        let all = offers(after);
        NetworkOwners::new(
            all.iter()
                .map(|(zone, it)| (*zone, prefixes(&it.published))),
        )
    });
    for (zone, was) in &old {
        let (is, name) = (new.get(zone).unwrap_or(&none), short_name(zone));
        let gone: Vec<_> = was.published.difference(&is.published).collect();
        let withheld: Vec<_> = gone.iter().filter(|it| is.withheld.contains(it)).collect();
        if !withheld.is_empty() {
            let routes = if is.published.is_empty() {
                "all routes".to_owned()
            } else {
                counted(withheld.len(), "route")
            };
            effects.harms.push(format!(
                "this withholds {routes} of {name}: {}",
                listed(&withheld)
            ));
        }
        let changed = if was.links == is.links {
            gone
        } else {
            was.published.iter().collect()
        };
        at_risk.extend(prefixes(changed).map(|it| (*zone, it)));

        let published: Vec<_> = was
            .withheld
            .difference(&was.published)
            .filter(|it| is.published.contains(it))
            .collect();
        if published.is_empty() {
            continue;
        }
        let routes = counted(published.len(), "route");
        let text = format!("this publishes {routes} of {name}: {}", listed(&published));
        // A newly published route diverts traffic from any subnet that contains it.
        let victims = prefixes(published)
            .filter_map(|it| subnets.containing(it).find(|(other, _)| other != zone));
        match victims.min() {
            Some((other, _)) => effects
                .harms
                .push(format!("{text}, in a subnet of {}", short_name(other))),
            None => effects.notes.push(text),
        }
    }
    if !at_risk.is_empty() {
        let [former, present] = states
            .each_ref()
            .map(|(_, zones)| BTreeSet::from_iter(zones.values().copied()));
        let sources = Vec::from_iter(former.intersection(&present).copied());
        effects
            .harms
            .extend(lost_paths(before, after, &changed, &sources, &at_risk));
    }
    effects
}

/// Returns a sentence for each zone with routes that were withheld in a backup, but that restoring it would publish.
/// Routes in `before` are left to [`effects`].
pub fn published_from_backup(backup: &Rows, before: &Rows, after: &Rows) -> Vec<String> {
    let (old, new, none) = (offers(before), offers(after), Offer::default());
    let sentences = offers(backup).into_iter().filter_map(|(zone, saved)| {
        let (was, is) = (old.get(zone).unwrap_or(&none), new.get(zone)?);
        let mut routes: Vec<_> = saved.withheld.difference(&saved.published).collect();
        routes.retain(|it| {
            is.published.contains(it) && !was.published.contains(it) && !was.withheld.contains(it)
        });
        let (count, name) = (counted(routes.len(), "route"), short_name(zone));
        let list = (!routes.is_empty()).then(|| listed(&routes))?;
        Some(format!(
            "this publishes {count} of {name} that the backup withheld: {list}"
        ))
    });
    sentences.collect()
}

/// Returns a sentence for each group of zones that loses its paths to subnets of another one.
fn lost_paths(
    before: &Rows,
    after: &Rows,
    changed: &[RowId],
    sources: &[&str],
    targets: &BTreeSet<(&str, IpNet)>,
) -> Vec<String> {
    let mut analysis = Analysis::default();
    analysis.set_northbound_unknown();
    analysis.apply(before.iter().map(|(id, row)| (*id, Some(Row::clone(row)))));
    let traced = (MAX_TRACES / sources.len().max(1)).max(1);
    let mut former = Vec::new();
    for (zone, prefix) in targets.iter().take(traced) {
        let others = Vec::from_iter(sources.iter().copied().filter(|it| it != zone));
        let (reaching, is_complete) =
            select_sources(&mut analysis, &others, *prefix, true, MAX_EXAMINED_ROWS / 2);
        former.push((*zone, prefix, reaching, is_complete));
        if !is_complete {
            break;
        }
    }

    // Changing the analysis costs less time and memory than making a second one.
    analysis.apply(
        changed
            .iter()
            .map(|id| (*id, after.get(id).map(|it| Row::clone(it)))),
    );
    analysis.forget_deleted_routes();
    let mut lost: BTreeMap<(&str, Vec<&str>), Vec<IpNet>> = BTreeMap::new();
    let mut untraced = targets.len();
    for (zone, prefix, reaching, was_complete) in former {
        let (losers, is_complete) =
            select_sources(&mut analysis, &reaching, *prefix, false, MAX_EXAMINED_ROWS);
        let is_complete = was_complete && is_complete;
        // Beside a complete list of zones, a partial one would suggest that the others keep their path.
        if !losers.is_empty() && (is_complete || lost.is_empty()) {
            lost.entry((zone, losers)).or_default().push(*prefix);
        }
        if !is_complete {
            break;
        }
        untraced -= 1;
    }
    let sentences = lost.iter().map(|((zone, losers), subnets)| {
        format!(
            "this cuts the path from {} to {} of {}",
            listed(losers),
            listed(subnets),
            short_name(zone)
        )
    });
    let untraced = (untraced > 0).then_some(untraced);
    sentences
        .chain(untraced.map(|count| {
            format!(
                "this may cut the paths to {}",
                counted(count, "further subnet")
            )
        }))
        .collect()
}

/// Returns the zones that have a path to a subnet, or those that lack one, and whether all were traced before the
/// analysis had examined `max_rows`.
fn select_sources<'a>(
    analysis: &mut Analysis,
    sources: &[&'a str],
    subnet: IpNet,
    has_path: bool,
    max_rows: usize,
) -> (Vec<&'a str>, bool) {
    let (mut selected, subnet) = (Vec::new(), subnet.to_string());
    for from in sources {
        if analysis.examined_rows() > max_rows {
            return (selected, false);
        }
        let request = TraceRequest {
            from,
            to: &subnet,
            ..TraceRequest::default()
        };
        // A tenant that is broken already must not hide that another one loses its path.
        let routers = analysis.traces(0, &request).unwrap_or_default();
        if routers.traces.iter().any(|(_, trace)| trace.has_path) == has_path {
            selected.push(*from);
        }
    }
    (selected, true)
}

#[cfg(test)]
mod tests {
    use ic_rows::testing::rows::changes;

    use super::*;

    /// Returns zones that each have a port and a subnet on every switch.
    fn rows(zones: &[usize], switches: usize) -> Rows {
        let mut text = String::new();
        for zone in zones {
            text += &format!("zone az{zone}\ngateway az{zone} gw{zone} 192.168.0.{zone}\n");
        }
        for n in 1..=switches {
            text += &format!("datapath ts{n} {n}\n");
            for zone in zones {
                let address = format!("100.64.{n}.{zone}");
                text += &format!("port az{zone} ts{n} {address} gw{zone}\n");
                text += &format!("route az{zone} ts{n} 10.{zone}.{n}.1/24 {address}\n");
            }
        }
        let rows = changes(&text).into_iter();
        rows.filter_map(|(id, row)| Some((id, Arc::new(row?))))
            .collect()
    }

    #[test]
    fn large_interconnection_is_traced_only_in_part() {
        let harms = |switches| effects(&rows(&[1, 2, 3], switches), &rows(&[1, 3], switches)).harms;
        let cut = "this cuts the path from az1, az3 to 10.2.1.0/24, 10.2.2.0/24";
        assert_eq!(harms(2), [format!("{cut} of az2")]);
        // These 500 paths are far fewer than `MAX_TRACES`.
        let harms = harms(250);
        assert_eq!(harms.len(), 2, "{harms:?}");
        assert!(harms[0].starts_with(cut), "{harms:?}");
        assert!(
            harms[1].starts_with("this may cut the paths to "),
            "{harms:?}"
        );
    }
}
