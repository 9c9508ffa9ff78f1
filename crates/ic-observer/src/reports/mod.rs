//! What a server tells its observer and the other members.

pub mod backups;
pub mod clients;
pub mod guard;
pub mod member;
pub mod row_listeners;
pub mod shut_out;
pub mod syncs;
pub mod tls;
