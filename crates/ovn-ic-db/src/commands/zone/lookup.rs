//! Finds a zone by its name, and similar names if there is none.

use ic_view::lookup;
use ic_view::view::{View, Zone};

/// Returns the zone with a name.
///
/// # Errors
/// If there is none. The text contains similar names, or all names if there are only a few.
pub fn find_zone<'a>(view: &'a View, name: &str) -> Result<&'a Zone, String> {
    let mut zones = view.zones.iter();
    if let Some(zone) = zones.find(|zone| zone.name == name) {
        return Ok(zone);
    }
    let names: Vec<&str> = view.zones.iter().map(|zone| zone.name.as_str()).collect();
    let hint = match lookup::hint(&names, name, "zones") {
        _ if names.is_empty() => "no zone is registered".to_owned(),
        Some(hint) => hint.to_string(),
        None => "ovn-ic-db zone list shows all".to_owned(),
    };
    let [name, hint] = [name, &hint].map(ovsdb_util::text::line);
    Err(format!("{name}: there is no such zone; {hint}"))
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
