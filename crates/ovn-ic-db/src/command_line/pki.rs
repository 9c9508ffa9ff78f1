//! The flags of `pki`.

use std::path::PathBuf;

use clap::Args;

/// The examples in the help text.
pub const EXAMPLES: &str = "\
Examples:
  ovn-ic-db pki tls --client zone1   create CA, server and zone1 certificates
  ovn-ic-db pki tls --client zone2   add a certificate for another zone
  ovn-ic-db pki tls --renew          renew all certificates, keeping their keys";

/// The flags of `pki`.
#[derive(Debug, Clone, Args)]
pub struct PkiFlags {
    /// Output directory; created if missing. Existing keys are never overwritten
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    /// Certificate lifetime; a new CA is valid for ten years longer than this
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=36500))]
    pub days: u32,
    /// Create NAME.key and NAME.cert for a zone or an operator, using the existing CA in DIR if there is one; can be
    /// repeated
    #[arg(long, value_name = "NAME")]
    pub client: Vec<String>,
    /// Like --client, but the certificate is also valid for a server
    #[arg(long, value_name = "NAME")]
    pub name: Vec<String>,
    /// Create only the keys that DIR lacks; print "unchanged: ..." if it has them all
    #[arg(long, conflicts_with_all = ["renew", "renew_ca"])]
    pub may_exist: bool,
    /// Renew all certificates in DIR, keeping their keys, names and usages. Use --client or --name to select
    /// certificates; the server certificate is named ovn-ic-db
    #[arg(long)]
    pub renew: bool,
    /// Like --renew, but first renew the CA certificate, keeping its key and name
    #[arg(long)]
    pub renew_ca: bool,
}
