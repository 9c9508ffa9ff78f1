//! Reads and writes the JSON fields that several kinds of records and messages share.
//!
//! A function that does not return a `Result` records its error in [`Members`] and returns a placeholder. The caller
//! must not use that value until [`Members::check`] or [`Members::finish`] has succeeded.

use bytes::Bytes;
use ovsdb::json::write::ObjectWriter;
use ovsdb::json::{Json, write};
use ovsdb::members::{Kinds, Members};
use ovsdb::{Error, Tag, Uuid, atom};
use ovsdb_net::address::Address;

use crate::entry::{Payload, Servers};

/// Returns an unsigned number, or 0 if it is missing, as in Open vSwitch. See [`ObjectWriter::unsigned`].
pub(crate) fn optional_number(members: &Members<'_>, name: &'static str) -> u64 {
    to_number(members.optional(name, Kinds::INTEGER))
}

pub(crate) fn required_number(members: &Members<'_>, name: &'static str) -> u64 {
    to_number(members.required(name, Kinds::INTEGER))
}

fn to_number(json: Option<Json<'_>>) -> u64 {
    json.and_then(Json::integer).unwrap_or(0).cast_unsigned()
}

/// Returns a boolean, or false if it is missing.
pub(crate) fn optional_boolean(members: &Members<'_>, name: &'static str) -> bool {
    let json = members.optional(name, Kinds::BOOLEAN);
    json.and_then(Json::boolean) == Some(true)
}

pub(crate) fn required_boolean(members: &Members<'_>, name: &'static str) -> bool {
    let json = members.required(name, Kinds::BOOLEAN);
    json.and_then(Json::boolean) == Some(true)
}

/// Returns a UUID that is written as a plain string, or `None` if it is missing.
pub(crate) fn optional_uuid(members: &Members<'_>, name: &'static str) -> Option<Uuid> {
    to_uuid(members, name, members.optional(name, Kinds::STRING)?)
}

pub(crate) fn required_uuid(members: &Members<'_>, name: &'static str) -> Uuid {
    members
        .required(name, Kinds::STRING)
        .and_then(|json| to_uuid(members, name, json))
        .unwrap_or_default()
}

fn to_uuid(members: &Members<'_>, name: &'static str, json: Json<'_>) -> Option<Uuid> {
    let uuid = json.string().and_then(|text| atom::parse_uuid(&text));
    if uuid.is_none() {
        members.fail(if members.quotes_values() {
            format!("{name} is not a valid UUID")
        } else {
            format!("'{name}' is not a UUID")
        });
    }
    uuid
}

pub(crate) fn optional_string(members: &Members<'_>, name: &'static str) -> Option<String> {
    let json = members.optional(name, Kinds::STRING)?;
    json.string().map(String::from)
}

pub(crate) fn required_string(members: &Members<'_>, name: &'static str) -> String {
    let json = members.required(name, Kinds::STRING);
    json.and_then(Json::string)
        .map(String::from)
        .unwrap_or_default()
}

/// Reads a string and looks it up with `find`, which returns `None` for an unknown string.
pub(crate) fn required_word<T>(
    members: &Members<'_>,
    name: &'static str,
    find: impl FnOnce(&str) -> Option<T>,
) -> Result<T, Error> {
    let word = members.required(name, Kinds::STRING).and_then(Json::string);
    members.check()?;
    word.and_then(|word| find(&word))
        .ok_or_else(|| Error::new(Tag::SyntaxError, format!("unknown '{name}'")))
}

/// Returns the text of an array or object. It shares the memory of `text`, which `members` was parsed from.
pub(crate) fn required_data(members: &Members<'_>, name: &'static str, text: &Bytes) -> Bytes {
    let json = members.required(name, Kinds::OBJECT.or(Kinds::ARRAY));
    json.map_or_else(Bytes::new, |json| share_slice(text, json.source()))
}

/// Returns `source` as `Bytes` that share the memory of `text`, or as a copy if it is not a slice of `text`.
pub(crate) fn share_slice(text: &Bytes, source: &[u8]) -> Bytes {
    let start = (source.as_ptr() as usize).checked_sub(text.as_ptr() as usize);
    match start.map(|start| start..start + source.len()) {
        Some(range) if range.end <= text.len() => text.slice(range),
        _ => Bytes::copy_from_slice(source),
    }
}

