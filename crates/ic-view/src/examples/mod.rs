//! Example views for tests: an interconnection that is healthy, one with findings, a large one and one without a
//! quorum. All of them show 14:07:32 UTC on 18 December 2026.

mod build;
mod findings;
mod healthy;
mod many;
mod no_quorum;

pub use build::NOW;
pub use findings::findings;
pub use healthy::healthy;
pub use many::many;
pub use no_quorum::no_quorum;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::name_order::compare_names;
    use crate::view::View;

    #[test]
    fn zones_are_sorted_by_name() {
        for view in [healthy(), findings(), many(), no_quorum()] {
            let names = view.zones.iter().map(|zone| zone.name.as_str());
            assert!(names.is_sorted_by(|left, right| compare_names(left, right).is_lt()));
        }
    }

    #[test]
    fn json_contains_the_whole_view() {
        for view in [healthy(), findings(), many(), no_quorum()] {
            let json = serde_json::to_string(&view).expect("JSON");
            let read: View = serde_json::from_str(&json).expect("a view");
            assert_eq!(serde_json::to_string(&read).expect("JSON"), json);
        }
    }
}
