//! Matches user input, which may be pasted, to the key of a finding or an acceptance.

use ic_view::view::View;
use ovsdb_util::text::line;

/// Minimum similarity of a key that is suggested, from 0 to 1.
const MIN_SIMILARITY: f64 = 0.85;
/// Maximum number of keys in an error.
const MAX_KEYS: usize = 5;

/// Returns a key without what is copied with it: spaces, quotes, the label of `doctor`, the address of the page.
pub fn clean(typed: &str) -> &str {
    let trimmed = |text| ic_addresses::unquoted_with(text, "`,");
    let key = trimmed(typed);
    let key = key.strip_prefix("key:").unwrap_or(key);
    let key = key.rsplit_once('#').map_or(key, |(_, anchor)| anchor);
    trimmed(key)
}

/// Returns the key that is meant: the same one, or else the only one that differs in case alone.
pub fn find<'a>(keys: &[&'a str], typed: &str) -> Option<&'a str> {
    let same = |text: &str| keys.iter().find(|key| **key == text);
    let cleaned = clean(typed);
    let mut alike = keys.iter().filter(|it| it.eq_ignore_ascii_case(cleaned));
    let alike = alike.next().filter(|_| alike.next().is_none());
    same(typed).or_else(|| same(cleaned)).or(alike).copied()
}

/// Returns which of the keys may be meant, as the end of an error. `noun` is what they are the keys of.
pub fn hint(keys: &[&str], typed: &str, noun: &str) -> String {
    let typed = clean(typed).to_lowercase();
    let is_similar = |key: &&&str| {
        let key = key.to_lowercase();
        key.contains(&typed) || strsim::jaro_winkler(&key, &typed) >= MIN_SIMILARITY
    };
    let similar: Vec<&str> = keys.iter().filter(is_similar).copied().collect();
    match (similar.as_slice(), keys.len()) {
        (_, 0) => format!("there are no {noun}s"),
        (_, 1..=MAX_KEYS) => format!("the keys are: {}", line(&keys.join(", "))),
        ([], _) => "ovn-ic-db doctor shows all keys".to_owned(),
        (similar, _) => {
            let similar = &similar[..similar.len().min(MAX_KEYS)];
            format!("similar keys: {}", line(&similar.join(", ")))
        }
    }
}

/// Returns why there is no finding with a key, and which ones there are.
pub fn no_finding(view: &View, keys: &[&str], typed: &str) -> String {
    let key = clean(typed);
    let mut findings = view.findings.iter();
    if let Some(finding) = findings.find(|finding| key.parse() == Ok(finding.number)) {
        let meant = line(&finding.key);
        return format!("finding numbers change, so type the key: finding {key} is {meant}");
    }
    let accepted: Vec<_> = view.accepted.iter().map(|it| it.key.as_str()).collect();
    let why = match find(&accepted, typed) {
        Some(_) => "the finding has ended, and stays accepted",
        None => "there is no such finding, or it has ended",
    };
    format!("{}: {why}; {}", line(key), hint(keys, typed, "finding"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_found_as_people_type_them() {
        let keys = ["gone-az3", "no-port-a", "no-port-A"];
        for typed in [
            "gone-az3",
            "\u{feff} GONE-az3\r",
            "\"gone-az3\",",
            "key: gone-az3",
            "#gone-az3",
            "http://127.0.0.1:6649/#gone-az3",
        ] {
            assert_eq!(find(&keys, typed), Some("gone-az3"), "{typed}");
        }
        assert_eq!(find(&keys, "no-port-A"), Some("no-port-A"));
        for typed in ["NO-PORT-A", "", "gone-az", "az3"] {
            assert_eq!(find(&keys, typed), None, "{typed}");
        }
    }

    #[test]
    fn hint_names_few_keys() {
        let keys = ["gone-az3", "quorum", "clocks", "versions", "disk-a", "x\n"];
        let hint = |count: usize, typed| hint(&keys[..count], typed, "finding");
        assert_eq!(hint(0, "a"), "there are no findings");
        assert_eq!(hint(2, "a"), "the keys are: gone-az3, quorum");
        assert_eq!(hint(6, "AZ3"), "similar keys: gone-az3");
        assert_eq!(hint(6, "x"), r"similar keys: x\n");
        assert_eq!(hint(6, "paris"), "ovn-ic-db doctor shows all keys");
    }
}
