//! Detects rules that own every address of a family, because their only prefix in it is a /0.

use ic_guard::rules::{Mode, Rules, is_default_route, missing_placeholders, summarize_routes};
use ic_rows::contents::Contents;
use ic_rows::network::Network;
use ic_view::finding::{Issue, key_of};
use ic_view::format::sentence_list;
use ic_view::text::text;
use ic_view::view::{FindingKind, Subject};
use ipnet::IpNet;

use super::effects::listed;
use super::remedies::{command, zone_command};

/// Maximum number of prefixes in the command. For more, `guard suggest` prints the rule.
const MAX_PREFIXES: usize = 100;

/// Returns the finding that a zone's rule has a lone /0, with the command that narrows it to the zone's routes.
pub fn issue(zone: &str, contents: &Contents, rules: &Rules) -> Option<Issue> {
    let lone = Vec::from_iter(rules.rule_of(zone)?.lone_defaults());
    // A renamed zone has one finding, under the name that has the rows.
    let id = contents.zone_id(zone);
    let mut former_names = rules.rule_of(zone)?.former_names.iter();
    if lone.is_empty()
        || rules.mode() == Mode::Off
        || id.is_none() && former_names.any(|it| contents.zone_id(it).is_some())
    {
        return None;
    }
    let networks = id.into_iter().flat_map(|id| contents.networks_of(id));
    let advertised = networks.filter_map(|it| match it {
        Network::Prefix(prefix) => Some(*prefix),
        Network::Text(_) => None,
    });
    let advertised =
        Vec::from_iter(advertised.filter(|it| lone.iter().any(|all| all.contains(it))));
    // Only the lone /0 has let the zone advertise these, so they may be what the guard is meant to withhold.
    let name = rules.present_name(zone);
    let is_foreign = |prefix: &IpNet| {
        let mut others = rules.prefix_owners().overlapping(name, *prefix);
        !is_default_route(prefix) && others.any(|(_, it)| !is_default_route(&it))
    };
    let (foreign, own): (Vec<IpNet>, Vec<IpNet>) = advertised.iter().copied().partition(is_foreign);

    let defaults = sentence_list(&Vec::from_iter(lone.iter().map(IpNet::to_string)));
    let what = text!(
        "The rule of {:name} owns every address in {:address}",
        zone,
        defaults
    );
    let mut remedy = text!(
        "Add the zone's own subnets to its rule. Beside them, a /0 permits only the default route."
    );
    if !foreign.is_empty() {
        remedy = text!(
            "{} The guard then withholds the routes that overlap other zones' prefixes: {}.",
            remedy,
            listed(&summarize_routes(foreign))
        );
    }
    let key = key_of("owns-all", zone);
    let mut issue = Issue::warning(FindingKind::ZoneUnconfined, key, what, remedy);
    issue.effect = text!(
        "The zone may advertise other zones' subnets, and a zone whose rule has no prefixes may advertise none of these addresses."
    );
    issue.evidence = "The rule has no other prefix of that address family.".into();
    issue.subjects = vec![Subject::Zone(zone.to_owned())];
    let mut added = summarize_routes(own);
    added.extend(Vec::from_iter(missing_placeholders(
        &[&lone[..], &added].concat(),
    )));
    added.retain(|it| !is_default_route(it));
    issue.commands = vec![if advertised.is_empty() {
        zone_command(name, "--add-prefixes NETWORKS")
    } else if added.len() > MAX_PREFIXES {
        command("guard suggest")
    } else {
        let added = Vec::from_iter(added.iter().map(IpNet::to_string)).join(",");
        zone_command(name, &format!("--add-prefixes {added}"))
    }];
    Some(issue)
}
