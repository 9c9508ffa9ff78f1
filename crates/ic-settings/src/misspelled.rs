//! Finds names in the environment and in the settings file that are meant as settings, but have no effect.

use std::collections::BTreeMap;
use std::ffi::OsString;

use ovsdb_daemon::settings::{Given, is_service_address};

use crate::startup::Setting;
use crate::variables::VARIABLES;

/// The prefix of our own variables, unlike those of Kube-OVN and `ovn-ctl`.
const PREFIX: &str = "OVN_IC_DB_";
/// The prefix and its misspellings.
const PREFIXES: [&str; 5] = [PREFIX, "OVN_ICDB_", "OVNICDB_", "OVNIC_DB_", "OVN_IC_"];
/// Variables of the project's tests, which cause no warning.
const NOT_SETTINGS: &[&str] = &["OVN_IC_DB_BIN"];
/// Maximum number of wrong characters after the prefix. With more, no name is suggested.
const MAX_TYPOS: usize = 2;
/// Minimum length of a name without the prefix whose typos are looked for. Shorter ones are like too many others.
const MIN_TYPO_LENGTH: usize = 8;
/// Maximum length of a name in a file that is compared with the known ones.
const MAX_NAME_LENGTH: usize = 64;

/// The settings that keep clients out, each with its strictest value if it has one. A server that ignored a misspelling
/// of one would admit more than the operator has asked for.
const RESTRICTIONS: [(&str, Option<&str>); 9] = [
    ("ENABLE_SSL", Some("true")),
    ("OVN_IC_DB_PRIVATE_KEY", None),
    ("OVN_IC_DB_CERTIFICATE", None),
    ("OVN_IC_DB_CA_CERT", None),
    ("OVN_IC_DB_PLAINTEXT", Some("refuse")),
    ("OVN_IC_DB_RAFT_TLS", Some("true")),
    ("OVN_IC_DB_HTTP_TLS", Some("true")),
    ("OVN_IC_DB_LISTEN", None),
    ("ENABLE_BIND_LOCAL_IP", Some("true")),
];
/// Likely guesses at names, without the prefix, that are neither typos nor synonyms of each word.
const GUESSES: [(&str, &str); 9] = [
    ("HTTPS", "OVN_IC_DB_HTTP_TLS"),
    ("LISTEN_IP", "OVN_IC_DB_LISTEN"),
    ("ALLOW_PLAINTEXT", "OVN_IC_DB_PLAINTEXT"),
    ("REFUSE_PLAINTEXT", "OVN_IC_DB_PLAINTEXT"),
    ("DISABLE_PLAINTEXT", "OVN_IC_DB_PLAINTEXT"),
    ("NO_PLAINTEXT", "OVN_IC_DB_PLAINTEXT"),
    ("REQUIRE_TLS", "OVN_IC_DB_PLAINTEXT"),
    ("FORCE_TLS", "OVN_IC_DB_PLAINTEXT"),
    ("TLS_ONLY", "OVN_IC_DB_PLAINTEXT"),
];
/// The words with which a guess at `OVN_IC_DB_PLAINTEXT` asks for a restriction if its value is true.
const REFUSING_WORDS: [&str; 6] = ["REFUSE", "DISABLE", "NO_", "REQUIRE", "FORCE", "ONLY"];

/// An environment variable that starts with `OVN_IC_DB_` or resembles a known one, and has no effect.
#[derive(Debug)]
pub struct UnknownVariable {
    pub name: String,
    /// It may be a secret of another program, so no message has it.
    value: String,
    intended: Option<&'static str>,
}

