//! What the server and the commands agree on beyond OVSDB: method names, replies, and keys in the global rows.

pub mod external_ids;
