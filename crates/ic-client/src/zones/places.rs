//! Parses the flags that give the addresses of the zones' own databases.

use std::sync::Arc;

use ic_zones::tables::{NORTHBOUND, SOUTHBOUND};
use ovsdb_net::address::Address;
use ovsdb_net::tls::{Files, Tls};

use crate::flags::ZoneFlags;
use crate::remotes::{entries, parse_host, parse_remotes, uses_tls};

/// The servers of one zone.
#[derive(Clone)]
pub struct ZoneServers {
    pub northbound: Vec<Address>,
    pub southbound: Vec<Address>,
    /// The TLS files, and what was loaded from them.
    pub keys: Option<(Files, Arc<Tls>)>,
}

impl ZoneServers {
    /// Returns the servers of each zone that the flags name.
    ///
    /// # Errors
    /// If a flag is invalid, or if the TLS files cannot be used.
    pub fn from_flags(flags: &ZoneFlags) -> Result<Vec<ZoneServers>, String> {
        if flags.zone_nb.len() != flags.zone_sb.len() {
            return Err("each --zone-nb needs one --zone-sb".to_owned());
        }
        let count = flags.zone.len() + flags.zone_nb.len();
        let files = [
            &flags.zone_private_key,
            &flags.zone_certificate,
            &flags.zone_ca_cert,
        ];
        if files.iter().any(|it| it.len() > 1 && it.len() != count) {
            return Err("give each TLS file for the zones once, or once for each zone".to_owned());
        }
        let scheme = if flags.zone_private_key.is_empty() {
            "tcp"
        } else {
            "ssl"
        };
        let mut lists = Vec::new();
        for hosts in &flags.zone {
            let at = |port| {
                let all: Option<Vec<_>> = entries(hosts)
                    .map(|it| parse_host(it, scheme, port).ok())
                    .collect();
                all.filter(|it| !it.is_empty()).ok_or_else(|| {
                    format!("--zone={hosts}: must be names or IP addresses, without a port (--zone-nb and --zone-sb take ports)")
                })
            };
            lists.push((at(NORTHBOUND.port)?, at(SOUTHBOUND.port)?));
        }
        for (northbound, southbound) in flags.zone_nb.iter().zip(&flags.zone_sb) {
            let parse = |flag, list| parse_remotes(flag, list).map_err(|error| error.to_string());
            lists.push((
                parse("--zone-nb", northbound)?,
                parse("--zone-sb", southbound)?,
            ));
        }
        let zones = lists.into_iter().enumerate().map(|(place, (northbound, southbound))| {
            let keys = match files.map(|it| it.get(place).or(it.first()).cloned()) {
                _ if !northbound.iter().chain(&southbound).any(uses_tls) => None,
                [Some(key), Some(certificate), Some(authorities)] => {
                    let files = Files { key, certificate, authorities, peer_authorities: None, bootstrap: false };
                    let tls = Tls::load(files.clone()).map_err(|error| format!("TLS for the zones: {error}"))?;
                    Some((files, tls))
                }
                _ => return Err("an ssl: remote of a zone needs --zone-private-key, --zone-certificate and --zone-ca-cert".to_owned()),
            };
            Ok(ZoneServers { northbound, southbound, keys })
        });
        zones.collect()
    }
}
