//! TLS between real programs: Debian's clients, ovn-ic-db and `ovsdb-server` members, and keys of `ovs-pki`.
//!
//! Two CAs that `ovs-pki` creates in the same second have the same name. The expected errors here therefore match both
//! "not trusted" and "another key".

mod ciphers;
mod clients;
mod members;
