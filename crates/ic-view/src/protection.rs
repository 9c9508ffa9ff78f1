//! The sentences about protected transit switches and routers, which `doctor` and the page share.

use crate::guard_wording::names;
use crate::text::{Text, text};
use crate::view::Switch;

/// Maximum number of names in a sentence. Further ones are counted.
const MAX_NAMES: usize = 8;

/// Returns which switches and routers are protected, and which are not. Omits those of which that is unknown.
pub fn sentences(switches: &[Switch]) -> Vec<Text> {
    let mut sentences = Vec::new();
    for (is_protected, state) in [(true, "protected"), (false, "not protected")] {
        for (kind, plural) in [("switch", "switches"), ("router", "routers")] {
            let found = switches.iter();
            let found = found.filter(|it| it.protected == Some(is_protected) && it.kind == kind);
            let found: Vec<String> = found.map(|it| it.name.clone()).collect();
            let subject = match found.split_at_checked(MAX_NAMES) {
                _ if found.is_empty() => continue,
                _ if found.len() == 1 => text!("{} {} is", kind, names(&found)),
                Some((named, others @ [_, ..])) => {
                    let named = named.iter();
                    let named = named.fold(Text::new(), |all, it| text!("{}{:name}, ", all, it));
                    text!("{} {}and {} more are", plural, named, others.len())
                }
                _ => text!("{} {} are", plural, names(&found)),
            };
            sentences.push(text!("Transit {} {} from deletion.", subject, state));
        }
    }
    sentences
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn said(switches: Value) -> Vec<String> {
        let switches: Vec<Switch> = serde_json::from_value(switches).expect("switches");
        sentences(&switches).iter().map(Text::to_string).collect()
    }

    #[test]
    fn protected_and_other_switches_are_named_apart() {
        let one = |name: &str, kind, it| json!({"name": name, "kind": kind, "protected": it});
        let mut switches = vec![one("tr", "router", true), one("a", "switch", true)];
        switches.push(one("b", "switch", true));
        switches.extend((0..10).map(|it| one(&format!("s{it}"), "switch", false)));
        let expected = [
            "Transit switches a and b are protected from deletion.",
            "Transit router tr is protected from deletion.",
            "Transit switches s0, s1, s2, s3, s4, s5, s6, s7, and 2 more are not protected from deletion.",
        ];
        assert_eq!(said(switches.into()), expected);
    }

    #[test]
    fn nothing_is_said_of_an_earlier_servers_switches() {
        assert!(said(json!([{"name": "ts", "kind": "switch", "subnets": []}])).is_empty());
    }
}