/// Checks a member's address and returns it as written.
pub(crate) fn parse_address(members: &Members<'_>, json: Json<'_>) -> Result<String, Error> {
    let text = json
        .string()
        .ok_or_else(|| members.error_in(json, "server address is not string"))?;
    text.parse::<Address>()
        .map_err(|error| Error::new(Tag::OvsdbError, error.to_string()))?;
    Ok(text.into_owned())
}

/// Parses an array of at least one address.
pub(crate) fn parse_addresses(members: &Members<'_>, json: Json<'_>) -> Result<Vec<String>, Error> {
    if json.is_empty() {
        return Err(members.error_in(json, "at least one remote address is required"));
    }
    json.elements()
        .map(|address| parse_address(members, address))
        .collect()
}

pub(crate) fn write_addresses(out: &mut Vec<u8>, addresses: &[String]) {
    write::array(out, addresses, |out, address| write::string(out, address));
}

/// Reads an object that maps the IDs of all members to their addresses.
pub(crate) fn required_servers(
    members: &Members<'_>,
    name: &'static str,
) -> Result<Servers, Error> {
    match members.required(name, Kinds::OBJECT) {
        Some(json) => parse_servers(members, json),
        None => Ok(Servers::new()),
    }
}

fn parse_servers(members: &Members<'_>, json: Json<'_>) -> Result<Servers, Error> {
    if json.is_empty() {
        return Err(members.error_in(json, "must have at least one server"));
    }
    let mut servers = Servers::new();
    for (name, address) in json.members() {
        let name = name.string().unwrap_or_default();
        let Some(server) = atom::parse_uuid(&name) else {
            let subject = if members.quotes_values() {
                &*name
            } else {
                "a server's id"
            };
            return Err(members.error_in(json, format!("{subject} is not a UUID")));
        };
        let address = parse_address(members, address)?;
        if servers.insert(server, address).is_some() {
            return Err(members.error_in(json, format!("{name} is listed twice")));
        }
    }
    Ok(servers)
}

pub(crate) fn write_servers(out: &mut Vec<u8>, servers: &Servers) {
    let mut object = ObjectWriter::open(out);
    for (server, address) in servers {
        object.string(&server.hyphenated().to_string(), address);
    }
    object.close();
}

/// Parses the payload of an entry from its JSON members `data` and `eid`, `servers`, `election_timer`. `keep` copies or
/// shares the text of the data.
///
/// ovsdb(5) allows several payloads in one entry. `ovsdb-server` never writes such an entry, so it is an error here.
pub(crate) fn parse_payload(
    members: &Members<'_>,
    keep: impl FnOnce(&[u8]) -> Bytes,
) -> Result<Payload, Error> {
    let servers = members.optional("servers", Kinds::OBJECT);
    let servers = servers.map(|json| parse_servers(members, json));
    let timer = optional_number(members, "election_timer");
    let data = members.optional("data", Kinds::OBJECT.or(Kinds::ARRAY));
    let eid = data.map(|_| required_uuid(members, "eid"));
    Ok(match (servers.transpose()?, timer, data.zip(eid)) {
        (None, 0, None) => Payload::Empty,
        (None, 0, Some((data, eid))) => Payload::Data {
            eid,
            data: keep(data.source()),
        },
        (Some(servers), 0, None) => Payload::Servers(servers),
        (None, timer, None) => Payload::ElectionTimer(timer),
        _ => {
            members.fail(
                "An entry can carry only one of data, servers and election_timer.".to_owned(),
            );
            Payload::Empty
        }
    })
}

/// Appends the members that [`parse_payload`] reads. `append` copies or shares the text of the data.
pub(crate) fn write_payload<O: AsMut<Vec<u8>>>(
    object: &mut ObjectWriter<'_, O>,
    payload: &Payload,
    append: impl FnOnce(&mut O, &Bytes),
) {
    match payload {
        Payload::Empty => {}
        Payload::Data { eid, data } => {
            object.uuid("eid", eid);
            append(object.member("data"), data);
        }
        Payload::Servers(servers) => write_servers(object.member("servers").as_mut(), servers),
        Payload::ElectionTimer(timer) => object.unsigned("election_timer", *timer),
    }
}
