//! All rules as one text, for `guard export` and `guard apply`.
//!
//! A line is a stored key without `guard.`, and its value: `zone az1 from=10.0.1.0/24`, `mode enforce`.

use std::collections::BTreeMap;

use ic_addresses::unquoted;
use ovsdb_util::text::{self, is_invisible};

use super::stored::{decode, encode, escape, parse_value};
use super::{KEY_PREFIX, MODE_KEY, Role, Rules, words, zone_key};

/// Returns the text of the rules. Keys that do not parse become comments.
pub fn export(rules: &Rules) -> String {
    let mut lines =
        vec!["# The guard's rules. To apply them: ovn-ic-db guard apply FILE".to_owned()];
    lines.push(format!("mode {}", rules.mode()));
    for role in Role::ALL {
        let entries = rules
            .holders(role)
            .values()
            .flat_map(|hosts| hosts.entries(role));
        lines.extend(entries.map(|(_, value)| format!("{} {value}", role.as_str())));
    }
    for (zone, rule) in rules.zones() {
        let name = encode(zone).replace('#', "%23");
        lines.push(format!("zone {name} {}", rule.to_value()));
    }
    for line in &mut lines[1..] {
        *line = printable(&words::escape_quotes(line));
    }
    let broken = rules.broken().iter();
    lines.extend(broken.map(|it| format!("# Does not parse: {:?} = {:?}", it.key, it.value)));
    lines.join("\n") + "\n"
}

/// Escapes the characters of names that printing would rewrite, or that [`import`] takes for damage.
fn printable(line: &str) -> String {
    let line = escape(line, |c| {
        is_invisible(c) || c == char::REPLACEMENT_CHARACTER
    });
    if text::line(&line) == line {
        return line;
    }
    // A long name can look like a key in base64, which is recognized by its first letters.
    escape(&line, |c| c.is_ascii_uppercase() && !c.is_ascii_hexdigit())
}

/// Parses a rules file, and returns the keys and values to store. They include the mode only if the file does.
///
/// # Errors
/// The number of the first wrong line, and what is wrong with it.
pub fn import(text: &str) -> Result<BTreeMap<String, String>, (usize, String)> {
    let text = text.replace("\r\n", "\n");
    let mut stored = BTreeMap::new();
    for (number, line) in (1..).zip(text.split(['\n', '\r'])) {
        let words = words::split(line).map_err(|why| (number, why))?;
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        for (key, value) in entries(&words).map_err(|why| (number, why))? {
            if stored.get(&key).is_some_and(|earlier| *earlier != value) {
                let what = key.trim_start_matches(KEY_PREFIX).replacen('.', " ", 1);
                return Err((number, format!("{what} is already in an earlier line")));
            }
            stored.insert(key, value);
        }
    }
    Ok(stored)
}

fn entries(words: &[&str]) -> Result<Vec<(String, String)>, String> {
    let checked = |key: String, value: String| match Rules::parse([(&key, &value)]).broken() {
        [broken, ..] => Err(broken.error.clone()),
        [] => Ok((key, parse_value(&value).0)),
    };
    let role = Role::ALL
        .into_iter()
        .find(|role| words.first() == Some(&role.as_str()));
    match (words, role) {
        ([], _) => Ok(Vec::new()),
        _ if words
            .iter()
            .any(|it| it.contains(char::REPLACEMENT_CHARACTER)) =>
        {
            Err("it is not UTF-8".to_owned())
        }
        (["mode", mode], _) => {
            let (key, _) = checked(MODE_KEY.to_owned(), (*mode).to_owned())?;
            Ok(vec![(key, unquoted(mode).to_lowercase())])
        }
        (["zone", name, rest @ ..], _) => {
            let (key, rule) = checked(zone_key(&decode(name)?), rest.join(" "))?;
            Ok(vec![(key, rule.to_value())])
        }
        ([word, rest @ ..], Some(role)) => {
            let (_, rule) = checked(format!("{KEY_PREFIX}{word}."), rest.join(" "))?;
            Ok(rule.hosts.entries(role))
        }
        _ => Err(
            "expected \"mode MODE\", \"zone NAME ...\", \"operator ...\" or \"reader ...\""
                .to_owned(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::{Hosts, ZoneRule};

    #[test]
    fn text_is_read_as_editors_save_it_and_written_back() {
        let text = "\u{feff}# rules\r\n\r\nzone a%20b\tfrom=10.0.1.7/24 formerly=c # east\r\nmode Enforce\rreader from=::1";
        let rules = Rules::parse(import(text).expect("rules"));
        assert_eq!(
            rules.stored()["guard.zone.a b"],
            "from=10.0.1.0/24 formerly=c"
        );
        assert_eq!(import(&export(&rules)).as_ref(), Ok(rules.stored()));
    }

    #[test]
    fn quotes_around_names_and_values_are_removed() {
        for (quoted, plain) in [
            (
                r#"zone "az1" certificate="az1" # it's "east"#,
                "zone az1 certificate=az1",
            ),
            (
                "zone 'a, b' certificate='az1 id:*',“c #1”",
                "zone a%2C%20b certificate=az1%20id:*,c%20#1",
            ),
            (
                r#"zone a from="::1, ::2" switches="s,t" max-prefixes='7'"#,
                "zone a from=::1,::2 switches=s,t max-prefixes=7",
            ),
            (
                "zone a from=::1, ::2 , '::3' ,::4 switches=s,\tt",
                "zone a from=::1,::2,::3,::4 switches=s,t",
            ),
            (
                r#"reader certificate="o'b",d'a"#,
                "reader certificate=o%27b,d%27a",
            ),
            (
                r#"zone '"a"' certificate='"b"'"#,
                "zone %22a%22 certificate=%22b%22",
            ),
        ] {
            let stored = import(quoted).expect(quoted);
            assert_eq!(import(plain).as_ref(), Ok(&stored), "{quoted}");
            assert_eq!(
                import(&export(&Rules::parse(&stored)).replace("mode off", "")),
                Ok(stored)
            );
        }
    }

    proptest::proptest! {
        #[test]
        fn printed_rules_are_read_back_with_any_name(
            name in "([ a#%,='\"“\\\\\n\u{ad}\u{200b}\u{202e}\u{feff}\u{fffd}ü]|MIx{58}){1,4}",
        ) {
            let hosts = Hosts { from: Vec::new(), certificates: vec![name.clone()] };
            let mut stored = BTreeMap::from_iter(hosts.entries(Role::Reader));
            let (switches, former_names) = (vec![name.clone()], vec![name.clone()]);
            let rule = ZoneRule { hosts, switches, former_names, ..ZoneRule::default() };
            stored.insert(zone_key(&name), rule.to_value());
            stored.insert(MODE_KEY.to_owned(), "enforce".to_owned());
            let exported = export(&Rules::parse(&stored));
            proptest::prop_assert_eq!(import(&text::lines(&exported)), Ok(stored));
        }
    }

    #[test]
    fn error_names_its_line() {
        for wrong in [
            "zone b from=x",
            "zone a from=::2",
            "zone b certificate=b, prefixes=10.0.0.0/8",
            "mode on",
            "zone b certificate=\"b",
            "zone b certificate=''",
            "zones",
            "reader from=::1 switches=a",
        ] {
            let error = import(&format!("zone a from=::1\r\n\r\n{wrong}")).expect_err(wrong);
            assert_eq!(error.0, 3, "{wrong}");
        }
    }
}
