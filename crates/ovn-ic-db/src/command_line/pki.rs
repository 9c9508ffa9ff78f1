//! The flags of `pki`.

use std::path::PathBuf;

use clap::Args;

/// The examples in the help text.
pub const EXAMPLES: &str = "\
Examples:
  ovn-ic-db pki tls --name zone1   a new CA, the servers' pair, and a zone's
  ovn-ic-db pki tls --name zone2   another zone, later
  ovn-ic-db pki tls --renew        all certificates, with their present keys";

/// The flags of `pki`.
#[derive(Debug, Clone, Args)]
pub struct PkiFlags {
    /// Directory for the files; created if missing, and a key in it is never replaced
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    /// Validity of the certificates; a new CA is valid for ten years more
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=36500))]
    pub days: u32,
    /// Create NAME.key and NAME.cert, with the CA in DIR if there is one; can be repeated
    #[arg(long, value_name = "NAME")]
    pub name: Vec<String>,
    /// Renew all certificates in DIR, or those of --name (ovn-ic-db for the servers'); keys and names stay
    #[arg(long)]
    pub renew: bool,
    /// Like --renew, but first extend the CA's own certificate; its key and name stay
    #[arg(long)]
    pub renew_ca: bool,
}
