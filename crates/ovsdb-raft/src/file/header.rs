//! The first record of a clustered file: the server's identity, and the snapshot that its log starts from.

use bytes::Bytes;
use ovsdb::json::Json;
use ovsdb::json::write::ObjectWriter;
use ovsdb::members::{Kinds, Members};
use ovsdb::{Error, Uuid};

use crate::entry::{Index, ServerId, Servers, Term};
use crate::fields;

/// Identity of the server that a file belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    pub server_id: ServerId,
    /// ID of the cluster, or `None` if the server has yet to join and does not know it.
    pub cluster_id: Option<Uuid>,
    pub name: String,
    /// Address at which the server accepts connections from other members, as originally written.
    pub local_address: String,
}

/// Properties of a snapshot, without its data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotMeta {
    /// Index of the last entry that the snapshot includes.
    pub index: Index,
    /// Term of that entry.
    pub term: Term,
    /// ID of the last transaction that the snapshot includes.
    pub eid: Uuid,
    /// Members as of that entry.
    pub servers: Servers,
    /// Election timer as of that entry in milliseconds, or `None` if it was never changed.
    pub election_timer: Option<u64>,
}

/// Snapshot that a log starts from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    pub meta: SnapshotMeta,
    /// JSON array of the schema and a transaction record that inserts all rows.
    pub data: Bytes,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogStart {
    /// There is no log yet, because the server has yet to join the cluster at these addresses.
    Joining {
        /// At least one address, never the server's own.
        remote_addresses: Vec<String>,
    },
    /// The log starts after this snapshot.
    Snapshot(Snapshot),
}

/// The first record of a clustered file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Header {
    pub identity: Identity,
    pub origin: LogStart,
}

impl Header {
    pub fn parse(json: Json<'_>) -> Result<Header, Error> {
        let members = Members::new(json, &"raft header");
        let server_id = fields::required_uuid(&members, "server_id");
        let name = fields::required_string(&members, "name");
        // Check now, so that the first of several errors is the one reported.
        members.check()?;
        let local_address = match members.required("local_address", Kinds::STRING) {
            Some(json) => fields::parse_address(&members, json)?,
            None => String::new(),
        };
        members.check()?;
        let origin = match members.optional("remote_addresses", Kinds::ARRAY) {
            Some(remotes) => LogStart::Joining {
                remote_addresses: parse_remotes(&members, remotes, &local_address)?,
            },
            None => LogStart::Snapshot(parse_snapshot(&members)?),
        };
        let joining = matches!(origin, LogStart::Joining { .. });
        let cluster_id = match fields::optional_uuid(&members, "cluster_id") {
            Some(id) if id.is_nil() => {
                members.fail("all-zero UUID is not valid cluster ID".to_owned());
                None
            }
            None if !joining => {
                members.required("cluster_id", Kinds::STRING);
                None
            }
            id => id,
        };
        members.finish()?;
        Ok(Header {
            identity: Identity {
                server_id,
                cluster_id,
                name,
                local_address,
            },
            origin,
        })
    }

    /// Appends the header as JSON.
    pub fn write(&self, out: &mut Vec<u8>) {
        match &self.origin {
            LogStart::Joining { remote_addresses } => {
                let mut object = open_object(out, &self.identity);
                fields::write_addresses(object.member("remote_addresses"), remote_addresses);
                object.close();
            }
            LogStart::Snapshot(Snapshot { meta, data }) => {
                write_snapshot(out, &self.identity, meta, |out| out.extend_from_slice(data));
            }
        }
    }
}

/// Appends the header of a file that starts from a snapshot. `data` appends the snapshot's data.
pub fn write_snapshot(
    out: &mut Vec<u8>,
    identity: &Identity,
    meta: &SnapshotMeta,
    data: impl FnOnce(&mut Vec<u8>),
) {
    let mut object = open_object(out, identity);
    object.unsigned("prev_term", meta.term);
    object.unsigned("prev_index", meta.index);
    object.uuid("prev_eid", &meta.eid);
    if let Some(timer) = meta.election_timer {
        object.unsigned("prev_election_timer", timer);
    }
    fields::write_servers(object.member("prev_servers"), &meta.servers);
    data(object.member("prev_data"));
    object.close();
}

fn open_object<'a>(out: &'a mut Vec<u8>, identity: &Identity) -> ObjectWriter<'a> {
    let mut object = ObjectWriter::open(out);
    object.uuid("server_id", &identity.server_id);
    if let Some(cluster_id) = &identity.cluster_id {
        object.uuid("cluster_id", cluster_id);
    }
    object.string("name", &identity.name);
    object.string("local_address", &identity.local_address);
    object
}

fn parse_remotes(
    members: &Members<'_>,
    json: Json<'_>,
    local_address: &str,
) -> Result<Vec<String>, Error> {
    let mut remotes = Vec::with_capacity(json.len());
    for address in fields::parse_addresses(members, json)? {
        if address != local_address && !remotes.contains(&address) {
            remotes.push(address);
        }
    }
    if remotes.is_empty() {
        members.fail(
            "at least one remote address (other than the local address) is required".to_owned(),
        );
    }
    Ok(remotes)
}

fn parse_snapshot(members: &Members<'_>) -> Result<Snapshot, Error> {
    let servers = fields::required_servers(members, "prev_servers")?;
    let index = fields::required_number(members, "prev_index");
    let term = fields::required_number(members, "prev_term");
    let eid = fields::required_uuid(members, "prev_eid");
    let timer = fields::optional_number(members, "prev_election_timer");
    let data = members.required("prev_data", Kinds::ANY);
    if index == 0 {
        members.fail("prev_index must not be 0.".to_owned());
    }
    Ok(Snapshot {
        meta: SnapshotMeta {
            index,
            term,
            eid,
            servers,
            election_timer: (timer != 0).then_some(timer),
        },
        data: data.map_or_else(Bytes::new, |json| Bytes::copy_from_slice(json.source())),
    })
}
