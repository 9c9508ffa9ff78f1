//! Finds what a typed name stands for, and suggests similar names if it stands for nothing.

use crate::text::{Text, text};

/// Minimum similarity of a name that is suggested, from 0 to 1.
const MIN_SIMILARITY: f64 = 0.8;
/// Maximum number of names that are suggested.
const MAX_NAMES: usize = 5;
/// Maximum number of characters of a name that are compared, as the cost grows with their square.
const MAX_COMPARED: usize = 256;

/// Returns the transit switch or router that a user means. `has` tells whether one exists, and `all` lists them.
///
/// # Errors
/// A sentence with the nearest names. Even one that differs only in its case may be another tenant's, so none is taken.
pub fn find_switch(
    typed: &str,
    has: impl Fn(&str) -> bool,
    all: impl FnOnce() -> Vec<String>,
) -> Result<&str, Text> {
    let cleaned = ic_addresses::unquoted(typed);
    if let Some(name) = [typed, cleaned].into_iter().find(|name| has(name)) {
        return Ok(name);
    }
    let all = all();
    let names: Vec<&str> = all.iter().map(String::as_str).collect();
    let hint = match hint(&names, cleaned, "switches") {
        _ if names.is_empty() => "none exists".into(),
        Some(hint) => hint,
        None => text!("`ovn-ic-db status --all` lists all"),
    };
    Err(text!(
        "{:name}: there is no such transit switch; {}",
        cleaned,
        hint
    ))
}

/// Returns the words that suggest similar names, or all names if there are only a few. `None` if there are more.
pub fn hint(names: &[&str], typed: &str, plural: &str) -> Option<Text> {
    let list = |names: &[&str]| {
        let names = names.iter().map(|name| text!("{:name}", name));
        names.reduce(|list, name| text!("{}, {}", list, name))
    };
    Some(match similar(names, typed).as_slice() {
        [] if names.len() > MAX_NAMES => return None,
        [] => text!("the {} are {}", plural, list(names)?),
        [one] => text!("did you mean {:name}?", one),
        several => text!("similar names: {}", list(several)?),
    })
}

/// Returns the names that differ only in their case, or else the most similar ones.
fn similar<'a>(names: &[&'a str], typed: &str) -> Vec<&'a str> {
    let compared = |name: &str| format!("{name:.MAX_COMPARED$}").to_lowercase();
    let typed = compared(typed);
    let same = names.iter().filter(|name| compared(name) == typed);
    let same: Vec<&str> = same.copied().take(MAX_NAMES).collect();
    if !same.is_empty() {
        return same;
    }
    let scores = names
        .iter()
        .map(|name| (strsim::jaro_winkler(&compared(name), &typed), *name));
    let mut scores: Vec<(f64, &str)> = scores
        .filter(|(score, _)| *score >= MIN_SIMILARITY)
        .collect();
    scores.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    let best = scores.into_iter().take(MAX_NAMES);
    best.map(|(_, name)| name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn switch_is_found_as_it_was_copied_and_a_typo_gets_the_nearest_names() {
        let find = |names: &[&str], typed: &str| {
            let all = || names.iter().map(|name| (*name).to_owned()).collect();
            match find_switch(typed, |name| names.contains(&name), all) {
                Ok(name) => name.to_owned(),
                Err(why) => why
                    .to_string()
                    .replace("there is no such transit switch", "none"),
            }
        };
        assert_eq!(find(&["red", " red"], " red"), " red");
        assert_eq!(find(&["red"], " \"red\"\r"), "red");
        assert_eq!(find(&["red", "rod"], "Red"), "Red: none; did you mean red?");
        assert_eq!(find(&[], "red"), "red: none; none exists");
        assert_eq!(find(&["a", "b"], "red"), "red: none; the switches are a, b");
        let many = ["db", "mail", "shop", "web", "wiki", "vpn"]
            .map(|name| format!("ts-incus-region-default-{name}"));
        let many: Vec<&str> = many.iter().map(String::as_str).collect();
        let nearest = find(&many, "ts-incus-region-default-wbe");
        assert!(
            nearest.contains("names: ts-incus-region-default-web, "),
            "{nearest}"
        );
        assert!(find(&many, "x").ends_with("status --all lists all"));
    }
}
