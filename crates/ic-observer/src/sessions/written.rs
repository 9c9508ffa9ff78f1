//! Tracks what each of several clusters with the same name has written.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use ic_rows::contents::Contents;
use ic_rows::network::Network;
use ic_rows::row::{Row, RowChange, RowId};
use ic_view::view::{Gateway, Port, Timestamp, Writer};

use crate::reports::member::Origin;
use crate::time::Time;

/// Maximum number of rows of each kind that are kept per cluster.
const MAX_ROWS: usize = 50;

/// A row that has not been rewritten for this long no longer belongs to the cluster, because the other cluster removes
/// it several times a second.
const MAX_AGE: Duration = Duration::from_secs(20);

/// A zone's rows, grouped by the local session that wrote them.
#[derive(Debug, Default)]
pub struct WrittenRows {
    clients: HashMap<u64, ClientRows>,
    /// Number of commits of all clients, also of other members, and since when they are counted.
    commits: u64,
    began: Option<Timestamp>,
    last: Timestamp,
}

#[derive(Debug, Default)]
struct ClientRows {
    gateways: BTreeMap<Gateway, Timestamp>,
    ports: BTreeMap<Port, Timestamp>,
    subnets: BTreeMap<String, Timestamp>,
}

/// The part of a commit that is needed after its rows have been applied.
#[derive(Debug)]
pub enum WrittenRow {
    /// A gateway or port.
    Row(RowId),
    /// A route's prefix.
    Subnet(String),
}

/// Returns the rows of a commit that belong to a cluster.
pub fn written_rows(rows: &[RowChange]) -> Vec<WrittenRow> {
    let rows =
        rows.iter().filter_map(
            |(id, row)| match (row.as_ref()?, row.as_ref()?.as_written()) {
                (Row::Gateway { .. } | Row::Port { .. }, _) => Some(WrittenRow::Row(*id)),
                (_, Row::Route { prefix, .. }) => Some(WrittenRow::Subnet(prefix.clone())),
                _ => None,
            },
        );
    rows.collect()
}

impl WrittenRows {
    /// Adds the rows of a commit, which have been applied.
    pub fn add(
        &mut self,
        contents: &Contents,
        time: Timestamp,
        origin: Option<&Origin>,
        rows: Vec<WrittenRow>,
    ) {
        self.commits += 1;
        self.began.get_or_insert(time);
        self.last = time;
        let Some(origin) = origin else {
            return;
        };
        let client = self.clients.entry(origin.session).or_default();
        for row in rows {
            match row {
                WrittenRow::Row(id) => {
                    if let Some(gateway) = contents.gateway(id) {
                        insert(&mut client.gateways, gateway, time);
                    } else if let Some(port) = contents.port(id) {
                        insert(&mut client.ports, port, time);
                    }
                }
                WrittenRow::Subnet(prefix) => {
                    let network = Network::new(&prefix).to_string();
                    insert(&mut client.subnets, network, time);
                }
            }
        }
    }

    /// Forgets what is not written any more.
    pub fn expire(&mut self, now: Timestamp) {
        let is_fresh = |time: &mut Timestamp| now.since(*time) <= MAX_AGE;
        self.clients.retain(|_, rows| {
            rows.gateways.retain(|_, time| is_fresh(time));
            rows.ports.retain(|_, time| is_fresh(time));
            rows.subnets.retain(|_, time| is_fresh(time));
            !(rows.gateways.is_empty() && rows.ports.is_empty() && rows.subnets.is_empty())
        });
    }

    /// Returns the number of commits per second.
    pub fn rate(&self) -> u64 {
        let time = self.last.saturating_sub(self.began.unwrap_or(self.last));
        self.commits.saturating_mul(1000) / time.max(1000)
    }

    /// Adds what a client has written to its description.
    pub fn describe(&self, session: u64, writer: &mut Writer) {
        let Some(rows) = self.clients.get(&session) else {
            return;
        };
        writer.gateways = rows.gateways.keys().cloned().collect();
        writer.ports = rows.ports.keys().cloned().collect();
        writer.subnets = rows.subnets.keys().cloned().collect();
        for chassis in writer.ports.iter_mut().filter_map(|p| p.gateway.as_mut()) {
            let gateway = writer.gateways.iter().find(|g| g.chassis == *chassis);
            if let Some(gateway) = gateway {
                gateway.host.clone_into(chassis);
            }
        }
    }
}

fn insert<T: Ord>(rows: &mut BTreeMap<T, Timestamp>, row: T, time: Timestamp) {
    if rows.len() < MAX_ROWS || rows.contains_key(&row) {
        rows.insert(row, time);
    }
}
