//! The extensions to OVSDB that the server and the commands share: method names, replies, and keys in the global rows.

pub mod added_nodes;
pub mod compression;
pub mod control;
pub mod external_ids;
pub mod membership_query;
pub mod methods;
