//! JSON members that occur in several kinds of records and messages.

use bytes::Bytes;
use ovsdb::json::{Json, JsonKind, write};
use ovsdb::members::{Kinds, Members};
use ovsdb::{Error, Tag, Uuid, atom};

use crate::entry::{Payload, ServerId, Servers};
use ovsdb_net::address::Address;

/// Returns an unsigned number, or 0 if it is missing, as in Open vSwitch. JSON integers are signed here, so numbers
/// from 2^63 on are written as negative ones.
pub(crate) fn optional_number(members: &Members<'_>, name: &'static str) -> u64 {
    let number = members
        .optional(name, Kinds::INTEGER)
        .and_then(Json::integer);
    number.unwrap_or(0).cast_unsigned()
}

/// Returns an unsigned number. If it is missing, records an error and returns 0.
pub(crate) fn required_number(members: &Members<'_>, name: &'static str) -> u64 {
    let number = members
        .required(name, Kinds::INTEGER)
        .and_then(Json::integer);
    number.unwrap_or(0).cast_unsigned()
}

/// Returns a UUID that is written as a plain string, or `None` if it is missing.
pub(crate) fn optional_uuid(members: &Members<'_>, name: &'static str) -> Option<Uuid> {
    to_uuid(members, name, members.optional(name, Kinds::STRING)?)
}

/// Returns a UUID. If it is missing, records an error and returns the nil UUID.
pub(crate) fn required_uuid(members: &Members<'_>, name: &'static str) -> Uuid {
    members
        .required(name, Kinds::STRING)
        .and_then(|json| to_uuid(members, name, json))
        .unwrap_or_default()
}

fn to_uuid(members: &Members<'_>, name: &'static str, json: Json<'_>) -> Option<Uuid> {
    let uuid = json.string().and_then(|text| atom::parse_uuid(&text));
    if uuid.is_none() {
        members.fail(format!("{name} is not a valid UUID"));
    }
    uuid
}

/// Returns a string, or `None` if it is missing.
pub(crate) fn optional_string(members: &Members<'_>, name: &'static str) -> Option<String> {
    let json = members.optional(name, Kinds::STRING)?;
    json.string().map(String::from)
}

/// Returns a string. If it is missing, records an error and returns an empty string.
pub(crate) fn required_string(members: &Members<'_>, name: &'static str) -> String {
    let json = members.required(name, Kinds::STRING);
    json.and_then(Json::string)
        .map(String::from)
        .unwrap_or_default()
}

/// Checks a member's address and returns it as written.
pub(crate) fn parse_address(json: Json<'_>) -> Result<String, Error> {
    let text = json
        .string()
        .ok_or_else(|| Error::about(json, Tag::SyntaxError, "server address is not string"))?;
    text.parse::<Address>()
        .map_err(|error| Error::new(Tag::OvsdbError, error.to_string()))?;
    Ok(text.into_owned())
}

/// Parses a JSON object that maps the IDs of all members to their addresses.
pub(crate) fn parse_servers(json: Json<'_>) -> Result<Servers, Error> {
    if json.kind() != JsonKind::Object {
        return Err(Error::syntax(json, "servers must be JSON object"));
    }
    if json.is_empty() {
        return Err(Error::syntax(json, "must have at least one server"));
    }
    let mut servers = Servers::new();
    for (name, address) in json.members() {
        let name = name.string().unwrap_or_default();
        let server: ServerId = atom::parse_uuid(&name)
            .ok_or_else(|| Error::syntax(json, format!("{name} is not a UUID")))?;
        if servers.insert(server, parse_address(address)?).is_some() {
            return Err(Error::syntax(json, format!("{name} is listed twice")));
        }
    }
    Ok(servers)
}

/// Parses the cluster's members from the JSON member `name`, or returns `None` if that is missing.
pub(crate) fn optional_servers(
    members: &Members<'_>,
    name: &'static str,
) -> Result<Option<Servers>, Error> {
    members
        .optional(name, Kinds::OBJECT)
        .map(parse_servers)
        .transpose()
}

/// Parses the payload of an entry from its JSON members `data` and `eid`, `servers`, `election_timer`.
///
/// By ovsdb(5), an entry may have several of them. `ovsdb-server` never writes such an entry, so it is an error here.
pub(crate) fn parse_payload(members: &Members<'_>) -> Result<Payload, Error> {
    let servers = optional_servers(members, "servers")?;
    let timer = optional_number(members, "election_timer");
    let data = members.optional("data", Kinds::OBJECT.or(Kinds::ARRAY));
    let eid = data.map(|_| required_uuid(members, "eid"));
    Ok(match (servers, timer, data.zip(eid)) {
        (None, 0, None) => Payload::Empty,
        (None, 0, Some((data, eid))) => Payload::Data {
            eid,
            data: Bytes::copy_from_slice(data.source()),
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

/// Writer for a JSON object that appends one member after the other.
pub(crate) struct Object<'a> {
    out: &'a mut Vec<u8>,
    separator: u8,
}

impl<'a> Object<'a> {
    /// Starts an object at the end of `out`.
    pub(crate) fn open(out: &'a mut Vec<u8>) -> Self {
        Object {
            out,
            separator: b'{',
        }
    }

    /// Appends the name of a member and returns the buffer to append its value to.
    pub(crate) fn member(&mut self, name: &str) -> &mut Vec<u8> {
        self.out.push(std::mem::replace(&mut self.separator, b','));
        write::string(self.out, name);
        self.out.push(b':');
        self.out
    }

    pub(crate) fn number(&mut self, name: &str, value: u64) {
        write::integer(self.member(name), value.cast_signed());
    }

    pub(crate) fn uuid(&mut self, name: &str, value: &Uuid) {
        write::uuid(self.member(name), value);
    }

    pub(crate) fn string(&mut self, name: &str, value: &str) {
        write::string(self.member(name), value);
    }

    pub(crate) fn servers(&mut self, name: &str, servers: &Servers) {
        let mut object = Object::open(self.member(name));
        for (server, address) in servers {
            object.string(&server.hyphenated().to_string(), address);
        }
        object.close();
    }

    pub(crate) fn payload(&mut self, payload: &Payload) {
        match payload {
            Payload::Empty => {}
            Payload::Data { eid, data } => {
                self.uuid("eid", eid);
                self.member("data").extend_from_slice(data);
            }
            Payload::Servers(servers) => self.servers("servers", servers),
            Payload::ElectionTimer(timer) => self.number("election_timer", *timer),
        }
    }

    /// Ends the object.
    pub(crate) fn close(self) {
        if self.separator == b'{' {
            self.out.push(b'{');
        }
        self.out.push(b'}');
    }
}