impl UnknownVariable {
    /// Returns those among the variables of a process, sorted by name.
    pub fn all(set: impl IntoIterator<Item = (OsString, OsString)>) -> Vec<UnknownVariable> {
        let text = |it: OsString| it.to_string_lossy().into_owned();
        let mut set: BTreeMap<_, _> = set.into_iter().map(|(a, b)| (text(a), text(b))).collect();
        // Pods often have the address of their node under this name.
        if set.contains_key("NODE_IPS") {
            set.remove("NODE_IP");
        }
        let unknown = |(name, value): (String, String)| {
            let is_known = VARIABLES.iter().any(|variable| variable.name == name);
            if is_known || NOT_SETTINGS.contains(&name.as_str()) || is_of_service(&name, &value) {
                return None;
            }
            let upper = name.to_ascii_uppercase().replace(['-', '.'], "_");
            let intended = intended(upper.trim_start_matches('\u{feff}').trim());
            (intended.is_some() || upper.starts_with(PREFIX)).then_some(UnknownVariable {
                name,
                value,
                intended,
            })
        };
        set.into_iter().filter_map(unknown).collect()
    }

    pub fn warning(&self) -> String {
        let hint = self
            .intended
            .map(|it| format!("; the setting is named {it}"));
        let (name, hint) = (&self.name, hint.unwrap_or_default());
        format!("unknown environment variable {name} has no effect{hint}")
    }

    /// Returns the TLS or listen setting that the variable is meant as, if its value would restrict anything there.
    pub fn restriction(&self) -> Option<&'static str> {
        self.intended
            .filter(|it| would_restrict(&self.name, &self.value, it))
    }

    /// Returns why a server with these settings must not start, or `None` if the variable only deserves a warning.
    pub fn error(&self, settings: &[Setting]) -> Option<String> {
        error(&self.name, &self.value, self.restriction()?, settings)
    }
}

fn unquoted(value: &str) -> &str {
    value.trim().trim_matches(['"', '\'']).trim()
}

/// Returns whether a value might keep clients out if its name were that of the setting `intended`. One that cannot be
/// understood might.
fn would_restrict(name: &str, value: &str, intended: &'static str) -> bool {
    let Some((_, strictest)) = RESTRICTIONS.iter().find(|(it, _)| *it == intended) else {
        return false;
    };
    let given = Given {
        source: intended,
        value: unquoted(value).to_owned(),
    };
    if given.value.is_empty() {
        return false;
    }
    let switch = given.boolean().ok();
    match intended {
        "OVN_IC_DB_LISTEN" => !["::", "[::]"].contains(&&*given.value),
        "OVN_IC_DB_PLAINTEXT" => {
            let name = name.to_ascii_uppercase();
            let true_refuses = REFUSING_WORDS.iter().any(|it| name.contains(it));
            switch.map_or(given.word() != "allow", |it| it == true_refuses)
        }
        _ => *strictest != Some("true") || switch != Some(false),
    }
}

/// Returns the TLS or listen setting that an unknown name in a settings file is meant as, if its value would restrict
/// anything there.
pub fn restriction_in_file(name: &str, value: &str) -> Option<&'static str> {
    if crate::variables::has_effect(name) {
        return None;
    }
    intended_in_file(name).filter(|it| would_restrict(name, value, it))
}

/// Returns the error for a restriction that is meant as the setting `intended`. There is none if the setting has that
/// value or its strictest one already.
pub(crate) fn error(
    name: &str,
    value: &str,
    intended: &str,
    settings: &[Setting],
) -> Option<String> {
    let (_, strictest) = RESTRICTIONS.iter().find(|(it, _)| *it == intended)?;
    let given = Setting::given(settings).remove(intended);
    let has = |value: &str| {
        given
            .as_ref()
            .is_some_and(|it| it.eq_ignore_ascii_case(value))
    };
    let is_harmless = has(unquoted(value)) || strictest.is_some_and(has);
    (!is_harmless).then(|| {
        format!(
            "{} is not a setting, and the server might admit more clients than it was meant to; the setting is named \
             {intended}, so correct the name or remove it",
            ovsdb_util::text::line(name)
        )
    })
}

