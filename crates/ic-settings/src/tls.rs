//! The TLS settings.

use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;

use ovsdb_daemon::settings::{Environment, Given, SettingError, Sources};
use ovsdb_net::tls::{Files, Tls, TlsParameters};
use ovsdb_server::admission::Plaintext;

use crate::{KeyFlags, RunFlags};

/// Default directory of the TLS files, as in the replaced deployments.
const DEFAULT_TLS_DIR: &str = "/var/run/tls";

/// The TLS settings, which `ENABLE_SSL=true` enables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsSettings {
    /// The files with the private key, the certificate and the authorities.
    pub files: Files,
    /// Whether the settings accept clients without TLS. The rows can still refuse them.
    pub plaintext: Plaintext,
    /// Whether a new member uses TLS. For an existing member, the address in its file decides.
    pub cluster: bool,
    /// Whether a flag or variable sets `cluster`.
    pub is_cluster_set: bool,
}

/// Returns the value of `OVN_IC_DB_PLAINTEXT`, or `None` if it is unset.
pub(super) fn plaintext(
    flags: &RunFlags,
    sources: &Sources<'_>,
) -> Result<Option<Plaintext>, SettingError> {
    let given = sources.either("--plaintext", &flags.plaintext, "OVN_IC_DB_PLAINTEXT")?;
    given.as_ref().map(plaintext_policy).transpose()
}

fn plaintext_policy(given: &Given) -> Result<Plaintext, SettingError> {
    match given.word().as_str() {
        "allow" => Ok(Plaintext::Allow),
        "refuse" => Ok(Plaintext::Refuse),
        _ => Err(given.reject("must be allow or refuse")),
    }
}

impl TlsSettings {
    /// Loads the keys for a start, or says why they cannot be used. Dates are ignored if the ports accept plaintext,
    /// as those clients need no certificate. Blocks.
    pub fn load(&self) -> Result<Arc<Tls>, String> {
        let files = self.files.clone();
        let tls = match self.plaintext {
            Plaintext::Allow => Tls::load_ignoring_dates(files, TlsParameters::default()),
            Plaintext::Refuse => Tls::load(files),
        };
        tls.map_err(|error| {
            format!("ENABLE_SSL=true: {error} (--private-key, --certificate and --ca-cert name the files)")
        })
    }

    pub(super) fn resolve(
        flags: &RunFlags,
        sources: &Sources<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<Option<TlsSettings>, SettingError> {
        let enabled = enabled(sources.environment)?;
        let plaintext = sources.either("--plaintext", &flags.plaintext, "OVN_IC_DB_PLAINTEXT")?;
        let cluster = sources.either("--raft-tls", &flags.raft_tls, "OVN_IC_DB_RAFT_TLS")?;
        let policy = plaintext.as_ref().map(plaintext_policy).transpose()?;
        let in_cluster = cluster.as_ref().map(|given| given.boolean()).transpose()?;
        if !enabled {
            // Settings that require encryption must not be ignored.
            let plaintext = plaintext.filter(|_| policy == Some(Plaintext::Refuse));
            if let Some(given) = plaintext.or(cluster.filter(|_| in_cluster == Some(true))) {
                return Err(given.reject("needs TLS: set ENABLE_SSL=true, too"));
            }
            for (flag, value, variable) in named_paths(&flags.keys) {
                if sources.path(flag, value, &[variable])?.is_some() {
                    warnings.push(format!(
                        "{flag} ({variable}) has no effect without ENABLE_SSL=true: connections are not encrypted with this file"
                    ));
                }
            }
            return Ok(None);
        }
        Ok(Some(TlsSettings {
            files: files(&flags.keys, sources.environment)?,
            plaintext: policy.unwrap_or(Plaintext::Allow),
            cluster: in_cluster.unwrap_or(true),
            is_cluster_set: in_cluster.is_some(),
        }))
    }
}

/// Returns whether `ENABLE_SSL` enables TLS, for commands that connect to servers.
///
/// # Errors
/// If its value is not a boolean.
pub fn enabled(environment: &Environment<'_>) -> Result<bool, SettingError> {
    Ok(Sources { environment }.boolean("ENABLE_SSL")? == Some(true))
}

/// Returns the paths of the three TLS files.
///
/// # Errors
/// If one of the paths is not valid.
pub fn files(flags: &KeyFlags, environment: &Environment<'_>) -> Result<Files, SettingError> {
    let directory = Path::new(DEFAULT_TLS_DIR);
    let defaults = Files {
        key: directory.join("key"),
        certificate: directory.join("cert"),
        authorities: directory.join("cacert"),
        peer_authorities: None,
        bootstrap: false,
    };
    files_or(flags, environment, defaults)
}

/// Returns the paths of the three TLS files. Those that no flag or variable names are from `defaults`.
///
/// # Errors
/// If one of the paths is not valid.
pub fn files_or(
    flags: &KeyFlags,
    environment: &Environment<'_>,
    defaults: Files,
) -> Result<Files, SettingError> {
    let sources = Sources { environment };
    let path_of = |(flag, value, variable): NamedPath<'_>| sources.path(flag, value, &[variable]);
    let [key, certificate, authorities] = named_paths(flags).map(path_of);
    Ok(Files {
        key: key?.unwrap_or(defaults.key),
        certificate: certificate?.unwrap_or(defaults.certificate),
        authorities: authorities?.unwrap_or(defaults.authorities),
        ..defaults
    })
}

/// A flag, its value, and its variable.
type NamedPath<'a> = (&'static str, &'a Option<OsString>, &'static str);

