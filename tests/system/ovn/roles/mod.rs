//! Permissions of clients with a role, and of clients on a read-only remote, compared between `ovsdb-server` and
//! ovn-ic-db.

mod limited;
mod methods;
mod scenarios;
