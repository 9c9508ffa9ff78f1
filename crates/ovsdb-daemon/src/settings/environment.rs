//! Reads environment variables, and strips quotation marks and white space around their values.
//!
//! Tools add these characters by accident: `docker --env-file` keeps the quotation marks of a line, and lines in a file
//! from Windows end in a carriage return. In a directory name, they would select a different directory, in which the
//! server would create empty databases.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::sync::OnceLock;

/// The characters that are removed at both ends of a value.
const WHITE_SPACE: [&str; 12] = [
    " ", "\t", "\n", "\r", "\u{b}", "\u{c}", "\u{85}", "\u{a0}", "\u{200b}", "\u{2028}",
    "\u{3000}", "\u{feff}",
];
/// Pairs of quotation marks that are removed around a value, with those of word processors.
const QUOTES: [(&str, &str); 4] = [("\"", "\""), ("'", "'"), ("“", "”"), ("‘", "’")];

/// The warning about a variable that Kubernetes has set for a Service.
const SERVICE_VARIABLE: &str = "no effect, as Kubernetes has set it for a Service of that name (`enableServiceLinks: false` in the pod's specification prevents that)";

/// Returns whether a value is the address of a Service, such as `tcp://10.96.3.4:6645`.
pub fn is_service_address(value: &str) -> bool {
    let protocols = ["tcp://", "udp://", "sctp://"];
    protocols.iter().any(|start| value.starts_with(start))
}

/// The reader of environment variables. Collects warnings about their values.
pub struct Environment<'a> {
    raw: &'a dyn Fn(&str) -> Option<OsString>,
    warnings: RefCell<BTreeSet<String>>,
}

/// The values of a settings file. Changing the real environment of a process is unsafe.
static OVERRIDES: OnceLock<BTreeMap<String, String>> = OnceLock::new();

impl Environment<'static> {
    /// Returns a reader for the variables of this process, with those of [`Environment::override_process`].
    pub fn of_process() -> Environment<'static> {
        Environment::new(&|name: &str| {
            let value = OVERRIDES.get().and_then(|it| it.get(name));
            value.map(OsString::from).or_else(|| std::env::var_os(name))
        })
    }

    /// Makes these values count as variables of this process. Only the first call has an effect.
    pub fn override_process(values: BTreeMap<String, String>) {
        let _ = OVERRIDES.set(values);
    }
}