/// Returns the known variable that a name in a settings file resembles. No other program has variables there, so the
/// prefix may be missing, and short names can have typos.
pub fn intended_in_file(name: &str) -> Option<&'static str> {
    let upper = name.to_ascii_uppercase().replace(['-', '.'], "_");
    let upper = Some(upper.trim_start_matches('_')).filter(|it| it.len() <= MAX_NAME_LENGTH)?;
    let found = intended(upper).or_else(|| intended(&format!("{PREFIX}{upper}")));
    found.filter(|it| crate::variables::has_effect(it))
}

/// Returns the known variable that a name in upper case resembles.
fn intended(name: &str) -> Option<&'static str> {
    let all = VARIABLES.iter().map(|variable| variable.name);
    if let Some(known) = all.clone().find(|known| *known == name) {
        return Some(known);
    }
    let rest = PREFIXES.iter().find_map(|prefix| name.strip_prefix(prefix));
    let (has_prefix, name) = (rest.is_some(), rest.unwrap_or(name));
    // Names such as `LOG_LEVEL` belong to other programs.
    let candidates = all.filter(|known| has_prefix || !known.starts_with(PREFIX));
    let candidates = candidates.map(|known| (known, known.strip_prefix(PREFIX).unwrap_or(known)));
    let own_words = words(name);
    let mut guesses = GUESSES.iter().filter(|_| has_prefix);
    if let Some((_, known)) = guesses.find(|(guess, _)| words(guess) == own_words) {
        return Some(known);
    }
    let distance = |known: &str| {
        if words(known) == own_words || known.replace('_', "") == name.replace('_', "") {
            return Some(0);
        }
        let typos = strsim::damerau_levenshtein(known, name);
        let is_near = if has_prefix {
            typos <= MAX_TYPOS && typos * 3 <= known.len()
        } else {
            // One other letter is often another word, as in `ENABLE_SSH` and `OVS_RUNDIR`.
            typos == 1 && known.len() >= MIN_TYPO_LENGTH && strsim::hamming(known, name) != Ok(1)
        };
        is_near.then_some(typos)
    };
    let near = candidates.filter_map(|(known, short)| Some((distance(short)?, known)));
    near.min_by_key(|(typos, _)| *typos).map(|(_, known)| known)
}

/// Returns the words of a name in sorted order, with one word for all of its synonyms.
fn words(name: &str) -> Vec<&str> {
    let words = name.split('_').filter_map(|word| match word {
        "" | "ENABLE" | "ENABLED" | "USE" => None,
        "TLS" => Some("SSL"),
        "REQUIRED" => Some("REQUIRE"),
        "NODES" | "MEMBER" | "MEMBERS" | "PEER" | "PEERS" => Some("NODE"),
        "IPS" | "ADDR" | "ADDRS" | "ADDRESS" | "ADDRESSES" => Some("IP"),
        "CERTIFICATE" => Some("CERT"),
        "DIRECTORY" => Some("DIR"),
        word => Some(word),
    });
    let mut words: Vec<_> = words.collect();
    words.sort_unstable();
    words
}

