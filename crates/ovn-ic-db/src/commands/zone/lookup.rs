//! Finds a zone by its name, and similar names if there is none.

use std::borrow::Cow;

use ic_view::view::{View, Zone};

/// Minimum similarity of a name that is suggested, from 0 to 1.
const MIN_SIMILARITY: f64 = 0.8;
/// Maximum number of names in the error.
const MAX_NAMES: usize = 5;

/// Returns the zone with a name.
///
/// # Errors
/// If there is none. The text contains similar names, or all names if there are only a few.
pub fn find_zone<'a>(view: &'a View, name: &str) -> Result<&'a Zone, String> {
    let mut zones = view.zones.iter();
    if let Some(zone) = zones.find(|zone| zone.name == name) {
        return Ok(zone);
    }
    let names = view
        .zones
        .iter()
        .map(|zone| ovsdb_util::text::line(&zone.name));
    let names: Vec<Cow<'_, str>> = names.collect();
    let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
    let hint = match (similar(&names, name).as_slice(), names.as_slice()) {
        (_, []) => "no zone is registered".to_owned(),
        ([one], _) => format!("did you mean {one}?"),
        ([], all) if all.len() <= MAX_NAMES => format!("the zones are {}", all.join(", ")),
        ([], _) => "ovn-ic-db zone list shows all".to_owned(),
        (several, _) => format!("similar names: {}", several.join(", ")),
    };
    let name = ovsdb_util::text::line(name);
    Err(format!("{name}: there is no such zone; {hint}"))
}

/// Returns the names that differ only in their case, or else the most similar ones.
fn similar<'a>(names: &[&'a str], name: &str) -> Vec<&'a str> {
    let lowercase = name.to_lowercase();
    let same = names.iter().filter(|name| name.to_lowercase() == lowercase);
    let same: Vec<&str> = same.copied().take(MAX_NAMES).collect();
    if !same.is_empty() {
        return same;
    }
    let scores = names.iter().map(|name| {
        (
            strsim::jaro_winkler(&name.to_lowercase(), &lowercase),
            *name,
        )
    });
    let mut scores: Vec<(f64, &str)> = scores
        .filter(|(score, _)| *score >= MIN_SIMILARITY)
        .collect();
    scores.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    let best = scores.into_iter().take(MAX_NAMES);
    best.map(|(_, name)| name).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn error_contains_similar_names() {
        let find = |names: &[&str], name: &str| {
            let zones = names.iter().map(|name| {
                Arc::new(Zone {
                    name: (*name).to_owned(),
                    ..Zone::default()
                })
            });
            let view = View {
                zones: zones.collect(),
                ..View::default()
            };
            find_zone(&view, name).map(|zone| zone.name.clone())
        };
        let none = |hint: &str| Err(format!("AZ1: there is no such zone; {hint}"));
        assert_eq!(find(&["az1", "AZ1"], "AZ1"), Ok("AZ1".to_owned()));
        assert_eq!(find(&["az2", "az1"], "AZ1"), none("did you mean az1?"));
        assert_eq!(find(&[], "AZ1"), none("no zone is registered"));
        assert_eq!(
            find(&["paris", "rome"], "AZ1"),
            none("the zones are paris, rome")
        );
        let many = ["paris", "rome", "bonn", "wien", "bern", "oslo"];
        assert_eq!(find(&many, "AZ1"), none("ovn-ic-db zone list shows all"));
        assert_eq!(
            find(&["az-west", "rome", "az-east"], "az-wets"),
            Err("az-wets: there is no such zone; similar names: az-west, az-east".to_owned())
        );
    }
}