impl<'a> Environment<'a> {
    /// Returns a reader for the variables that `raw` returns.
    pub fn new(raw: &'a dyn Fn(&str) -> Option<OsString>) -> Environment<'a> {
        Environment {
            raw,
            warnings: RefCell::default(),
        }
    }

    /// Returns the value of a variable, or `None` if it is unset, empty, or set by Kubernetes for a Service.
    pub fn get(&self, name: &str) -> Option<OsString> {
        let value = self.clean(name, &(self.raw)(name)?);
        if name.ends_with("_PORT") && is_service_address(&value.to_string_lossy()) {
            let value = ovsdb_util::text::value(&value.to_string_lossy());
            self.warn(format!("{name}={value}: {SERVICE_VARIABLE}"));
            return None;
        }
        Some(value).filter(|value| !value.is_empty())
    }

    /// Returns whether a variable is set to an empty value.
    pub fn is_empty(&self, name: &str) -> bool {
        (self.raw)(name).is_some_and(|value| self.clean(name, &value).is_empty())
    }

    /// Returns the value of a variable or flag without quotation marks and white space around it. Adds a warning if
    /// there were any.
    pub fn clean(&self, name: &str, value: &OsStr) -> OsString {
        let (cleaned, removed) = clean(value.as_bytes());
        if !removed.is_empty() {
            self.warn(format!(
                "{name}: {} around the value {} ignored",
                removed.join(" and "),
                if removed == [QUOTATION_MARKS] || removed.len() > 1 {
                    "are"
                } else {
                    "is"
                }
            ));
        }
        OsString::from_vec(cleaned.to_vec())
    }

    fn warn(&self, warning: String) {
        self.warnings.borrow_mut().insert(warning);
    }

    /// Returns the warnings about all variables that have been read, without duplicates.
    pub fn warnings(&self) -> Vec<String> {
        self.warnings.borrow().iter().cloned().collect()
    }
}

/// The names of removed characters in warnings.
const SPACES: &str = "white space";
const QUOTATION_MARKS: &str = "quotation marks";

/// Returns the cleaned value, and the names of the characters that were removed.
fn clean(value: &[u8]) -> (&[u8], Vec<&'static str>) {
    let outer = trimmed(value);
    let inner = unquoted(outer);
    let cleaned = trimmed(inner.unwrap_or(outer));
    let mut removed = Vec::new();
    if outer.len() < value.len() || inner.is_some_and(|inner| cleaned.len() < inner.len()) {
        removed.push(SPACES);
    }
    if inner.is_some() {
        removed.push(QUOTATION_MARKS);
    }
    (cleaned, removed)
}

fn trimmed(mut value: &[u8]) -> &[u8] {
    loop {
        let shorter = WHITE_SPACE.iter().find_map(|space| {
            let space = space.as_bytes();
            value
                .strip_prefix(space)
                .or_else(|| value.strip_suffix(space))
        });
        match shorter {
            Some(shorter) => value = shorter,
            None => return value,
        }
    }
}

/// Returns the text between a pair of quotation marks, or `None` if there is no pair. `"a","b"` is a list, not a pair.
fn unquoted(value: &[u8]) -> Option<&[u8]> {
    QUOTES.iter().find_map(|(begin, end)| {
        let inner = value
            .strip_prefix(begin.as_bytes())?
            .strip_suffix(end.as_bytes())?;
        let within = |mark: &str| {
            inner
                .windows(mark.len())
                .any(|part| part == mark.as_bytes())
        };
        (!within(begin) && !within(end)).then_some(inner)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn get(name: &str, value: &[u8]) -> (Option<OsString>, Vec<String>) {
        let raw = |_: &str| Some(OsString::from_vec(value.to_vec()));
        let environment = Environment::new(&raw);
        (environment.get(name), environment.warnings())
    }

    #[test]
    fn quotation_marks_and_white_space_are_removed_with_warning() {
        for (raw, value, expected) in [
            ("/etc/ovn", "/etc/ovn", ""),
            (
                "\"/etc/ovn\"",
                "/etc/ovn",
                "quotation marks around the value are",
            ),
            (
                "'/etc/ovn'",
                "/etc/ovn",
                "quotation marks around the value are",
            ),
            (
                "“/etc/ovn”",
                "/etc/ovn",
                "quotation marks around the value are",
            ),
            ("/etc/ovn\r", "/etc/ovn", "white space around the value is"),
            (
                "\u{feff}/etc/ovn \n",
                "/etc/ovn",
                "white space around the value is",
            ),
            (
                "\"/etc/ovn\"\r",
                "/etc/ovn",
                "white space and quotation marks",
            ),
            (
                "\" /etc/ovn\"",
                "/etc/ovn",
                "white space and quotation marks",
            ),
            ("/a b/\"c\"", "/a b/\"c\"", ""),
            ("\"a\",\"b\"", "\"a\",\"b\"", ""),
            ("\"a", "\"a", ""),
        ] {
            let (cleaned, warnings) = get("OVN_DBDIR", raw.as_bytes());
            assert_eq!(cleaned, Some(OsString::from(value)), "{raw:?}");
            let begins = warnings.first().is_some_and(|warning| {
                !expected.is_empty() && warning.starts_with(&format!("OVN_DBDIR: {expected}"))
            });
            assert_eq!(begins, !expected.is_empty(), "{warnings:?}");
            assert_eq!(
                warnings.len(),
                usize::from(!expected.is_empty()),
                "{warnings:?}"
            );
        }
        // The name of a directory need not be UTF-8.
        let (cleaned, _) = get("OVN_DBDIR", b"'/\xff\xa0' ");
        assert_eq!(cleaned, Some(OsString::from_vec(b"/\xff\xa0".to_vec())));
    }

    #[test]
    fn empty_values_count_as_unset() {
        for raw in ["", " ", "\"\"", "\r\n"] {
            assert_eq!(get("TS_NAME", raw.as_bytes()).0, None, "{raw:?}");
        }
        let raw = |name: &str| (name == "TS_NAME").then(|| OsString::from("\"\""));
        let environment = Environment::new(&raw);
        assert!(environment.is_empty("TS_NAME") && !environment.is_empty("TS_NUM"));
    }

    #[test]
    fn service_port_variable_is_ignored_with_warning() {
        let (value, warnings) = get("OVN_IC_DB_NB_PORT", b"tcp://10.96.3.4:6645");
        assert_eq!(value, None);
        assert!(
            warnings[0].contains("enableServiceLinks: false"),
            "{warnings:?}"
        );
    }
}
