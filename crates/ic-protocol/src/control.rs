//! The control socket commands that `ovn-ic-db cluster` sends.

/// The control command that makes the member rename its file to a backup and join the other cluster. It replies with
/// the path of the backup.
pub const JOIN_OTHER: &str = "cluster/join-other";

/// The control command that brings back a replaced cluster whose successor is gone. It replies with a text for the
/// administrator. If there is another cluster to decide about, it changes nothing, and replies [`NOTHING_TO_UNDO`].
pub const UNDO_RECOVERY: &str = "cluster/undo-recovery";

/// The reply of an [`UNDO_RECOVERY`] that does not apply. The commands expect it to be empty.
pub const NOTHING_TO_UNDO: &str = "";

/// The control command that replies with the path of the local file and the client addresses of the other cluster,
/// in a line each. With TLS, lines with the paths of the key, the certificate and the CA certificate follow.
pub const OTHER_SERVERS: &str = "cluster/other-servers";

/// The control command. Its second argument is the next leader, as for `cluster/kick`.
pub const TRANSFER_LEADERSHIP: &str = "ovn-ic-db/transfer-leadership";
