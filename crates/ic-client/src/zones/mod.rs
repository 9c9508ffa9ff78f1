//! Reads the zones' own databases for `doctor` and `trace`. The only operation sent to those databases is `select`.

mod ovn_trace;
mod places;

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use ic_view::text::text;
use ic_zones::Evidence;
use ic_zones::tables::{Database, NORTHBOUND, SOUTHBOUND};
use ic_zones::zone::Zone;
use ovsdb_daemon::program;
use ovsdb_net::address::Address;
use ovsdb_net::client::Client;
use ovsdb_net::connect::{ConnectTimeouts, connect_from};
use ovsdb_util::text::os_error_text;
use serde_json::json;

use crate::flags::ZoneFlags;
use crate::view_query::ViewQuery;
use crate::{exit, within};
pub use ovn_trace::OvnTrace;
use places::ZoneServers;

/// Number of zones that are read at the same time.
const PARALLEL_ZONES: usize = 4;
/// Maximum length of a zone's reply in bytes, which is about a million ports. A zone with a longer one is left out.
const MAX_REPLY: usize = 256 << 20;
/// Least time to wait for the rows, once a server has answered. `ovsdb-server` takes seconds for a large zone.
const ROWS_TIMEOUT: Duration = Duration::from_secs(60);
/// Time after which the zones are read again if they differ from the interconnection, as a change may be on its way.
const SETTLING_TIME: Duration = Duration::from_secs(2);

/// The zones that a command looks into.
pub struct ZoneQuery(Vec<ZoneServers>);

/// What was read.
#[derive(Default)]
pub struct ZoneReading {
    pub evidence: Evidence,
    pub tracer: OvnTrace,
}

impl ZoneQuery {
    /// Returns the query, or `None` if the flags name no zone. If they are invalid, prints the error and returns the
    /// exit status.
    pub fn from_flags(flags: &ZoneFlags) -> Result<Option<ZoneQuery>, ExitCode> {
        match ZoneServers::from_flags(flags) {
            Ok(zones) => Ok((!zones.is_empty()).then_some(ZoneQuery(zones))),
            Err(why) => Err(exit::invalid(why)),
        }
    }

    /// Reads the interconnection and all zones, twice if they differ.
    pub fn read(&self, query: &ViewQuery) -> ZoneReading {
        let first = self.read_once(query);
        if !first.evidence.may_be_in_progress() {
            return first;
        }
        std::thread::sleep(SETTLING_TIME);
        let mut second = self.read_once(query);
        second.evidence.ignore_changes_since(&first.evidence);
        second
    }

    fn read_once(&self, query: &ViewQuery) -> ZoneReading {
        let mut reading = ZoneReading::default();
        let outcome = program::block_on(self.read_into(query, &mut reading));
        if let Err(why) = outcome.map_err(|error| error.to_string()).flatten() {
            reading.evidence.failures.push(text!(
                "No zone was looked into: {}.",
                why.trim_end_matches('.')
            ));
        }
        reading
    }

    async fn read_into(&self, query: &ViewQuery, reading: &mut ZoneReading) -> Result<(), String> {
        let ZoneReading { evidence, tracer } = reading;
        let failures = &mut evidence.failures;
        evidence.interconnection = query.interconnection().await.map_err(|it| it.to_string())?;
        let zones = stream::iter(&self.0).map(async |servers| {
            let read =
                |addresses, database| read_database(addresses, servers, database, query.limit);
            let (northbound, southbound) = tokio::join!(
                read(&servers.northbound, &NORTHBOUND),
                read(&servers.southbound, &SOUTHBOUND)
            );
            let zone = northbound.and_then(|(server, reply)| {
                Zone::from_northbound(&reply).map_err(|why| format!("{server}: {why}"))
            });
            (servers, zone, southbound)
        });
        let mut zones = zones.buffered(PARALLEL_ZONES);
        while let Some((servers, zone, southbound)) = zones.next().await {
            match zone {
                Err(why) => failures.push(text!("A zone is left out: {}.", why)),
                Ok(zone) if !evidence.interconnection.zones.contains(&zone.name) => {
                    failures.push(text!("{:name} is left out: no zone of this name is registered in the interconnection.", zone.name));
                }
                Ok(zone) if evidence.zones.iter().any(|it| it.name == zone.name) => {
                    failures.push(text!("Two of the given databases have the name {:name}. The second one is left out.", zone.name));
                }
                Ok(mut zone) => {
                    match southbound
                        .and_then(|(server, reply)| zone.add_southbound(&reply).map(|()| server))
                    {
                        Ok(server) => tracer.add_zone(
                            &zone.name,
                            server,
                            servers.keys.as_ref().map(|it| &it.0),
                        ),
                        Err(why) => failures.push(text!(
                            "The southbound database of {:name} is left out: {}.",
                            zone.name,
                            why
                        )),
                    }
                    evidence.zones.push(zone);
                }
            }
        }
        Ok(())
    }
}

/// Returns the first server that has the database, with its rows.
async fn read_database<'a>(
    addresses: &'a [Address],
    servers: &ZoneServers,
    database: &Database,
    limit: Duration,
) -> Result<(&'a Address, Vec<u8>), String> {
    let mut failures = Vec::new();
    for address in addresses {
        let read = async {
            let mut client = within(limit, open(address, servers, database))
                .await
                .map_err(|late| late.to_string())??;
            client.set_max_message(MAX_REPLY);
            let limit = limit.max(ROWS_TIMEOUT);
            let reply = within(limit, client.call("transact", &database.request())).await;
            reply
                .map_err(|late| late.to_string())?
                .map_err(|error| error.to_string())
        };
        match read.await {
            Ok(reply) => return Ok((address, reply)),
            Err(why) => failures.push(format!("{address}: {why:.300}")),
        }
    }
    Err(failures.join("; "))
}

/// Connects to a server, and checks that it has the database and, in a cluster, current rows.
async fn open(
    address: &Address,
    servers: &ZoneServers,
    database: &Database,
) -> Result<Client, String> {
    let timeouts = ConnectTimeouts {
        connect: Duration::MAX,
        handshake: ROWS_TIMEOUT,
    };
    let connection = connect_from(
        None,
        address,
        Path::new(""),
        servers.keys.as_ref().map(|it| &it.1),
        timeouts,
    )
    .await;
    let mut client = Client::on(
        connection
            .map_err(|failure| os_error_text(&failure.error))?
            .into(),
    );
    let request = json!(["_Server", {"op": "select", "table": "Database", "where": [], "columns": ["name", "connected"]}]);
    let reply = client
        .call("transact", &request.to_string())
        .await
        .map_err(|error| error.to_string())?;
    let reply: serde_json::Value = serde_json::from_slice(&reply).unwrap_or_default();
    let rows = reply[0]["rows"].as_array().map_or(&[][..], Vec::as_slice);
    match rows.iter().find(|it| it["name"] == database.name) {
        Some(row) if row["connected"] == false => {
            Err("it is not connected to its cluster".to_owned())
        }
        Some(_) => Ok(client),
        None => {
            let names: Vec<_> = rows
                .iter()
                .filter_map(|it| it["name"].as_str())
                .filter(|it| *it != "_Server")
                .collect();
            if names.is_empty() {
                return Err(format!("it does not serve {}", database.name));
            }
            Err(format!(
                "it does not serve {}, but: {}",
                database.name,
                names.join(", ")
            ))
        }
    }
}