/// Returns whether Kubernetes sets such a variable for a Service, or Docker for a link.
fn is_of_service(name: &str, value: &str) -> bool {
    let has_protocol = |part: &str| ["_TCP", "_UDP", "_SCTP"].iter().any(|it| part.contains(it));
    name.ends_with("_PORT") && is_service_address(value)
        || name.ends_with("_NAME") && value.starts_with('/')
        || name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || name.contains("_ENV_")
        || name
            .split_once("_PORT_")
            .is_some_and(|(_, part)| has_protocol(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the warnings for words `NAME` or `NAME=VALUE`.
    fn warnings_for(line: &str) -> Vec<String> {
        let words = line.split_whitespace();
        let pairs = words.map(|word| word.split_once('=').unwrap_or((word, "secret")));
        let all = UnknownVariable::all(pairs.map(|(name, value)| (name.into(), value.into())));
        all.iter().map(UnknownVariable::warning).collect()
    }

    fn assert_suggests(name: &str, known: &str) {
        let text = format!("unknown environment variable {name} has no effect");
        let expected = format!("{text}; the setting is named {known}");
        assert_eq!(warnings_for(name), [expected]);
    }

    #[test]
    fn each_variable_is_recognized_in_lower_case() {
        for variable in VARIABLES {
            assert_eq!(warnings_for(variable.name), [""; 0]);
            assert_suggests(&variable.name.to_lowercase(), variable.name);
        }
    }

    #[test]
    fn synonyms_and_typos_get_the_right_name() {
        for (known, names) in [
            (
                "ENABLE_SSL",
                "ENABLE_TLS Enable-Tls SSL_ENABLED USE_TLS ENABLESSL ENABLE_SLS OVN_IC_DB_TLS OVN_IC_DB_ENABLE_SSL",
            ),
            (
                "NODE_IPS",
                "NODE_IP NODES_IPS NODE_ISP PEER_IPS NODE_ADDRESSES OVN_IC_DB_NODE_IPS \u{feff}NODE_IPS",
            ),
            ("LOCAL_IP", "LOCAL_IPS LOCAL_ADDRESS OVN_IC_LOCAL_IP"),
            ("OVN_DBDIR", "OVN_DB_DIR"),
            ("OVN_IC_DB_SB_PORT", "OVN_IC_DB_SB_PROT OVN_IC_SB_PORT"),
            ("OVN_IC_DB_RAFT_TLS", "OVN_IC_DB_RAFT_SSL"),
            ("OVN_IC_DB_CERTIFICATE", "OVN_IC_DB_CERT"),
            ("OVN_IC_DB_HTTP", "OVN_ICDB_HTTP"),
            ("OVN_IC_DB_HTTP_TLS", "OVN_IC_DB_HTTPS"),
            (
                "OVN_IC_DB_LISTEN",
                "OVN_IC_DB_LISTEN_ADDRESS OVN_IC_DB_LISTN",
            ),
            ("OVN_IC_DB_LOG_LEVEL", "OVN_IC_DB_LOGLEVEL"),
        ] {
            for name in names.split(' ') {
                assert_suggests(name, known);
            }
        }
        let plain = "unknown environment variable OVN_IC_DB_COLOUR has no effect";
        assert_eq!(warnings_for("OVN_IC_DB_COLOUR"), [plain]);
    }

    #[test]
    fn guess_that_turns_plaintext_off_restricts_only_if_true() {
        for name in ["OVN_IC_DB_DISABLE_PLAINTEXT", "NO_PLAINTEXT"] {
            let intended = Some("OVN_IC_DB_PLAINTEXT");
            assert_eq!(restriction_in_file(name, "true"), intended);
            assert_eq!(restriction_in_file(name, "false"), None);
        }
    }

    #[test]
    fn variables_of_other_programs_cause_no_warning() {
        let warnings = warnings_for(
            "PATH HOSTNAME container INVOCATION_ID NOTIFY_SOCKET LISTEN_FDS LOGS_DIRECTORY LOG_LEVEL SSL_CERT_FILE
             ENABLE_SSH TLS_NAME OVS_RUNDIR OVS_DBDIR OVN_IC_NB_DB OVN_IC_SB_DB OVN_DB_IPS PROBE_INTERVAL NODE_NAME HOST_IP
             KUBE_NODE_NAME NODE_IPS NODE_IP KUBERNETES_PORT=tcp://10.96.0.1:443 KUBERNETES_SERVICE_PORT_HTTPS
             OVN_IC_DB_SERVICE_HOST OVN_IC_DB_SERVICE_PORT OVN_IC_DB_SERVICE_PORT_NB OVN_IC_DB_PORT=tcp://10.96.0.9:6645
             OVN_IC_DB_PORT_6645_TCP OVN_IC_DB_PORT_6645_TCP_ADDR OVN_IC_NB_PORT=tcp://10.96.0.9:6645
             OVN_IC_DB_NAME=/web/ovn-ic-db OVN_IC_DB_ENV_NODE_IPS",
        );
        assert_eq!(warnings, [""; 0]);
    }
}
