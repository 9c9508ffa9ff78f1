//! Checks this program's own certificate chain and the trusted CAs when they are loaded, so that a problem is logged
//! before the first peer is rejected.
//!
//! These are only warnings. Peers may trust different CAs than this program does, as with the two CAs of `ovs-pki`, and
//! a server that never connects to another one needs no `clientAuth`.

use crate::tls::certificate::Certificate;
use crate::tls::chain::Purpose;
use crate::tls::key_set::{KeySet, MAX_LISTED_AUTHORITIES};

impl KeySet {
    /// Returns log lines about an own certificate that peers with the same authorities reject, and
    /// about authorities that cannot lead to any peer. `now` is in seconds since 1970.
    pub fn chain_warnings(&self, now: i64) -> Vec<String> {
        if self.is_awaiting_authority() {
            return Vec::new();
        }
        let sent = self.certified.cert.iter().skip(1);
        let sent = sent.filter_map(|der| Certificate::parse(der.clone()).ok());
        let sent: Vec<Certificate> = sent.collect();
        let check = |purpose| self.trust.check(self.certificate(), &sent, now, purpose);
        let own = match (check(Purpose::Server), check(Purpose::Client)) {
            (Ok(()), Ok(())) => None,
            (Err(why), Err(_)) => Some(("", why)),
            (Err(why), Ok(())) => Some((" when they connect to it", why)),
            (Ok(()), Err(why)) => Some((" when it connects to them, as a member does", why)),
        };
        let own = own.map(|(when, why)| {
            format!(
                "peers that trust the same CAs reject this program's certificate{when}: {why}; check the certificate's file and the CA file"
            )
        });
        let unusable = self.trust.unusable_authorities();
        let unusable = unusable.take(MAX_LISTED_AUTHORITIES).map(|(authority, why)| {
            format!(
                "no peer can be accepted through \"{}\" of the CA file: {why}; replace or remove it",
                authority.subject
            )
        });
        own.into_iter().chain(unusable).collect()
    }
}
