//! Reads and writes one database's [`AddedNodes`], through the Unix socket of this machine's member.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, bail};
use ic_node::member::added_nodes::{self, AddedNodes};
use ic_schemas::IcDatabase;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::local_members::LocalMembers;
use crate::client::{LeaderRequirement, ServerConnection, TransactionOutcome, read_results};

const COLUMN: &str = "external_ids";

/// The added nodes of one database, with the connection that they were read on.
pub struct Permissions {
    server: ServerConnection,
    limit: Duration,
    table: &'static str,
    /// Whether the database had its global row. `ovn-ic` before OVN 24.03 does not create it.
    has_row: bool,
    pub nodes: AddedNodes,
}

impl Permissions {
    /// Reads the nodes, when this machine's member has all that its leader has committed.
    pub async fn read(local: &LocalMembers, database: IcDatabase) -> anyhow::Result<Permissions> {
        let (remotes, name) = ([local.socket(database)], database.database());
        let server =
            ServerConnection::find(&remotes, name, LeaderRequirement::Leader, local.limit());
        Permissions::read_on(server.await?, database, local.limit()).await
    }

    /// Returns whether this machine's member has a permission of the node. That needs no leader.
    pub async fn has_local_copy(
        local: &LocalMembers,
        database: IcDatabase,
        host: &str,
    ) -> anyhow::Result<bool> {
        let remote = local.socket(database);
        let server = timeout(
            local.limit(),
            ServerConnection::open(&remote, database.database()),
        );
        let permissions = Permissions::read_on(server.await??, database, local.limit());
        Ok(!permissions.await?.keys_of(host).is_empty())
    }

    async fn read_on(
        mut server: ServerConnection,
        database: IcDatabase,
        limit: Duration,
    ) -> anyhow::Result<Permissions> {
        let table = match database {
            IcDatabase::Northbound => "IC_NB_Global",
            IcDatabase::Southbound => "IC_SB_Global",
        };
        let select = json!({"op": "select", "table": table, "where": [], "columns": [COLUMN]});
        let results = server.transact(vec![select], limit).await;
        let results = Value::Array(results.context(database.database())?);
        let row = &results[0]["rows"][0];
        let pairs = row[COLUMN][1].as_array().into_iter().flatten();
        let pairs = pairs.filter_map(|pair| pair[0].as_str().zip(pair[1].as_str()));
        Ok(Permissions {
            server,
            limit,
            table,
            has_row: !row.is_null(),
            nodes: AddedNodes::parse(pairs),
        })
    }

    /// Lets a node join from these addresses. Returns whether that is a change.
    pub async fn grant(&mut self, host: &str, addresses: &[IpAddr]) -> anyhow::Result<bool> {
        if self.nodes.0.get(host).is_some_and(|it| it == addresses) {
            return Ok(false);
        }
        let table = self.table;
        if !self.has_row {
            // The wait fails if another client has created the row meanwhile, which is as good.
            let wait = json!({"op": "wait", "table": table, "where": [], "columns": [COLUMN],
                "until": "==", "rows": [], "timeout": 0});
            let insert = json!({"op": "insert", "table": table, "row": {}});
            self.write(vec![wait, insert]).await?;
        }
        let (key, value) = (added_nodes::key(host), added_nodes::value(addresses));
        let delete = json!([COLUMN, "delete", ["set", [key]]]);
        let insert = json!([COLUMN, "insert", ["map", [[key, value]]]]);
        self.mutate(&[delete, insert]).await?;
        Ok(true)
    }

    /// Takes back the permission of the node that has this name or address. Returns whether it had one.
    pub async fn revoke(&mut self, host: &str) -> anyhow::Result<bool> {
        let keys = self.keys_of(host);
        if keys.is_empty() {
            return Ok(false);
        }
        let delete = json!([COLUMN, "delete", ["set", keys]]);
        self.mutate(&[delete]).await?;
        Ok(true)
    }

    fn keys_of(&self, host: &str) -> Vec<String> {
        let own = Host::parse(host).map_or_else(Vec::new, |host| names::addresses(&host));
        let nodes = self.nodes.0.iter().filter(|(name, addresses)| {
            *name == host || own.iter().any(|it| addresses.contains(it))
        });
        nodes.map(|(name, _)| added_nodes::key(name)).collect()
    }

    async fn mutate(&mut self, mutations: &[Value]) -> anyhow::Result<()> {
        let table = self.table;
        let mutate = json!({"op": "mutate", "table": table, "where": [], "mutations": mutations});
        self.write(vec![mutate]).await
    }

    /// Executes operations. A first one of type `wait` may fail.
    async fn write(&mut self, mut operations: Vec<Value>) -> anyhow::Result<()> {
        operations.push(json!({"op": "comment", "comment": "ovn-ic-db cluster"}));
        let results = self.server.transact(operations, self.limit).await;
        let name = &self.server.schema.name;
        let unknown = || format!("{name}: outcome unknown, repeat the command");
        match read_results(&results.with_context(unknown)?, 1) {
            TransactionOutcome::Done | TransactionOutcome::Changed => Ok(()),
            TransactionOutcome::Rejected(why) => bail!("{name}: not changed: {why}"),
        }
    }
}
