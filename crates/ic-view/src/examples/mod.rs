//! Example views for tests. All of them show 14:07:32 UTC on 18 December 2026.

mod build;
mod dual_stack;
mod findings;
mod guard;
mod healthy;
mod many;
mod no_quorum;
mod trace;
mod tunnels;
mod without_zones;

use crate::view::{GuardMode, View};
pub use build::NOW;
pub use dual_stack::{crowded, five_hundred, four_zones, partly_ipv4};
pub use findings::findings;
pub use healthy::healthy;
pub use many::many;
pub use no_quorum::no_quorum;
pub use trace::trace;
pub use tunnels::{
    standbys, standbys_many, tunnels_accepted, tunnels_down, tunnels_five_hundred,
    tunnels_impaired, tunnels_names, tunnels_one_sided, tunnels_pending, tunnels_unmeasured,
    tunnels_up,
};
pub use without_zones::{cloud_members, held, joining};

/// Returns all example views with their names.
pub fn all() -> Vec<(&'static str, View)> {
    vec![
        ("healthy", healthy()),
        ("findings", findings()),
        ("many", many()),
        ("no-quorum", no_quorum()),
        ("dual-stack", four_zones()),
        ("partly-ipv4", partly_ipv4()),
        ("small-overlap", dual_stack::small_overlap()),
        ("three-switches", dual_stack::crowded(6, 3)),
        ("four-switches", dual_stack::crowded(8, 4)),
        ("five-switches", dual_stack::crowded(4, 5)),
        ("hundred-findings", dual_stack::hundred_findings()),
        ("five-hundred-zones", five_hundred()),
        ("guard-reports", guard::guarded(GuardMode::Report)),
        ("guard-enforces", guard::guarded(GuardMode::Enforce)),
        ("cloud-members", cloud_members()),
        ("held", held()),
        ("joining", joining()),
        ("tunnels-up", tunnels_up()),
        ("tunnels-one-sided", tunnels_one_sided()),
        ("tunnels-pending", tunnels_pending()),
        ("tunnels-down", tunnels_down()),
        ("tunnels-unmeasured", tunnels_unmeasured()),
        ("tunnels-accepted", tunnels_accepted()),
        ("tunnels-impaired", tunnels_impaired()),
        ("standbys", standbys()),
        ("standbys-many", standbys_many()),
        ("tunnels-names", tunnels_names()),
        ("tunnels-five-hundred", tunnels_five_hundred()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::name_order::compare_names;

    #[test]
    fn zones_are_sorted_by_name() {
        for (_, view) in all() {
            let names = view.zones.iter().map(|zone| zone.name.as_str());
            assert!(names.is_sorted_by(|left, right| compare_names(left, right).is_lt()));
        }
    }

    #[test]
    fn json_contains_the_whole_view() {
        for (_, view) in all() {
            let json = serde_json::to_string(&view).expect("JSON");
            let read: View = serde_json::from_str(&json).expect("a view");
            assert_eq!(serde_json::to_string(&read).expect("JSON"), json);
        }
    }
}
