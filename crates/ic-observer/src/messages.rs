//! Recognizes the messages of other crates, which members report only as text.
//!
//! Older members send these texts too, so the phrases must stay. `ic-node/src/view/message_tests.rs` gives the real
//! messages to each function.

/// Returns whether a decision is about several clusters with data, none of which the node belongs to.
pub fn asks_for_leader_ip(text: &str) -> bool {
    text.contains("set LEADER_IP")
}

/// Returns whether a decision says that the node has no settings with which to join another cluster.
pub fn lacks_cluster_settings(text: &str) -> bool {
    text.contains("NODE_IPS and LOCAL_IP")
}

/// Returns whether a decision is between two clusters, neither of which has a majority.
pub fn lacks_any_majority(text: &str) -> bool {
    text.contains("both lack the majority")
}

/// Returns whether a decision says that a recovery has replaced a cluster.
pub fn is_about_replaced_cluster(text: &str) -> bool {
    text.contains("`cluster recover` has replaced")
}

/// Returns whether a connection has failed because a name has no address.
pub fn is_unresolved_name(text: &str) -> bool {
    text.ends_with("does not resolve")
}

/// Returns whether a connection has failed because of either side's certificate.
pub fn is_about_certificate(text: &str) -> bool {
    text.contains(" certificate ")
}

/// Returns whether the other side has closed a connection before TLS was set up.
pub fn is_closed_handshake(text: &str) -> bool {
    text.contains("closed the connection during the TLS handshake")
}

/// Returns whether a connection was refused because a database client has used a Raft port.
pub fn is_client_at_raft_port(text: &str) -> bool {
    text.ends_with("connected to a Raft port")
}

/// Returns whether a disk failure says that another program has written into a database file.
pub fn is_overwritten_file(text: &str) -> bool {
    text.contains("overwritten by another program")
}

/// Returns whether a disk failure says that no file has a database's data, so that a restart would lose it.
pub fn is_only_in_memory(text: &str) -> bool {
    is_overwritten_file(text) || text.contains(": is missing: ")
}
