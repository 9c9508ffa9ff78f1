//! Reads the counters of `ovn-ic-nbctl --wait=sb`. Schemas before OVN 24.03 have none.

use std::sync::Arc;

use ic_observer::reports::clients::Counters;
use ic_protocol::external_ids::ROLL_CALL_KEY;
use ic_schemas::IcDatabase;
use ovsdb::{Atom, Datum};
use ovsdb_engine::{Row, Version};

use crate::observed_server::ObservedServer;

const COUNTER: &str = "nb_ic_cfg";

/// Returns the counters, which are 0 if a database lacks them.
pub fn read(servers: &[(IcDatabase, Arc<ObservedServer>)]) -> Counters {
    let version = |wanted: IcDatabase| {
        let (_, server) = servers.iter().find(|(database, _)| *database == wanted)?;
        let database = server.service.database(wanted.database())?;
        Some(database.committed().version.clone())
    };
    let versions = version(IcDatabase::Northbound).zip(version(IcDatabase::Southbound));
    let counters = versions.and_then(|(northbound, southbound)| of(&northbound, &southbound));
    counters.unwrap_or_default()
}

fn of(northbound: &Version, southbound: &Version) -> Option<Counters> {
    let (counter, ids) = columns(northbound, "IC_NB_Global", "external_ids")?.next()?;
    let reached = columns(southbound, "IC_SB_Global", COUNTER)?.next();
    let mut counters = Counters {
        requested: counter,
        reached: reached.map_or(0, |(counter, _)| counter),
        is_roll_call: ids.map_value(ROLL_CALL_KEY) == Some(&counter.to_string()),
        zones: Vec::new(),
    };
    if counters.requested != counters.reached {
        let zones = columns(southbound, "Availability_Zone", "name")?;
        let zones = zones.filter_map(|(counter, name)| {
            Some((name.atoms().first()?.as_str()?.to_owned(), counter))
        });
        counters.zones = zones.collect();
        counters.zones.sort();
    }
    Some(counters)
}

/// Returns the counter and another column of each row of a table, or `None` if the schema lacks one of them.
fn columns<'a>(
    version: &'a Version,
    table: &str,
    other: &str,
) -> Option<impl Iterator<Item = (i64, &'a Datum)> + use<'a>> {
    let id = version.schema().find(table)?;
    let schema = version.schema().table(id);
    let (counter, other) = (schema.find(COUNTER)?, schema.find(other)?);
    let integer = move |row: &Row| match row.get(counter).atoms().first() {
        Some(Atom::Integer(number)) => *number,
        _ => 0,
    };
    let rows = version.table(id).rows();
    Some(rows.map(move |row| (integer(row), row.get(other))))
}
