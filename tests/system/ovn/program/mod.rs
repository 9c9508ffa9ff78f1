//! Tests of the program that need OVN, Open vSwitch, OpenSSL or libfaketime.

mod clustered;
mod conflicts;
mod connections;
mod control;
mod copies;
mod files;
mod guard;
mod logging;
mod pki;
mod recovery;
mod server_command;
mod status;
mod takeover;
mod tls;
mod tls_rows;
mod view;
