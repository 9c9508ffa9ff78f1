//! Queries a server's cluster membership through the `_Server` database, which all OVSDB servers have.

use std::io::ErrorKind;

use ovsdb::Uuid;
use ovsdb_net::client::{CallError, Client};
use serde_json::{Value, json};

const COLUMNS: [&str; 2] = ["cid", "connected"];

/// A server's membership in a database's cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Membership {
    /// The cluster's ID.
    pub cluster: Uuid,
    /// Whether the server is connected to a quorum of the cluster.
    pub connected: bool,
}

impl Membership {
    /// Reads a database's row in `_Server`. Returns `None` if the server is not a member of a cluster.
    pub fn of_row(row: &Value) -> Option<Membership> {
        // A server that has not joined a cluster yet has an empty set or a zero UUID there.
        let cluster: Uuid = row["cid"].get(1)?.as_str()?.parse().ok()?;
        (!cluster.is_nil()).then_some(Membership {
            cluster,
            connected: row["connected"].as_bool().unwrap_or(false),
        })
    }
}

/// Queries a server's membership. Returns `None` if the server is not a member of a cluster. Has no timeout: callers
/// set one.
///
/// # Errors
/// If the connection fails, or the server replies with an error.
pub async fn query_membership(
    mut client: Client,
    database: &str,
) -> Result<Option<Membership>, CallError> {
    let row = server_row(&mut client, database, &COLUMNS).await?;
    Ok(Membership::of_row(&row))
}

/// Returns the `params` that [`query_membership`] sends. They must not change, because a guard answers exactly this
/// query from the members of a replaced cluster, whatever their version.
pub fn membership_params(database: &str) -> Value {
    select(database, &COLUMNS)
}

/// Returns the `params` of a transaction that reads columns of a database's row in `_Server`.
pub fn select(database: &str, columns: &[&str]) -> Value {
    json!(["_Server", {
        "op": "select", "table": "Database", "where": [["name", "==", database]], "columns": columns
    }])
}

/// Returns columns of a database's row in `_Server`, or null if the server does not serve the database.
///
/// # Errors
/// If the connection fails, or the server replies with an error.
pub async fn server_row(
    client: &mut Client,
    database: &str,
    columns: &[&str],
) -> Result<Value, CallError> {
    let params = select(database, columns).to_string();
    selected_row(&client.call("transact", &params).await?)
}

/// Returns the row in the reply to [`select`], or null if there is none.
///
/// # Errors
/// If the reply is not JSON.
pub fn selected_row(reply: &[u8]) -> Result<Value, CallError> {
    let reply: Value =
        serde_json::from_slice(reply).map_err(|error| CallError::Protocol(error.to_string()))?;
    Ok(reply[0]["rows"][0].clone())
}

/// Returns whether a call has failed because no server answers. Another attempt without TLS is useless then, and a
/// server that answers a moment later would report it as a client without a certificate.
pub fn is_unreachable(error: &CallError) -> bool {
    let kinds = [
        ErrorKind::ConnectionRefused,
        ErrorKind::HostUnreachable,
        ErrorKind::NetworkUnreachable,
        ErrorKind::TimedOut,
    ];
    matches!(error, CallError::Io(error) if kinds.contains(&error.kind()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_outside_a_cluster_has_no_membership() {
        let id = "00000000-0000-0000-0000-000000000009";
        let row = json!({"cid": ["uuid", id], "connected": true});
        let expected = Membership {
            cluster: Uuid::from_u128(9),
            connected: true,
        };
        assert_eq!(Membership::of_row(&row), Some(expected));
        for none in [
            json!({"cid": ["set", []], "connected": true}),
            json!({"cid": ["uuid", Uuid::nil().to_string()], "connected": false}),
            Value::Null,
        ] {
            assert_eq!(Membership::of_row(&none), None, "{none}");
        }
    }
}
