//! The sources of TLS files and parameters: the command line or a column of a database (ovsdb-server(1), "Public Key
//! Infrastructure Options").

use std::path::PathBuf;
use std::sync::Arc;

use ovsdb_net::tls::{Files, Tls, TlsParameters};
use ovsdb_server::remotes::ColumnPath;
use ovsdb_server::service::DatabaseLookup;

/// The TLS settings as they are configured. Each is a file name or a parameter, or `db:DATABASE,TABLE,COLUMN`, which
/// has it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsSources {
    /// The directory of relative file names.
    pub base_dir: PathBuf,
    /// The file of the private key.
    pub key: Option<String>,
    /// The file of the certificate.
    pub certificate: Option<String>,
    /// The file of the trusted CA certificates.
    pub authorities: Option<String>,
    /// Whether a missing CA file is created from the certificate chain of the first server that this one connects to.
    pub bootstrap: bool,
    /// The file of CA certificates that are sent together with this server's certificate.
    pub peer_authorities: Option<PathBuf>,
    /// The allowed versions of TLS.
    pub protocols: Option<String>,
    /// The allowed ciphers of TLS 1.2, with OpenSSL's names.
    pub ciphers: Option<String>,
    /// The allowed ciphers of TLS 1.3.
    pub cipher_suites: Option<String>,
    /// Whether the column of `cipher_suites` may be missing, as it is in older schemas.
    pub may_lack_cipher_suites: bool,
    /// Whether the keys come from elsewhere, so that only the versions and ciphers apply.
    pub only_restricts: bool,
}

/// The TLS settings after the lookup of those in databases.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ResolvedTls {
    key: Option<String>,
    certificate: Option<String>,
    authorities: Option<String>,
    protocols: Option<String>,
    ciphers: Option<String>,
    cipher_suites: Option<String>,
}

impl ResolvedTls {
    /// Returns the selected protocol versions and ciphers.
    pub fn parameters(&self) -> TlsParameters {
        let [protocols, ciphers, suites] = [&self.protocols, &self.ciphers, &self.cipher_suites]
            .map(|text| text.as_deref().unwrap_or_default());
        TlsParameters::parse(protocols, ciphers, suites)
    }
}

impl TlsSources {
    /// Returns whether none of the three files is configured.
    pub fn is_empty(&self) -> bool {
        self.key.is_none() && self.certificate.is_none() && self.authorities.is_none()
    }

    /// Returns whether a database has one of the settings.
    pub fn is_in_databases(&self) -> bool {
        let texts = [
            &self.key,
            &self.certificate,
            &self.authorities,
            &self.protocols,
            &self.ciphers,
            &self.cipher_suites,
        ];
        let mut texts = texts.into_iter().flatten();
        texts.any(|text| ColumnPath::is_column_path(text))
    }

    /// Returns the columns that `ovn-ic-nbctl set-ssl` and `ovn-ic-sbctl set-ssl` write in a database.
    pub fn of_database(database: &str) -> TlsSources {
        let column = |name| Some(format!("db:{database},SSL,{name}"));
        TlsSources {
            key: column("private_key"),
            certificate: column("certificate"),
            authorities: column("ca_cert"),
            protocols: column("ssl_protocols"),
            ciphers: column("ssl_ciphers"),
            cipher_suites: column("ssl_ciphersuites"),
            may_lack_cipher_suites: true,
            ..TlsSources::default()
        }
    }

    /// Looks up the settings that are in databases. Failures are added to `errors`.
    pub fn resolve(
        &self,
        source: &dyn Fn(&str) -> DatabaseLookup,
        errors: &mut Vec<String>,
    ) -> ResolvedTls {
        let mut find = |text: &Option<String>| {
            let text = text.as_ref()?;
            if !ColumnPath::is_column_path(text) {
                return Some(text.clone());
            }
            let column = ColumnPath::parse(text);
            let found = column.and_then(|column| column.string(&source(column.database())));
            found.unwrap_or_else(|error| {
                if !self.may_lack_cipher_suites || self.cipher_suites.as_ref() != Some(text) {
                    errors.push(error);
                }
                None
            })
        };
        ResolvedTls {
            key: find(&self.key),
            certificate: find(&self.certificate),
            authorities: find(&self.authorities),
            protocols: find(&self.protocols),
            ciphers: find(&self.ciphers),
            cipher_suites: find(&self.cipher_suites),
        }
    }

    /// Loads the files. Returns `None` if the key, the certificate or the CA file is not configured. Blocks.
    ///
    /// # Errors
    /// If the files or the parameters cannot be used.
    pub fn load(&self, settings: &ResolvedTls) -> Result<Option<Arc<Tls>>, String> {
        let load = |files| Tls::load_with(files, settings.parameters());
        let tls = self.files(settings).map(load).transpose();
        tls.map_err(|error| error.to_string())
    }

    /// Returns the paths of the files, or `None` if the key, the certificate or the CA file is not configured.
    pub fn files(&self, settings: &ResolvedTls) -> Option<Files> {
        Some(Files {
            key: self.base_dir.join(settings.key.as_ref()?),
            certificate: self.base_dir.join(settings.certificate.as_ref()?),
            authorities: self.base_dir.join(settings.authorities.as_ref()?),
            peer_authorities: self
                .peer_authorities
                .as_ref()
                .map(|path| self.base_dir.join(path)),
            bootstrap: self.bootstrap,
        })
    }
}
