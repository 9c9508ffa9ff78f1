//! The parts of monitor requests and replies that a replicating client writes and reads.

use ovsdb::json::{Json, JsonKind, write};
use ovsdb::{Uuid, atom};
use ovsdb_engine::updates::UpdateEncoding;

use super::sync_handler::InitialData;

/// The monitor methods, from the oldest to the newest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MonitorMethod {
    Monitor,
    MonitorCond,
    MonitorCondSince,
}

impl MonitorMethod {
    pub(super) fn name(self) -> &'static str {
        match self {
            MonitorMethod::Monitor => "monitor",
            MonitorMethod::MonitorCond => "monitor_cond",
            MonitorMethod::MonitorCondSince => "monitor_cond_since",
        }
    }

    /// Returns the method to try if the server does not support this one.
    pub(super) fn older(self) -> Option<MonitorMethod> {
        match self {
            MonitorMethod::Monitor => None,
            MonitorMethod::MonitorCond => Some(MonitorMethod::Monitor),
            MonitorMethod::MonitorCondSince => Some(MonitorMethod::MonitorCond),
        }
    }

    pub(super) fn encoding(self) -> UpdateEncoding {
        match self {
            MonitorMethod::Monitor => UpdateEncoding::Values,
            _ => UpdateEncoding::Differences,
        }
    }
}

pub(super) fn write_monitor_id(out: &mut Vec<u8>, database: &str) {
    out.extend_from_slice(b"[\"monid\",");
    write::string(out, database);
    out.push(b']');
}

/// Returns the start of a monitor request's parameters.
pub(super) fn monitor_params(database: &str) -> Vec<u8> {
    let mut params = vec![b'['];
    write::string(&mut params, database);
    params.push(b',');
    write_monitor_id(&mut params, database);
    params.push(b',');
    params
}

pub(super) fn is_monitor(id: Json<'_>, database: &str) -> bool {
    let (Some(kind), Some(name)) = (id.element(0), id.element(1)) else {
        return false;
    };
    id.len() == 2 && kind.is_string("monid") && name.is_string(database)
}

pub(super) fn parse_transaction_id(json: Json<'_>) -> Option<Uuid> {
    atom::parse_uuid(&json.string()?)
}

pub(super) fn parse_since_reply(reply: Json<'_>) -> Option<InitialData<'_>> {
    let updates = reply.element(2)?;
    (reply.len() == 3 && updates.kind() == JsonKind::Object).then_some(())?;
    Some(InitialData {
        is_incremental: reply.element(0)?.boolean()?,
        transaction_id: reply.element(1).and_then(parse_transaction_id)?,
        encoding: UpdateEncoding::Differences,
        updates,
    })
}
