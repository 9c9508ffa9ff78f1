//! Reads the options of `ovn-ctl` from `/etc/default/ovn-ic`.

use std::collections::BTreeMap;

use ic_schemas::IcDatabase;

const VARIABLE: &str = "OVN_CTL_OPTS";

/// The options by name, without the leading dashes.
#[derive(Debug, Default)]
pub struct Options {
    values: BTreeMap<String, String>,
    /// Whether they refer to other variables or to commands, so that some may be unknown.
    pub has_expansions: bool,
}

impl Options {
    pub fn parse(text: &str) -> Options {
        let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
        let lines: Vec<&str> = lines.filter(|it| !it.starts_with(['#', ';'])).collect();
        let text: String = lines.join("\n");
        // The last assignment counts. If it uses others, the options of all of them do.
        let last: &str = text
            .rfind(&format!("{VARIABLE}="))
            .map_or("", |at| &text[at..]);
        let has_expansions: bool = last.contains(['$', '`']);
        let text: &str = if has_expansions { &text } else { last };
        let text: String = text.replace("=--", " --").replace(['"', '\''], "");
        let words = text.split(|it: char| it.is_whitespace() || it == '\\');
        let option = |word: &str| {
            let (_, word) = word.split_once("--")?;
            let (name, value) = match (word.split_once('='), word.strip_prefix("no-")) {
                (Some(pair), _) => pair,
                (None, Some(name)) => (name, "no"),
                (None, None) => (word, "yes"),
            };
            Some((name.to_owned(), value.to_owned()))
        };
        Options {
            values: words.filter_map(option).collect(),
            has_expansions,
        }
    }

    /// Returns the value of an option of one database, in whose name `DB` stands for `nb` or `sb`.
    pub fn get(&self, database: IcDatabase, name: &str) -> Option<&str> {
        let value: &String = self.values.get(&name.replace("DB", database.short()))?;
        (!value.is_empty()).then_some(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_read_as_people_save_them() {
        for text in [
            "OVN_CTL_OPTS=--db-ic-nb-addr=10.0.0.1",
            "\u{feff}OVN_CTL_OPTS=\"--a \\\r\n  --db-ic-nb-addr=10.0.0.1\"\r\n",
            "export OVN_CTL_OPTS='--db-ic-nb-addr=\"10.0.0.1\"'\n# OVN_CTL_OPTS=--db-ic-nb-addr=10.0.0.2",
            "OVN_CTL_OPTS=--db-ic-nb-port=1\nOVN_CTL_OPTS=\"\n--db-ic-nb-addr=10.0.0.1\n\"",
        ] {
            let options = Options::parse(text);
            let get = |name| options.get(IcDatabase::Northbound, name);
            let found = (get("db-ic-DB-addr"), get("db-ic-DB-port"));
            assert_eq!(found, (Some("10.0.0.1"), None), "{text}");
            assert!(!options.has_expansions);
        }
        assert!(Options::parse("A=--b\nOVN_CTL_OPTS=\"$A\"").has_expansions);
    }
}
