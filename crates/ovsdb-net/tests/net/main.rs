//! Tests of TLS on loopback. The comparisons with OpenSSL are in `tests/system/ovn/certificates`.

mod bootstrap;
mod chain;
mod socket;
mod watch;