fn named_paths(flags: &KeyFlags) -> [NamedPath<'_>; 3] {
    [
        ("--private-key", &flags.private_key, "OVN_IC_DB_PRIVATE_KEY"),
        ("--certificate", &flags.certificate, "OVN_IC_DB_CERTIFICATE"),
        ("--ca-cert", &flags.ca_cert, "OVN_IC_DB_CA_CERT"),
    ]
}

#[cfg(test)]
mod tests {
    use super::super::Settings;
    use super::*;

    fn resolve(variables: &[(&str, &str)]) -> Result<Settings, String> {
        let environment = |name: &str| {
            let found = variables.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| OsString::from(value))
        };
        Settings::resolve(&RunFlags::default(), &Environment::new(&environment))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn enable_ssl_enables_tls_with_defaults() {
        assert_eq!(resolve(&[]).expect("settings").tls, None);
        let tls = resolve(&[("ENABLE_SSL", "true")]).expect("settings").tls;
        let tls = tls.expect("TLS");
        assert_eq!(tls.files.key, Path::new("/var/run/tls/key"));
        assert_eq!(tls.files.certificate, Path::new("/var/run/tls/cert"));
        assert_eq!(tls.files.authorities, Path::new("/var/run/tls/cacert"));
        assert_eq!((tls.plaintext, tls.cluster), (Plaintext::Allow, true));
        let all = [
            ("ENABLE_SSL", "true"),
            ("OVN_IC_DB_PLAINTEXT", "refuse"),
            ("OVN_IC_DB_RAFT_TLS", "false"),
            ("OVN_IC_DB_CA_CERT", "/a/ca"),
        ];
        let tls = resolve(&all).expect("settings").tls.expect("TLS");
        assert_eq!(tls.files.authorities, Path::new("/a/ca"));
        assert_eq!((tls.plaintext, tls.cluster), (Plaintext::Refuse, false));
    }

    #[test]
    fn rows_decide_what_no_setting_does() {
        let (allow, on) = (("OVN_IC_DB_PLAINTEXT", "allow"), ("ENABLE_SSL", "true"));
        for (variables, plaintext, has_own_keys) in [
            (&[][..], None, false),
            (&[("ENABLE_SSL", "false")], None, false),
            (&[on, ("OVN_IC_DB_PLAINTEXT", "")], None, true),
            (&[allow], Some(Plaintext::Allow), false),
            (&[on, allow], Some(Plaintext::Allow), true),
        ] {
            let settings = resolve(variables).expect("settings");
            let plan = settings.port_plan(ic_schemas::IcDatabase::Northbound);
            let (found, expected) = (
                (plan.plaintext, plan.has_own_keys),
                (plaintext, has_own_keys),
            );
            assert_eq!(found, expected, "{variables:?}");
        }
    }

    #[test]
    fn tls_settings_without_enable_ssl_are_reported() {
        for (name, value) in [
            ("OVN_IC_DB_PLAINTEXT", "refuse"),
            ("OVN_IC_DB_RAFT_TLS", "true"),
        ] {
            let error = resolve(&[(name, value)]).expect_err(name);
            assert!(error.contains("set ENABLE_SSL=true"), "{error}");
        }
        let settings = resolve(&[("OVN_IC_DB_PRIVATE_KEY", "/k")]).expect("settings");
        assert!(settings.warnings[0].starts_with("--private-key"));
        for (name, value) in [("OVN_IC_DB_PLAINTEXT", "no"), ("OVN_IC_DB_RAFT_TLS", "2")] {
            assert!(resolve(&[("ENABLE_SSL", "true"), (name, value)]).is_err());
        }
    }
}
